/**
 * Limits the rate at which bytes are sent to, or fetched by, replicas that are catching up. A broker has one quota for
 * the bytes that it sends as a leader, and one for the bytes that it fetches as a follower. The caller supplies
 * monotonic time.
 *
 * Credit accrues at the configured rate. Unused credit is kept for up to `replication.quota.window.num` windows, so
 * that a delayed replica can still reach the rate. After an idle period of that length, only one window's credit
 * remains. Bytes are recorded after they are transferred, and a batch is never split, so the credit can become
 * negative; later credit repays the debt. The average rate is therefore enforced even if it is far below one batch per
 * second. Only a rate of 0 stops replication completely.
 *
 * Difference from Kafka: bytes for in-sync replicas are not counted. Otherwise they could exhaust the quota of the
 * replicas that are catching up.
 */
import { assert, Counter } from '@ottla/base'

export interface QuotaSettings {
  /** The rate limit, or Infinity if unlimited. */
  readonly bytesPerSecond: number
  readonly windows: number
  readonly windowMs: number
}

export class ReplicationQuota {
  /** The total number of bytes recorded against this quota, for metrics. */
  readonly throttledBytes = new Counter()
  #settings: QuotaSettings = { bytesPerSecond: Number.POSITIVE_INFINITY, windows: 1, windowMs: 1000 }
  /** The bytes that may be transferred, as of `#creditMs`. Negative if the quota was exceeded. */
  #credit = Number.POSITIVE_INFINITY
  /** When the credit was last updated; null if it has not been used since the settings changed. */
  #creditMs: number | null = null
  #recordedMs = Number.NEGATIVE_INFINITY

  configure(settings: QuotaSettings): void {
    assert(settings.windows >= 1 && settings.windowMs >= 1, 'A quota needs at least one window of at least 1 ms')
    const { bytesPerSecond, windows, windowMs } = this.#settings
    const isSame = windows === settings.windows && windowMs === settings.windowMs
    if (isSame && bytesPerSecond === settings.bytesPerSecond) return
    this.#settings = settings
    // Negative credit remains, and is repaid at the new rate.
    this.#credit = this.#isUnlimited
      ? Number.POSITIVE_INFINITY
      : Math.min(this.#credit, this.#allowedBytes(settings.windowMs))
    this.#creditMs = null
  }

  record(bytes: number, nowMs: number): void {
    this.throttledBytes.add(bytes)
    this.#refillCredit(nowMs)
    this.#credit -= bytes
    this.#recordedMs = nowMs
  }

  /** The bytes that may be transferred now. If this is 0 or less, nothing may be transferred for `waitMs`. */
  availableBytes(nowMs: number): number {
    this.#refillCredit(nowMs)
    return this.#credit
  }

  /** The time until bytes may be transferred again; Infinity at rate 0. */
  waitMs(nowMs: number): number {
    const available = this.availableBytes(nowMs)
    if (available > 0) return 0
    const { bytesPerSecond } = this.#settings
    return bytesPerSecond === 0 ? Number.POSITIVE_INFINITY : Math.ceil((-available / bytesPerSecond) * 1000) + 1
  }

  get #isUnlimited(): boolean {
    return this.#settings.bytesPerSecond === Number.POSITIVE_INFINITY
  }

  #allowedBytes(forMs: number): number {
    return (this.#settings.bytesPerSecond * forMs) / 1000
  }

  #refillCredit(nowMs: number): void {
    if (this.#isUnlimited) return
    const { windows, windowMs } = this.#settings
    const earned = this.#credit + this.#allowedBytes(nowMs - (this.#creditMs ?? nowMs))
    const retainedWindows = nowMs - this.#recordedMs < windows * windowMs ? windows : 1
    this.#credit = Math.min(earned, this.#allowedBytes(retainedWindows * windowMs))
    this.#creditMs = nowMs
  }
}
