/**
 * This broker's local view of its session: whether the session is live, and whether it expired long enough ago that the
 * controller may have elected other leaders. `Broker` creates a single session and shares it with all components that
 * need it. registration.ts renews it in the store.
 *
 * Both properties read the clock on each access. A process that was suspended for ten seconds thus detects that its
 * session has expired before it handles the first queued request, and before any timer fires. After an expiry, the
 * broker assumes that other leaders have been elected until its image contains the new session key, because an older
 * image may still list this broker as the leader of partitions that now have other leaders.
 */
import { assert } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { Lease } from '@ottla/metadata'

/** The read-only view of the broker's session for partitions, fetchers and reports to the controller. */
export interface BrokerSession {
  /** The broker epoch, which increases with every registration, and so with every start. */
  readonly epoch: number
  /**
   * Whether the session is live and appears in this broker's image. If so, the controller has not replaced this broker
   * as a leader on the assumption that it is dead.
   */
  readonly isLive: boolean
  /** Whether the session ended long enough ago that other brokers may have taken over this broker's leaderships. */
  readonly isExpired: boolean
}

export interface LeasedSessionOptions {
  readonly clock: Clock
  readonly timers: Timers
  /** Called when the session has expired, and then every CHECK_INTERVAL_MS until there is a new session. */
  readonly onExpired: () => void
}

const CHECK_INTERVAL_MS = 500
/**
 * The time after which other leaders may have been elected, measured from the last check that found the session live.
 * The session ends locally before it ends in the store, and only then can the controller elect other leaders. If
 * clients were redirected sooner, they would find no new leader, and might back off for a long time.
 */
const REPLACED_AFTER_MS = 2_000

export class LeasedSession implements BrokerSession, Disposable {
  readonly #options: LeasedSessionOptions
  #epoch: number | null = null
  #lease: Lease | null = null
  #isShown = false
  #lastLiveMs = Number.POSITIVE_INFINITY
  #timer: Timer | null = null

  constructor(options: LeasedSessionOptions) {
    this.#options = options
  }

  get epoch(): number {
    assert(this.#epoch !== null, 'The broker must be registered before its epoch is read')
    return this.#epoch
  }

  /**
   * The current lease, or null before the first session. The lease may have expired, or may not have a session key
   * attached yet.
   */
  get lease(): Lease | null {
    return this.#lease
  }

  get isLive(): boolean {
    return this.#isShown && this.#lease!.isLive()
  }

  get isExpired(): boolean {
    if (this.isLive) return false
    return this.#options.clock.monotonicMs() - this.#lastLiveMs >= REPLACED_AFTER_MS
  }

  registered(epoch: number): void {
    assert(this.#epoch === null, 'A process must register its broker only once')
    this.#epoch = epoch
  }

  /** Sets a new lease, to which the session key is not attached yet. */
  renew(lease: Lease): void {
    this.#lease = lease
  }

  /** Called when this broker's image contains the session key. */
  shown(): void {
    assert(this.#lease !== null, 'A session key must be attached to a lease')
    this.#isShown = true
    this.#checkExpiry()
  }

  /** Called when the lease has expired or the session key was removed. */
  ended(): void {
    this.#isShown = false
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  #checkExpiry(): void {
    this.#timer?.cancel()
    if (this.isLive) this.#lastLiveMs = this.#options.clock.monotonicMs()
    else if (this.isExpired) this.#options.onExpired()
    this.#timer = this.#options.timers.after(CHECK_INTERVAL_MS, () => this.#checkExpiry())
  }
}
