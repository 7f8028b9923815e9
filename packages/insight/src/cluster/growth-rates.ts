/** Computes how much is added in a second, from counts that are taken again and again. */
import type { Clock } from '@ottla/base/time/clock.ts'

/** A mean over this time keeps rows from changing places all the time. */
const WINDOW_MS = 10_000
/** A name that is counted no more is forgotten. */
const FORGOTTEN_MS = 60_000

interface Sample {
  readonly atMs: number
  readonly added: number
}

interface Counted {
  readonly count: number
  readonly parts: number
  /** The oldest first. */
  readonly samples: readonly Sample[]
}

export class GrowthRates {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #counted = new Map<string, Counted>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /**
   * In a second. Null at the first count of a name, and when the count is the sum of fewer or more parts than before: a partition whose
   * leader is back brings all its records at once. Deleted records make a count smaller, and are not counted.
   */
  of(name: string, count: number, parts: number): number | null {
    const atMs = this.#clock.monotonicMs()
    this.#forget(atMs)
    const before = this.#counted.get(name)
    const known = before?.parts === parts ? before : undefined
    const last = known?.samples.at(-1)
    const added = known === undefined || last === undefined ? 0 : last.added + Math.max(0, count - known.count)
    const all = [...(known?.samples ?? []), { atMs, added }]
    const samples = all.slice(
      Math.max(
        0,
        all.findLastIndex((one) => atMs - one.atMs >= WINDOW_MS),
      ),
    )
    // The names are in the order of their last counts.
    this.#counted.delete(name)
    this.#counted.set(name, { count, parts, samples })
    const [first] = samples
    return first === undefined || first.atMs === atMs ? null : ((added - first.added) / (atMs - first.atMs)) * 1000
  }

  #forget(nowMs: number): void {
    for (const [name, { samples }] of this.#counted) {
      if (nowMs - samples.at(-1)!.atMs < FORGOTTEN_MS) return
      this.#counted.delete(name)
    }
  }
}
