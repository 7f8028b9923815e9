/**
 * Delays batches for partitions that are about to become usable on this broker. Another broker may advertise a new
 * topic to a client before the topic is in this broker's image, or before its log is open. The first batches then wait
 * briefly, because an error would make a producer with `acks=0` lose its records, and would cost any other producer a
 * round trip and a backoff. This file limits the total size of the waiting batches, and the wait time.
 *
 * Batches also wait for a new leader that is comparing its log with the object store, while a move switches the
 * leader's log to another directory (partition/leader/batch-hold.ts), and before a planned change of leader
 * (partition/leader/transfer-hold.ts).
 */

import { withTimeout } from '@ottla/base/time'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import type { Partition } from '../../partition/partition.ts'
import { resolveTopic } from '../partitions/lookup.ts'
import type { BrokerParts } from '../request/broker-parts.ts'

type Parts = Pick<BrokerParts, 'brokerId' | 'image' | 'newestImage' | 'partitions' | 'clock' | 'timers'>

/** A partition as specified in the client's request. */
export interface RequestedPartition {
  readonly name: string
  readonly topicId: string
  /** Whether the client identifies topics by id. */
  readonly byId: boolean
  readonly index: number
  readonly acks: number
}

const WAIT_MS_MAX = 1000
const CHECK_INTERVAL_MS = 5
/**
 * The broker-wide limit on the size of waiting batches. Further batches do not wait, and are rejected unless their log
 * is open.
 */
const WAITING_BYTES_MAX = 33_554_432

export class PendingPartitions {
  readonly #parts: Parts
  #waitingBytes = 0
  /**
   * The in-flight metadata store query, and the next query, which is shared by all calls that arrive in the meantime.
   */
  #query: Promise<unknown> | null = null
  #nextQuery: Promise<unknown> | null = null
  /**
   * The timer for the next check of the metadata image. All waiting batches share it, because a new topic may have many
   * partitions.
   */
  #pause: Promise<void> | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Lets a batch of size `bytes` wait for a partition that is not usable yet. The promise resolves when the partition
   * is available on this broker, or is known not to become available. The wait lasts at most a second, unless the
   * partition `holdsBatches`. Returns null if the batch should not wait.
   */
  whenUsable(requested: RequestedPartition, bytes: number): Promise<void> | null {
    if (this.#waitingBytes + bytes > WAITING_BYTES_MAX) return null
    const mayBecomeUsable = this.#isUnknown(requested)
      ? hasOtherBrokers(this.#parts.image())
      : this.#isOpening(requested)
    return mayBecomeUsable || this.#isHeld(requested) ? this.#wait(requested, bytes) : null
  }

  async #wait(requested: RequestedPartition, bytes: number): Promise<void> {
    const { clock, timers } = this.#parts
    const endMs = clock.monotonicMs() + WAIT_MS_MAX
    this.#waitingBytes += bytes
    if (this.#isUnknown(requested)) await withTimeout(() => this.#newestImage(), { timers, timeoutMs: WAIT_MS_MAX })
    while ((clock.monotonicMs() < endMs && this.#isOpening(requested)) || this.#isHeld(requested)) {
      this.#pause ??= timers.sleep(CHECK_INTERVAL_MS).finally(() => {
        this.#pause = null
      })
      await this.#pause
    }
    this.#waitingBytes -= bytes
  }

  #topicOf({ name, topicId, byId }: RequestedPartition): TopicImage | null {
    const topic = resolveTopic(this.#parts.image(), { name, topicId }, byId)
    return typeof topic === 'string' ? null : topic
  }

  #isUnknown(requested: RequestedPartition): boolean {
    return this.#topicOf(requested)?.partitions[requested.index] === undefined
  }

  /** Whether this broker leads the partition, but has not opened its log yet. */
  #isOpening(requested: RequestedPartition): boolean {
    const { brokerId, partitions } = this.#parts
    const topic = this.#topicOf(requested)
    if (topic?.partitions[requested.index]?.leader !== brokerId) return false
    return partitions.find(topic.id, requested.index) === undefined && !partitions.isOffline(topic.id, requested.index)
  }

  /**
   * Whether this broker leads the partition, and a takeover, a move or a transfer holds its batches. Each has its own
   * time limit.
   */
  #isHeld(requested: RequestedPartition): boolean {
    const { brokerId, partitions } = this.#parts
    const { index } = requested
    const topic = this.#topicOf(requested)
    if (topic?.partitions[index]?.leader !== brokerId) return false
    const partition = partitions.find(topic.id, index) ?? partitions.findClosed(topic.id, index)
    return partition !== undefined && holdsBatches(partition, requested)
  }

  /**
   * Waits for an image that contains everything committed before the call. Concurrent calls share one metadata store
   * query.
   */
  #newestImage(): Promise<unknown> {
    if (this.#query === null) return this.#startQuery()
    this.#nextQuery ??= this.#query.then(() => this.#startQuery())
    return this.#nextQuery
  }

  #startQuery(): Promise<unknown> {
    this.#nextQuery = null
    const ended = (): void => {
      if (this.#query === query) this.#query = null
    }
    const query: Promise<unknown> = this.#parts.newestImage().then(ended, ended)
    this.#query = query
    return query
  }
}

export function holdsBatches(partition: Partition, { acks }: RequestedPartition): boolean {
  if (partition.recovery.isBrief || partition.batchHold.isActive) return true
  return partition.leaderRole?.transferHold.holds(acks) === true
}

/** Whether the cluster has other brokers. If not, a topic that is missing from the local metadata cannot exist. */
function hasOtherBrokers({ brokers }: MetadataImage): boolean {
  return brokers.size > 1
}
