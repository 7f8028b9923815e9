/**
 * Owns the state of the idempotent and transactional producers of one log: the epoch, the last five batches and the
 * open transaction of each. Pure: no disk, no clock. `check` decides whether a new batch may be appended. `applied`
 * updates the state with an appended batch; leaders, followers and recovery all call it, so the state depends only on
 * the log.
 *
 * `<offset>.snapshot` holds the state as of that offset (producer-snapshots.ts owns the files):
 *
 * | offset | bytes | field                                                                              |
 * | ------ | ----- | ---------------------------------------------------------------------------------- |
 * | 0      | 2     | version = 1                                                                        |
 * | 2      | 4     | CRC-32C of byte 6 to the end                                                       |
 * | 6      | 4     | the number of entries                                                              |
 * | 10     | 46 ×  | producerId 8, epoch 2, lastSequence 4, lastOffset 8, offsetDelta 4, timestamp 8,    |
 * |        |       | coordinatorEpoch 4, currentTxnFirstOffset 8 (−1 none), each                         |
 *
 * Kafka writes one entry for each producer, with its last batch. So after a restart Kafka rejects the retry of an
 * earlier batch. Ottla writes an entry for each retained batch, oldest first; Kafka uses the last entry of a producer.
 * A snapshot with a wrong version, size or checksum is ignored: recovery loads an older one and reads the log's
 * batches.
 */

import { assert } from '@ottla/base'
import { type AgeEvidence, type DeletionTime, deletionMsOf } from '@ottla/base/time'
import {
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchLastOffsetDelta,
  batchLastSequence,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSize,
  crc32c,
  isControl,
  isLogAppendTime,
  isMirrorEnd,
  isTransactional,
  readControlRecord,
  readInt64,
} from '@ottla/protocol/records'
import { type AbortedTransaction, UNDECIDED } from '../segment/transaction-index.ts'
import { type ProducerState, ProducerTable, type RememberedBatch } from './producer-table.ts'

const SNAPSHOT_VERSION = 1
const CRC_AT = 2
const COUNT_AT = 6
const ENTRIES_AT = 10
const ENTRY_BYTES = 46
/** The part of a snapshot that is loaded at a time, in about half a millisecond. */
export const SNAPSHOT_SLICE_BYTES = 500 * ENTRY_BYTES
/** The size of the sequence number space: sequence 2147483647 wraps around to 0. */
const SEQUENCES = 0x8000_0000

export type SequenceCheck =
  | { readonly kind: 'append' }
  | {
      readonly kind: 'duplicate'
      readonly baseOffset: number
      readonly lastOffset: number
      /** The batch's largest timestamp. With LogAppendTime, this is the append time. */
      readonly appendTimeMs: number
    }
  | { readonly kind: 'error'; readonly error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' | 'INVALID_PRODUCER_EPOCH' }

export const APPEND: SequenceCheck = { kind: 'append' }
const OUT_OF_ORDER: SequenceCheck = { kind: 'error', error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }
const INVALID_EPOCH: SequenceCheck = { kind: 'error', error: 'INVALID_PRODUCER_EPOCH' }

/** The state of a producer, for DescribeProducers. A field without a value is −1. */
export interface DescribedProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly lastSequence: number
  readonly lastTimestampMs: number
  readonly currentTxnFirstOffset: number
}

/** The latest state of a producer. Compaction retains the batch at `lastDataOffset`, even if it is empty. */
export interface LastOfProducer {
  /** −1 if the producer is known only from a transaction marker. */
  readonly lastDataOffset: number
  readonly epoch: number
}

/** A transaction whose marker has been appended. Its records are stable once the marker is replicated. */
interface EndedTransaction {
  readonly firstOffset: number
  readonly markerOffset: number
}

export interface ProducerObserver {
  added(count: number): void
}

export class ProducerStates {
  readonly #states = new ProducerTable()
  /** The first offset of each open transaction, by producer id, in ascending order of offset. */
  #open = new Map<number, number>()
  /** The completed transactions whose markers may not be replicated yet, in offset order. */
  #ended: EndedTransaction[] = []
  /** `producer.id.expiration.ms`: how long a producer's state is retained after its last batch. */
  expirationMs: number
  observer: ProducerObserver | null = null

  constructor(expirationMs: number) {
    this.expirationMs = expirationMs
  }

  get count(): number {
    return this.#states.count
  }

  get memoryBytes(): number {
    return this.#states.memoryBytes
  }

