/**
 * Tracks a consumer's fetch position in one partition, and selects the batches of a fetch response to deliver: complete
 * batches from the requested offset on, excluding control batches and, for read_committed, aborted records. This module
 * uses no network or timers.
 */
import { assert } from '@ottla/base'
import { ZERO_UUID } from '@ottla/protocol'
import {
  BATCH_MALFORMED,
  batchAttributes,
  batchLastOffset,
  batchLeaderEpoch,
  batchMagic,
  batchProducerId,
  checkCrc,
  isControl,
  isTransactional,
  nextBatchAt,
  readControlRecord,
} from '@ottla/protocol/records'
import { CorruptBatchError } from '../errors.ts'
import { FetchedBatch } from './fetched-batch.ts'

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

/**
 * Selects which batches are delivered in addition to regular records. The fields match the fetcher options of the same
 * name.
 */
interface ShownBatches {
  readonly marksAborted?: boolean
  readonly showsControl?: boolean
}

export interface FetchedPart {
  /** Consecutive batches. The last one may be incomplete. */
  readonly records: Buffer | null
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
  readonly abortedTransactions: readonly AbortedTransaction[] | null
}

/** The number of batches parsed per step. One step takes less than a millisecond. */
const BATCHES_PER_STEP = 256

export class PartitionPosition {
  readonly topic: string
  readonly partition: number
  /** The exclusive end offset, or Infinity for an unbounded read. */
  readonly untilOffset: number
  /**
   * The id of the topic to which `offset` refers. It is the zero uuid before the first successful fetch, and if the
   * brokers have no topic ids.
   */
  topicId: string = ZERO_UUID
  /** The next offset to fetch. */
  offset: number
  /**
   * The leader epoch of the last fetched record, or −1 if no record has been fetched. It is sent to a new leader in the
   * next request (KIP-320).
   */
  lastEpoch = -1
  /** The epoch of the leader that sent the newest record. */
  leaderEpoch = -1
  /** The partition's high watermark, or −1 until the first response. */
  highWatermark = -1
  /** The number of fetch responses from the leader for this partition. */
  responseCount = 0
  /** When the latest fetch of this partition was answered, in monotonic ms. */
  respondedMs = Number.NEGATIVE_INFINITY
  lastStableOffset = -1
  logStartOffset = -1
  /** The time at which the backoff after an error ends, in ms. */
  notBeforeMs = 0
  failures = 0
  failingSinceMs = 0
  isFetching = false
  /** Whether fetching and delivery are suspended for this partition. */
  isPaused = false
  /** The number of seeks. Responses to requests that were sent before a seek are dropped. */
  moves = 0
  /** The preferred read replica, and when it expires (KIP-392). */
  #nearest: { readonly brokerId: number; readonly untilMs: number } | null = null
  /** Whether the partition was removed. If so, responses that arrive later are dropped. */
  isRemoved = false
  /** Replaces the fetcher's option of the same name for this partition. */
  onOutOfRange: 'beginning' | 'end' | null = null

  constructor(start: { topic: string; partition: number; offset: number; untilOffset: number }) {
    assert(start.offset >= 0, 'A position must start at a non-negative offset')
    this.topic = start.topic
    this.partition = start.partition
    this.offset = start.offset
    this.untilOffset = start.untilOffset
  }

  get isFinished(): boolean {
    return this.offset >= this.untilOffset
  }

  /** Whether this topic id belongs to a different topic, because the topic was deleted and recreated. */
  isOtherTopic(topicId: string): boolean {
    return this.topicId !== ZERO_UUID && topicId !== ZERO_UUID && topicId !== this.topicId
  }

  /** Resets the position for a recreated topic, because the offsets of the deleted topic no longer apply. */
  resetForNewTopic(topicId: string, offset: number): void {
    this.topicId = topicId
    this.offset = offset
    this.lastEpoch = -1
    this.leaderEpoch = -1
  }

  /** Seeks to an offset specified by the application. */
  moveTo(offset: number): void {
    assert(offset >= 0, 'The new position must be a non-negative offset')
    this.moves++
    this.offset = offset
    this.lastEpoch = -1
  }

  /** Rewinds the position to refetch the given batch, after it and all later batches were dropped. */
  fetchAgain(first: FetchedBatch): void {
    this.offset = first.fromOffset
    this.lastEpoch = first.leaderEpoch
  }

  /** Records that the leader of this epoch has no new records for the partition. */
  confirm({ topicId, leaderEpoch }: { readonly topicId: string; readonly leaderEpoch: number }): void {
    this.topicId = topicId
    this.responseCount++
    this.leaderEpoch = leaderEpoch
    this.failures = 0
  }

  /** Returns the preferred read replica, or null to read from the leader. */
  nearest(nowMs: number): number | null {
    return this.#nearest !== null && nowMs < this.#nearest.untilMs ? this.#nearest.brokerId : null
  }

  readFrom(brokerId: number, untilMs: number): void {
    this.#nearest = { brokerId, untilMs }
  }

