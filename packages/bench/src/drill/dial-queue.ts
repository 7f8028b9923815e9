/**
 * Starts the clients' connections in order, a few in each turn of their one event loop. Thousands of handshakes at once
 * would block that loop for seconds, and the brokers would be blamed for every record that waits meanwhile. The queue
 * never waits for a broker.
 */
import { type Clock, nextTurn, type Timers } from '@ottla/base/time'

/** The time that a connection spent in the queue. */
export interface QueuedSpan {
  readonly fromMs: number
  readonly toMs: number
}

const DIALS_PER_TURN = 4

export class DialQueue {
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #waiting: (() => void)[] = []

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock
    this.#timers = timers
  }

  /** Resolves when the caller may connect. */
  async admit(): Promise<QueuedSpan> {
    const fromMs = this.#clock.monotonicMs()
    const { promise, resolve } = Promise.withResolvers<void>()
    if (this.#waiting.push(resolve) === 1) void this.#run()
    await promise
    return { fromMs, toMs: this.#clock.monotonicMs() }
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      await nextTurn(this.#timers)
      for (const start of this.#waiting.splice(0, DIALS_PER_TURN)) start()
    }
  }
}

/** Returns how much of the span has delayed a record that was due at this time. */
export function queuedMsSince({ fromMs, toMs }: QueuedSpan, dueMs: number): number {
  return Math.max(0, toMs - Math.max(fromMs, dueMs))
}
