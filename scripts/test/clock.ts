/**
 * The clock of all tests that run in real time. It is the system's clock, except that a stall of the test's process
 * does not count, so a long garbage collection or a descheduled process expires no session and no timeout. Child
 * processes and threads keep the system's clock.
 */
import { type Clock, systemClock, systemTimers, type Timer, type Timers } from '@ottla/base/time'

/** The interval at which the clock is read while the process is idle. */
const TICK_MS = 100
/** The clock advances by at most this much between two readings. The rest is a stall. */
const STEP_MS_MAX = 250

type Source = Pick<Clock, 'monotonicMs'> & Pick<Timers, 'after' | 'sleep'>

export class StallFreeTime implements Source {
  readonly #source: Source
  #readMs: number
  #stalledMs = 0

  constructor(source: Source) {
    this.#source = source
    this.#readMs = source.monotonicMs()
    this.#tick()
  }

  monotonicMs(): number {
    const nowMs = this.#source.monotonicMs()
    this.#stalledMs += Math.max(0, nowMs - this.#readMs - STEP_MS_MAX)
    this.#readMs = nowMs
    return nowMs - this.#stalledMs
  }

  after(delayMs: number, callback: () => void): Timer {
    const remainingMs = this.#countDown(delayMs)
    const fire = (): void => {
      const leftMs = remainingMs()
      if (leftMs > 0) timer = this.#source.after(leftMs, fire)
      else callback()
    }
    let timer = this.#source.after(delayMs, fire)
    return { cancel: () => timer.cancel() }
  }

  async sleep(delayMs: number, options?: { signal?: AbortSignal }): Promise<void> {
    const remainingMs = this.#countDown(delayMs)
    let leftMs = delayMs
    do {
      await this.#source.sleep(leftMs, options)
      leftMs = remainingMs()
    } while (leftMs > 0)
  }

  /**
   * Returns a function that says how much longer a timer must wait after the source's timer has fired. Without a stall,
   * that is 0.
   */
  #countDown(delayMs: number): () => number {
    const dueMs = this.monotonicMs() + delayMs
    const stalledMs = this.#stalledMs
    return () => {
      const leftMs = dueMs - this.monotonicMs()
      return this.#stalledMs > stalledMs ? leftMs : 0
    }
  }

  #tick(): void {
    this.monotonicMs()
    this.#source.after(TICK_MS, () => this.#tick())
  }
}

/**
 * Makes `systemClock` and `systemTimers` ignore stalls, for the tests and for the brokers and clients in this process.
 */
export function ignoreStalls(): void {
  const time = new StallFreeTime({
    monotonicMs: systemClock.monotonicMs,
    after: systemTimers.after.bind(systemTimers),
    sleep: systemTimers.sleep.bind(systemTimers),
  })
  systemClock.monotonicMs = time.monotonicMs.bind(time)
  systemTimers.after = time.after.bind(time)
  systemTimers.sleep = time.sleep.bind(time)
}
