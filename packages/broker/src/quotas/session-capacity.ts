/**
 * Bounds the number of partitions in clients' fetch sessions and share sessions. Clients may list partitions that do
 * not exist, and each entry takes about 600 bytes and adds processing time to every fetch.
 *
 * The limit applies to all kinds of sessions together. A kind counts its own partitions and those of the kinds that it
 * yields to. Share sessions come first, because a share consumer cannot work without one. Fetch sessions follow, and
 * then the implicit ones.
 */
import type { LimitUse } from '@ottla/base'

/**
 * The base partition limits for one session and for all sessions together, and the amount by which the total limit
 * grows per partition of the cluster.
 */
const PARTITIONS_MAX = 4_000
const ALL_PARTITIONS_MAX = 100_000
const ALL_PER_PARTITION = 50

export class SessionCapacity {
  readonly #clusterPartitions: () => number
  readonly #preferred: SessionCapacity | undefined
  #taken = 0

  /** `preferred` is the kind of sessions that this kind yields to. */
  constructor(clusterPartitions: () => number, preferred?: SessionCapacity) {
    this.#preferred = preferred
    this.#clusterPartitions = clusterPartitions
  }

  /** Whether a session exceeds the per-session partition limit. */
  isTooLarge(count: number): boolean {
    return count > PARTITIONS_MAX && count > PARTITIONS_MAX + this.#clusterPartitions()
  }

  /** Whether the total partition limit of all sessions is exceeded, or would be after adding `more`. */
  isFull(more = 0): boolean {
    return this.#exceeds(this.#total + more)
  }

  /** Like `isFull`, but ignores the preferred kinds. */
  isFullAlone(more = 0): boolean {
    return this.#exceeds(this.#taken + more)
  }

  get limit(): LimitUse {
    return { name: 'session_partitions', used: this.#total, max: this.#max }
  }

  get #total(): number {
    return this.#taken + (this.#preferred === undefined ? 0 : this.#preferred.#total)
  }

  get #max(): number {
    return ALL_PARTITIONS_MAX + ALL_PER_PARTITION * this.#clusterPartitions()
  }

  #exceeds(count: number): boolean {
    return count > ALL_PARTITIONS_MAX && count > this.#max
  }

  /** Records that a session has gained this many partitions, or lost them if the number is negative. */
  change(by: number): void {
    this.#taken += by
  }
}
