/**
 * The rate over the last few seconds, computed as in Kafka, so that the same load is throttled in the same way. A
 * sample starts with its first value and accepts values for `windowMs`. It expires when its last value is
 * `windows × windowMs` old. The caller supplies monotonic time.
 */

export interface RateWindows {
  readonly windows: number
  readonly windowMs: number
}

interface Sample {
  readonly startMs: number
  lastMs: number
  sum: number
}

export class SampledRate {
  readonly #samples: Sample[] = []

  /** Whether all samples have expired. */
  isOver({ windows, windowMs }: RateWindows, nowMs: number): boolean {
    return this.#samples.every(({ lastMs }) => nowMs - lastMs >= windows * windowMs)
  }

  record(amount: number, { windowMs }: RateWindows, nowMs: number): void {
    const current = this.#samples.at(-1)
    if (current === undefined || nowMs - current.startMs >= windowMs) {
      this.#samples.push({ startMs: nowMs, lastMs: nowMs, sum: amount })
    } else {
      current.sum += amount
      current.lastMs = nowMs
    }
  }

  /** The throttle time after which the rate will have fallen to `limit` (an amount per second). */
  waitMs(limit: number, settings: RateWindows, nowMs: number): number {
    const { windows, windowMs } = settings
    while (this.#samples.length > 0 && nowMs - this.#samples[0]!.lastMs >= windows * windowMs) this.#samples.shift()
    const oldest = this.#samples[0]
    if (oldest === undefined) return 0
    const elapsedMs = nowMs - oldest.startMs
    // If too few windows have elapsed, count the missing windows as empty, so that an initial burst does not inflate
    // the measured rate.
    const missing = Math.max(0, windows - 1 - Math.floor(elapsedMs / windowMs))
    const measuredMs = elapsedMs + missing * windowMs
    const sum = this.#samples.reduce((total, sample) => total + sample.sum, 0)
    const allowed = (limit * measuredMs) / 1000
    return sum <= allowed ? 0 : Math.round(((sum - allowed) / limit) * 1000)
  }
}
