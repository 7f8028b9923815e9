/**
 * A limit on the sum of many parts, such as the partitions of a broker. The parts keep no common count, which each of
 * their exits would have to correct. Instead the sum is computed when it is needed, at most once a second, so it may
 * exceed the limit by a second's growth.
 */
import type { LimitUse } from './counters.ts'

const SAMPLE_AGE_MS_MAX = 1_000

export interface SampledLimitOptions {
  readonly name: string
  readonly max: number
  readonly clock: { monotonicMs(): number }
  readonly sum: () => number
}

export class SampledLimit {
  readonly #options: SampledLimitOptions
  #isReached = false
  #sampledMs = Number.NEGATIVE_INFINITY

  constructor(options: SampledLimitOptions) {
    this.#options = options
  }

  get isReached(): boolean {
    const { clock, sum, max } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#sampledMs >= SAMPLE_AGE_MS_MAX) {
      this.#sampledMs = nowMs
      this.#isReached = sum() >= max
    }
    return this.#isReached
  }

  get use(): LimitUse {
    const { name, sum, max } = this.#options
    return { name, used: sum(), max }
  }
}

/** What a part knows of a limit that it shares with others. */
export type SharedLimit = Pick<SampledLimit, 'isReached'>
