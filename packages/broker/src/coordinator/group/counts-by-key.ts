import { assert } from '@ottla/base'

/** Counts how often each key occurs. Keys whose count drops to 0 are removed. */
export class CountsByKey<K> {
  readonly #counts = new Map<K, number>()

  add(key: K, count = 1): void {
    const sum = (this.#counts.get(key) ?? 0) + count
    assert(sum >= 0, 'A key must not be removed more often than it was added')
    if (sum === 0) this.#counts.delete(key)
    else this.#counts.set(key, sum)
  }

  count(key: K): number {
    return this.#counts.get(key) ?? 0
  }

  get size(): number {
    return this.#counts.size
  }

  keys(): Iterable<K> {
    return this.#counts.keys()
  }

  copy(): CountsByKey<K> {
    const copy = new CountsByKey<K>()
    for (const [key, count] of this.#counts) copy.add(key, count)
    return copy
  }

  /** Returns the key with the highest count, or null if there are no keys or there is a tie. */
  most(): K | null {
    let most: K | null = null
    let mostCount = 0
    for (const [key, count] of this.#counts) {
      if (count === mostCount) most = null
      if (count <= mostCount) continue
      most = key
      mostCount = count
    }
    return most
  }
}
