/**
 * Bounds a map that is in the order of use. To find the oldest entry, a map steps over the places of all that were deleted before. So many
 * are dropped at once: one at a time, each would take as long as thousands of look-ups.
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
