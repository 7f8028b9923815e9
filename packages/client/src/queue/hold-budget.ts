/**
 * Decides whether a worker may hold a job in backoff, which needs no copy, but takes a place in the partition's window.
 * The workers of a queue together hold at most a quarter of a window. And the runs of jobs that may fail without limit
 * take at most half of a worker's handler time, because a broker delivers such jobs before new ones. Pure.
 */

/** The limit is below the quarter of a default window, because a worker learns late of those that join after it. */
const HELD_JOBS_MAX = 100
/** The longest backoff for which a job is held. It exceeds the default backoff with its jitter. */
const HELD_MS_MAX = 90_000
/** How long failing jobs may occupy all handlers before their half applies. */
const BURST_MS = 4_000

export class HoldBudget {
  readonly #concurrency: number
  #jobsMax = HELD_JOBS_MAX
  /** The time at which the handlers have earned what the runs so far have spent. */
  #spentUntilMs = Number.NEGATIVE_INFINITY

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  share({ locksMax, workerCount }: { locksMax: number; workerCount: number }): void {
    this.#jobsMax = Math.min(HELD_JOBS_MAX, Math.floor(locksMax / 4 / Math.max(1, workerCount)))
  }

  hasPlace({ heldCount, backoffMs }: { heldCount: number; backoffMs: number }): boolean {
    return heldCount < this.#jobsMax && backoffMs <= HELD_MS_MAX
  }

  /** Charges a run that has just failed. Returns false, and charges nothing, if earlier runs have used up the half. */
  spend({ startMs, endMs }: { startMs: number; endMs: number }): boolean {
    if (this.#spentUntilMs > endMs + BURST_MS) return false
    this.#spentUntilMs = Math.max(this.#spentUntilMs, endMs) + (2 * (endMs - startMs)) / this.#concurrency
    return true
  }
}
