/**
 * Tracks the logs of this broker that have failed or could not be opened, and schedules their retries. The owner of
 * this object performs the retries; this file does no I/O.
 *
 * One timer serves all logs. The backoff doubles with each failure of a log, and is reset once the log has stayed
 * online long enough. Retries on a full disk are therefore cheap, and logs still come back online soon after space is
 * freed.
 */
import { type Clock, exponentialBackoffMs, type Timer, type Timers } from '@ottla/base/time'

export const RETRY_MS_MIN = 500
export const RETRY_MS_MAX = 10_000
/** The backoff is reset after a log has been online for this long. */
const FORGOTTEN_AFTER_MS = 60_000

interface Failures {
  /** The number of consecutive failures. */
  count: number
  isOffline: boolean
  /** The time of the next retry while the log is offline; otherwise the time when it came back online. */
  atMs: number
}

export interface OfflineLogsOptions {
  readonly clock: Clock
  readonly timers: Timers
  /** Called when a log has gone offline, or its retry has failed. */
  readonly onFailed: () => void
  /** Called with the keys of all logs that are due. The owner must call `failed` or `markOnline` for each. */
  readonly onDue: (keys: readonly string[]) => void
}

export class OfflineLogs {
  readonly #options: OfflineLogsOptions
  /**
   * The failure history by log key. A recovered log keeps its entry, so that another failure soon afterwards has a
   * longer backoff.
   */
  readonly #failures = new Map<string, Failures>()
  #offlineCount = 0
  #timer: Timer | null = null
  /** Whether retries have stopped. Offline logs are still counted. */
  #isOver = false

  constructor(options: OfflineLogsOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#offlineCount
  }

  has(key: string): boolean {
    return this.#offlineCount > 0 && this.#failures.get(key)?.isOffline === true
  }

  keys(): string[] {
    return [...this.#failures.keys()].filter((key) => this.has(key))
  }

  failed(key: string): void {
    const before = this.#failures.get(key)
    // Each change of the topic's metadata causes an extra attempt. A few elections must not raise the backoff to its
    // maximum.
    const isRetryScheduled = before?.isOffline === true && Number.isFinite(before.atMs)
    if (!isRetryScheduled) this.#scheduleRetry(key, before)
    this.#options.onFailed()
  }

  #scheduleRetry(key: string, before: Failures | undefined): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (before?.isOffline !== true) this.#offlineCount++
    const isForgotten = before === undefined || (!before.isOffline && nowMs - before.atMs >= FORGOTTEN_AFTER_MS)
    const count = isForgotten ? 1 : before.count + 1
    const waitMs = exponentialBackoffMs(count, { firstMs: RETRY_MS_MIN, maxMs: RETRY_MS_MAX })
    this.#failures.set(key, { count, isOffline: true, atMs: nowMs + waitMs })
    this.#keepTime()
  }

  markOnline(key: string): void {
    const failures = this.#failures.get(key)
    if (failures?.isOffline !== true) return
    this.#offlineCount--
    failures.isOffline = false
    failures.atMs = this.#options.clock.monotonicMs()
  }

  /** Called when the log was deleted. */
  remove(key: string): void {
    if (this.has(key)) this.#offlineCount--
    this.#failures.delete(key)
  }

  [Symbol.dispose](): void {
    this.#isOver = true
    this.#timer?.cancel()
    this.#timer = null
  }

  #keepTime(): void {
    if (this.#isOver) return
    this.#timer ??= this.#options.timers.after(RETRY_MS_MIN, () => {
      this.#timer = null
      this.#notifyDue()
      if (this.#offlineCount > 0) this.#keepTime()
    })
  }

  #notifyDue(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const due: string[] = []
    for (const [key, failures] of this.#failures) {
      if (!failures.isOffline || failures.atMs > nowMs) continue
      // No further retry is scheduled until this attempt has ended.
      failures.atMs = Number.POSITIVE_INFINITY
      due.push(key)
    }
    if (due.length > 0) this.#options.onDue(due)
  }
}
