/**
 * Makes a reader yield to the event loop. Prefetched records are available without waiting, so synchronous handlers
 * would otherwise block the event loop until all prefetched records are processed. This could delay heartbeats,
 * commits, other requests and signals for minutes.
 *
 * A turn of the event loop is not enough after a slow handler, because a heartbeat takes a round trip. The reader then
 * also waits for that. Concurrent handlers continue one by one, in the order in which they began to wait, because each
 * of them may block the event loop again. So do the readers of one process, although they share no state: see
 * `#untilOthersHaveRun`.
 */
import { type Deferred, deferred } from '@ottla/base'
import { type Clock, nextTurn, type Timers } from '@ottla/base/time'

/** A reader yields after occupying the event loop for this long, in ms. */
const BUSY_MS_MAX = 20
/** After this long, in ms, the reader has blocked the event loop, and background work may be overdue. */
const BLOCKED_MS = 100
/** After this long, in ms, the heartbeats of other readers in the process may be overdue too. */
const STALLED_MS = 500
/** How often a reader lets other code block the event loop first. That code may never stop doing so. */
const PASSES_MAX = 5
/**
 * The maximum number of records between clock reads. Reading the clock costs up to half as much as processing a record.
 */
const RECORDS_MAX = 64

/** The requests by which a reader keeps its partitions or records: heartbeats, or renewals of locks. */
export interface Renewals {
  /**
   * Whether a renewal is overdue because the process was stalled. Called with the monotonic time before each record.
   */
  isBehind(nowMs: number): boolean
  /** Reads the clock after a wait, so that a session that has expired meanwhile admits no further record. */
  check?(): void
  /** Sends the renewals that are due, and waits a limited time for their responses. Never rejects. */
  catchUp(): Promise<void>
}

export class EventLoopShare {
  readonly #ports: { readonly clock: Clock; readonly timers: Timers }
  readonly #renewals: Renewals | null
  /** Resolves on the next event loop iteration. Null if the event loop has run since the clock was last read. */
  #turn: Deferred<void> | null = null
  /** The time at which `#turn` was created. */
  #busySinceMs = 0
  #checkedMs: number
  /** The number of records between clock reads, and the number remaining until the next read. */
  #records = 1
  #left = 1
  /** One for each concurrent handler that has yielded. */
  readonly #waiting: Deferred<void>[] = []
  #isResuming = false

  /** With `renewals`, the clock is read for each record, because any record may be the first slow one. */
  constructor(ports: { readonly clock: Clock; readonly timers: Timers }, renewals: Renewals | null = null) {
    this.#ports = ports
    this.#renewals = renewals
    this.#checkedMs = ports.clock.monotonicMs()
  }

  /**
   * Called directly before each record or batch. Returns a promise to await if the reader must yield, and null
   * otherwise.
   */
  next(): Promise<void> | null {
    if (--this.#left > 0) return null
    const nowMs = this.#ports.clock.monotonicMs()
    if (this.#renewals === null) this.#spaceReads(nowMs)
    return this.#admits(nowMs) ? null : this.nextInLine()
  }

  /**
   * Like `next`, for the first record of a batch that is handled concurrently with others. Handlers that started
   * together would all pass `next`, and could then block one after another, for example after the promises of a
   * framework.
   */
  nextInLine(): Promise<void> {
    const waiting = deferred<void>()
    this.#waiting.push(waiting)
    if (!this.#isResuming) void this.#resumeAll()
    return waiting.promise
  }

  /**
   * Called by a handler between two pieces of synchronous work. Like `next`, but also waits for a renewal that is due
   * without a stall.
   */
  async renew(): Promise<void> {
    if (this.#renewals?.isBehind(this.#ports.clock.monotonicMs()) === false) await this.#renewals.catchUp()
    await this.next()
  }

  /** Starts measuring without yielding, for a reader that calls `next` only after each record. */
  begin(): void {
    if (this.#turn === null) this.#requestTurn(this.#ports.clock.monotonicMs())
  }

  #spaceReads(nowMs: number): void {
    const fitting = Math.floor((this.#records * BUSY_MS_MAX) / (nowMs - this.#checkedMs))
    this.#records = Math.max(1, Math.min(fitting, 2 * this.#records, RECORDS_MAX))
    this.#left = this.#records
    this.#checkedMs = nowMs
  }

  #admits(nowMs: number): boolean {
    if (this.#turn === null) this.#requestTurn(nowMs)
    return this.#renewals?.isBehind(nowMs) !== true && nowMs - this.#busySinceMs < BUSY_MS_MAX
  }

  async #resumeAll(): Promise<void> {
    const { clock, timers } = this.#ports
    this.#isResuming = true
    while (this.#waiting.length > 0) {
      if (!this.#admits(clock.monotonicMs())) await this.#yield()
      this.begin()
      this.#waiting.shift()!.resolve()
      // The handler runs up to its first real wait before the next one is considered.
      await afterPromises(timers)
    }
    this.#isResuming = false
  }

  async #yield(): Promise<void> {
    const { clock, timers } = this.#ports
    const sinceMs = this.#busySinceMs
    await this.#turn?.promise
    const nowMs = clock.monotonicMs()
    const isBehind = this.#renewals?.isBehind(nowMs) === true
    if (!isBehind && nowMs - sinceMs < BLOCKED_MS) return
    // The first turn may have been only the rest of an iteration. This one runs the timers and reads the sockets of the
    // whole process.
    await nextTurn(timers)
    await this.#renewals?.catchUp()
    // A response may start a rebalance, which must take effect before the next record.
    await afterPromises(timers)
    if (isBehind || clock.monotonicMs() - sinceMs >= STALLED_MS) await this.#untilOthersHaveRun()
  }

  /**
   * Waits for a whole iteration of the event loop without a stall, in which each reader of the process sends its
   * heartbeat. Two handlers could otherwise block directly after each other, and exceed a session together. The wait
   * ends in a timer, because only a timer gets a task of its own. A reader that was passed over needs fewer turns than
   * the one that has just blocked, so they alternate.
   */
  async #untilOthersHaveRun(): Promise<void> {
    const { clock, timers } = this.#ports
    for (let passes = 0; passes <= PASSES_MAX; passes++) {
      const sinceMs = clock.monotonicMs()
      await nextTurn(timers)
      await nextTurn(timers)
      await timers.sleep(0)
      this.#renewals?.check?.()
      if (clock.monotonicMs() - sinceMs < STALLED_MS) return
    }
  }

  #requestTurn(nowMs: number): void {
    const turn = deferred<void>()
    this.#turn = turn
    this.#busySinceMs = nowMs
    this.#ports.timers.endOfTurn(() => {
      this.#turn = null
      turn.resolve()
    })
  }
}

function afterPromises(timers: Timers): Promise<void> {
  const { promise, resolve } = deferred<void>()
  timers.soon(resolve)
  return promise
}
