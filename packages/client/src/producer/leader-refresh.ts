/**
 * Schedules a producer's metadata refreshes for missing or changed leaders. The backoff after each refresh grows the
 * longer a partition stays leaderless. A new leader is thus found quickly after a fast election, and a thousand
 * producers do not flood a cluster during a long outage.
 */
import type { Client } from '../client.ts'
import { jittered } from '../retry.ts'

/** The backoff, as a fraction of the time without a leader. */
const BACKOFF_RATIO = 0.1

export interface LeaderRefreshOptions {
  readonly client: Client
  /** Whether a partition with buffered records has no leader, according to the cached metadata. */
  readonly isLeaderMissing: () => boolean
  readonly onRested: () => void
  readonly signal: AbortSignal
}

export class LeaderRefresh {
  readonly #options: LeaderRefreshOptions
  #isRefreshing = false
  #backoffCount = 0
  /** The time at which a partition became leaderless, or null if every partition with buffered records has a leader. */
  #missingSinceMs: number | null = null

  constructor(options: LeaderRefreshOptions) {
    this.#options = options
  }

  /** Whether a backoff is in progress. During the backoff, a missing leader does not trigger a refresh. */
  get isBackingOff(): boolean {
    return this.#backoffCount > 0
  }

  /** Starts a metadata refresh, unless one is already in progress. */
  refresh(): void {
    const { client, signal } = this.#options
    if (this.#isRefreshing || signal.aborted) return
    this.#isRefreshing = true
    const done = (restMs: () => number) => (): void => {
      this.#isRefreshing = false
      this.#rest(restMs())
    }
    const onRefreshed = done(() => this.#backoffMs())
    const failed = done(() => client.backoff.maxMs)
    client.metadata.refresh({ signal }).then(onRefreshed, failed)
  }

  /**
   * Starts the backoff. The timer keeps the process alive while records are unsent, because there is no other active
   * handle if no broker is reachable.
   */
  #rest(delayMs: number): void {
    const { client, signal, onRested } = this.#options
    this.#backoffCount++
    const rested = (): void => {
      this.#backoffCount--
      onRested()
    }
    client.ports.timers.sleep(delayMs, { signal }).then(rested, () => {})
  }

  #backoffMs(): number {
    const { client, isLeaderMissing } = this.#options
    const { clock, random } = client.ports
    const { firstMs, maxMs } = client.backoff
    const nowMs = clock.monotonicMs()
    this.#missingSinceMs = isLeaderMissing() ? (this.#missingSinceMs ?? nowMs) : null
    const missingMs = nowMs - (this.#missingSinceMs ?? nowMs)
    return jittered(Math.min(maxMs, Math.max(firstMs, missingMs * BACKOFF_RATIO)), random)
  }
}
