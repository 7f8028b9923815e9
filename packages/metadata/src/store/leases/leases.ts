/**
 * Manages this process's leases in an external store. Owns the renewal thread (`serve-leases.ts`), and a periodic tick that signals to the thread
 * that the event loop is running.
 *
 * In this process, a lease's TTL starts at the last tick before the renewal request was sent. The store starts the TTL later, so a lease
 * always expires locally first. The event loop checks its leases at each tick and on each call of `isLive`. So after a pause
 * of the process, or of the machine (`SuspendAwareClock`), an expired lease is detected before the process acts on it.
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { Lease } from '../metadata-store.ts'
import { LeaseClock } from './lease-clock.ts'
import type { LeaseEvent } from './lease-rounds.ts'
import type { LeaseCommand, LeaseThreadData } from './serve-leases.ts'

/**
 * The smallest wall-clock jump that is treated as a suspension. Smaller differences are clock corrections, or rounding errors due to the
 * millisecond resolution of wall-clock time.
 */
const JUMP_MS_MIN = 50

export interface LeaseKind {
  /** The name of the store, for messages. */
  readonly product: string
  /** Returns the entry module of the renewal thread. */
  readonly thread: () => URL
  readonly events: { readonly renewalFailed: string; readonly threadFailed: string }
}

export interface LeasesOptions {
  readonly kind: LeaseKind
  readonly clock: Clock
  readonly timers: Timers
  readonly backgroundThreads: BackgroundThreads
  readonly logger: Logger
  readonly channel: LeaseThreadData['channel']
  /** Revokes the lease in the store. Never rejects, and completes in bounded time. */
  readonly revoke: (id: bigint) => Promise<void>
}

export interface Grant {
  readonly id: bigint
  readonly epoch: number
  readonly ttlMs: number
  /** When the lease was requested, according to `nowMs`. */
  readonly requestedAtMs: number
}

/** The number of ticks per TTL. Measuring from the last tick shortens a renewed lease by up to one tick interval. */
const TICKS = 12

interface Held extends Grant {
  readonly slot: number
  readonly lost: AbortController
  isFailing: boolean
  releasing: Promise<void> | null
}

export class Leases implements AsyncDisposable {
  readonly #options: LeasesOptions
  /** The clock that measures lease TTLs. */
  readonly time: SuspendAwareClock
  readonly #leaseClock = new LeaseClock()
  readonly #held = new Map<number, Held>()
  #thread: BackgroundThread | null = null
  #timer: Timer | null = null

  constructor(options: LeasesOptions) {
    this.#options = options
    this.time = new SuspendAwareClock(options.clock)
  }

  /** Starts the renewal thread in advance, because on a busy machine starting a thread can take as long as the first lease's TTL. */
  prepare(): void {
    this.#thread ??= this.#startThread()
  }

  hold(grant: Grant): Lease {
    const slot = this.#leaseClock.freeSlot()
    assert(slot !== null, 'The store has exceeded its maximum number of leases')
    const held: Held = { ...grant, slot, lost: new AbortController(), isFailing: false, releasing: null }
    this.#held.set(grant.epoch, held)
    this.#leaseClock.setEnd(slot, grant.requestedAtMs + grant.ttlMs)
    this.#tick()
    const { id, ttlMs } = grant
    this.#command({ type: 'keep', lease: { slot, id, ttlMs } })
    const release = () => this.#release(held)
    const isLive = () => this.#isLive(held)
    return { epoch: grant.epoch, lost: held.lost.signal, isLive, release, [Symbol.asyncDispose]: release }
  }

  /** Returns the store's id of the lease, or null if the lease has ended or may have ended. */
  liveId(epoch: number): bigint | null {
    const held = this.#held.get(epoch)
    return held !== undefined && this.#isLive(held) ? held.id : null
  }

