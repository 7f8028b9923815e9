/** Splits a list that is too large to be handled at once. */

/** With an odd length, the first half has one item more. */
export function halvesOf<Item>(items: readonly Item[]): Item[][] {
  const middle = Math.ceil(items.length / 2)
  return [items.slice(0, middle), items.slice(middle)]
}
