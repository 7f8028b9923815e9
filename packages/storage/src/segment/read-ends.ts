/**
 * Owns where the last reads of a segment ended, so that a reader that goes on there needs no search. The entry of the index for an
 * offset usually points to the batch before it. To skip a batch of a megabyte, the file was read twice.
 *
 * Valid as long as no batch below these positions changes: a truncation drops the whole object, also for reads that are
 * under way.
 */

/** How many readers are remembered at once: consumer groups and followers at different places of one segment. */
const READERS_MAX = 8

interface ReadEnd {
  /** The next offset, and the position behind the batches that were read. */
  offset: number
  position: number
}

export class ReadEnds {
  readonly #ends: ReadEnd[] = []
  #oldest = 0

  /** The position of the first batch that ends at the offset or behind it; null if no known read ended there. */
  positionOf(offset: number): number | null {
    return this.#ends.find((end) => end.offset === offset)?.position ?? null
  }

  /** A read that began at the offset `from` has ended. */
  ended(from: number, { offset, position }: Readonly<ReadEnd>): void {
    const same = this.#ends.find((end) => end.offset === from)
    if (same !== undefined) {
      same.offset = offset
      same.position = position
    } else if (this.#ends.length < READERS_MAX) {
      this.#ends.push({ offset, position })
    } else {
      this.#ends[this.#oldest] = { offset, position }
      this.#oldest = (this.#oldest + 1) % READERS_MAX
    }
  }
}
