/**
 * The logs of this broker that have failed or could not be opened, and when each is tried again. The owner of this object
 * does the trying; this file touches no files.
 *
 * One timer serves all logs. The wait doubles with each failure of a log, and is short again once the log has worked for a
 * while. So a full disk costs little, and space that returns is soon used.
 */
import type { Clock, Timer, Timers } from '@ottla/base/time'

export const RETRY_MS_MIN = 500
export const RETRY_MS_MAX = 10_000
/** After a log has worked for this time, its next failure starts with the shortest wait again. */
const FORGOTTEN_AFTER_MS = 60_000

interface Failures {
  /** In a row. */
  count: number
  isOffline: boolean
  /** While the log is offline: when to try it again. Otherwise: when it came back. */
  atMs: number
}

export interface OfflineLogsOptions {
  readonly clock: Clock
  readonly timers: Timers
  /** A log went offline, or failed again when it was tried. */
  readonly onFailed: () => void
  /** Gets the keys of all logs that are due. For each of them `failed` or `cameBack` has to follow. */
  readonly onDue: (keys: readonly string[]) => void
}

export class OfflineLogs {
  readonly #options: OfflineLogsOptions
  /** By the key of the log. Logs that work again stay here, so that a new failure soon afterwards waits longer. */
  readonly #failures = new Map<string, Failures>()
  #offlineCount = 0
  #timer: Timer | null = null
  /** No log is tried any more. Logs that are offline still count. */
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
    const nowMs = this.#options.clock.monotonicMs()
    const before = this.#failures.get(key)
    if (before?.isOffline !== true) this.#offlineCount++
    const isForgotten = before === undefined || (!before.isOffline && nowMs - before.atMs >= FORGOTTEN_AFTER_MS)
    const count = isForgotten ? 1 : before.count + 1
    const waitMs = Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** (count - 1))
    this.#failures.set(key, { count, isOffline: true, atMs: nowMs + waitMs })
    this.#keepTime()
    this.#options.onFailed()
  }

  cameBack(key: string): void {
    const failures = this.#failures.get(key)
    if (failures?.isOffline !== true) return
    this.#offlineCount--
    failures.isOffline = false
    failures.atMs = this.#options.clock.monotonicMs()
  }

  /** The log was deleted. */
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
      this.#tellDue()
      if (this.#offlineCount > 0) this.#keepTime()
    })
  }

  #tellDue(): void {
    const nowMs = this.#options.clock.monotonicMs()
    const due: string[] = []
    for (const [key, failures] of this.#failures) {
      if (!failures.isOffline || failures.atMs > nowMs) continue
      // The log is not due again until this attempt has ended.
      failures.atMs = Number.POSITIVE_INFINITY
      due.push(key)
    }
    if (due.length > 0) this.#options.onDue(due)
  }
}