  /** The first offset of the oldest open transaction; Infinity if none is open. */
  get firstUnstableOffset(): number {
    for (const firstOffset of this.#open.values()) return firstOffset
    return Number.POSITIVE_INFINITY
  }

  /**
   * Returns the first offset of the oldest transaction that was open at `offset`, or Infinity if none was. `offset`
   * must not be below the high watermark.
   */
  firstOpenOffsetAt(offset: number): number {
    const open = this.#ended.filter(({ markerOffset }) => markerOffset >= offset)
    return open.reduce((first, { firstOffset }) => Math.min(first, firstOffset), this.firstUnstableOffset)
  }

  /** The number of transactions whose marker may not be replicated yet. */
  get endingCount(): number {
    return this.#ended.length
  }

  /**
   * Called when all records below `highWatermark` have been replicated. This offset decreases only when the log is
   * truncated.
   */
  committed(highWatermark: number): void {
    const isAnyReplicated = this.#ended.length > 0 && this.#ended[0]!.markerOffset < highWatermark
    if (isAnyReplicated) this.#ended = this.#ended.filter(({ markerOffset }) => markerOffset >= highWatermark)
  }

  /**
   * The last stable offset, which limits `read_committed` consumers: all records below it are non-transactional, or in
   * a transaction whose marker is replicated.
   */
  lastStableOffset(highWatermark: number): number {
    this.committed(highWatermark)
    let offset = Math.min(highWatermark, this.firstUnstableOffset)
    for (const { firstOffset } of this.#ended) offset = Math.min(offset, firstOffset)
    return offset
  }

  /** Whether the producer has an open transaction, with any epoch. */
  isInTransaction(producerId: number): boolean {
    return this.#open.size > 0 && this.#open.has(producerId)
  }

  /** Whether the producer has an open transaction with this epoch. */
  hasOpenTransaction(producerId: number, epoch: number): boolean {
    return this.#open.has(producerId) && this.#states.find(producerId)?.epoch === epoch
  }

  /** The producer's epoch, and the coordinator epoch of its last marker. Each is −1 if unknown. */
  epochsOf(producerId: number): { readonly epoch: number; readonly coordinatorEpoch: number } {
    const state = this.#states.find(producerId)
    return { epoch: state?.epoch ?? -1, coordinatorEpoch: state?.coordinatorEpoch ?? -1 }
  }

  /**
   * Whether batch metadata is retained for the producer. False if the producer is unknown, or if its current epoch is
   * known only from a transaction marker.
   */
  remembersBatchesOf(producerId: number): boolean {
    return (this.#states.find(producerId)?.batchCount ?? 0) > 0
  }

  /**
   * The last data offset and epoch of each producer, for `lastOfProducersIn`. Unlike a map, it is cheap to send to a
   * thread. O(producers).
   */
  packLastOfEach(): Float64Array {
    const packed = new Float64Array(3 * this.count)
    for (let row = 0; row < this.count; row++) {
      const state = this.#states.at(row)
      packed[3 * row] = state.producerId
      packed[3 * row + 1] = state.lastBatch?.lastOffset ?? -1
      packed[3 * row + 2] = state.epoch
    }
    return packed
  }

  /** All producers, for DescribeProducers. O(producers). */
  described(): DescribedProducer[] {
    return Array.from({ length: this.count }, (_, row) => describe(this.#states.at(row)))
  }

  /** The producers that have an open transaction. */
  describedOpen(): DescribedProducer[] {
    return Array.from(this.#open.keys(), (producerId) => this.#states.find(producerId))
      .filter((state) => state !== undefined)
      .map(describe)
  }

  /**
   * Decides whether a client's batch is appended, is a duplicate, or is rejected. Does not modify the state, and
   * ignores its age.
   */
  check(buffer: Buffer, at: number): SequenceCheck {
    const state = this.#states.find(batchProducerId(buffer, at))
    if (state === undefined) return APPEND
    const baseSequence = batchBaseSequence(buffer, at)
    assert(baseSequence >= 0, 'A batch with a producer id must have a sequence number')
    const epoch = batchProducerEpoch(buffer, at)
    if (epoch < state.epoch) return INVALID_EPOCH
    if (epoch > state.epoch) return baseSequence === 0 ? APPEND : OUT_OF_ORDER
    const known = findBatch(state, baseSequence, batchLastSequence(buffer, at))
    if (known !== undefined) {
      const { lastOffset, offsetDelta, timestampMs } = known
      return { kind: 'duplicate', baseOffset: lastOffset - offsetDelta, lastOffset, appendTimeMs: timestampMs }
    }
    const last = state.lastBatch
    // This epoch is known only from a transaction marker, so the first batch may have any sequence number.
    if (last === undefined) return APPEND
    return baseSequence === (last.lastSequence + 1) % SEQUENCES ? APPEND : OUT_OF_ORDER
  }

  /**
   * Updates the state with a batch of the log. A batch without a producer id changes nothing, unless it marks the end
   * of mirroring. Returns the transaction that the batch aborts, if that transaction has records in this log.
   */
  applied(buffer: Buffer, at: number, nowMs: number): AbortedTransaction | null {
    const producerId = batchProducerId(buffer, at)
    if (producerId < 0) {
      // The producer state of the source cluster does not apply to this cluster's producers.
      if (isControl(batchAttributes(buffer, at)) && isMirrorEnd(buffer.subarray(at, at + batchSize(buffer, at))))
        this.#states.clear()
      return null
    }
    const state = this.#stateFor(producerId, batchProducerEpoch(buffer, at))
    const attributes = batchAttributes(buffer, at)
    // With LogAppendTime the batch contains its append time.
    state.seenMs = isLogAppendTime(attributes) ? batchMaxTimestamp(buffer, at) : nowMs
    if (isControl(attributes)) {
      state.lastTimestampMs = batchMaxTimestamp(buffer, at)
      return this.#marked(producerId, state, buffer.subarray(at, at + batchSize(buffer, at)))
    }
    const baseOffset = batchBaseOffset(buffer, at)
    if (isTransactional(attributes) && state.currentTxnFirstOffset < 0) {
      state.currentTxnFirstOffset = baseOffset
      this.#open.set(producerId, baseOffset)
    }
    if (batchBaseSequence(buffer, at) < 0) return null
    const offsetDelta = batchLastOffsetDelta(buffer, at)
    state.remember({
      lastSequence: batchLastSequence(buffer, at),
      lastOffset: baseOffset + offsetDelta,
      offsetDelta,
      timestampMs: batchMaxTimestamp(buffer, at),
    })
    return null
  }

  /**
   * Applies a marker, which ends the producer's open transaction, if any. An empty control batch is a marker whose
   * record was removed by compaction.
   */
  #marked(producerId: number, state: ProducerState, batch: Buffer): AbortedTransaction | null {
    const firstOffset = state.currentTxnFirstOffset
    state.currentTxnFirstOffset = -1
    this.#open.delete(producerId)
    if (batchRecordCount(batch, 0) === 0) return null
    const marker = readControlRecord(batch)
    if (marker.kind !== 'end-transaction') return null
    state.coordinatorEpoch = marker.coordinatorEpoch
    if (firstOffset < 0) return null
    this.#ended.push({ firstOffset, markerOffset: marker.offset })
    if (marker.commit) return null
    const lastStableOffset = Math.min(this.firstUnstableOffset, marker.offset + 1)
    return { producerId, firstOffset, lastOffset: marker.offset, lastStableOffset }
  }

  /**
   * Ends the open transactions at a gap in the log, which may contain their markers. Returns their entries for the index
   * of the segment before it.
   */
  endAtGap(gapOffset: number): AbortedTransaction[] {
    const open = [...this.#open]
    this.#open.clear()
    return open.map(([producerId, firstOffset]) => {
      const state = this.#states.find(producerId)
      if (state !== undefined) state.currentTxnFirstOffset = -1
      return { producerId, firstOffset, lastOffset: gapOffset - 1, lastStableOffset: UNDECIDED }
    })
  }

  /**
   * Copies the completed transactions whose marker is below `offset` from the state before a truncation. Snapshots do
   * not include them.
   */
  takeEnded(before: ProducerStates, offset: number): void {
    this.#ended = before.#ended.filter(({ markerOffset }) => markerOffset < offset)
  }

  /** Expires producers whose last batch is too old, unless they have an open transaction. */
  removeExpired(nowMs: number, evidence?: AgeEvidence): void {
    this.removeIdle({ nowMs, evidence }, this.expirationMs)
  }

  /** Expires the producers that have been idle for at least `idleMs`, and returns their number. O(producers). */
  removeIdle(time: DeletionTime, idleMs: number): number {
    return this.#states.remove((state) => {
      // Clamp to the current time, because a snapshot may hold a future record timestamp instead of the append time.
      if (state.newestMs > time.nowMs) state.seenMs = time.nowMs
      return idleMsOf(state, time) >= idleMs
    })
  }

  /**
   * Calls `visit` with the idle time of each producer, which is negative while the producer must not expire.
   * O(producers).
   */
  visitIdleTimes(time: DeletionTime, visit: (idleMs: number) => void): void {
    for (let row = 0; row < this.count; row++) visit(idleMsOf(this.#states.at(row), time))
  }

  clear(): void {
    this.#states.clear()
    this.#open.clear()
    this.#ended = []
  }

  toSnapshot(): Buffer {
    let entries = 0
    for (let row = 0; row < this.count; row++) entries += Math.max(1, this.#states.at(row).batchCount)
    const bytes = Buffer.alloc(ENTRIES_AT + entries * ENTRY_BYTES)
    bytes.writeInt16BE(SNAPSHOT_VERSION, 0)
    bytes.writeInt32BE(entries, COUNT_AT)
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let row = 0, at = ENTRIES_AT; row < this.count; row++) at = writeEntries(view, at, this.#states.at(row))
    bytes.writeUInt32BE(crc32c(bytes, COUNT_AT), CRC_AT)
    return bytes
  }

  /** Replaces the state with that of a snapshot. Returns false, and changes nothing, if the snapshot is invalid. */
  loadSnapshot(bytes: Buffer): boolean {
    const slices = this.loadSlices(bytes)
    for (let slice = slices.next(); ; slice = slices.next()) if (slice.done) return slice.value
  }

  /** Like `loadSnapshot`, as a job for the scheduler. The state must not be used before the job has ended. */
  *loadSlices(bytes: Buffer): Generator<void, boolean> {
    if (!isSnapshot(bytes)) return false
    this.clear()
    this.#states.clear(producerCountOf(bytes))
    for (let from = ENTRIES_AT; from < bytes.length; from += SNAPSHOT_SLICE_BYTES) {
      yield
      this.#takeAll(bytes.subarray(from, from + SNAPSHOT_SLICE_BYTES))
    }
    this.#open = new Map([...this.#open].sort(([, left], [, right]) => left - right))
    return true
  }

  #takeAll(entries: Buffer): void {
    for (let at = 0; at < entries.length; at += ENTRY_BYTES) this.#take(storedProducerAt(entries, at))
  }

  /**
   * Asserts that each producer's batches are in offset order and below the log end offset, and that transactions are
   * sorted.
   */
  verify(logEndOffset: number): void {
    let lastFirstOffset = -1
    for (const [producerId, firstOffset] of this.#open) {
      const isKnown = this.#states.find(producerId)?.currentTxnFirstOffset === firstOffset
      assert(isKnown && firstOffset > lastFirstOffset, 'Open transactions must be sorted by first offset')
      lastFirstOffset = firstOffset
    }
    for (const { firstOffset, markerOffset } of this.#ended) {
      assert(
        firstOffset < markerOffset && markerOffset < logEndOffset,
        'A transaction marker must lie between the first offset of its transaction and the log end offset',
      )
    }
    for (let row = 0; row < this.count; row++) {
      const state = this.#states.at(row)
      assert(state.currentTxnFirstOffset < logEndOffset, 'An open transaction must begin below the log end offset')
      let lastOffset = -1
      for (let index = 0; index < state.batchCount; index++) {
        const batch = state.batchAt(index)
        assert(batch.lastOffset - batch.offsetDelta > lastOffset, 'The batches of a producer must be sorted by offset')
        lastOffset = batch.lastOffset
      }
      assert(lastOffset < logEndOffset, 'The batches of a producer must end below the log end offset')
    }
  }

  #stateFor(producerId: number, epoch: number): ProducerState {
    const state = this.#states.find(producerId)
    if (state === undefined) {
      this.observer?.added(1)
      return this.#states.add(producerId, epoch)
    }
    if (state.epoch !== epoch) state.beginEpoch(epoch)
    return state
  }

  #take(stored: StoredProducer): void {
    const { producerId, currentTxnFirstOffset } = stored
    const state = this.#stateFor(producerId, stored.producerEpoch)
    if (currentTxnFirstOffset >= 0) this.#open.set(producerId, currentTxnFirstOffset)
    else if (state.currentTxnFirstOffset >= 0) this.#open.delete(producerId)
    state.coordinatorEpoch = stored.coordinatorEpoch
    state.currentTxnFirstOffset = currentTxnFirstOffset
    state.lastTimestampMs = stored.timestampMs
    if (stored.lastSequence >= 0) state.remember(stored)
  }
}

/** A producer with an open transaction is never idle. */
function idleMsOf({ currentTxnFirstOffset, newestMs }: ProducerState, time: DeletionTime): number {
  return currentTxnFirstOffset >= 0 ? Number.NEGATIVE_INFINITY : deletionMsOf(newestMs, time) - newestMs
}

/** The retained batch with exactly these sequence numbers. */
function findBatch(state: ProducerState, baseSequence: number, lastSequence: number): RememberedBatch | undefined {
  for (let index = 0; index < state.batchCount; index++) {
    const known = state.batchAt(index)
    if (known.lastSequence === lastSequence && baseSequenceOf(known) === baseSequence) return known
  }
  return undefined
}

function describe(state: ProducerState): DescribedProducer {
  return {
    producerId: state.producerId,
    producerEpoch: state.epoch,
    coordinatorEpoch: state.coordinatorEpoch,
    lastSequence: state.lastBatch?.lastSequence ?? -1,
    lastTimestampMs: state.lastTimestampMs,
    currentTxnFirstOffset: state.currentTxnFirstOffset,
  }
}

/** Unpacks the result of `ProducerStates.packLastOfEach`, by producer id. */
export function lastOfProducersIn(packed: Float64Array): Map<number, LastOfProducer> {
  const last = new Map<number, LastOfProducer>()
  for (let at = 0; at < packed.length; at += 3)
    last.set(packed[at]!, { lastDataOffset: packed[at + 1]!, epoch: packed[at + 2]! })
  return last
}

/** An entry of a snapshot. */
export interface StoredProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly currentTxnFirstOffset: number
  /** Negative if the producer is known only from a transaction marker. */
  readonly lastSequence: number
  readonly lastOffset: number
  readonly offsetDelta: number
  readonly timestampMs: number
}

/** Yields the entries of a snapshot. For an invalid snapshot, yields only the entries that are complete. */
export function* storedProducers(bytes: Buffer): Generator<StoredProducer> {
  for (let at = ENTRIES_AT; at + ENTRY_BYTES <= bytes.length; at += ENTRY_BYTES) yield storedProducerAt(bytes, at)
}

function storedProducerAt(bytes: Buffer, at: number): StoredProducer {
  return {
    producerId: readInt64(bytes, at),
    producerEpoch: bytes.readInt16BE(at + 8),
    coordinatorEpoch: bytes.readInt32BE(at + 34),
    currentTxnFirstOffset: readInt64(bytes, at + 38),
    lastSequence: bytes.readInt32BE(at + 10),
    lastOffset: readInt64(bytes, at + 14),
    offsetDelta: bytes.readInt32BE(at + 22),
    timestampMs: readInt64(bytes, at + 26),
  }
}

/** The entries of one producer are consecutive. */
function producerCountOf(snapshot: Buffer): number {
  let count = 0
  for (let at = ENTRIES_AT, last = -1; at < snapshot.length; at += ENTRY_BYTES) {
    const producerId = readInt64(snapshot, at)
    if (producerId !== last) count++
    last = producerId
  }
  return count
}

/** The entry of a producer that is known only from a transaction marker. */
const NO_BATCH: RememberedBatch = { lastSequence: -1, lastOffset: -1, offsetDelta: 0, timestampMs: -1 }

/** Writes the entries of one producer, and returns the position after them. */
function writeEntries(view: DataView, from: number, state: ProducerState): number {
  const count = Math.max(1, state.batchCount)
  for (let index = 0; index < count; index++) {
    const at = from + index * ENTRY_BYTES
    const batch = state.batchCount === 0 ? NO_BATCH : state.batchAt(index)
    // A marker's timestamp or the append time may be later than the last batch's timestamps. Use the latest of these
    // times, so that the producer does not expire too early after a restart.
    const timestampMs = index === count - 1 ? Math.max(state.lastTimestampMs, state.seenMs) : batch.timestampMs
    setInt64(view, at, state.producerId)
    view.setInt16(at + 8, state.epoch)
    view.setInt32(at + 10, batch.lastSequence)
    setInt64(view, at + 14, batch.lastOffset)
    view.setInt32(at + 22, batch.offsetDelta)
    setInt64(view, at + 26, timestampMs)
    view.setInt32(at + 34, state.coordinatorEpoch)
    setInt64(view, at + 38, state.currentTxnFirstOffset)
  }
  return from + count * ENTRY_BYTES
}

/** Like `writeInt64`, without Buffer's range checks, which would take most of a snapshot's time. */
function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / 2 ** 32))
  view.setUint32(at + 4, value >>> 0)
}

/** Whether the version, size and checksum are valid. */
export function isSnapshot(bytes: Buffer): boolean {
  if (bytes.length < ENTRIES_AT || bytes.readInt16BE(0) !== SNAPSHOT_VERSION) return false
  if (bytes.length !== ENTRIES_AT + bytes.readInt32BE(COUNT_AT) * ENTRY_BYTES) return false
  return bytes.readUInt32BE(CRC_AT) === crc32c(bytes, COUNT_AT)
}

function baseSequenceOf(batch: RememberedBatch): number {
  return (batch.lastSequence - batch.offsetDelta + SEQUENCES) % SEQUENCES
}
