/**
 * Binary search: returns the first index from `from` (default: 0) for which `holds` is true, or `to` if there is none.
 * `holds` must be true for all later indexes too.
 */
export function firstIndex(
  holds: (index: number) => boolean,
  { from = 0, to }: { readonly from?: number; readonly to: number },
): number {
  let [low, high] = [from, to]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) high = middle
    else low = middle + 1
  }
  return low
}