  /**
   * Switches back to the leader, which may select a replica again. Returns false if the consumer was already reading
   * from the leader.
   */
  readFromLeader(): boolean {
    const wasElsewhere = this.#nearest !== null
    this.#nearest = null
    return wasElsewhere
  }

  /**
   * Processes the response to a fetch at the current offset, and advances the position past the response, or up to the
   * first corrupt batch. Throws CorruptBatchError only if the batch at the current offset is corrupt, so earlier
   * batches are delivered first. With `marksAborted`, aborted records are also delivered, and with `showsControl`, so
   * are control batches.
   *
   * Yields at intervals, so that a response with tens of thousands of small batches can be processed over several event
   * loop turns.
   */
  *take(part: FetchedPart, shown: ShownBatches = {}): Generator<FetchedBatch[], void, void> {
    this.highWatermark = part.highWatermark
    this.responseCount++
    this.lastStableOffset = part.lastStableOffset
    this.logStartOffset = part.logStartOffset
    if (part.records === null) return
    const aborted = new AbortedProducers(part.abortedTransactions ?? [], shown)
    let batches: FetchedBatch[] = []
    let isDelivered = false
    let [at, next] = [0, nextBatchAt(part.records, 0)]
    for (let count = 1; next > 0 && !this.isFinished; count++) {
      const bytes = part.records.subarray(at, next)
      // The batch with the requested offset may start before that offset. After compaction, it may even end before that
      // offset.
      const isAhead = batchLastOffset(bytes, 0) >= this.offset
      if (isAhead && !checkCrc(bytes, 0)) break
      this.#takeBatch(bytes, aborted, batches)
      if (count % BATCHES_PER_STEP === 0) {
        isDelivered ||= batches.length > 0
        yield batches
        batches = []
      }
      at = next
      next = nextBatchAt(part.records, at)
    }
    const isDamaged = !this.isFinished && (next > 0 || next === BATCH_MALFORMED)
    if (isDamaged && batches.length === 0 && !isDelivered) throw this.#corrupt(next > 0, batchMagic(part.records, at))
    yield batches
  }

  #takeBatch(bytes: Buffer, aborted: AbortedProducers, batches: FetchedBatch[]): void {
    const lastOffset = batchLastOffset(bytes, 0)
    const kind = aborted.kindOf(bytes)
    if (lastOffset < this.offset) return
    const { topic, topicId, partition, offset: fromOffset, untilOffset, highWatermark } = this
    if (aborted.shows(kind)) {
      const range = { topic, topicId, partition, fromOffset, untilOffset, highWatermark }
      batches.push(new FetchedBatch({ ...range, bytes, isAborted: kind === 'aborted', position: this }))
    }
    this.lastEpoch = batchLeaderEpoch(bytes, 0)
    this.offset = lastOffset + 1
  }

  #corrupt(isBatch: boolean, magic: number): CorruptBatchError {
    const where = `the batch at offset ${this.offset} of "${this.topic}-${this.partition}"`
    if (magic === 0 || magic === 1) {
      return new CorruptBatchError(
        where,
        `it has message format ${magic}`,
        'formats before Kafka 0.11 are not supported',
      )
    }
    return new CorruptBatchError(where, isBatch ? 'its checksum is invalid' : 'it is not a v2 record batch')
  }
}

type BatchKind = 'visible' | 'aborted' | 'control'

/** Tracks which producers are inside an aborted transaction while the batches are scanned in offset order. */
class AbortedProducers {
  /**
   * The aborted transactions in the response. There may be thousands if an application aborts many small transactions.
   */
  readonly #transactions: readonly AbortedTransaction[]
  /** The number of aborted transactions whose first offset has been reached. */
  #startedCount = 0
  readonly #current = new Set<number>()

  readonly #shown: ShownBatches

  constructor(transactions: readonly AbortedTransaction[], shown: ShownBatches) {
    this.#shown = shown
    this.#transactions = transactions.toSorted((a, b) => a.firstOffset - b.firstOffset)
  }

  shows(kind: BatchKind): boolean {
    const { marksAborted = false, showsControl = false } = this.#shown
    return kind === 'visible' || (kind === 'aborted' ? marksAborted : showsControl)
  }

  kindOf(batch: Buffer): BatchKind {
    const attributes = batchAttributes(batch, 0)
    if (!isTransactional(attributes)) return isControl(attributes) ? 'control' : 'visible'
    const lastOffset = batchLastOffset(batch, 0)
    for (; this.#startedCount < this.#transactions.length; this.#startedCount++) {
      const { firstOffset, producerId } = this.#transactions[this.#startedCount]!
      if (firstOffset > lastOffset) break
      this.#current.add(producerId)
    }
    const producerId = batchProducerId(batch, 0)
    if (!isControl(attributes)) return this.#current.has(producerId) ? 'aborted' : 'visible'
    if (this.#current.has(producerId) && isAbort(batch)) this.#current.delete(producerId)
    return 'control'
  }
}

function isAbort(batch: Buffer): boolean {
  const record = readControlRecord(batch)
  return record.kind === 'end-transaction' && !record.commit
}
