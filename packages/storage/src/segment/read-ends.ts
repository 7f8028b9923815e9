/**
 * Caches where recent reads of a segment ended, so that a sequential reader needs no search. The index entry for an offset usually
 * points to the preceding batch, and skipping a batch of a megabyte would take a second file read.
 *
 * The cache is valid until a batch below these positions changes. A truncation discards it, including updates from in-flight reads.
 */

/** How many readers are tracked at once: consumer groups and followers at different positions in one segment. */
const READERS_MAX = 8

interface ReadEnd {
  /** The offset and the file position immediately after the batches that were read. */
  offset: number
  position: number
}

export class ReadEnds {
  readonly #ends: ReadEnd[] = []
  #oldest = 0

  /** The position of the first batch that ends at or after the offset; null if no recent read ended at that offset. */
  positionOf(offset: number): number | null {
    return this.#ends.find((end) => end.offset === offset)?.position ?? null
  }

  /** Records the end of a read that began at offset `from`. */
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
