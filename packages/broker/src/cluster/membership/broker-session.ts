/**
 * The session of this broker, as far as the broker itself can know: whether it is live, and whether it expired so long ago
 * that the controller may have elected other leaders. `Broker` makes the one session and hands it to all parts that ask
 * for it; registration.ts renews it in the store.
 *
 * Both answers come from the clock at the moment of the question. A process that was stopped for ten seconds therefore knows
 * that its session has expired before it handles the first request that arrived meanwhile, and before any timer fires.
 * After an expiry the broker counts as replaced until its image shows the new session key: an older image may still name
 * this broker as the leader of partitions that others lead.
 */
import { assert } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { Lease } from '@ottla/metadata'

/** What partitions, fetchers and reports to the controller may know of the session of their own broker. */
export interface BrokerSession {
  /** The broker epoch: every registration of the broker, so every start, has a higher one. */
  readonly epoch: number
  /**
   * The session is live, and the image of this broker shows it. So no other broker was elected because this one seemed dead.
   */
  readonly isLive: boolean
  /** The session ended so long ago that other brokers may lead by now what this broker led. */
  readonly isExpired: boolean
}

export interface LeasedSessionOptions {
  readonly clock: Clock
  readonly timers: Timers
  /** Called when the session has expired and again after each LOOK_MS, until there is a new one. */
  readonly onExpired: () => void
}

const LOOK_MS = 500
/**
 * From the last look that found the session live. The session ends here before it ends in the store, and only then can the
 * controller elect other leaders. Clients that are sent away earlier find no new leader and may back off for long.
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
    assert(this.#epoch !== null, 'A broker has an epoch once it is registered')
    return this.#epoch
  }

  /** Null before the first session. The lease may have ended, or no session key may have it yet. */
  get lease(): Lease | null {
    return this.#lease
  }

  get isLive(): boolean {
    return this.#isShown && this.#lease?.isLive() === true
  }

  get isExpired(): boolean {
    if (this.isLive) return false
    return this.#options.clock.monotonicMs() - this.#lastLiveMs >= REPLACED_AFTER_MS
  }

  registered(epoch: number): void {
    assert(this.#epoch === null, 'A process registers its broker once')
    this.#epoch = epoch
  }

  /** The session key is not written with this lease yet. */
  renew(lease: Lease): void {
    this.#lease = lease
  }

  /** The image of this broker shows the session key. */
  shown(): void {
    this.#isShown = true
    this.#look()
  }

  /** The lease has ended, or the session key was removed. */
  ended(): void {
    this.#isShown = false
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
  }

  #look(): void {
    this.#timer?.cancel()
    if (this.isLive) this.#lastLiveMs = this.#options.clock.monotonicMs()
    else if (this.isExpired) this.#options.onExpired()
    this.#timer = this.#options.timers.after(LOOK_MS, () => this.#look())
  }
}
