/** A sleep that can be woken early. */
import { pause, type Timers } from '@ottla/base/time'

export class WakeableSleep {
  readonly #timers: Timers
  #woken = new AbortController()

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Ends the current sleep. If no sleep is in progress, the next sleep returns immediately. */
  wake(): void {
    this.#woken.abort()
  }

  /**
   * Sleeps until the delay has passed or `wake` is called, and keeps the process alive meanwhile. Only one sleep may be
   * active at a time. Rejects with the signal's reason.
   */
  async sleep(delayMs: number, signal: AbortSignal): Promise<void> {
    if (delayMs > 0)
      await pause(delayMs, { timers: this.#timers, signal: AbortSignal.any([signal, this.#woken.signal]) })
    signal.throwIfAborted()
    if (this.#woken.signal.aborted) this.#woken = new AbortController()
  }
}
