/**
 * The default partitioner. A keyed record is partitioned by the hash of its key, as in other Kafka clients. Records
 * without a key stick to one partition while a batch is open there (KIP-480), so that they fill one batch.
 */
import type { Random } from '@ottla/base'
import { partitionForKey, type RecordBytes } from '@ottla/protocol/records'

export interface PartitionView {
  readonly partitionCount: number
  /**
   * The topic's metadata. The object is replaced on every change, including leader changes, so it can be compared by
   * identity.
   */
  readonly metadata: object | undefined
  /** Whether a batch is being filled for the partition. */
  hasOpenBatch(partition: number): boolean
  hasLeader(partition: number): boolean
  /** Whether the leader is rejecting records or not responding, so that the partition's batches are being retried. */
  isFailing(partition: number): boolean
}

export class Partitioner {
  readonly #random: Random
  /** The sticky partition for records without a key, or −1 if none is chosen yet. */
  #sticky = -1
  /** Whether a batch has been started in the sticky partition since it was chosen. */
  #isUsed = false
  /** The metadata against which the sticky partition was last checked. */
  #checkedMetadata: object | undefined

  constructor(random: Random) {
    this.#random = random
  }

  partitionOf(key: RecordBytes | null, view: PartitionView): number {
    if (key !== null) return partitionForKey(typeof key === 'string' ? Buffer.from(key) : key, view.partitionCount)
    const hasLeft = this.#isUsed && !view.hasOpenBatch(this.#sticky)
    // The batch may still be open, but the topic may have been recreated with fewer partitions.
    const isGone = this.#sticky >= view.partitionCount
    if (this.#sticky < 0 || hasLeft || isGone || this.#isUnavailable(view)) this.#choose(view)
    return this.#sticky
  }

  /**
   * Whether the sticky partition should be abandoned. This runs for each record, so it checks each metadata snapshot
   * only once. That is sufficient because the metadata is refreshed after each failure.
   */
  #isUnavailable(view: PartitionView): boolean {
    if (view.metadata === this.#checkedMetadata) return false
    this.#checkedMetadata = view.metadata
    return !isHealthy(view, this.#sticky)
  }

  batchStarted(partition: number): void {
    if (partition === this.#sticky) this.#isUsed = true
  }

  /** Called when the partition's batch is full, so that the next record without a key goes to another partition. */
  batchFull(partition: number): void {
    if (partition === this.#sticky) this.#sticky = -1
  }

  /**
   * Chooses at random among the partitions whose leader accepts records; if there are none, among the partitions that
   * have a leader, or else among all partitions. The previous partition is chosen only if it is the sole candidate.
   */
  #choose(view: PartitionView): void {
    const all = Array.from({ length: view.partitionCount }, (_, partition) => partition)
    const sound = all.filter((partition) => isHealthy(view, partition))
    const led = sound.length > 0 ? sound : all.filter((partition) => view.hasLeader(partition))
    const candidates = led.length > 0 ? led : all
    const others = candidates.filter((partition) => partition !== this.#sticky)
    const choice = others.length > 0 ? others : candidates
    this.#sticky = choice[this.#random.below(choice.length)]!
    this.#isUsed = false
    this.#checkedMetadata = view.metadata
  }
}

function isHealthy(view: PartitionView, partition: number): boolean {
  return view.hasLeader(partition) && !view.isFailing(partition)
}
