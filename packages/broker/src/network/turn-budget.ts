/**
 * Limits the time that all connections together spend on requests in one turn of the event loop. Otherwise a thousand
 * clients with waiting requests would delay timers and syncs until the last of them is served.
 *
 * Once the time is used up, connections with further requests wait. They are called one after the other in the following
 * turns, in the order in which they began to wait.
 */
import type { Clock, Timers } from '@ottla/base/time'

/** No request of a turn starts after this time. The end of the turn, with its writes and replies, comes on top. */
export const TURN_MS_MAX = 20

export class TurnBudget {
  readonly #clock: Clock
  readonly #timers: Timers
  /** When the time of this turn ends; null if no request was handled in it yet. */
  #untilMs: number | null = null
  /** The waiting connections, each at most once. */
  #resting: (() => void)[] = []

  constructor(options: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  /** Whether a connection with a request has to wait. The first call in a turn starts its time. */
  isSpent(): boolean {
    if (this.#resting.length > 0) return true
    const nowMs = this.#clock.monotonicMs()
    if (this.#untilMs === null) this.#begin(nowMs)
    return nowMs >= this.#untilMs!
  }

  /** Calls `resume` when it is the connection's turn. */
  rest(resume: () => void): void {
    this.#resting.push(resume)
  }

  #begin(nowMs: number): void {
    this.#untilMs = nowMs + TURN_MS_MAX
    this.#timers.endOfTurn(this.#endTurn)
  }

  /** Calls waiting connections in the time that is left of this turn. The rest is called in the following turns. */
  readonly #endTurn = (): void => {
    let served = 0
    // At least one connection is called, even if the others have used up the time.
    while (served < this.#resting.length && (served === 0 || this.#clock.monotonicMs() < this.#untilMs!)) {
      this.#resting[served++]!()
    }
    this.#resting = this.#resting.slice(served)
    this.#untilMs = null
    if (this.#resting.length > 0) this.#begin(this.#clock.monotonicMs())
  }
}
