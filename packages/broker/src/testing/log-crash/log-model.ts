/**
 * The model of one partition in the log crash tests: the expected log contents across broker restarts. It performs no
 * I/O.
 *
 * The model holds the exact bytes that the log must store for each batch. Three offsets define the guarantees: no
 * machine crash may lose a batch below `durableEnd`, no process kill may lose a batch below `writtenEnd`, and no batch
 * was ever appended beyond `logEndOffset`.
 */
import assert from 'node:assert/strict'
import {
  assignOffset,
  batchBaseSequence,
  batchLastOffset,
  batchLastSequence,
  batchProducerEpoch,
  batchProducerId,
  readRecords,
} from '@ottla/protocol/records'

/**
 * The number of batches that a log caches for each producer, which equals a client's maximum number of in-flight
 * batches.
 */
const RETRIES_MAX = 5

export interface ModelRecord {
  readonly offset: number
  readonly timestamp: number
}

export interface ModelBatch {
  /** The batch as its producer sent it. */
  readonly source: Buffer
  /** The batch as the log must store it. */
  readonly bytes: Buffer
  readonly baseOffset: number
  readonly lastOffset: number
  readonly acks: -1 | 0 | 1
  readonly leaderEpoch: number
  readonly records: readonly ModelRecord[]
}

export interface ModelProducer {
  epoch: number
  nextSequence: number
  /** The recent batches in the current producer epoch, oldest first. */
  recent: ModelBatch[]
  /**
   * Whether the producer must bump its epoch. Set if its last batch was deleted before a crash, because the log may
   * have lost the state of the producer.
   */
  mustBeginEpoch: boolean
}

export class LogModel {
  readonly name: string
  readonly writeCaching: boolean
  batches: ModelBatch[] = []
  durableEnd = 0
  writtenEnd = 0
  /**
   * The highest log start offset that the log has reported, and the highest start offset that a client has requested.
   */
  startReported = 0
  startRequested = 0
  /** The target offset of a truncation in progress. After a crash, the log may or may not have been truncated. */
  truncatingTo: number | null = null
  leaderEpoch = 0
  /** Whether retention has been enabled, in which case it may have deleted any committed records. */
  isRetained = false
  /** The last high watermark seen in this process. */
  highWatermark = 0
  readonly producers = new Map<number, ModelProducer>()

  constructor(name: string, options: { writeCaching: boolean }) {
    this.name = name
    this.writeCaching = options.writeCaching
  }

  get logEndOffset(): number {
    return Math.max(this.startReported, (this.batches.at(-1)?.lastOffset ?? -1) + 1)
  }

  producer(id: number): ModelProducer {
    const known = this.producers.get(id) ?? { epoch: 0, nextSequence: 0, recent: [], mustBeginEpoch: false }
    this.producers.set(id, known)
    return known
  }

  /** Records a batch that the log has appended, or was appending when it failed. */
  appended(source: Buffer, acks: -1 | 0 | 1): ModelBatch {
    const bytes = Buffer.from(source)
    const baseOffset = this.logEndOffset
    assignOffset(bytes, 0, baseOffset, this.leaderEpoch)
    const records = readRecords(bytes).map(({ offset, timestamp }) => ({ offset, timestamp: Number(timestamp) }))
    const batch: ModelBatch = {
      source,
      bytes,
      baseOffset,
      acks,
      records,
      leaderEpoch: this.leaderEpoch,
      lastOffset: batchLastOffset(bytes, 0),
    }
    this.batches.push(batch)
    this.#sequenced(batch)
    return batch
  }

  acknowledged({ acks, lastOffset }: ModelBatch): void {
    if (acks === -1 && !this.writeCaching) this.durable(lastOffset + 1)
  }

  /** Records that all batches below `end` are durable. */
  durable(end: number): void {
    this.durableEnd = Math.max(this.durableEnd, end)
  }

  /** Records a log start offset that the log has reported. */
  startSeen(offset: number): void {
    assert.ok(
      offset >= this.startReported,
      `${this.name}: the log start offset decreased from ${this.startReported} to ${offset}`,
    )
    const requested = this.isRetained ? this.logEndOffset : this.startRequested
    assert.ok(
      offset <= requested,
      `${this.name}: starts at ${offset}, but the highest requested start offset is ${requested}`,
    )
    this.startReported = offset
  }

  /** Returns the batches that a read from `offset` up to `limit` (exclusive) must return. */
  from(offset: number, limit = Number.POSITIVE_INFINITY): ModelBatch[] {
    return this.batches.filter(({ baseOffset, lastOffset }) => lastOffset >= offset && baseOffset < limit)
  }

  /** Returns the first record at or after `startOffset` whose timestamp is at least `timestamp`. */
  offsetForTimestamp(timestamp: number, startOffset: number): ModelRecord | null {
    return this.#records(startOffset).find((record) => record.timestamp >= timestamp) ?? null
  }

  /** The first record that has the largest timestamp. */
  maxTimestampOffset(startOffset: number): ModelRecord | null {
    const records = this.#records(startOffset)
    const largest = records.reduce((max, { timestamp }) => Math.max(max, timestamp), -1)
    return records.find(({ timestamp }) => timestamp === largest) ?? null
  }

  /**
   * Returns the base offset of the first acks=all batch that the log does not report as durable, or Infinity if there
   * is none.
   */
  firstUnsyncedAll(syncedOffset: number): number {
    const first = this.from(syncedOffset).find(({ acks }) => acks === -1)
    return first?.baseOffset ?? Number.POSITIVE_INFINITY
  }

  /**
   * Records that the log contains exactly the batches in this range, and that they are durable. Call this after a
   * recovery, a truncation or a clean shutdown.
   */
  settle(logEndOffset: number, logStartOffset: number): void {
    this.batches = this.batches.filter(({ lastOffset }) => lastOffset < logEndOffset)
    this.startReported = logStartOffset
    this.startRequested = Math.max(this.startRequested, logStartOffset)
    assert.equal(this.logEndOffset, logEndOffset, `${this.name}: the log ends at a batch boundary`)
    this.durableEnd = logEndOffset
    this.writtenEnd = logEndOffset
    this.highWatermark = logEndOffset
    this.truncatingTo = null
    this.producers.clear()
    for (const batch of this.batches) this.#sequenced(batch)
    for (const producer of this.producers.values()) {
      producer.mustBeginEpoch = (producer.recent.at(-1)?.lastOffset ?? -1) < logStartOffset
    }
  }

  #records(startOffset: number): ModelRecord[] {
    return this.from(startOffset)
      .flatMap(({ records }) => records)
      .filter(({ offset }) => offset >= startOffset)
  }

  #sequenced(batch: ModelBatch): void {
    const id = batchProducerId(batch.bytes, 0)
    if (id < 0) return
    const producer = this.producer(id)
    const epoch = batchProducerEpoch(batch.bytes, 0)
    if (epoch !== producer.epoch) producer.recent = []
    assert.ok(batchBaseSequence(batch.bytes, 0) >= 0, "An idempotent producer's batch has a sequence number")
    producer.epoch = epoch
    producer.mustBeginEpoch = false
    producer.nextSequence = batchLastSequence(batch.bytes, 0) + 1
    producer.recent = [...producer.recent, batch].slice(-RETRIES_MAX)
  }
}
