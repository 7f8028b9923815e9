/**
 * Remembers the batches that this broker has asked idempotent producers to retry. A log accepts any sequence number from a producer that it
 * does not know, because the producer's state may have expired. A producer has up to five batches in flight, so its second batch could be
 * stored after the first was rejected. The retry of the first would then be out of order, and librdkafka would report it as delivered.
 *
 * Invariant: no batch overtakes one that this broker has rejected with a retriable error, whether or not it had the log at that time.
 *
 * The later batch gets OUT_OF_ORDER_SEQUENCE_NUMBER, as it would from a log that knows the producer. A producer that has abandoned the
 * earlier batch then continues with a new epoch.
 *
 * A log that has never had a record also distrusts a first sequence number above 0, because another broker may have rejected the earlier
 * batches (KAFKA-15591). Kafka 4.5 returns OUT_OF_ORDER_SEQUENCE_NUMBER there, which is fatal for a librdkafka producer whose topic was
 * recreated. Ottla asks for a retry instead, and accepts it: producers retry in order, so the retried batch has no predecessor left.
 * A transaction is exempt: librdkafka would abort it, and a producer whose first batch is overtaken on another broker fails to commit.
 */
import { BoundedMap, type LimitUse } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { type ErrorName, isRetriable } from '@ottla/protocol'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseSequence,
  batchMagic,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isTransactional,
  MAGIC_V2,
} from '@ottla/protocol/records'
import { type BatchRejection, rejectBatch } from './batch-validation.ts'

/** The limit on the entries, unless the broker derives one from its memory. */
const ENTRIES_DEFAULT = 100_000
/** One call removes at most this many expired entries, which takes about a millisecond. */
const REMOVALS_MAX = 5_000
/** How long a rejection is retained. By then no successor is in flight, and even a producer that never changes its epoch may continue. */
const RETENTION_MS_MAX = 300_000
/** No topic has a longer name. */
const TOPIC_LENGTH_MAX = 249

const NO_PREDECESSOR =
  'The partition is empty, but this is not the first batch of its producer. Retry from the earliest batch that is not acknowledged'

/** Identifies a batch of an idempotent producer after its bytes have been released. */
export interface SentBatch {
  /** The topic's id, or its name if the request has only that. */
  readonly topic: string
  readonly index: number
  readonly producerId: number
  readonly epoch: number
  readonly sequence: number
  readonly recordCount: number
}

interface Rejection extends Pick<SentBatch, 'topic' | 'epoch' | 'sequence'> {
  readonly rejectedMs: number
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
  readonly index: number
  readonly log: {
    readonly logEndOffset: number
    readonly producers: { remembersBatchesOf(producerId: number): boolean }
  }
}

/** Returns null unless the bytes at `at` begin with the header of an idempotent producer's batch. */
export function sentBatchOf(
  { buffer, at }: { readonly buffer: Buffer; readonly at: number },
  { topic, index }: Pick<SentBatch, 'topic' | 'index'>,
): SentBatch | null {
  if (buffer.length - at < BATCH_OVERHEAD || batchMagic(buffer, at) !== MAGIC_V2) return null
  const producerId = batchProducerId(buffer, at)
  const sequence = batchBaseSequence(buffer, at)
  if (producerId < 0 || sequence < 0) return null
  const epoch = batchProducerEpoch(buffer, at)
  return { topic, index, producerId, epoch, sequence, recordCount: batchRecordCount(buffer, at) }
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
    const key = keyOf(topic, batch)
    this.#removeExpired()
    const known = this.#find(key)
    if (known !== undefined && (known.epoch > epoch || this.#blocks(known, batch))) return
    this.#earliest.set(key, { topic, epoch, sequence, rejectedMs: this.#clock.monotonicMs() })
  }

  /** Decides on a batch that the log's sequence check has passed. Returns null if it may be appended, and forgets the rejection then. */
  admit(batch: Buffer, at: number, partition: OrderedPartition): BatchRejection | null {
    const { topicId, topicName, index, log } = partition
    this.#removeExpired()
    if (this.#earliest.size === 0 && log.logEndOffset > 0) return null
    const sent = sentBatchOf({ buffer: batch, at }, { topic: topicId, index })
    if (sent === null) return null
    const keys = [keyOf(topicId, sent), keyOf(topicName, sent)]
    // If the log has batches of the producer, its own sequence check has established the order.
    if (!log.producers.remembersBatchesOf(sent.producerId)) {
      const rejections = keys.flatMap((key) => this.#find(key) ?? []).filter(({ epoch }) => epoch === sent.epoch)
      if (rejections.some((one) => this.#blocks(one, sent))) return rejectBatch('OUT_OF_ORDER_SEQUENCE_NUMBER')
      const mayHavePredecessor = log.logEndOffset === 0 && sent.sequence > 0 && rejections.length === 0
      if (mayHavePredecessor && !isTransactional(batchAttributes(batch, at)))
        return rejectBatch('NOT_ENOUGH_REPLICAS', NO_PREDECESSOR)
    }
    for (const key of keys) if (sent.epoch >= (this.#earliest.get(key)?.epoch ?? Infinity)) this.#earliest.delete(key)
    return null
  }

  /**
   * Called with the names of deleted topics. Another broker may have stored the retries of their rejected batches, so these must not block
   * the producers in a new topic of the same name.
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
   * Whether the batch must wait for the retry of the rejected one. Once a producer's state can have expired, another broker may have stored
   * that retry although the log does not know the producer. The batch would then be the producer's oldest, whose rejection is fatal.
   */
  #blocks(rejection: Rejection, { epoch, sequence }: SentBatch): boolean {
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

function keyOf(topic: string, { index, producerId }: SentBatch): string {
  return `${producerId} ${index} ${topic}`
}
