/**
 * How many bytes a second may be sent to, or fetched by, replicas that catch up. A broker has one quota for what it sends as
 * a leader and one for what it fetches as a follower. Pure: the caller passes the time of a monotonic clock.
 *
 * The rate earns credit over time. Unused credit is kept for up to `replication.quota.window.num` windows, so that a replica
 * that was late can catch up with the rate. If nothing was moved for so long, only one window's credit is left. Bytes are
 * counted after they were moved, and a batch is never cut, so the credit can become negative. Later credit pays this back.
 * So a rate that is far below the size of a batch holds on average too. Only a rate of 0 stops replication completely.
 *
 * Difference from Kafka: bytes for in-sync replicas are not counted. Otherwise they could use up the quota of the replicas
 * that catch up.
 */
import { assert, Counter } from '@ottla/base'

export interface QuotaSettings {
  /** Infinity: no limit. */
  readonly bytesPerSecond: number
  readonly windows: number
  readonly windowMs: number
}

export class ReplicationQuota {
  /** All bytes that were ever recorded, for metrics. */
  readonly throttledBytes = new Counter()
  #settings: QuotaSettings = { bytesPerSecond: Number.POSITIVE_INFINITY, windows: 1, windowMs: 1000 }
  /** Bytes that may be moved, as of `#creditMs`. Negative if too much was moved. */
  #credit = Number.POSITIVE_INFINITY
  /** Null if the credit was not used since the settings changed. */
  #creditMs: number | null = null
  #recordedMs = Number.NEGATIVE_INFINITY

  configure(settings: QuotaSettings): void {
    assert(settings.windows >= 1 && settings.windowMs >= 1, 'A quota has a window')
    const { bytesPerSecond, windows, windowMs } = this.#settings
    const isSame = windows === settings.windows && windowMs === settings.windowMs
    if (isSame && bytesPerSecond === settings.bytesPerSecond) return
    this.#settings = settings
    // Negative credit stays, and is paid back at the new rate.
    this.#credit = this.#isUnlimited
      ? Number.POSITIVE_INFINITY
      : Math.min(this.#credit, this.#allowedBytes(settings.windowMs))
    this.#creditMs = null
  }

  record(bytes: number, nowMs: number): void {
    this.throttledBytes.add(bytes)
    this.#earn(nowMs)
    this.#credit -= bytes
    this.#recordedMs = nowMs
  }

  /** Bytes that may be moved now. If this is 0 or less, nothing may be moved for `waitMs`. */
  availableBytes(nowMs: number): number {
    this.#earn(nowMs)
    return this.#credit
  }

  /** Time until bytes may be moved again; Infinity at rate 0. */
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

  #earn(nowMs: number): void {
    if (this.#isUnlimited) return
    const { windows, windowMs } = this.#settings
    const earned = this.#credit + this.#allowedBytes(nowMs - (this.#creditMs ?? nowMs))
    const keptWindows = nowMs - this.#recordedMs < windows * windowMs ? windows : 1
    this.#credit = Math.min(earned, this.#allowedBytes(keptWindows * windowMs))
    this.#creditMs = nowMs
  }
}
