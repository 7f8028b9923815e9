/**
 * A map with cheap modified copies, for immutable state that changes often, such as cluster metadata. With a plain
 * `Map`, changing one topic would copy all topics.
 *
 * The large layer is immutable and shared by all copies. The small layer holds later changes. A copy merges the two
 * once the copies of the small layer have together cost as much as that merge. So in a map of N entries, a version with
 * K changes copies about √(NK) entries on average, and two successive versions can be compared by their small layers
 * alone.
 */

/** The tombstone that marks a removed entry in the small layer. */
const REMOVED = Symbol('removed')

const EMPTY: ReadonlyMap<never, never> = new Map<never, never>()

type Small<Key, Value> = ReadonlyMap<Key, Value | typeof REMOVED>

interface Layers<Key, Value> {
  readonly large: ReadonlyMap<Key, Value>
  readonly small: Small<Key, Value>
  /** The changes that were merged into the shared base layer when it was created. */
  readonly merged: Small<Key, Value> | null
  /** The entries of small layers that have been copied since the last merge. */
  readonly copied: number
}

export class LayeredMap<Key, Value extends object> implements ReadonlyMap<Key, Value> {
  readonly #large: ReadonlyMap<Key, Value>
  readonly #merged: Small<Key, Value> | null
  readonly #small: Map<Key, Value | typeof REMOVED>
  readonly #copied: number
  #size: number

  private constructor({ large, small, merged, copied }: Layers<Key, Value>, size: number) {
    this.#large = large
    this.#merged = merged
    this.#small = new Map(small)
    this.#copied = copied
    this.#size = size
  }

  /** Returns a copy that the caller may modify until it is shared. Without a map, the result is empty. */
  static copyOf<Key, Value extends object>(map: ReadonlyMap<Key, Value> = EMPTY): LayeredMap<Key, Value> {
    if (!(map instanceof LayeredMap)) {
      const large = map.size === 0 ? EMPTY : new Map(map)
      return new LayeredMap<Key, Value>({ large, small: EMPTY, merged: null, copied: 0 }, map.size)
    }
    const copied = map.#copied + map.#small.size
    const layers = { large: map.#large, small: map.#small, merged: map.#merged, copied }
    return new LayeredMap(copied <= map.#large.size ? layers : map.#merge(), map.size)
  }

  get size(): number {
    return this.#size
  }

  get(key: Key): Value | undefined {
    const recent = this.#small.get(key)
    if (recent === undefined) return this.#large.get(key)
    return recent === REMOVED ? undefined : recent
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined
  }

  set(key: Key, value: Value): void {
    if (!this.has(key)) this.#size++
    this.#small.set(key, value)
  }

  delete(key: Key): void {
    if (!this.has(key)) return
    this.#size--
    if (this.#large.has(key)) this.#small.set(key, REMOVED)
    else this.#small.delete(key)
  }

  *entries(): Generator<[Key, Value], undefined> {
    for (const [key, value] of this.#large) {
      const recent = this.#small.get(key)
      if (recent === undefined) yield [key, value]
      else if (recent !== REMOVED) yield [key, recent]
    }
    for (const [key, value] of this.#small) if (value !== REMOVED && !this.#large.has(key)) yield [key, value]
  }

  *keys(): Generator<Key, undefined> {
    for (const [key] of this.entries()) yield key
  }

  *values(): Generator<Value, undefined> {
    for (const [, value] of this.entries()) yield value
  }

  forEach(callback: (value: Value, key: Key, map: ReadonlyMap<Key, Value>) => void): void {
    for (const [key, value] of this.entries()) callback(value, key, this)
  }

  [Symbol.iterator](): Generator<[Key, Value], undefined> {
    return this.entries()
  }

  #merge(): Layers<Key, Value> {
    const large = new Map(this.#large)
    for (const [key, value] of this.#small) {
      if (value === REMOVED) large.delete(key)
      else large.set(key, value)
    }
    return { large, small: EMPTY, merged: this.#small, copied: 0 }
  }

  /** Returns the keys that may have changed since `before`, or null if they cannot be derived from the layers. */
  #changedSince(before: LayeredMap<Key, Value>): ReadonlySet<Key> | null {
    if (this.#large === before.#large) return new Set([...this.#small.keys(), ...before.#small.keys()])
    return this.#merged === before.#small ? new Set(this.#small.keys()) : null
  }

  /** Returns the keys whose values differ between two maps: first the added and changed keys, then the removed keys. */
  static changedKeys<Key, Value extends object>(
    before: ReadonlyMap<Key, Value>,
    after: ReadonlyMap<Key, Value>,
  ): Key[] {
    if (before === after) return []
    const areLayered = before instanceof LayeredMap && after instanceof LayeredMap
    const recent = areLayered ? after.#changedSince(before) : null
    const changed: Key[] = []
    for (const key of recent ?? after.keys()) {
      const value = after.get(key)
      if (value !== undefined && value !== before.get(key)) changed.push(key)
    }
    for (const key of recent ?? before.keys()) if (before.has(key) && !after.has(key)) changed.push(key)
    return changed
  }
}
