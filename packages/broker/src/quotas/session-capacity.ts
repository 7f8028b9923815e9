/**
 * Bounds the partitions that the fetch sessions of clients name, also in share groups. Clients may name partitions that do not exist. Each
 * takes about 600 bytes, and some time in each fetch.
 */

/** Of one session, and of all together, in any cluster; and how many more for each partition of the cluster. */
const PARTITIONS_MAX = 4_000
const ALL_PARTITIONS_MAX = 100_000
const ALL_PER_PARTITION = 50

export class SessionRoom {
  readonly #clusterPartitions: () => number
  #taken = 0

  constructor(clusterPartitions: () => number) {
    this.#clusterPartitions = clusterPartitions
  }

  /** Whether a session has more partitions than a client of this cluster needs. */
  isTooLarge(count: number): boolean {
    return count > PARTITIONS_MAX && count > PARTITIONS_MAX + this.#clusterPartitions()
  }

  /** Whether all sessions have too many partitions, or would have with so many more. */
  isFull(more = 0): boolean {
    const count = this.#taken + more
    return count > ALL_PARTITIONS_MAX && count > ALL_PARTITIONS_MAX + ALL_PER_PARTITION * this.#clusterPartitions()
  }

  /** A session has so many more partitions, or fewer if the number is negative. */
  change(by: number): void {
    this.#taken += by
  }
}
