/**
 * Bounds a map that is in LRU order. To find its oldest entry, a Map skips the slots of all previously deleted entries. So entries are
 * evicted in bulk: one at a time, each eviction would cost as much as thousands of lookups.
 */

const DROPPED_SHARE = 1 / 4

export function dropOldest(known: Map<unknown, unknown>, sizeMax: number): void {
  if (known.size <= sizeMax) return
  let left = Math.ceil(sizeMax * DROPPED_SHARE)
  for (const key of known.keys()) {
    known.delete(key)
    if (--left === 0) return
  }
}
