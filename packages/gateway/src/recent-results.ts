import { BoundedMap } from '@ottla/base'
import type { Clock } from '@ottla/base/time'

const ENTRIES_MAX = 1_000

/** Caches the results of lookups for a short time. Concurrent callers share a lookup, and failures are not cached. */
export class RecentResults<T> {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #ageMsMax: number
  /** The cached results in insertion order, oldest first. */
  readonly #entries = new BoundedMap<string, { readonly result: Promise<T>; readonly startMs: number }>(ENTRIES_MAX)

  constructor(clock: Pick<Clock, 'monotonicMs'>, ageMsMax: number) {
    this.#clock = clock
    this.#ageMsMax = ageMsMax
  }

  get(key: string, lookUp: () => Promise<T>): Promise<T> {
    const nowMs = this.#clock.monotonicMs()
    const known = this.#entries.get(key)
    if (known !== undefined && nowMs - known.startMs < this.#ageMsMax) return known.result
    const entry = { result: lookUp(), startMs: nowMs }
    this.#entries.set(key, entry)
    entry.result.catch(() => this.#entries.get(key) === entry && this.#entries.delete(key))
    return entry.result
  }

  clear(): void {
    this.#entries.clear()
  }
}
