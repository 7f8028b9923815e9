/**
 * Enforces the processing timeout for a record or batch. Time is measured per batch in progress, so a hung handler is
 * detected while other handlers make progress. Periodic checks are used instead of a timer per record, so that each
 * record only increments a counter. Detection may be late by up to a quarter of the timeout.
 */
import type { Timer, Timers } from '@ottla/base/time'

const CHECKS = 8

/** A unit of application work that is subject to the processing timeout. */
export class Work {
  #progress = 0
  #seen = -1
  #idleChecks = 0

  progressed(): void {
    this.#progress++
  }

  /** Whether the work had exceeded the timeout at the last check. */
  get isOverdue(): boolean {
    return this.#idleChecks >= CHECKS
  }

  check(): void {
    this.#idleChecks = this.#progress === this.#seen ? this.#idleChecks + 1 : 0
    this.#seen = this.#progress
  }
}

export interface ProcessingTimeoutOptions {
  readonly timeoutMs: number
  /** Returns the work in progress. Time spent waiting for records is not work, so it never triggers the timeout. */
  readonly works: () => Iterable<Work>
  readonly onExceeded: () => void
}

export class ProcessingTimeout {
  readonly #timers: Timers
  readonly #options: ProcessingTimeoutOptions
  #timer: Timer | null = null

  /** Starts the periodic checks. */
  constructor(timers: Timers, options: ProcessingTimeoutOptions) {
    this.#timers = timers
    this.#options = options
    this.#arm()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  #arm(): void {
    this.#timer = this.#timers.after(this.#options.timeoutMs / CHECKS, () => this.#check())
  }

  #check(): void {
    let isExceeded = false
    for (const work of this.#options.works()) {
      work.check()
      isExceeded ||= work.isOverdue
    }
    if (isExceeded) this.#options.onExceeded()
    else this.#arm()
  }
}
