/**
 * Remembers when a partition was seen with which end offset. That bounds the age of a record, whatever its timestamp
 * says.
 */

/** The maximum number of samples. Older samples are spaced further apart. */
const SAMPLES_MAX = 64

interface Sample {
  readonly offset: number
  /** The first and the last time at which the partition ended at this offset. */
  readonly firstMs: number
  lastMs: number
}

export class EndOffsets {
  #samples: Sample[] = []

  observe(offset: number, atMs: number): void {
    // A lower offset is that of a recreated or truncated log.
    if (offset < (this.#samples.at(-1)?.offset ?? 0))
      this.#samples = this.#samples.filter((one) => one.offset <= offset)
    const last = this.#samples.at(-1)
    if (last?.offset === offset) last.lastMs = atMs
    else this.#samples.push({ offset, firstMs: atMs, lastMs: atMs })
    if (this.#samples.length > SAMPLES_MAX) this.#samples.splice(this.#leastUseful(atMs), 1)
  }

  /**
   * Returns the times between which the record at this offset was appended. A bound is infinite if no sample gives it.
   */
  appendedBetween(offset: number): { readonly afterMs: number; readonly beforeMs: number } {
    return {
      afterMs: this.#samples.findLast((one) => one.offset <= offset)?.lastMs ?? Number.NEGATIVE_INFINITY,
      beforeMs: this.#samples.find((one) => one.offset > offset)?.firstMs ?? Number.POSITIVE_INFINITY,
    }
  }

  /** Returns the index of the sample whose removal leaves the smallest gap, relative to its age. */
  #leastUseful(nowMs: number): number {
    const all = this.#samples
    const gaps = all.slice(1, -1).map(({ lastMs }, i) => (all[i + 2]!.lastMs - all[i]!.lastMs) / (nowMs - lastMs || 1))
    return gaps.indexOf(Math.min(...gaps)) + 1
  }
}
