/**
 * Tracks, for each partition, the range of one process's shared objects that its log may reference. The sweep retains
 * these objects.
 */

/** The objects of one writer from number `from` up to, but excluding, `to`. */
export interface ObjectNumbers {
  readonly from: number
  readonly to: number
}

export class ReferencedObjects {
  readonly #ranges = new Map<string, ObjectNumbers>()

  /** Called before the object's upload, in the order of the numbers. */
  add(partition: string, number: number): void {
    this.#ranges.set(partition, { from: this.#ranges.get(partition)?.from ?? number, to: number + 1 })
  }

  /**
   * Returns the objects that logs may still reference. `mergedBelow` gives the number below which a partition is now
   * known to reference none, which is remembered for later calls.
   */
  stillReferenced(mergedBelow: (partition: string) => number): ObjectNumbers[] {
    for (const [partition, { from, to }] of this.#ranges) {
      const rest = { from: Math.max(from, mergedBelow(partition)), to }
      if (rest.from < to) this.#ranges.set(partition, rest)
      else this.#ranges.delete(partition)
    }
    return [...this.#ranges.values()]
  }
}
