/**
 * For a long-lived set that requests fill and empty all the time. V8 replaces the table of a set whenever the set
 * shrinks, and allocates the new table in the old generation if the previous one is there. Such garbage needs a major
 * collection, which delays requests by tens of milliseconds. A new set starts in the young generation again.
 */
export function renewedIfEmpty<Item>(set: Set<Item>): Set<Item> {
  return set.size === 0 ? new Set() : set
}
