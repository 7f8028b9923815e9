/**
 * Holds the requests that may be served only if this broker was still the partition's leader when they arrived, like
 * Raft's ReadIndex. A live session does not prove leadership: a reassignment, an election or a session revocation can
 * replace a leader whose image is stale.
 *
 * Either of two proofs is sufficient:
 * - Each electable replica has fetched from this leader since that time (`LeaderEpochState.followersConfirmSince`).
 *   While a request waits, the leader completes its followers' fetches immediately, so this proof takes one round trip
 *   and does not need the metadata store.
 * - The image includes everything that the metadata store had committed by that time. The leader requests this proof
 *   only if a follower is slow or unavailable.
 */
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { UNRESPONSIVE_FOLLOWER_MS } from './leader-epoch-state.ts'

/** The maximum time that a request waits for either proof. */
export const CONFIRMATION_TIMEOUT_MS = UNRESPONSIVE_FOLLOWER_MS
/**
 * The time after which the metadata store is queried, and the interval at which its result and the timeouts are
 * checked.
 */
const CHECK_INTERVAL_MS = 20

export interface LeadershipConfirmationsOptions {
  /** Whether either proof is available for the given monotonic time. */
  readonly wasLeaderAt: (ms: number) => boolean
  /** Starts a read from the metadata store, unless one is in flight. */
  readonly refreshImage: () => void
  readonly clock: Clock
  readonly timers: Timers
}

interface Waiter {
  readonly sinceMs: number
  readonly deadlineMs: number
  readonly done: (isConfirmed: boolean) => void
}

export class LeadershipConfirmations {
  readonly #options: LeadershipConfirmationsOptions
  /** The waiting requests, in arrival order. Callers bound their number. */
  readonly #waiters: Waiter[] = []
  #timer: Timer | null = null
  #neededMs = Number.NEGATIVE_INFINITY

  constructor(options: LeadershipConfirmationsOptions) {
    this.#options = options
  }

  /** The latest time for which a request needs a confirmation; −Infinity if no request is waiting. */
  get neededMs(): number {
    return this.#neededMs
  }

  /** Calls `done` once: with true when leadership at `sinceMs` is confirmed, or with false on a timeout. */
  add(sinceMs: number, done: (isConfirmed: boolean) => void): void {
    this.#waiters.push({ sinceMs, deadlineMs: this.#options.clock.monotonicMs() + CONFIRMATION_TIMEOUT_MS, done })
    this.#neededMs = Math.max(this.#neededMs, sinceMs)
    this.#timer ??= this.#options.timers.after(CHECK_INTERVAL_MS, this.#onTimer)
  }

  /** Completes the requests that are confirmed. Called after each follower fetch. */
  check(): void {
    const unconfirmed = this.#waiters.findIndex(({ sinceMs }) => !this.#options.wasLeaderAt(sinceMs))
    this.#complete(unconfirmed === -1 ? this.#waiters.length : unconfirmed, true)
  }

  failAll(): void {
    this.#complete(this.#waiters.length, false)
  }

  readonly #onTimer = (): void => {
    const { clock, timers, refreshImage } = this.#options
    this.#timer = timers.after(CHECK_INTERVAL_MS, this.#onTimer)
    this.check()
    const nowMs = clock.monotonicMs()
    const recent = this.#waiters.findIndex(({ deadlineMs }) => deadlineMs > nowMs)
    this.#complete(recent === -1 ? this.#waiters.length : recent, false)
    if (this.#waiters.length > 0) refreshImage()
  }

  #complete(count: number, isConfirmed: boolean): void {
    if (count === 0) return
    const completed = this.#waiters.splice(0, count)
    if (this.#waiters.length === 0) {
      this.#timer?.cancel()
      this.#timer = null
      this.#neededMs = Number.NEGATIVE_INFINITY
    }
    for (const { done } of completed) done(isConfirmed)
  }
}
