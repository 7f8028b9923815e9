/**
 * Owns the timer that frees the resources of idle logs: open files, indexes and tail memory that were not used between
 * two consecutive ticks, the deleted files that slow readers keep open, and excess idle producers. There is one timer
 * for all logs of a broker.
 */
import type { Timer, Timers } from '@ottla/base/time'
import type { ProducerBudget } from './producers/producer-budget.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import type { TailBudget } from './tail/tail-budget.ts'

/** A log is unloaded after it has been idle for between one and two of these intervals. */
export const IDLE_MS = 30_000

export interface IdleLogUnloaderOptions {
  readonly timers: Timers
  readonly openSegments: OpenSegments
  readonly tail: TailBudget
  readonly producerBudget?: ProducerBudget
}

export class IdleLogUnloader implements Disposable {
  readonly #options: IdleLogUnloaderOptions
  #timer: Timer

  constructor(options: IdleLogUnloaderOptions) {
    this.#options = options
    this.#timer = options.timers.after(IDLE_MS, this.#tick)
  }

  readonly #tick = (): void => {
    const { timers, openSegments, tail, producerBudget } = this.#options
    openSegments.unloadIdle((act) => timers.scheduler.add('background', act))
    openSegments.ranges.revokeOverdue()
    tail.giveBackIdle()
    producerBudget?.check()
    this.#timer = timers.after(IDLE_MS, this.#tick)
  };

  [Symbol.dispose](): void {
    this.#timer.cancel()
  }
}
