/**
 * Validates the records in a batch, and reads them as objects. batch-builder.ts builds batches, and batch.ts defines
 * their header.
 *
 * | field          | form                                                                                  |
 * | -------------- | ------------------------------------------------------------------------------------- |
 * | length         | varint: the size of the fields below in bytes; must be exact                          |
 * | attributes     | int8, unused                                                                          |
 * | timestampDelta | varlong, relative to the baseTimestamp of the batch                                   |
 * | offsetDelta    | varint, relative to the baseOffset of the batch; 0, 1, 2 …; gaps after compaction     |
 * | key            | varint length (−1: null), bytes                                                       |
 * | value          | varint length (−1: null), bytes                                                       |
 * | headers        | varint count (≥ 0), each: varint key length (≥ 0), UTF-8 key, varint value length     |
 * |                | (−1: null), value                                                                     |
 *
 * varint and varlong are zigzag and LEB128 encoded, in at most 5 and 10 bytes. No bytes may follow the last record.
 */
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseOffset,
  batchBaseTimestamp,
  batchMaxTimestamp,
  batchRecordCount,
  compressionOf,
  isLogAppendTime,
  nextBatchAt,
} from './batch.ts'
import type { Scratch } from './bounded-output.ts'
import { type Codec, chargeDecompression, codecOf, decompress, decompressInPieces } from './compression.ts'
import { DecompressionError } from './decompression-error.ts'
import { streamProducedLz4 } from './lz4-frame.ts'
import { RecordCursor, type RecordFault, RecordFormatError } from './record-cursor.ts'
import { LENGTH_BYTES_MAX, RecordPieces } from './record-pieces.ts'
import type { StepBudget } from './step-budget.ts'
import { checkStoredRecords, mayBeUnvalidated } from './stored-records.ts'

/** The result of scanRecords. If a record is malformed, `index` identifies the first malformed record. */
export type ScanResult =
  | {
      readonly ok: true
      /** The smallest and largest timestamp deltas, in ms. They are Infinity and -Infinity if there are no records. */
      readonly minTimestampDelta: number
      readonly maxTimestampDelta: number
      /** The index of the first record with the largest timestamp. */
      readonly maxTimestampIndex: number
      /** The index of the first record without a key, or −1 if there is none. */
      readonly nullKeyIndex: number
    }
  | { readonly ok: false; readonly index: number; readonly reason: RecordFault }

interface Lz4Scan {
  readonly scan: Extract<ScanResult, { ok: true }>
  /** The decompressed size of the records. */
  readonly sizeBytes: number
}

export interface RecordHeader {
  readonly key: string
  readonly value: Buffer | null
}

