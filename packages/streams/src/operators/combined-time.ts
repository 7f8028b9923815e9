/**
 * Combines the event times of several inputs into one watermark.
 *
 * Invariant: the watermark passes an idle input only up to an event time that another input had reached by the time up to which the idle
 * input is confirmed. So an input whose task is stalled holds back the watermark, and the records that it has not delivered yet do not
 * become late.
 */
import { firstIndex } from '@ottla/base'

/** The history has one sample for each interval of this length. */
const SAMPLE_MS = 100
const SAMPLES_MAX = 1024
/** A full history drops samples until they are up to this share of their age apart, which delays the watermark by that share at most. */
const GAP_PER_AGE = 1 / 16

export interface InputTime {
  watermarkMs: number
  /** The wall-clock time up to which the input is confirmed to be idle, or null if it is active. */
  idleAsOfMs: number | null
}

export class CombinedTime {
  /** The highest event time of any input, by the wall-clock time at which it was reached. Both fields ascend. */
  #history: { readMs: number; watermarkMs: number }[] = []

  /**
   * Returns the minimum time of the inputs, where an idle input counts as having kept up with the others. Returns Infinity when all inputs
   * have ended. `readMs` is a wall-clock time by which the records that determine these times had been read.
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
    const history = this.#history
    const index = firstIndex((at) => history[at]!.readMs > wallMs, { to: history.length })
    return index === 0 ? -Infinity : history[index - 1]!.watermarkMs
  }

  #record(watermarkMs: number, readMs: number): void {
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
