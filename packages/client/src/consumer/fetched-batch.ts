/**
 * The batches that a consumer delivers, each from a single partition and decoded on demand. A group member may receive
 * several small batches joined into one. The records of a batch are views of the whole fetch response, up to 16 MiB,
 * and retain it in memory. Single records are copies (`SingleRecords`).
 */

import { YoungGarbage } from '@ottla/base'
import {
  type BatchHeader,
  batchLastOffset,
  batchLeaderEpoch,
  batchRecordCount,
  type RecordCursor,
  type RecordHeader,
  RecordReader,
  readBatchHeader,
  withBatchOffsets,
} from '@ottla/protocol/records'

/**
 * The maximum size of a buffer that records are copied into, unless a single record is larger. Holding on to one record
 * can retain this much memory.
 */
const COPY_BYTES_MAX = 64 * 1024
/**
 * The size threshold for a large record. Only large records need GC accounting, because allocating small records
 * triggers minor GCs often enough.
 */
const LARGE_RECORD_BYTES = 512

export interface ConsumerRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The producer's timestamp, or the broker's if the topic uses LogAppendTime, in ms since the Unix epoch. */
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
  /**
   * Set if `forEach` delivers a dead letter again. The record then has its original topic, offset and timestamp, and this
   * is the position of its copy in the group's replay topic.
   */
  readonly replay?: { readonly topic: string; readonly offset: number }
}

/** The position of a reader in a partition: see partition-position.ts. */
export interface ReaderPosition {
  /** The next offset to fetch. */
  readonly offset: number
}

export interface FetchedBatchOptions {
  readonly topic: string
  /**
   * The topic id, which distinguishes a recreated topic from its predecessor. The zero UUID if the brokers do not
   * support topic ids.
   */
  readonly topicId: string
  readonly partition: number
  /** The whole batch, as it was received. */
  readonly bytes: Buffer
  /** The first offset that the consumer requested. The batch may begin earlier. */
  readonly fromOffset: number
  /** The exclusive end offset, or Infinity if there is none. */
  readonly untilOffset: number
  /** The partition's high watermark when the batch was fetched. */
  readonly highWatermark: number
  readonly isAborted?: boolean
  /** The reader position for which the batch was fetched. It continues to advance with later fetches. */
  readonly position?: ReaderPosition
}

/** A record batch of one partition, or several consecutive small batches joined into one. */
export class FetchedBatch {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly highWatermark: number
  /** Whether the batch's transaction was aborted. Only a reader with `marksAborted` receives such batches. @internal */
  readonly isAborted: boolean
  readonly #position: ReaderPosition | null
  /** The original batches, as the producers sent them. */
  readonly #parts: readonly Buffer[]
  #bytes: Buffer | null = null
  /** The leader epoch is cached because it is read for each record. */
  #leaderEpoch: number | null = null
  readonly #fromOffset: number
  readonly #untilOffset: number
  /** The records of a slice. Null for any other batch. */
  #sliced: readonly ConsumerRecord[] | null = null

