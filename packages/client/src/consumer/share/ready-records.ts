/**
 * Dispatches acquired records to idle handlers. A record waits briefly if no handler is idle, which happens if the
 * record was prefetched or if several brokers responded at once. After that wait, the record is released to other
 * members, without increasing the delivery count. Apache Kafka does not support such a release, so records from Apache
 * Kafka brokers keep waiting for one of this member's handlers.
 *
 * The fastest broker would otherwise always occupy the idle handlers, and starve the partitions on other brokers. A
 * broker whose records were released therefore gets priority the next time a handler is idle.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { Delivery, ShareSession } from './share-session.ts'

/** Prefetched records are expected to reach a handler within this time, in ms. */
const HORIZON_MS = 20
/** Prefetching stops if a handler takes longer than this, in ms. */
const SLOW_MS = 50
/** Prefetching starts after this many consecutive fast handler calls. */
const WARM_UP_COUNT = 8
/** The maximum sample count for the average handler duration, so that older samples decay. */
const SAMPLES_MAX = 4_000

export interface ReadyRecordsOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly recordsMax: number
  /** Called when a handler is idle and no record is available for it. */
  readonly onWanted: () => void
}

/** How long a record waits for a handler before it is released. */
const READY_MS_MAX = 100
/** How long a session that has been given priority may block the other sessions, in ms. */
const HEAD_START_MS_MAX = 100

export class ReadyRecords {
  readonly prefetch = new Prefetch()
  readonly #options: ReadyRecordsOptions
  /** The records that wait for a handler, oldest first. */
  #ready: { readonly delivery: Delivery; readonly sinceMs: number }[] = []
  /** The idle handlers. */
  readonly #waiting = new Set<Deferred<Delivery>>()
  /** The sessions whose records were returned to the broker and that have not been given priority yet, oldest first. */
  readonly #starvedSessions = new Set<ShareSession>()
  #headStart: { readonly session: ShareSession; readonly timer: Timer } | null = null
  #timer: Timer | null = null
  #failure: Error | null = null

  constructor(options: ReadyRecordsOptions) {
    this.#options = options
  }

  wantedCount(session: ShareSession): number {
    const free = this.#waiting.size
    if (free === 0 || (this.#headStart?.session ?? session) !== session) return 0
    return Math.min(this.#options.recordsMax, free + (canReturnUnprocessed(session) ? this.prefetch.count(free) : 0))
  }

  /** Adds the records of one response. */
  add(deliveries: readonly Delivery[]): void {
    const sinceMs = this.#options.clock.monotonicMs()
    for (const delivery of deliveries) {
      // The lock may have run out while the response was in flight, or during a backoff.
      if (delivery.held.lock.endMs <= sinceMs) continue
      const [waiting] = this.#waiting
      if (waiting === undefined) this.#ready.push({ delivery, sinceMs })
      else {
        this.#waiting.delete(waiting)
        waiting.resolve(delivery)
      }
    }
    if (this.#headStart?.session === deliveries[0]?.session) this.#endHeadStart()
    this.#returnLater()
  }

  /** Waits for the next record. Rejects with the signal's reason, or with the error passed to `fail`. */
  async next(signal: AbortSignal): Promise<Delivery> {
    signal.throwIfAborted()
    if (this.#failure !== null) throw this.#failure
    const nowMs = this.#options.clock.monotonicMs()
    // Records that have waited too long are also released here, because no timer fires between synchronous handlers.
    // Such handlers would otherwise work through all records while locks expire and nothing is acknowledged.
    if ((this.#ready[0]?.sinceMs ?? nowMs) <= nowMs - READY_MS_MAX) this.returnOlder(nowMs - READY_MS_MAX)
    for (let one = this.#ready.shift(); one !== undefined; one = this.#ready.shift()) {
      const { held } = one.delivery
      if (!held.isLost && held.lock.endMs > nowMs) return one.delivery
    }
    const waiting = deferred<Delivery>()
    this.#waiting.add(waiting)
    this.#beginHeadStart()
    this.#options.onWanted()
    const abort = (): void => {
      this.#waiting.delete(waiting)
      waiting.reject(signal.reason as Error)
    }
    signal.addEventListener('abort', abort)
    try {
      return await waiting.promise
    } finally {
      signal.removeEventListener('abort', abort)
    }
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  /** Rejects all calls of `next` with this error. Returns false if `fail` was already called. */
  fail(error: Error): boolean {
    if (this.#failure !== null) return false
    this.#failure = error
    for (const waiting of this.#waiting) waiting.reject(error)
    this.#waiting.clear()
    this.#endHeadStart()
    return true
  }

  /** Releases records back to their brokers if they have been waiting since this monotonic time or earlier. */
  returnOlder(untilMs: number): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#ready = this.#ready.filter(({ delivery: { held, session }, sinceMs }) => {
      if (held.isLost) return false
      if (sinceMs > untilMs || !canReturnUnprocessed(session)) return true
      session.records.acknowledge(held, 'unprocessed')
      this.#starvedSessions.add(session)
      this.prefetch.reset()
      return false
    })
    this.#returnLater()
  }

  #beginHeadStart(): void {
    const [session] = this.#starvedSessions
    if (session === undefined || this.#headStart !== null) return
    this.#starvedSessions.delete(session)
    this.#headStart = { session, timer: this.#options.timers.after(HEAD_START_MS_MAX, () => this.#endHeadStart()) }
  }

  #endHeadStart(): void {
    this.#headStart?.timer.cancel()
    this.#headStart = null
    if (this.#waiting.size > 0) this.#options.onWanted()
  }

  #returnLater(): void {
    const first = this.#ready.find(({ delivery }) => canReturnUnprocessed(delivery.session))
    if (first === undefined || this.#timer !== null) return
    const { clock, timers } = this.#options
    this.#timer = timers.after(first.sinceMs + READY_MS_MAX - clock.monotonicMs(), () =>
      this.returnOlder(first.sinceMs),
    )
  }
}

/**
 * Whether the broker takes a record back without counting its delivery. Only Ottla does, and only Ottla reports its
 * delivery limit.
 */
function canReturnUnprocessed(session: ShareSession): boolean {
  return session.deliveriesMax !== null
}

/**
 * Decides how many records a consumer fetches in addition to those that its idle handlers can start immediately. Slow
 * handlers get no prefetched records. Fast handlers get as many records as they can start within HORIZON_MS, because
 * one request per record would limit them to a few thousand records per second. This class has no side effects.
 */
class Prefetch {
  /** The number of handler calls that have finished since the last slow call. */
  #count = 0
  #totalMs = 0

  handled(durationMs: number): void {
    const weight = durationMs > SLOW_MS ? 0 : this.#count >= SAMPLES_MAX ? 1 / 2 : 1
    this.#count = (this.#count + 1) * weight
    this.#totalMs = (this.#totalMs + durationMs) * weight
  }

  reset(): void {
    this.#count = 0
    this.#totalMs = 0
  }

  /**
   * Returns the prefetch count. It is capped at the number of consecutive fast handler calls, so that prefetching ramps
   * up slowly.
   */
  count(freeHandlers: number): number {
    const perHandler =
      this.#totalMs === 0 ? Number.POSITIVE_INFINITY : Math.floor((HORIZON_MS * this.#count) / this.#totalMs)
    return Math.min(Math.max(0, Math.floor(this.#count) - WARM_UP_COUNT), freeHandlers * perHandler)
  }
}
