/**
 * The etcd leases of this process. Owns the thread that renews them (`lease-thread.ts`), and the tick that shows the thread
 * that the event loop is running.
 *
 * In this process the time of a lease starts at the last tick before the request that renewed it. etcd starts it later, so a
 * lease always ends here before it ends in etcd. The event loop checks its leases at each tick and on each call of `isLive`.
 * So after a pause of the process, or of the machine (`SuspendAwareClock`), an expired lease is found before the process acts on it.
 *
 * etcd's lease ids are random. The epoch of a lease is the revision of its own document, `<root>/~leases/<id>`, which is tied
 * to the lease. So epochs are unique and rise. A commit with the lease compares that document.
 */
import { assert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { Lease } from '../metadata-store.ts'
import { LeaseClock } from './lease-clock.ts'
import type { LeaseNews } from './lease-rounds.ts'
import type { LeaseCommand, LeaseThreadData } from './lease-thread.ts'

/** Smaller differences are rounding, as wall time has whole milliseconds, or corrections of the clock. */
const JUMP_MS_MIN = 50

export interface LeasesOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly backgroundThreads: BackgroundThreads
  readonly logger: Logger
  readonly channel: LeaseThreadData['channel']
  /** Tells etcd that the lease has ended. Never rejects, takes a bounded time. */
  readonly revoke: (id: bigint) => Promise<void>
}

export interface Grant {
  readonly id: bigint
  readonly epoch: number
  readonly ttlMs: number
  /** The time of the request, by `nowMs`. */
  readonly askedAtMs: number
}

/** Ticks during the time of a lease. A renewed lease is shorter by up to the time between two ticks. */
const TICKS = 12

interface Held extends Grant {
  readonly slot: number
  readonly lost: AbortController
  isFailing: boolean
  releasing: Promise<void> | null
}

export class Leases implements AsyncDisposable {
  readonly #options: LeasesOptions
  /** The clock for the times of leases. */
  readonly time: SuspendAwareClock
  readonly #leaseClock = new LeaseClock()
  readonly #held = new Map<number, Held>()
  #thread: BackgroundThread | null = null
  #timer: Timer | null = null

  constructor(options: LeasesOptions) {
    this.#options = options
    this.time = new SuspendAwareClock(options.clock)
  }

  /** Starts the thread that renews leases. On a busy machine this can take as long as the time of the first lease. */
  prepare(): void {
    this.#thread ??= this.#startThread()
  }

  hold(grant: Grant): Lease {
    const slot = this.#leaseClock.freeSlot()
    assert(slot !== null, 'A store holds a few leases at most')
    const held: Held = { ...grant, slot, lost: new AbortController(), isFailing: false, releasing: null }
    this.#held.set(grant.epoch, held)
    this.#leaseClock.setEnd(slot, grant.askedAtMs + grant.ttlMs)
    this.#tick()
    const { id, ttlMs } = grant
    this.#command({ type: 'keep', lease: { slot, id, ttlMs } })
    const release = () => this.#release(held)
    const isLive = () => this.#isLive(held)
    return { epoch: grant.epoch, lost: held.lost.signal, isLive, release, [Symbol.asyncDispose]: release }
  }

  /** etcd's id of the lease; null if the lease has ended or may have ended. */
  liveId(epoch: number): bigint | null {
    const held = this.#held.get(epoch)
    return held !== undefined && this.#isLive(held) ? held.id : null
  }

  /** etcd has reported that the lease has ended. */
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

  /** Checks the leases before the tick, so that an event loop which continues after a pause does not renew an expired lease. */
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
    const { backgroundThreads, channel } = this.#options
    const data: LeaseThreadData = { shared: this.#leaseClock.shared, channel }
    return backgroundThreads.start(new URL('./lease-thread.ts', import.meta.url), {
      data,
      onMessage: (news) => this.#handleNews(news as LeaseNews),
      onFailure: (error) => this.#threadFailed(error),
    })
  }

  #handleNews(news: LeaseNews): void {
    const held = [...this.#held.values()].find(({ slot }) => slot === news.slot)
    if (held === undefined) return
    if (news.type === 'ended') return void this.#isLive(held)
    // Logged once for each lease. If the lease is lost later, its owner logs that.
    if (!held.isFailing)
      this.#options.logger.warn(
        'etcd does not renew a lease of this broker: if this lasts, others take its work over. Look at etcd and the network to it',
        { epoch: held.epoch, reason: news.reason },
      )
    held.isFailing = true
  }

  /** The leases of the failed thread expire. The next lease starts a new thread. */
  #threadFailed(error: Error): void {
    this.#options.logger.error(
      'The thread that keeps leases alive has failed: the session of this broker ends, and a new one begins by itself',
      { error },
    )
    this.#thread = null
  }
}

/**
 * Monotonic time that also includes the time for which the machine was suspended (a closed lid, a halted virtual machine). The
 * system's monotonic clock may stop then, and only the wall clock shows the lost time. So a jump of the wall clock forward
 * counts as time that has passed. A jump back is ignored.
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
