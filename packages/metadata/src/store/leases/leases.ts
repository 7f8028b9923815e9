/**
 * Manages this process's leases in an external store, and owns the renewal thread (`serve-leases.ts`).
 *
 * A renewal proves the work: the thread has its own connection, so it renews only while the event loop ticks, and the
 * event loop ticks only while the store answers its own requests. A process that is blocked, or whose requests fail,
 * therefore loses its leases.
 *
 * In this process, a lease's TTL starts at the last tick before the renewal request was sent. The store starts the TTL
 * later, so a lease always expires locally first. The event loop checks its leases periodically and on each call of
 * `isLive`. So after a pause of the process, or of the machine (`SuspendAwareClock`), an expired lease is detected
 * before the process acts on it.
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
 * The smallest wall-clock jump that is treated as a suspension. Smaller differences are clock corrections, or rounding
 * errors due to the millisecond resolution of wall-clock time.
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
  /** Sends a cheap read over the connections of the event loop, for a process that has nothing else to ask. */
  readonly probe: () => Promise<unknown>
  /**
   * Renews a lease over those connections, after the thread has failed to. Returns the remaining TTL, or 0 if the lease
   * has ended.
   */
  readonly renew?: (id: bigint) => Promise<number>
}

export interface Grant {
  readonly id: bigint
  readonly epoch: number
  readonly ttlMs: number
  /** When the lease was requested, according to `nowMs`. */
  readonly requestedAtMs: number
}

/** The number of checks per TTL. Measuring from the last tick shortens a renewed lease by about one such interval. */
const CHECKS = 12
/**
 * The share of the TTL for which the event loop ticks without an answer. With the thread's own tolerance, that outlasts
 * every outage of the store that a lease can survive, so an election in etcd costs no more leases than it would without
 * this rule.
 */
const UNANSWERED_SHARE_MAX = 1 / 2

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
  #server: string | null = null
  #answeredAtMs = 0
  #isProbing = false
  #mayWrite = true

  constructor(options: LeasesOptions) {
    this.#options = options
    this.time = new SuspendAwareClock(options.clock)
  }

  /**
   * Starts the renewal thread in advance, because on a busy machine starting a thread can take as long as the first
   * lease's TTL.
   */
  prepare(): void {
    this.#thread ??= this.#startThread()
  }

  hold(grant: Grant): Lease {
    const slot = this.#leaseClock.freeSlot()
    assert(slot !== null, 'The store has exceeded its maximum number of leases')
    const held: Held = { ...grant, slot, lost: new AbortController(), isFailing: false, releasing: null }
    this.#held.set(grant.epoch, held)
    this.#leaseClock.setEnd(slot, grant.requestedAtMs + grant.ttlMs)
    this.#answeredAtMs = this.time.nowMs()
    this.#check()
    const { id, ttlMs } = grant
    this.#command({ type: 'keep', lease: { slot, id, ttlMs } })
    const release = () => this.#release(held)
    const isLive = () => this.#isLive(held)
    return { epoch: grant.epoch, lost: held.lost.signal, isLive, release, [Symbol.asyncDispose]: release }
  }

  /** Call after each successful request of the event loop. */
  answered(): void {
    if (!this.#mayWrite) return
    this.#answeredAtMs = this.time.nowMs()
    this.#tick()
  }

  /**
   * Call after a commit that was applied, or was denied for lack of a permission. After a denial, reads prove nothing.
   */
  wrote({ isPermitted }: { readonly isPermitted: boolean }): void {
    this.#mayWrite = isPermitted
  }

  /** Names the server that the event loop uses. A renewal on another server does not count. */
  follow(server: string): void {
    if (server === this.#server) return
    this.#server = server
    this.#thread?.post({ type: 'follow', server } satisfies LeaseCommand)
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
   * Checks the leases for expiry before it publishes the tick, so that an event loop that resumes after a pause does
   * not cause an expired lease to be renewed.
   */
  #tick(): void {
    for (const held of [...this.#held.values()]) this.#isLive(held)
    this.#leaseClock.tick(this.time.nowMs())
  }

  /** Ends the expired leases, ticks, and sends a request if there has been none lately. */
  #check(): void {
    this.#timer?.cancel()
    const live = [...this.#held.values()].filter((held) => this.#isLive(held))
    if (live.length === 0) return
    const ttlMs = Math.min(...live.map((held) => held.ttlMs))
    const unansweredMs = this.time.nowMs() - this.#answeredAtMs
    this.#timer = this.#options.timers.after(ttlMs / CHECKS, () => this.#check())
    if (unansweredMs <= ttlMs * UNANSWERED_SHARE_MAX) this.#tick()
    if (unansweredMs >= ttlMs / CHECKS / 2 && !this.#isProbing) void this.#probe()
  }

  async #probe(): Promise<void> {
    this.#isProbing = true
    // The watch reports the error.
    await this.#options.probe().then(
      () => this.answered(),
      () => {},
    )
    this.#isProbing = false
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
    const data: LeaseThreadData = { shared: this.#leaseClock.shared, channel, server: this.#server }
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
    const { renew } = this.#options
    if (renew === undefined) return this.#reportFailure(held, event.reason)
    const sentAtMs = this.#leaseClock.tickedAtMs()
    renew(held.id).then(
      (leftMs) => {
        if (leftMs === 0) this.#lose(held)
        else if (this.#isLive(held)) this.#leaseClock.extend(held.slot, sentAtMs + held.ttlMs)
      },
      () => this.#reportFailure(held, event.reason),
    )
  }

  /** A renewal failure is logged once per lease. If the lease is lost later, its owner logs the loss. */
  #reportFailure(held: Held, reason: string): void {
    const { product, events } = this.#options.kind
    if (!held.isFailing)
      this.#options.logger.warn(
        `Cannot renew this broker's ${product} lease. If this persists, this broker will be fenced. Check ${product} and network connectivity`,
        { event: events.renewalFailed, epoch: held.epoch, reason },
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
 * A monotonic clock that includes the time for which the machine was suspended, as happens with a sleeping laptop or a
 * paused virtual machine. The system's monotonic clock may stop during a suspension, and only the wall clock shows the
 * elapsed time. So a forward jump of the wall clock is treated as elapsed time. A backward jump is ignored.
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