/** A record for clients and tools. Keys and values are views of the batch, or of its decompressed records. */
export interface LogRecord {
  readonly offset: number
  readonly timestamp: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

export interface ReadRecordsOptions {
  /** The maximum size of a batch's records after decompression. */
  readonly decompressedBytesMax?: number
  /**
   * Reusable memory for decompressed records. The returned records are then valid only until the Scratch is used again.
   */
  readonly scratch?: Scratch | undefined
  /** Whether a compressed batch is rejected as a whole if its records contradict its header. See stored-records.ts. */
  readonly checksRecords?: boolean
  /** If set, the batch's frames, blocks, records and headers are charged to it, and reading throws once it is spent. */
  readonly steps?: StepBudget | undefined
}

/**
 * The default size limit for decompressed records in a client. It is much larger than a broker's default request size
 * limit.
 */
export const DECOMPRESSED_BYTES_MAX = 256 * 1024 * 1024

const NO_HEADERS: readonly RecordHeader[] = Object.freeze([])

/**
 * Validates `count` uncompressed records from a producer, whose offset deltas must run from 0 to count − 1. Calls the
 * visitor for each record, always with the same cursor object. Skips the bytes of keys and values, and does no
 * per-record allocation.
 */
export function scanRecords(
  buffer: Buffer,
  start: number,
  end: number,
  count: number,
  options?: { readonly visitor?: (record: RecordCursor) => void; readonly steps?: StepBudget | undefined },
): ScanResult {
  const cursor = new RecordCursor(buffer, start, end)
  cursor.steps = options?.steps
  return continueScan(scanFrom(start), cursor, count, options?.visitor)
}

/**
 * Like `scanRecords`, for a producer's lz4 frame. It holds only one block and one record at a time. Returns null if it
 * cannot confirm that the records are valid: the caller then decompresses the whole frame to find the reason. Throws
 * DecompressionError.
 */
export function scanLz4Records(
  frame: Buffer,
  { count, maxBytes, steps }: { count: number; maxBytes: number; steps?: StepBudget | undefined },
): Lz4Scan | null {
  const state = scanFrom(0)
  let scan = null as ScanResult | null
  const sizeBytes = streamProducedLz4(frame, maxBytes, (bytes) => {
    state.at = 0
    const cursor = new RecordCursor(bytes, 0, bytes.length)
    cursor.steps = steps
    scan = continueScan(state, cursor, count)
    // Only a record that may continue in the next block is scanned again. Failing on its length takes constant time.
    const mayContinue = scan.ok || scan.reason === 'record-length' || bytes.length - state.at < LENGTH_BYTES_MAX
    return mayContinue ? state.at : null
  })
  return sizeBytes !== null && scan?.ok ? { scan, sizeBytes } : null
}

/** After a failure, `state` is at the start of the malformed record. */
function continueScan(
  state: ScanState,
  cursor: RecordCursor,
  count: number,
  visitor?: (record: RecordCursor) => void,
): ScanResult {
  const { buffer, end } = cursor
  while (state.index < count) {
    if (visitor === undefined) passPlainRecords(buffer, end, count, state)
    if (state.index >= count) break
    cursor.moveTo(state.at)
    if (!cursor.next()) return { ok: false, index: state.index, reason: cursor.fault ?? 'records-missing' }
    if (cursor.offsetDelta !== state.index) return { ok: false, index: state.index, reason: 'offset-delta' }
    if (visitor !== undefined) visitor(cursor)
    observe(state, cursor)
  }
  if (state.at !== end) return { ok: false, index: state.index, reason: 'bytes-left' }
  const { minTimestampDelta, maxTimestampDelta, maxTimestampIndex, nullKeyIndex } = state
  return { ok: true, minTimestampDelta, maxTimestampDelta, maxTimestampIndex, nullKeyIndex }
}

function scanFrom(at: number): ScanState {
  return {
    at,
    index: 0,
    minTimestampDelta: Number.POSITIVE_INFINITY,
    maxTimestampDelta: Number.NEGATIVE_INFINITY,
    maxTimestampIndex: -1,
    nullKeyIndex: -1,
  }
}

/** Updates the scan results with the cursor's current record. */
function observe(state: ScanState, cursor: RecordCursor): void {
  const { timestampDelta, keyLength } = cursor
  if (timestampDelta < state.minTimestampDelta) state.minTimestampDelta = timestampDelta
  if (timestampDelta > state.maxTimestampDelta) {
    state.maxTimestampDelta = timestampDelta
    state.maxTimestampIndex = state.index
  }
  if (keyLength < 0 && state.nullKeyIndex < 0) state.nullKeyIndex = state.index
  state.index++
  state.at = cursor.position
}

/**
 * Returns the uncompressed records of the batch at the start of the buffer: a view of the batch, or new memory if it is
 * compressed. Throws RecordFormatError if there is no complete batch, and DecompressionError if the compressed data is
 * corrupt or larger than decompressedBytesMax.
 */
export function recordsSection(batch: Buffer, options: ReadRecordsOptions = {}): Buffer {
  const { codec, section } = packedSection(batch, options)
  const records = codec === 'none' ? section : decompress(codec, section, decompressOptions(options))
  if (options.checksRecords === true && mayBeUnvalidated(batch)) checkStoredRecords(batch, records, options.steps)
  return records
}

/** Like `recordsSection`, but returns a list of buffers. A record may span several of them. */
function sectionPieces(batch: Buffer, options: ReadRecordsOptions): readonly Buffer[] {
  if (options.checksRecords === true) return [recordsSection(batch, options)]
  const { codec, section } = packedSection(batch, options)
  return codec === 'none' ? [section] : decompressInPieces(codec, section, decompressOptions(options))
}

function packedSection(batch: Buffer, { steps }: ReadRecordsOptions): { codec: Codec; section: Buffer } {
  const end = nextBatchAt(batch, 0)
  if (end < 0) throw new RecordFormatError('Cannot read records: the bytes do not start with a whole batch')
  const codec = codecOf(compressionOf(batchAttributes(batch, 0)))
  if (codec === undefined) throw new DecompressionError('unknown', 'corrupt')
  const section = batch.subarray(BATCH_OVERHEAD, end)
  if (steps !== undefined) chargeDecompression(codec, section, steps)
  return { codec, section }
}

function decompressOptions({ decompressedBytesMax: maxBytes = DECOMPRESSED_BYTES_MAX, scratch }: ReadRecordsOptions) {
  return { maxBytes, scratch }
}

/**
 * Decodes all records of the batch at the start of the buffer. Throws the same errors as `recordsSection` and
 * `recordsOf`.
 */
export function readRecords(batch: Buffer, options: ReadRecordsOptions = {}): LogRecord[] {
  return Array.from(recordsOf(batch, options))
}

/** Yields the records of a batch. Throws RecordFormatError at the first malformed record. Offsets may have gaps. */
export function* recordsOf(batch: Buffer, options: ReadRecordsOptions = {}): Generator<LogRecord> {
  const reader = new RecordReader(batch, options)
  while (reader.next()) {
    const { offset, timestamp, headers, cursor } = reader
    yield { offset, timestamp, key: cursor.key(), value: cursor.value(), headers }
  }
}

/**
 * Iterates over the records of a batch, and allocates nothing for records that are not accessed. Offsets may have gaps.
 */
export class RecordReader {
  /** The cursor at the current record. It is replaced for each decompressed block of a compressed batch. */
  cursor: RecordCursor
  /** The offset of the current record. */
  offset = -1
  timestamp = -1
  /** The uncompressed size of all records. */
  readonly sizeBytes: number
  readonly #pieces: RecordPieces
  readonly #count: number
  readonly #baseOffset: number
  readonly #baseTimestamp: number
  /** The timestamp shared by all records if the batch uses LogAppendTime, otherwise null. */
  readonly #fixedTimestamp: number | null
  #index = 0

