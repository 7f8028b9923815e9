/**
 * Remembers the batches that this broker has asked idempotent producers to retry. A log accepts any sequence number
 * from a producer that it does not know, because the producer's state may have expired. A producer has up to five
 * batches in flight, so its second batch could be stored after the first was rejected. The retry of the first would
 * then be out of order, and librdkafka would report it as delivered.
 *
 * Invariant: no batch overtakes one behind which it was in flight, and which this broker has rejected with a retriable
 * error, whether or not it had the log at that time. The later batch gets NOT_LEADER_OR_FOLLOWER, so that a batch that
 * is held back in error is only delayed.
 *
 * A producer may also abandon a batch without beginning a new epoch, as aiokafka, librdkafka 2.0 and Java can.
 * Producers retry in order, so a successor that arrives twice on one connection, without the rejected batch between,
 * proves that. Time would prove nothing, because a quota, a slow link or a stalled process can delay a pipelined batch.
 */
import { BoundedMap, type LimitUse } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { type ErrorName, isRetriable } from '@ottla/protocol'
import {
  BATCH_OVERHEAD,
  batchBaseSequence,
  batchMagic,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  MAGIC_V2,
} from '@ottla/protocol/records'
import { type BatchRejection, rejectBatch } from './batch-validation.ts'

/** The limit on the entries, unless the broker derives one from its memory. */
const ENTRIES_DEFAULT = 100_000
/** One call removes at most this many expired entries, which takes about a millisecond. */
const REMOVALS_MAX = 5_000
/** How long a rejection is retained. A producer whose retry another broker has stored may never return to this one. */
const RETENTION_MS_MAX = 300_000
/** Kafka's limit on the batches that an idempotent producer has in flight to a partition. */
const IN_FLIGHT_MAX = 5
/** No topic has a longer name. */
const TOPIC_LENGTH_MAX = 249

const OVERTAKES = 'An earlier batch of this producer was rejected, and must be retried first'

/** Identifies a batch of an idempotent producer after its bytes have been released. */
export interface SentBatch {
  /** The topic's id, or its name if the request has only that. */
  readonly topic: string
  readonly index: number
  readonly producerId: number
  readonly epoch: number
  readonly sequence: number
  readonly recordCount: number
  readonly connectionId: number
}

interface Rejection extends Pick<SentBatch, 'topic' | 'epoch' | 'sequence'> {
  readonly rejectedMs: number
  /** The sequences of the last successors that were rejected since, all on one connection. */
  successors: { readonly connectionId: number; readonly sequences: readonly number[] } | null
}

export interface RejectedBatchesOptions {
  /** The maximum number of pairs of a producer and a partition. The oldest is evicted first. */
  readonly entriesMax?: number | undefined
  /** `producer.id.expiration.ms`. Default: producers do not expire. */
  readonly producerExpirationMs?: () => number
}

/** The part of `Partition` to which a batch is about to be appended. */
export interface OrderedPartition {
  readonly topicId: string
  readonly topicName: string
  readonly log: { readonly producers: { remembersBatchesOf(producerId: number): boolean } }
}

/** Returns null unless the bytes at `at` begin with the header of an idempotent producer's batch. */
export function sentBatchOf(
  { buffer, at }: { readonly buffer: Buffer; readonly at: number },
  { topic, index, connectionId }: Pick<SentBatch, 'topic' | 'index' | 'connectionId'>,
): SentBatch | null {
  if (buffer.length - at < BATCH_OVERHEAD || batchMagic(buffer, at) !== MAGIC_V2) return null
  const producerId = batchProducerId(buffer, at)
  const sequence = batchBaseSequence(buffer, at)
  if (producerId < 0 || sequence < 0) return null
  const epoch = batchProducerEpoch(buffer, at)
  return { topic, index, producerId, epoch, sequence, recordCount: batchRecordCount(buffer, at), connectionId }
}

