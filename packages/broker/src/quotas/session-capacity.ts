/**
 * Bounds the number of partitions in clients' fetch sessions and share sessions. Clients may list partitions that do not exist, and each
 * entry takes about 600 bytes and adds processing time to every fetch.
 */

/**
 * The base partition limits for one session and for all sessions together, and the amount by which the total limit grows per partition of
 * the cluster.
 */
const PARTITIONS_MAX = 4_000
const ALL_PARTITIONS_MAX = 100_000
const ALL_PER_PARTITION = 50

export class SessionCapacity {
  readonly #clusterPartitions: () => number
  #taken = 0

  constructor(clusterPartitions: () => number) {
    this.#clusterPartitions = clusterPartitions
  }

  /** Whether a session exceeds the per-session partition limit. */
  isTooLarge(count: number): boolean {
    return count > PARTITIONS_MAX && count > PARTITIONS_MAX + this.#clusterPartitions()
  }

  /** Whether the total partition limit of all sessions is exceeded, or would be after adding `more`. */
  isFull(more = 0): boolean {
    const count = this.#taken + more
    return count > ALL_PARTITIONS_MAX && count > ALL_PARTITIONS_MAX + ALL_PER_PARTITION * this.#clusterPartitions()
  }

  /** Records that a session has gained this many partitions, or lost them if the number is negative. */
  change(by: number): void {
    this.#taken += by
  }
}
