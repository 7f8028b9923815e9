/** Bounds maps and sets by evicting their oldest entries. */

/**
 * A map with a maximum size, for caches whose entries may be lost. When it is full, the entry that was set longest ago
 * is evicted.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  readonly #onEvicted: ((value: Value) => void) | undefined
  /**
   * Continues after the last evicted key, because a new iterator would first skip all deleted entries. It also keeps
   * the hash tables that the map has outgrown, so it is dropped when evictions stop.
   */
  #unevicted: MapIterator<Key> | null = null
  #setsSinceEviction = 0

  constructor(sizeMax: number, onEvicted?: (value: Value) => void) {
    super()
    this.#sizeMax = sizeMax
    this.#onEvicted = onEvicted
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (++this.#setsSinceEviction > this.#sizeMax) this.#unevicted = null
    if (this.size <= this.#sizeMax) return this
    this.#setsSinceEviction = 0
    this.#unevicted ??= this.keys()
    const oldest = this.#unevicted.next().value!
    this.#onEvicted?.(this.get(oldest)!)
    this.delete(oldest)
    return this
  }
}

/**
 * Deletes entries in insertion order until at most `sizeMax` are left. This is for callers that evict in bulk, at a
 * time of their choice.
 */
export function evictOldest<Key>(entries: Map<Key, unknown> | Set<Key>, sizeMax: number): void {
  for (const key of entries.keys()) {
    if (entries.size <= sizeMax) return
    entries.delete(key)
  }
}