  /** Joins consecutive batches of a partition into one. @internal */
  static joined(batches: readonly [FetchedBatch, ...FetchedBatch[]]): FetchedBatch {
    const [first] = batches
    const parts = batches.flatMap((batch) => batch.#parts)
    return first.#with({ highWatermark: batches.at(-1)!.highWatermark, parts })
  }

  constructor(options: FetchedBatchOptions & { readonly parts?: readonly Buffer[] }) {
    this.topic = options.topic
    this.topicId = options.topicId
    this.partition = options.partition
    this.highWatermark = options.highWatermark
    this.isAborted = options.isAborted ?? false
    this.#position = options.position ?? null
    this.#parts = options.parts ?? [options.bytes]
    this.#fromOffset = options.fromOffset
    this.#untilOffset = options.untilOffset
  }

  /** Returns the same batch without the records below this offset. */
  startingAt(fromOffset: number): FetchedBatch {
    const rest = this.#with({ fromOffset: Math.max(fromOffset, this.#fromOffset) })
    rest.#sliced = this.#sliced?.filter(({ offset }) => offset >= fromOffset) ?? null
    return rest
  }

  /**
   * Returns the part of the batch in this range. It keeps its records, so that the batch is not decoded again for each
   * slice. @internal
   */
  slice(records: readonly ConsumerRecord[], range: { fromOffset: number; untilOffset: number }): FetchedBatch {
    const partWith = (offset: number): number => this.#parts.findIndex((bytes) => batchLastOffset(bytes, 0) >= offset)
    const parts = this.#parts.slice(partWith(range.fromOffset), partWith(range.untilOffset - 1) + 1)
    const slice = this.#with({ ...range, parts })
    slice.#sliced = records
    return slice
  }

  /** Returns a copy that does not retain the rest of the fetch response. @internal */
  withOwnMemory(): FetchedBatch {
    return this.#with({ parts: this.#parts.map((bytes) => Buffer.from(bytes)) })
  }

  #with(changes: {
    fromOffset?: number
    untilOffset?: number
    highWatermark?: number
    parts?: readonly Buffer[]
  }): FetchedBatch {
    const { topic, topicId, partition, highWatermark, isAborted, position } = this
    const same = { topic, topicId, partition, highWatermark, isAborted, ...(position === null ? {} : { position }) }
    const parts = this.#parts
    const requested = { fromOffset: this.#fromOffset, untilOffset: this.#untilOffset }
    return new FetchedBatch({ ...same, ...requested, bytes: parts[0]!, parts, ...changes })
  }

  /** The reader position for which the batch was fetched, or null. @internal */
  get position(): ReaderPosition | null {
    return this.#position
  }

  /** The original batches, as the producers sent them. @internal */
  get parts(): readonly Buffer[] {
    return this.#parts
  }

  /**
   * The raw bytes, as the broker sent them. Joined batches are concatenated, and a part of a split batch has the bytes
   * of the whole.
   */
  get bytes(): Buffer {
    this.#bytes ??= this.#parts.length === 1 ? this.#parts[0]! : Buffer.concat(this.#parts)
    return this.#bytes
  }

  /** The length of `bytes`. @internal */
  get sizeBytes(): number {
    let size = 0
    for (const { length } of this.#parts) size += length
    return size
  }

  /**
   * The batch header. For joined batches, the sizes, counts, last offset and maximum timestamp cover all batches, and
   * the other fields come from the first batch. For a part of a split batch, the offsets and the count cover only that
   * part.
   */
  get header(): BatchHeader {
    const all = this.#parts.map((bytes) => readBatchHeader(bytes, 0))
    const [first, last] = [all[0]!, all.at(-1)!]
    const baseOffset = this.#sliced === null ? first.baseOffset : this.#fromOffset
    const lastOffset = this.#sliced === null ? last.lastOffset : this.nextOffset - 1
    return {
      ...first,
      baseOffset,
      lastOffset,
      lastOffsetDelta: lastOffset - baseOffset,
      sizeBytes: all.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      recordCount: this.recordCount,
      maxTimestampMs: Math.max(...all.map(({ maxTimestampMs }) => maxTimestampMs)),
    }
  }

  /** The first offset in the batch that has not been consumed yet. @internal */
  get fromOffset(): number {
    return this.#fromOffset
  }

  /** The exclusive end of the requested range. @internal */
  get untilOffset(): number {
    return this.#untilOffset
  }

  /** The offset at which to continue after this batch. */
  get nextOffset(): number {
    return Math.min(batchLastOffset(this.#parts.at(-1)!, 0) + 1, this.#untilOffset)
  }

  /** The leader epoch of the last record. @internal */
  get leaderEpoch(): number {
    this.#leaderEpoch ??= batchLeaderEpoch(this.#parts.at(-1)!, 0)
    return this.#leaderEpoch
  }

  /** The number of records in the batch, including those outside the requested range unless it is a slice. @internal */
  get recordCount(): number {
    return this.#sliced?.length ?? this.#parts.reduce((count, bytes) => count + batchRecordCount(bytes, 0), 0)
  }

  /**
   * Returns the batch's records in offset order, excluding those outside the requested range. Each call decodes them
   * again. A key, value or header retains the whole fetch response in memory, so copy what you keep
   * (`Buffer.from(value)`). Throws RecordFormatError or DecompressionError.
   */
  records(): ConsumerRecord[] {
    if (this.#sliced !== null) return this.#sliced.map((record) => ({ ...record }))
    const records: ConsumerRecord[] = []
    for (const bytes of this.#parts) {
      try {
        const reader = new RecordReader(bytes)
        while (reader.next()) if (this.#isRequested(reader.offset)) records.push(recordAt(reader, this))
      } catch (error) {
        throw withBatchOffsets(error, bytes, this)
      }
    }
    return records
  }

  /**
   * Returns a decoder that yields the records one at a time, as copies that do not retain the fetch response. @internal
   */
  singly(): SingleRecords {
    return new SingleRecords(this, this.#parts)
  }

  #isRequested(offset: number): boolean {
    return offset >= this.#fromOffset && offset < this.#untilOffset
  }
}

/** Splits a batch into consecutive slices. The constructor and `next` throw RecordFormatError or DecompressionError. */
export class BatchSlices {
  readonly #batch: FetchedBatch
  readonly #records: SingleRecords
  #first: ConsumerRecord | null
  #fromOffset: number

  constructor(batch: FetchedBatch) {
    this.#batch = batch
    this.#records = batch.singly()
    this.#first = this.#records.next()
    this.#fromOffset = batch.fromOffset
  }

  /**
   * Returns the next slice, which ends at the first of the `splitOffsets` after its first record. The last one ends
   * with the batch.
   */
  next(recordsMax: number, splitOffsets: readonly number[]): FetchedBatch {
    const records: ConsumerRecord[] = []
    const endOffset =
      splitOffsets.find((offset) => offset > (this.#first?.offset ?? offset)) ?? Number.POSITIVE_INFINITY
    while (this.#first !== null && this.#first.offset < endOffset && records.length < recordsMax) {
      records.push(this.#first)
      this.#first = this.#records.next()
    }
    const range = { fromOffset: this.#fromOffset, untilOffset: this.#first?.offset ?? this.#batch.nextOffset }
    this.#fromOffset = range.untilOffset
    return this.#batch.slice(records, range)
  }
}

/** The partition of the records, and the requested offset range. */
export interface RecordRange {
  readonly topic: string
  readonly partition: number
  readonly fromOffset: number
  /** The exclusive end of the requested range. */
  readonly untilOffset: number
}

/**
 * Decodes the records of batches one at a time. An application may retain a few records, and a value of 1 KB must not
 * keep the whole fetch response in memory, so the records are views into smaller copied buffers. Each buffer holds
 * several records, because one copy per record would double the cost of a small record.
 */
export class SingleRecords {
  readonly #range: RecordRange
  /** Batches in the order of their offsets. */
  readonly #batches: readonly Buffer[]
  /** The index of the next batch. */
  #next = 0
  #reader: RecordReader | null = null
  /** The cursor at the current record. */
  #cursor: RecordCursor | null = null
  /** Whether the records were decompressed into a private buffer. */
  #isDecompressed = false
  #hasLargeRecords = false
  /**
   * The cursor position up to which records have been copied into a small buffer that the application can safely
   * retain.
   */
  #copiedTo = 0
  readonly #garbage = new YoungGarbage()

  constructor(range: RecordRange, batches: readonly Buffer[]) {
    this.#range = range
    this.#batches = batches
  }

  /** Returns the next record, or null at the end. Throws RecordFormatError or DecompressionError. */
  next(): ConsumerRecord | null {
    try {
      return this.#decodeNext()
    } catch (error) {
      throw withBatchOffsets(error, this.batch, this.#range)
    }
  }

  /** The batch from which `next` has last returned a record or thrown. */
  get batch(): Buffer {
    return this.#batches[this.#next - 1]!
  }

  /** Makes `next` continue after `batch`. */
  skipBatch(): void {
    this.#reader = null
  }

  #decodeNext(): ConsumerRecord | null {
    const range = this.#range
    for (;;) {
      const reader = this.#reader ?? this.#open()
      if (reader === null) return null
      if (!reader.next()) this.#reader = null
      else if (reader.offset >= range.fromOffset && reader.offset < range.untilOffset) {
        const { cursor } = reader
        if (cursor !== this.#cursor) this.#enter(cursor)
        if (cursor.position > this.#copiedTo) this.#copy(cursor)
        return recordAt(reader, range)
      }
    }
  }

  #open(): RecordReader | null {
    const batch = this.#batches[this.#next++]
    if (batch === undefined) return null
    const reader = new RecordReader(batch)
    this.#reader = reader
    this.#isDecompressed = reader.cursor.buffer.buffer !== batch.buffer
    this.#hasLargeRecords = reader.sizeBytes >= LARGE_RECORD_BYTES * batchRecordCount(batch, 0)
    if (this.#isDecompressed) this.#hasTaken(reader.sizeBytes)
    return reader
  }

  #enter(cursor: RecordCursor): void {
    this.#cursor = cursor
    const isSmall = cursor.buffer.buffer.byteLength <= COPY_BYTES_MAX
    this.#copiedTo = this.#isDecompressed && isSmall ? cursor.end : 0
  }

  /** Accounts for memory newly allocated for records. */
  #hasTaken(bytes: number): void {
    if (this.#hasLargeRecords) this.#garbage.balance(bytes)
  }

  #copy(cursor: RecordCursor): void {
    const { buffer, startAt, position, end } = cursor
    this.#copiedTo = Math.max(position, Math.min(startAt + COPY_BYTES_MAX, end))
    cursor.viewCopy(Buffer.from(buffer.subarray(startAt, this.#copiedTo)), startAt)
    this.#hasTaken(this.#copiedTo - startAt)
  }
}

/** Returns the record at the cursor's current position. */
function recordAt(
  reader: RecordReader,
  { topic, partition }: { readonly topic: string; readonly partition: number },
): ConsumerRecord {
  const { offset, timestamp: timestampMs, cursor, headers } = reader
  return { topic, partition, offset, timestampMs, key: cursor.key(), value: cursor.value(), headers }
}

/**
 * Copies a record from `FetchedBatch.records`, so that an application that retains a 1 KB value does not keep a 16 MiB
 * fetch response in memory.
 */
export function withOwnMemory(record: ConsumerRecord): ConsumerRecord {
  const { key, value, headers } = record
  const ownHeaders = headers.length === 0 ? headers : headers.map((row) => ({ key: row.key, value: copyOf(row.value) }))
  return { ...record, key: copyOf(key), value: copyOf(value), headers: ownHeaders }
}

function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes === null ? null : Buffer.from(bytes)
}