  /** Marks the lease as lost after the store has reported that it no longer exists. */
  ended(epoch: number): void {
    const held = this.#held.get(epoch)
    if (held !== undefined) this.#lose(held)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#held.values()].map((held) => this.#release(held)))
    this.#timer?.cancel()
    await this.#thread?.[Symbol.asyncDispose]()
    this.#thread = null
  }

  #isLive(held: Held): boolean {
    if (held.lost.signal.aborted) return false
    if (this.time.nowMs() < this.#leaseClock.endMs(held.slot)) return true
    this.#lose(held)
    return false
  }

  /**
   * Checks the leases for expiry before it publishes the tick, so that an event loop that resumes after a pause does not cause an expired
   * lease to be renewed.
   */
  #tick(): void {
    this.#timer?.cancel()
    for (const held of [...this.#held.values()]) this.#isLive(held)
    this.#leaseClock.tick(this.time.nowMs())
    const shortestMs = Math.min(...[...this.#held.values()].map(({ ttlMs }) => ttlMs))
    if (shortestMs !== Number.POSITIVE_INFINITY)
      this.#timer = this.#options.timers.after(shortestMs / TICKS, () => this.#tick())
  }

  #lose(held: Held): void {
    if (!this.#held.delete(held.epoch)) return
    this.#command({ type: 'drop', slot: held.slot })
    this.#leaseClock.free(held.slot)
    held.lost.abort()
  }

  #release(held: Held): Promise<void> {
    this.#lose(held)
    held.releasing ??= this.#options.revoke(held.id)
    return held.releasing
  }

  #command(command: LeaseCommand): void {
    this.prepare()
    this.#thread!.post(command)
  }

  #startThread(): BackgroundThread {
    const { backgroundThreads, channel, kind } = this.#options
    const data: LeaseThreadData = { shared: this.#leaseClock.shared, channel }
    return backgroundThreads.start(kind.thread(), {
      data,
      onMessage: (event) => this.#handleEvent(event as LeaseEvent),
      onFailure: (error) => this.#threadFailed(error),
    })
  }

  #handleEvent(event: LeaseEvent): void {
    const held = [...this.#held.values()].find(({ slot }) => slot === event.slot)
    if (held === undefined) return
    if (event.type === 'ended') return void this.#isLive(held)
    // A renewal failure is logged once per lease. If the lease is lost later, its owner logs the loss.
    const { product, events } = this.#options.kind
    if (!held.isFailing)
      this.#options.logger.warn(
        `Cannot renew this broker's ${product} lease. If this persists, this broker will be fenced. Check ${product} and network connectivity`,
        { event: events.renewalFailed, epoch: held.epoch, reason: event.reason },
      )
    held.isFailing = true
  }

  /** Handles a failure of the renewal thread. Its leases are left to expire, and the next lease starts a new thread. */
  #threadFailed(error: Error): void {
    this.#options.logger.error(
      "The lease renewal thread failed. This broker's session will expire, and the broker will create a new session automatically",
      { event: this.#options.kind.events.threadFailed, error },
    )
    this.#thread = null
  }
}

/**
 * A monotonic clock that includes the time for which the machine was suspended, as happens with a sleeping laptop or a paused virtual
 * machine. The system's monotonic clock may stop during a suspension, and only the wall clock shows the elapsed time. So a forward jump of
 * the wall clock is treated as elapsed time. A backward jump is ignored.
 */
class SuspendAwareClock {
  readonly #clock: Clock
  /** Wall time minus monotonic time. */
  #aheadMs: number
  #suspendedMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#aheadMs = clock.wallMs() - clock.monotonicMs()
  }

  nowMs(): number {
    const monotonicMs = this.#clock.monotonicMs()
    const aheadMs = this.#clock.wallMs() - monotonicMs
    const jumpMs = aheadMs - this.#aheadMs
    if (jumpMs > JUMP_MS_MIN) this.#suspendedMs += jumpMs
    this.#aheadMs = aheadMs
    return monotonicMs + this.#suspendedMs
  }
}