export class RejectedBatches {
  /** The earliest rejected batch of each producer in each partition, in the order of `rejectedMs`. */
  readonly #earliest: Map<string, Rejection>
  readonly #entriesMax: number
  readonly #producerExpirationMs: () => number
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** No entry was rejected before this time. */
  #oldestMs = 0

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    { entriesMax = ENTRIES_DEFAULT, producerExpirationMs = () => Infinity }: RejectedBatchesOptions = {},
  ) {
    this.#earliest = new BoundedMap(entriesMax)
    this.#entriesMax = entriesMax
    this.#producerExpirationMs = producerExpirationMs
    this.#clock = clock
  }

  get limit(): LimitUse {
    this.#removeExpired()
    return { name: 'rejected_batches', used: this.#earliest.size, max: this.#entriesMax }
  }

  /** Must be called for every batch that fails, before any later batch of its connection is appended. */
  add(batch: SentBatch | null, error: ErrorName): void {
    if (batch === null || !isRetried(batch, error) || batch.topic.length > TOPIC_LENGTH_MAX) return
    const { topic, epoch, sequence } = batch
    const key = keyOf(batch)
    this.#removeExpired()
    const known = this.#find(key)
    if (known !== undefined && known.epoch > epoch) return
    if (known !== undefined && this.#precedes(known, batch)) return noteSuccessor(known, batch)
    const rejectedMs = this.#clock.monotonicMs()
    this.#earliest.set(key, { topic, epoch, sequence, rejectedMs, successors: null })
  }

  /**
   * Decides on a batch that the log's sequence check has passed. Returns null if it may be appended, and forgets the
   * rejection then.
   */
  admit(batch: SentBatch | null, partition: OrderedPartition): BatchRejection | null {
    this.#removeExpired()
    if (batch === null || this.#earliest.size === 0) return null
    // If the log has batches of the producer, its own sequence check has established the order.
    const heldBack = this.holdBack(batch, partition)
    if (heldBack !== null && !partition.log.producers.remembersBatchesOf(batch.producerId)) return heldBack
    for (const key of keysOf(batch, partition))
      if (batch.epoch >= (this.#earliest.get(key)?.epoch ?? Infinity)) this.#earliest.delete(key)
    return null
  }

  /**
   * Returns the rejection of a batch that may have been in flight behind a rejected one, and otherwise null. It also
   * replaces OUT_OF_ORDER_SEQUENCE_NUMBER, which is fatal for a retry of librdkafka before 2.3. Call this or `admit`
   * once for each arrival, because a second call counts as a retry.
   */
  holdBack(batch: SentBatch | null, partition: OrderedPartition): BatchRejection | null {
    if (batch === null) return null
    const known = keysOf(batch, partition).flatMap((key) => this.#find(key) ?? [])
    const earlier = known.filter((one) => this.#precedes(one, batch))
    // The first retry without the earlier batch must pass, because a producer may have no second one.
    if (earlier.every((one) => successorsOn(batch.connectionId, one).includes(batch.sequence))) return null
    for (const one of earlier) noteSuccessor(one, batch)
    return rejectBatch('NOT_LEADER_OR_FOLLOWER', OVERTAKES)
  }

  /**
   * Called with the names of deleted topics. Another broker may have stored the retries of their rejected batches, so
   * these must not block the producers in a new topic of the same name.
   */
  forgetTopics(names: ReadonlySet<string>): void {
    if (names.size === 0) return
    for (const [key, { topic }] of this.#earliest) if (names.has(topic)) this.#earliest.delete(key)
  }

  #find(key: string): Rejection | undefined {
    const known = this.#earliest.get(key)
    return known === undefined || this.#isExpired(known.rejectedMs) ? undefined : known
  }

  /**
   * Whether the rejected batch comes before this one. Once a producer's state can have expired, another broker may have
   * stored its retry although the log does not know the producer.
   */
  #precedes(rejection: Rejection, { epoch, sequence }: SentBatch): boolean {
    if (epoch !== rejection.epoch || sequence <= rejection.sequence) return false
    return this.#clock.monotonicMs() - rejection.rejectedMs < this.#producerExpirationMs()
  }

  /** The entries of producers that have found another leader are never looked up again. */
  #removeExpired(): void {
    if (this.#earliest.size === 0 || !this.#isExpired(this.#oldestMs)) return
    for (const [key, { rejectedMs }] of this.#earliest.entries().take(REMOVALS_MAX)) {
      this.#oldestMs = rejectedMs
      if (!this.#isExpired(rejectedMs)) return
      this.#earliest.delete(key)
    }
  }

  #isExpired(rejectedMs: number): boolean {
    return this.#clock.monotonicMs() - rejectedMs >= RETENTION_MS_MAX
  }
}

/** Java's producer splits a batch that is too large, and sends the parts with the same sequence numbers. */
function isRetried({ recordCount }: SentBatch, error: ErrorName): boolean {
  return isRetriable(error) || (error === 'MESSAGE_TOO_LARGE' && recordCount > 1)
}

function successorsOn(connectionId: number, { successors }: Rejection): readonly number[] {
  return successors?.connectionId === connectionId ? successors.sequences : []
}

/** Later successors are forgotten, because they must now wait for this one. */
function noteSuccessor(rejection: Rejection, { connectionId, sequence }: SentBatch): void {
  const earlier = successorsOn(connectionId, rejection).filter((one) => one < sequence)
  rejection.successors = { connectionId, sequences: [...earlier, sequence].slice(-IN_FLIGHT_MAX) }
}

function keyOf({ topic, index, producerId }: Pick<SentBatch, 'topic' | 'index' | 'producerId'>): string {
  return `${producerId} ${index} ${topic}`
}

/** A request names its topic by id or by name. */
function keysOf({ producerId, index }: SentBatch, { topicId, topicName }: OrderedPartition): string[] {
  return [topicId, topicName].map((topic) => keyOf({ topic, index, producerId }))
}
