/**
 * Owns how many records a consumer fetches beyond those that its free handlers start at once. With slow handlers that is none. A request for
 * each record would limit fast ones to a few thousand a second, so they get what they can start within a moment. Pure.
 */

/** Prefetched records are expected to start within this time. */
const HORIZON_MS = 20
/** A handler that takes longer ends the prefetching. */
const SLOW_MS = 50
/** So many fast handlers in a row come before any prefetching. */
const WARM_UP_COUNT = 8
/** Older durations lose their weight. */
const SAMPLES_MAX = 4_000

export class Prefetch {
  /** Of the handlers that have ended since the last slow one. */
  #count = 0
  #totalMs = 0

  handled(durationMs: number): void {
    const weight = durationMs > SLOW_MS ? 0 : this.#count >= SAMPLES_MAX ? 1 / 2 : 1
    this.#count = (this.#count + 1) * weight
    this.#totalMs = (this.#totalMs + durationMs) * weight
  }

  reset(): void {
    this.handled(Number.MAX_SAFE_INTEGER)
  }

  /** No more than fast handlers have ended in a row, so that a few of them do not cause a large fetch. */
  count(freeHandlers: number): number {
    const perHandler =
      this.#totalMs === 0 ? Number.POSITIVE_INFINITY : Math.floor((HORIZON_MS * this.#count) / this.#totalMs)
    return Math.min(Math.max(0, Math.floor(this.#count) - WARM_UP_COUNT), freeHandlers * perHandler)
  }
}
