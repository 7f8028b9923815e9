/**
 * Owns the position of a consumer in one partition, and which batches of a fetch response it accepts: whole batches
 * from the requested offset on, without control batches and, for read_committed, without the records of aborted
 * transactions. Pure: no network, no timers.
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
import type { Blame } from '../errors.ts'
import { FetchedBatch } from './fetched-batch.ts'

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

/** What to deliver besides ordinary records. The fetcher's options have the same names. */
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

/** The broker has sent something that is not a batch, or whose checksum is wrong. */
export class CorruptBatchError extends Error {
  /** Always `environment`. */
  readonly blame?: Blame = 'environment'

  constructor(where: string, reason: string, advice = "the broker's log or the network is damaged") {
    super(`Cannot read ${where}: ${reason}; ${advice}`)
    this.name = 'CorruptBatchError'
  }
}

/** This many batches take less than a millisecond. */
const BATCHES_A_STEP = 256

export class PartitionPosition {
  readonly topic: string
  readonly partition: number
  /** The first offset that is not read; Infinity if reading does not end. */
  readonly untilOffset: number
  /** The topic of `offset`. The zero uuid before the first successful fetch, and if brokers have no topic ids. */
  topicId: string = ZERO_UUID
  /** The next offset to fetch. */
  offset: number
  /** The leader epoch of the last fetched record, or −1 before the first. It is sent to a new leader in the next request (KIP-320). */
  lastEpoch = -1
  /** The epoch of the leader that sent the newest record. */
  leaderEpoch = -1
  /** −1 until the first response. */
  highWatermark = -1
  /** The number of fetch responses from the leader for this partition. */
  answerCount = 0
  lastStableOffset = -1
  logStartOffset = -1
  /** The end of the backoff after an error, in ms. */
  notBeforeMs = 0
  failures = 0
  failingSinceMs = 0
  isFetching = false
  /** Nothing of the partition is fetched or given to the reader. */
  isPaused = false
  /** The number of seeks. A response to a request from before a seek is dropped. */
  moves = 0
  /** The preferred read replica, and when it expires (KIP-392). */
  #nearest: { readonly brokerId: number; readonly untilMs: number } | null = null
  /** Whether the partition was removed. A late response is dropped. */
  isRemoved = false

  constructor(place: { topic: string; partition: number; offset: number; untilOffset: number }) {
    assert(place.offset >= 0, 'A position has an offset before it is used')
    this.topic = place.topic
    this.partition = place.partition
    this.offset = place.offset
    this.untilOffset = place.untilOffset
  }

  get isFinished(): boolean {
    return this.offset >= this.untilOffset
  }

  /** Whether this is the id of another topic, which was created under the name of a deleted one. */
  isOfAnother(topicId: string): boolean {
    return this.topicId !== ZERO_UUID && topicId !== ZERO_UUID && topicId !== this.topicId
  }

  /** Continues in the new topic. Nothing of the old topic's position is valid there. */
  beginAnew(topicId: string, offset: number): void {
    this.topicId = topicId
    this.offset = offset
    this.lastEpoch = -1
    this.leaderEpoch = -1
  }

  /** Continues at an offset that the application has chosen. */
  moveTo(offset: number): void {
    assert(offset >= 0, 'A position has an offset')
    this.moves++
    this.offset = offset
    this.lastEpoch = -1
  }

  /** Rewinds to this batch, because it and the following accepted batches were dropped. */
  fetchAgain(first: FetchedBatch): void {
    this.offset = first.fromOffset
    this.lastEpoch = first.leaderEpoch
  }

  /** Records that the leader of this epoch has no new records for the partition. */
  confirm({ topicId, leaderEpoch }: { readonly topicId: string; readonly leaderEpoch: number }): void {
    this.topicId = topicId
    this.answerCount++
    this.leaderEpoch = leaderEpoch
    this.failures = 0
  }

  /** The replica to read from, or null for the leader. */
  nearest(nowMs: number): number | null {
    return this.#nearest !== null && nowMs < this.#nearest.untilMs ? this.#nearest.brokerId : null
  }

  readFrom(brokerId: number, untilMs: number): void {
    this.#nearest = { brokerId, untilMs }
  }

  /** Switches back to the leader, which may select a replica again. Returns false if the consumer was already reading from the leader. */
  readFromLeader(): boolean {
    const wasElsewhere = this.#nearest !== null
    this.#nearest = null
    return wasElsewhere
  }

  /**
   * Accepts the response to a fetch at the current offset, and moves the position after it, or to the first damaged
   * batch. Throws CorruptBatchError if the batch at the current offset is damaged. Earlier batches are delivered first.
   * With `marksAborted`, the records of aborted transactions are delivered, too, and with `showsControl` control batches.
   *
   * Yields after some batches, so that a response with tens of thousands of small ones can be taken in several turns of
   * the event loop.
   */
  *take(part: FetchedPart, shown: ShownBatches = {}): Generator<FetchedBatch[], void, void> {
    this.highWatermark = part.highWatermark
    this.answerCount++
    this.lastStableOffset = part.lastStableOffset
    this.logStartOffset = part.logStartOffset
    if (part.records === null) return
    const aborted = new AbortedProducers(part.abortedTransactions ?? [], shown)
    let batches: FetchedBatch[] = []
    let isDelivered = false
    let [at, next] = [0, nextBatchAt(part.records, 0)]
    for (let count = 1; next > 0 && !this.isFinished; count++) {
      const bytes = part.records.subarray(at, next)
      // The batch with the requested offset may begin below it. After compaction it may also end below it.
      const isAhead = batchLastOffset(bytes, 0) >= this.offset
      if (isAhead && !checkCrc(bytes, 0)) break
      this.#takeBatch(bytes, aborted, batches)
      if (count % BATCHES_A_STEP === 0) {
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
    const fate = aborted.fateOf(bytes)
    if (lastOffset < this.offset) return
    const { topic, topicId, partition, offset: fromOffset, untilOffset, highWatermark } = this
    if (aborted.shows(fate)) {
      const place = { topic, topicId, partition, fromOffset, untilOffset, highWatermark }
      batches.push(new FetchedBatch({ ...place, bytes, isAborted: fate === 'aborted', position: this }))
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
    return new CorruptBatchError(where, isBatch ? 'its checksum is wrong' : 'it is not a batch of format 2')
  }
}

type Fate = 'visible' | 'aborted' | 'control'

/** Follows the batches in order, and knows which producers are in a transaction that was aborted. */
class AbortedProducers {
  /** May hold thousands of entries, if an application aborts many small transactions. */
  readonly #transactions: readonly AbortedTransaction[]
  /** How many of them have begun. */
  #begunCount = 0
  readonly #current = new Set<number>()

  readonly #shown: ShownBatches

  constructor(transactions: readonly AbortedTransaction[], shown: ShownBatches) {
    this.#shown = shown
    this.#transactions = transactions.toSorted((a, b) => a.firstOffset - b.firstOffset)
  }

  shows(fate: Fate): boolean {
    const { marksAborted = false, showsControl = false } = this.#shown
    return fate === 'visible' || (fate === 'aborted' ? marksAborted : showsControl)
  }

  fateOf(batch: Buffer): Fate {
    const attributes = batchAttributes(batch, 0)
    if (!isTransactional(attributes)) return isControl(attributes) ? 'control' : 'visible'
    const lastOffset = batchLastOffset(batch, 0)
    for (; this.#begunCount < this.#transactions.length; this.#begunCount++) {
      const { firstOffset, producerId } = this.#transactions[this.#begunCount]!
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
