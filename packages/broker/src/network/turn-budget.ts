/**
 * Limits the total time that connections spend on requests in one event loop iteration. Otherwise a thousand clients with pending requests
 * would delay timers and fsyncs until the last client has been served.
 *
 * Once the time budget is exhausted, connections with further requests wait. They are resumed in FIFO order in the following iterations.
 */
import type { Clock, Timers } from '@ottla/base/time'

/**
 * The time budget for starting requests in one event loop iteration. The writes and responses at the end of the iteration take additional
 * time.
 */
export const TURN_MS_MAX = 20

export class TurnBudget {
  readonly #clock: Clock
  readonly #timers: Timers
  /** The deadline of the current event loop iteration. Null until the iteration's first request. */
  #untilMs: number | null = null
  /** The resume callbacks of the waiting connections. Each connection appears at most once. */
  #resting: (() => void)[] = []

  constructor(options: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  /**
   * Whether the time budget is exhausted, in which case further requests must wait. The first call in each event loop iteration sets the
   * deadline.
   */
  isSpent(): boolean {
    if (this.#resting.length > 0) return true
    const nowMs = this.#clock.monotonicMs()
    if (this.#untilMs === null) this.#begin(nowMs)
    return nowMs >= this.#untilMs!
  }

  /** Calls `resume` when the connection reaches the head of the queue. */
  rest(resume: () => void): void {
    this.#resting.push(resume)
  }

  #begin(nowMs: number): void {
    this.#untilMs = nowMs + TURN_MS_MAX
    this.#timers.endOfTurn(this.#endTurn)
  }

  /** Resumes waiting connections until the time budget is exhausted. The rest are resumed in later event loop iterations. */
  readonly #endTurn = (): void => {
    let served = 0
    // At least one connection is resumed, even if the time budget is already exhausted.
    while (served < this.#resting.length && (served === 0 || this.#clock.monotonicMs() < this.#untilMs!)) {
      this.#resting[served++]!()
    }
    this.#resting = this.#resting.slice(served)
    this.#untilMs = null
    if (this.#resting.length > 0) this.#begin(this.#clock.monotonicMs())
  }
}
