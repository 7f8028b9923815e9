/** Bounds maps and sets by evicting their oldest entries. */

/** A map with a maximum size, for caches whose entries may be lost. When it is full, the entry that was set longest ago is evicted. */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  readonly #onEvicted: ((value: Value) => void) | undefined

  constructor(sizeMax: number, onEvicted?: (value: Value) => void) {
    super()
    this.#sizeMax = sizeMax
    this.#onEvicted = onEvicted
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (this.size <= this.#sizeMax) return this
    const oldest = this.keys().next().value!
    this.#onEvicted?.(this.get(oldest)!)
    this.delete(oldest)
    return this
  }
}

/** Deletes entries in insertion order until at most `sizeMax` are left. This is for callers that evict in bulk, at a time of their choice. */
export function evictOldest<Key>(entries: Map<Key, unknown> | Set<Key>, sizeMax: number): void {
  for (const key of entries.keys()) {
    if (entries.size <= sizeMax) return
    entries.delete(key)
  }
}