  /** Reads the batch at the start of the buffer. Throws the errors of recordsSection. */
  constructor(batch: Buffer, options: ReadRecordsOptions = {}) {
    const pieces = sectionPieces(batch, options)
    this.sizeBytes = pieces.reduce((size, { length }) => size + length, 0)
    this.#pieces = new RecordPieces(pieces)
    this.cursor = this.#pieces.begin()
    this.cursor.steps = options.steps
    this.#count = batchRecordCount(batch, 0)
    this.#baseOffset = batchBaseOffset(batch, 0)
    this.#baseTimestamp = batchBaseTimestamp(batch, 0)
    this.#fixedTimestamp = isLogAppendTime(batchAttributes(batch, 0)) ? batchMaxTimestamp(batch, 0) : null
  }

  /** Moves to the next record. Returns false at the end. Throws RecordFormatError at a malformed record. */
  next(): boolean {
    if (this.#index >= this.#count) {
      if (this.cursor.position !== this.cursor.end || this.#pieces.hasMore)
        throw RecordFormatError.at(this.#index, 'bytes-left')
      return false
    }
    if (!this.cursor.next()) this.#nextPiece()
    this.#index++
    this.offset = this.#baseOffset + this.cursor.offsetDelta
    this.timestamp = this.#fixedTimestamp ?? this.#baseTimestamp + this.cursor.timestampDelta
    return true
  }

  get headers(): readonly RecordHeader[] {
    return this.cursor.headerCount === 0 ? NO_HEADERS : this.cursor.headers()
  }

  /** Advances to the next decompressed block. Called when the next record crosses a block boundary or is malformed. */
  #nextPiece(): void {
    for (;;) {
      const next = this.#pieces.after(this.cursor)
      if (next === null) throw RecordFormatError.at(this.#index, this.cursor.fault ?? 'records-missing')
      next.steps = this.cursor.steps
      this.cursor = next
      if (next.next()) return
    }
  }
}

// The fast path for record validation, which the broker runs on each produced batch. It handles plain records: records
// without headers whose varints all have one or two bytes. The cursor (record-cursor.ts) validates all other records,
// and reports all errors. This loop keeps its state in local variables, and so takes 8 ns per record, compared with 40
// ns for the cursor.

/** The position and the results of a scan. */
interface ScanState {
  /** The position at which the record with index `index` starts. */
  at: number
  index: number
  minTimestampDelta: number
  maxTimestampDelta: number
  maxTimestampIndex: number
  nullKeyIndex: number
}

/**
 * The maximum number of bytes that are read between two bounds checks: six varints of two bytes each, and one single
 * byte.
 */
const LOOKAHEAD_BYTES = 13
/** The minimum size of the fields after the key: the value length and the header count. */
const TAIL_BYTES_MIN = 2

/** Advances the state past consecutive plain records, but not beyond the record with index `count`. */
function passPlainRecords(buffer: Buffer, end: number, count: number, state: ScanState): void {
  let { at, index, minTimestampDelta, maxTimestampDelta } = state
  for (; index < count && at + LOOKAHEAD_BYTES <= end; index++) {
    let next = at
    let raw = buffer[next++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[next++]! << 7)
    const recordEnd = next + (raw >>> 1)
    // If the second byte has its high bit set, a third byte follows. That is bit 14 of the raw integer.
    if (raw >= 0x4000 || (raw & 1) === 1 || recordEnd > end) break
    next++
    raw = buffer[next++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[next++]! << 7)
    if (raw >= 0x4000) break
    const timestampDelta = (raw >>> 1) ^ -(raw & 1)
    raw = buffer[next++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[next++]! << 7)
    if (raw >= 0x4000 || raw !== index * 2) break
    raw = buffer[next++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[next++]! << 7)
    const hasKey = (raw & 1) === 0
    if (raw >= 0x4000 || (!hasKey && raw !== 1)) break
    // A null key or value has length -1, which is zigzag-encoded as 1, so the shift yields 0 and no bytes are skipped.
    next += raw >>> 1
    if (next + TAIL_BYTES_MIN > recordEnd) break
    raw = buffer[next++]!
    if (raw >= 0x80) raw = (raw & 0x7f) | (buffer[next++]! << 7)
    if (raw >= 0x4000 || ((raw & 1) === 1 && raw !== 1)) break
    next += raw >>> 1
    if (next + 1 !== recordEnd || buffer[next] !== 0) break
    at = recordEnd
    if (timestampDelta < minTimestampDelta) minTimestampDelta = timestampDelta
    if (timestampDelta > maxTimestampDelta) {
      maxTimestampDelta = timestampDelta
      state.maxTimestampIndex = index
    }
    if (!hasKey && state.nullKeyIndex < 0) state.nullKeyIndex = index
  }
  state.at = at
  state.index = index
  state.minTimestampDelta = minTimestampDelta
  state.maxTimestampDelta = maxTimestampDelta
}
