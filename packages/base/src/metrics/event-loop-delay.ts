/**
 * Measures the delay of the event loop: how late a timer fires that is due every INTERVAL_MS. Up to about 1 ms of the delay comes
 * from the resolution of the system's timers. A long stall counts once for each tick that it delayed. So the quantiles show
 * the delay that a request at a random time would have had.
 *
 * Node's own `monitorEventLoopDelay` has quantiles but no buckets. Without buckets, the values between two readings cannot be
 * computed.
 */
import { Histogram } from '../counters.ts'
import type { Clock } from '../time/clock.ts'
import type { Timer, Timers } from '../time/timers.ts'

const INTERVAL_MS = 10
/** The most ticks that one stall counts for. Otherwise a laptop that wakes up would count every tick of the night. */
const HELD_UP_MAX = 1000

export class EventLoopDelay implements Disposable {
  /** In milliseconds. */
  readonly delayMs = new Histogram()
  readonly #clock: Clock
  readonly #timers: Timers
  #timer: Timer
  #dueMs = 0

  /** Measures until it is disposed. */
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
    let lateMs = this.#clock.monotonicMs() - this.#dueMs
    this.delayMs.record(lateMs)
    for (let count = 1; lateMs > INTERVAL_MS && count < HELD_UP_MAX; count++) {
      lateMs -= INTERVAL_MS
      this.delayMs.record(lateMs)
    }
    this.#timer = this.#arm()
  }
}
