/**
 * Measures event loop delay: how late a timer with period INTERVAL_MS fires. Up to about 1 ms of the delay comes from
 * the resolution of the system's timers. A long stall is recorded once for each tick that it delayed, so the quantiles
 * show the delay of a request that arrives at a random time.
 *
 * Node's own `monitorEventLoopDelay` has quantiles but no buckets, which are needed to compute the values between two
 * scrapes.
 */
import { Histogram } from '../counters.ts'
import type { Clock } from '../time/clock.ts'
import type { Timer, Timers } from '../time/timers.ts'

/** Each sample wakes an idle process. A stall that falls between two samples still shows in `LongestTurn`. */
const INTERVAL_MS = 100
/**
 * The maximum number of ticks recorded for one stall. Otherwise a laptop that wakes from sleep would record every
 * missed tick.
 */
const DELAYED_TICKS_MAX = 1000

export class EventLoopDelay implements Disposable {
  /** The measured delays, in milliseconds. */
  readonly delayMs = new Histogram()
  readonly #clock: Clock
  readonly #timers: Timers
  #timer: Timer
  #dueMs = 0

  /** Starts measuring, and continues until the object is disposed. */
  constructor(ports: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = ports.clock
    this.#timers = ports.timers
    this.#timer = this.#arm()
  }

  [Symbol.dispose](): void {
    this.#timer.cancel()
  }

  #arm(): Timer {
    this.#dueMs = this.#clock.monotonicMs() + INTERVAL_MS
    return this.#timers.after(INTERVAL_MS, () => this.#tick())
  }

  #tick(): void {
    let lagMs = this.#clock.monotonicMs() - this.#dueMs
    this.delayMs.record(lagMs)
    for (let count = 1; lagMs > INTERVAL_MS && count < DELAYED_TICKS_MAX; count++) {
      lagMs -= INTERVAL_MS
      this.delayMs.record(lagMs)
    }
    this.#timer = this.#arm()
  }
}
