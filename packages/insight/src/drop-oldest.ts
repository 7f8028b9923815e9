/**
 * Bounds a map that is in LRU order. Entries are evicted in bulk, because a Map must skip the slots of all previously
 * deleted entries to find its oldest entry. Evicting one entry at a time would make each eviction as expensive as
 * thousands of lookups.
 */
import { evictOldest } from '@ottla/base'

const DROPPED_SHARE = 1 / 4

export function dropOldest(known: Map<unknown, unknown>, sizeMax: number): void {
  if (known.size > sizeMax) evictOldest(known, known.size - Math.ceil(sizeMax * DROPPED_SHARE))
}
