/**
 * Owns the longest time that a program may take for a record or batch. The time is counted for each batch that the program
 * works on, so a handler that hangs is found while others make progress. A few checks in that time replace exact timers, so
 * that a record costs only a counter. A slow program may be found up to a quarter of the time late.
 */
import type { Timer, Timers } from '@ottla/base/time'

const LOOKS = 8

/** Something that the program does. */
export class Work {
  #progress = 0
  #seen = -1
  #idleLooks = 0

  progressed(): void {
    this.#progress++
  }

  /** Whether it has taken too long, as of the last look. */
  get isOverdue(): boolean {
    return this.#idleLooks >= LOOKS
  }

  look(): void {
    this.#idleLooks = this.#progress === this.#seen ? this.#idleLooks + 1 : 0
    this.#seen = this.#progress
  }
}

export interface ProcessingTimeoutOptions {
  readonly timeoutMs: number
  /** What the program does now. While it waits for records there is nothing, so it cannot be late. */
  readonly works: () => Iterable<Work>
  readonly onExceeded: () => void
}

export class ProcessingTimeout {
  readonly #timers: Timers
  readonly #options: ProcessingTimeoutOptions
  #timer: Timer | null = null

  /** Starts the time. */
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
    this.#timer = this.#timers.after(this.#options.timeoutMs / LOOKS, () => this.#look())
  }

  #look(): void {
    let isExceeded = false
    for (const work of this.#options.works()) {
      work.look()
      isExceeded ||= work.isOverdue
    }
    if (isExceeded) this.#options.onExceeded()
    else this.#arm()
  }
}
