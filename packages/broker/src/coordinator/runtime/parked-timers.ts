/**
 * Defers a state machine's timers until the responses of the step that set them may be sent. A member's timeout must
 * not start before the member has received the response that requires an action. Like the responses, the timers are
 * parked in increasing offset order.
 */
import type { TimerStart } from './state-machine.ts'

interface Parked {
  readonly timer: TimerStart
  readonly endOffset: number
}

export class ParkedTimers {
  /** At most one timer per key, ordered from oldest to newest. */
  readonly #parked = new Map<string, Parked>()

  park(timer: TimerStart, endOffset: number): void {
    this.#parked.delete(timer.key)
    this.#parked.set(timer.key, { timer, endOffset })
  }

  cancel(key: string): void {
    this.#parked.delete(key)
  }

  /** Reports that everything below `offset` is committed. Returns the timers to start. */
  *passed(offset: number): Generator<TimerStart> {
    for (const [key, { timer, endOffset }] of this.#parked) {
      if (endOffset > offset) return
      this.#parked.delete(key)
      yield timer
    }
  }
}
