/**
 * Combines the event times of several inputs into one watermark.
 *
 * Invariant: the watermark passes an idle input only up to an event time that another input had reached by the time up
 * to which the idle input is confirmed. So an input whose task is stalled holds back the watermark, and the records
 * that it has not delivered yet do not become late.
 *
 * The history of these event times spans a whole wait, so its owner stores it with each commit. A lost sample only
 * delays the watermark.
 */
import { firstIndex } from '@ottla/base'

/** The history has one sample for each interval of this length. */
const SAMPLE_MS = 100
const SAMPLES_MAX = 1024
/**
 * A full history drops samples until they are up to this share of their age apart, which delays the watermark by that
 * share at most.
 */
const GAP_PER_AGE = 1 / 16

export interface InputTime {
  watermarkMs: number
  /** The wall-clock time up to which the input is confirmed to be idle, or null if it is active. */
  idleAsOfMs: number | null
}

/** A wall-clock time, and the event time that had been reached by then. */
export type Sample = readonly [readMs: number, watermarkMs: number]

/** A stored history divides the wait into this many steps, so a restart delays the watermark by one step at most. */
export const STORED_STEPS_MAX = 16

export class CombinedTime {
  /** The highest event time of any input, by the wall-clock time at which it was reached. Both fields ascend. */
  #history: { readMs: number; watermarkMs: number }[]
  /** The wall-clock time of the last call. */
  #readMs = -Infinity
  /**
   * The latest time of the samples that were dropped because they came from a clock that was ahead, here or on another
   * instance.
   */
  #aheadUntilMs = -Infinity

  constructor(stored: readonly Sample[] = []) {
    this.#history = stored.map(([readMs, watermarkMs]) => ({ readMs, watermarkMs }))
  }

  /**
   * The samples to store: the last one of each step, for the `spanMs` before the newest. They change only with the
   * event time.
   */
  samples(spanMs: number, stepCount = STORED_STEPS_MAX): Sample[] {
    const newest = this.#history.at(-1)
    if (newest === undefined || spanMs === 0) return []
    const stepMs = Math.ceil(spanMs / stepCount)
    const firstStep = Math.ceil(newest.readMs / stepMs) - stepCount - 1
    const kept = new Set(Array.from({ length: stepCount + 2 }, (_, step) => this.#lastBy((firstStep + step) * stepMs)))
    return Array.from(kept).flatMap((one) => (one === undefined ? [] : [[Math.ceil(one.readMs), one.watermarkMs]]))
  }

  /**
   * Returns the minimum time of the inputs, where an idle input counts as having kept up with the others. Returns
   * Infinity when all inputs have ended. `readMs` is a wall-clock time by which the records that determine these times
   * had been read.
   */
  of(inputs: readonly InputTime[], readMs: number): InputTime {
    let [activeMs, idleMs, confirmedMs, newestMs] = [Infinity, Infinity, Infinity, -Infinity]
    for (const { watermarkMs, idleAsOfMs } of inputs) {
      if (watermarkMs !== Infinity) newestMs = Math.max(newestMs, watermarkMs)
      if (idleAsOfMs === null) activeMs = Math.min(activeMs, watermarkMs)
      else {
        idleMs = Math.min(idleMs, watermarkMs)
        confirmedMs = Math.min(confirmedMs, idleAsOfMs)
      }
    }
    this.#record(newestMs, readMs)
    if (confirmedMs === Infinity) return { watermarkMs: activeMs, idleAsOfMs: null }
    const watermarkMs = Math.min(activeMs, Math.max(idleMs, this.reachedBy(confirmedMs)))
    return { watermarkMs, idleAsOfMs: activeMs === Infinity ? confirmedMs : null }
  }

  /** The highest event time that any input is known to have reached by a wall-clock time. */
  reachedBy(wallMs: number): number {
    // A confirmation by the clock that was ahead would seem to be later than the records that were read after it.
    const isOfOldClock = this.#readMs < this.#aheadUntilMs && wallMs > this.#readMs && wallMs !== Infinity
    return isOfOldClock ? -Infinity : (this.#lastBy(wallMs)?.watermarkMs ?? -Infinity)
  }

  #lastBy(wallMs: number): { readMs: number; watermarkMs: number } | undefined {
    const history = this.#history
    const index = firstIndex((at) => history[at]!.readMs > wallMs, { to: history.length })
    return index === 0 ? undefined : history[index - 1]
  }

  #record(watermarkMs: number, readMs: number): void {
    if (watermarkMs === -Infinity) return
    this.#readMs = readMs
    // After the clock was set back, these samples would hold the watermark until it has caught up. Their event time
    // counts as read now.
    while ((this.#history.at(-1)?.readMs ?? -Infinity) > Math.ceil(readMs))
      this.#aheadUntilMs = Math.max(this.#aheadUntilMs, this.#history.pop()!.readMs)
    const last = this.#history.at(-1)
    if (watermarkMs <= (last?.watermarkMs ?? -Infinity)) return
    if (last !== undefined && Math.ceil(readMs / SAMPLE_MS) <= Math.ceil(last.readMs / SAMPLE_MS)) {
      last.readMs = Math.max(last.readMs, readMs)
      last.watermarkMs = watermarkMs
    } else if (this.#history.push({ readMs, watermarkMs }) > SAMPLES_MAX) {
      let keptMs = -Infinity
      this.#history = this.#history.filter((sample, index, all) => {
        const nextMs = all[index + 1]?.readMs ?? Infinity
        if (nextMs - keptMs <= (readMs - nextMs) * GAP_PER_AGE) return false
        keptMs = sample.readMs
        return true
      })
    }
  }
}
