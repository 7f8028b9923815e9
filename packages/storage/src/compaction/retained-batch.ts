/**
 * Determines what compaction retains of one batch: selects the records, and builds a new batch from them. The records
 * keep their offsets and timestamps, and the batch keeps its producer id, epoch and sequence, so that a reader only
 * sees gaps.
 *
 * Tombstones, and markers of empty transactions, get a delete horizon (KIP-534): attribute bit 6 is set, and the
 * batch's base timestamp becomes the time until which they are retained. The records' timestamp deltas are adjusted
 * accordingly.
 *
 * A tombstone's delete horizon is set by the compaction that removes the older records of its key: until then consumers
 * may read those records, and must also see the tombstone. So a horizon in the dirty section, written by a leader that
 * compacted earlier, is replaced.
 *
 * A compressed batch may be unreadable, if the topic once had `produce.validation=checksum`. It is retained whole, and
 * supersedes nothing. Its keys are unknown, and another reader may be able to decode it, so the tombstones after it are
 * retained too.
 */
import { assert } from '@ottla/base'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchRecordCount,
  checkStoredRecords,
  codecOf,
  compress,
  compressionOf,
  DELETE_HORIZON_FLAG,
  DecompressionError,
  decompress,
  emptiedBatch,
  exactTimestamp,
  hasDeleteHorizon,
  headerToRewrite,
  isControl,
  isLogAppendTime,
  mayBeUnvalidated,
  type NewBatchHeader,
  RecordCursor,
  RecordFormatError,
  readVarlong64,
  Scratch,
  varintBytes,
  writeBatchHeader,
  writeVarint,
  writeVarlong64,
} from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import type { BatchDecision } from './batch-decision.ts'
import type { CompactionStats } from './compaction-job.ts'
import type { OffsetMap } from './offset-map.ts'
import type { TombstoneRemoval } from './removed-tombstones.ts'

/**
 * A record can grow in two places: its size field (a varint) can get longer, and a one-byte timestamp delta can become
 * a full varlong.
 */
const RECORD_GROWTH_BYTES_MAX = 5 + 10
const VARLONG_BYTES_MAX = 10

export interface RetentionOptions {
  readonly map: OffsetMap
  /** Below this offset, an earlier compaction has already removed the records that tombstones supersede. */
  readonly firstDirtyOffset: number
  /** The offset map contains all keys up to and including this offset. */
  readonly mappedOffset: number
  readonly nowMs: number
  readonly deleteRetentionMs: number
  readonly decompressedBytesMax: number
  readonly deletions: TombstoneRemoval
  readonly stats: CompactionStats
}

export class BatchRetention {
  readonly #options: RetentionOptions
  readonly #scratch = new Scratch()
  readonly #retained = new RetainedRecords()

  constructor(options: RetentionOptions) {
    this.#options = options
  }

  /**
   * Returns the retained part of the batch: the batch itself if unchanged, or null if nothing is retained. Valid until
   * the next call.
   */
  retained(batch: Buffer, decision: BatchDecision): Buffer | null {
    const { stats } = this.#options
    const count = batchRecordCount(batch, 0)
    stats.recordsRead += count
    const retained = this.#retained
    retained.clear()
    if (!decision.discards) {
      const section = recordsOf(batch, this.#options.decompressedBytesMax, this.#scratch)
      if (section === null) return this.#unreadable(batch)
      this.#selectRecords(batch, section)
    }
    stats.recordsKept += retained.count
    if (retained.count === 0) return decision.keepsEmpty ? emptiedBatch(batch) : null
    const needsHorizon =
      (retained.hasTombstone && this.#beginsHorizon(batch)) ||
      (decision.isSpentMarker && !hasDeleteHorizon(batchAttributes(batch, 0)))
    if (retained.count === count && !needsHorizon) return batch
    return needsHorizon ? this.#withHorizon(batch, retained) : rebuilt(batch, retained)
  }

  /**
   * Whether the batch gets a new delete horizon. True if this compaction removes the records that its tombstones
   * delete, or if an earlier compaction removed those records without setting a horizon.
   */
  #beginsHorizon(batch: Buffer): boolean {
    const { mappedOffset } = this.#options
    return this.#isDirty(batch)
      ? batchLastOffset(batch, 0) <= mappedOffset
      : !hasDeleteHorizon(batchAttributes(batch, 0))
  }

  #isDirty(batch: Buffer): boolean {
    return batchLastOffset(batch, 0) >= this.#options.firstDirtyOffset
  }

  #unreadable(batch: Buffer): Buffer {
    const { stats } = this.#options
    stats.unreadableBatches++
    stats.recordsKept += batchRecordCount(batch, 0)
    return batch
  }

  #selectRecords(batch: Buffer, section: Buffer): void {
    const cursor = new RecordCursor(section, 0, section.length)
    const attributes = batchAttributes(batch, 0)
    const { deletions, stats } = this.#options
    const keepsTombstones = this.#isDirty(batch) || stats.unreadableBatches > 0
    const baseOffset = batchBaseOffset(batch, 0)
    const count = batchRecordCount(batch, 0)
    for (let index = 0; index < count; index++) {
      if (!cursor.next()) throw RecordFormatError.at(index, cursor.fault ?? 'records-missing')
      if (!isControl(attributes)) {
        if (!this.#isNewest(cursor, baseOffset + cursor.offsetDelta)) continue
        if (cursor.valueLength < 0 && !keepsTombstones && deletions.removes(batch)) continue
      }
      this.#retained.add(cursor)
    }
    if (cursor.position !== section.length) throw RecordFormatError.at(count, 'bytes-left')
  }

  /** Whether this is the latest record for its key, according to the offset map. */
  #isNewest(record: RecordCursor, offset: number): boolean {
    const { map, mappedOffset, stats } = this.#options
    if (offset > mappedOffset) return true
    const isLatest = map.isLatest(offset)
    if (isLatest !== null) return isLatest
    const key = record.key()
    if (key === null) {
      stats.recordsWithoutKey++
      return false
    }
    return offset >= map.get(key)
  }

  #withHorizon(batch: Buffer, retained: RetainedRecords): Buffer {
    const { nowMs, deleteRetentionMs } = this.#options
    const horizonMs = Math.min(nowMs + deleteRetentionMs, Number.MAX_SAFE_INTEGER)
    const attributes = batchAttributes(batch, 0)
    const { baseTimestampMs, maxTimestampMs } = headerToRewrite(batch, 0)
    const shiftMs = baseTimestampMs - BigInt(horizonMs)
    const fixedDeltaMs = isLogAppendTime(attributes) ? maxTimestampMs - BigInt(horizonMs) : null
    const records = retained.rewritten((deltaMs) => fixedDeltaMs ?? deltaMs + shiftMs)
    return assemble(batch, records, {
      ...retainedHeader(batch, retained),
      baseTimestampMs: horizonMs,
      attributes: attributes | DELETE_HORIZON_FLAG,
    })
  }
}

/** The retained records, as ranges of the uncompressed batch. */
class RetainedRecords {
  #section: Buffer = Buffer.alloc(0)
  /** The start and end of each range of consecutive records. */
  readonly #runs: number[] = []
  readonly #starts: number[] = []
  #maxDeltaMs = Number.NEGATIVE_INFINITY
  count = 0
  hasTombstone = false

  /** The largest timestamp of the retained records, relative to the base timestamp of the batch. */
  get maxDeltaMs(): number {
    return this.#maxDeltaMs
  }

  clear(): void {
    this.#runs.length = 0
    this.#starts.length = 0
    this.#maxDeltaMs = Number.NEGATIVE_INFINITY
    this.count = 0
    this.hasTombstone = false
  }

  add(record: RecordCursor): void {
    this.#section = record.buffer
    if (this.#runs.at(-1) === record.startAt) this.#runs[this.#runs.length - 1] = record.position
    else this.#runs.push(record.startAt, record.position)
    this.#starts.push(record.startAt)
    this.#maxDeltaMs = Math.max(this.#maxDeltaMs, record.timestampDelta)
    if (record.valueLength < 0) this.hasTombstone = true
    this.count++
  }

  /** Returns the concatenated bytes of the retained records. */
  joined(): Buffer {
    const parts: Buffer[] = []
    for (let run = 0; run < this.#runs.length; run += 2) {
      parts.push(this.#section.subarray(this.#runs[run]!, this.#runs[run + 1]!))
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  }

  /** The bytes of the records, with new timestamp deltas. */
  rewritten(newDelta: (deltaMs: bigint) => bigint): Buffer {
    const bytesMax = this.#section.length + this.count * RECORD_GROWTH_BYTES_MAX
    const into = Buffer.allocUnsafe(bytesMax)
    const cursor = new RecordCursor(this.#section, 0, this.#section.length)
    const delta = Buffer.allocUnsafe(VARLONG_BYTES_MAX)
    let at = 0
    for (const start of this.#starts) {
      cursor.moveTo(start)
      const isRecord = cursor.next()
      assert(isRecord, 'A previously parsed record must still be valid')
      const deltaAt = afterVarint(this.#section, start) + 1
      const bytes = writeVarlong64(delta, newDelta(readVarlong64(this.#section, deltaAt)), 0)
      at = writeRecord(into, at, { cursor, deltaAt, delta: delta.subarray(0, bytes) })
    }
    return into.subarray(0, at)
  }
}

/**
 * Writes the record at the cursor with a new timestamp delta, which is a varlong. Returns the position after the
 * record.
 */
function writeRecord(
  into: Buffer,
  start: number,
  { cursor, deltaAt, delta }: { cursor: RecordCursor; deltaAt: number; delta: Buffer },
): number {
  const { buffer, position } = cursor
  const restAt = afterVarint(buffer, deltaAt)
  const bodyBytes = 1 + delta.length + (position - restAt)
  let at = writeVarint(into, bodyBytes, start)
  assert(at === start + varintBytes(bodyBytes), 'A written varint must have its precomputed size')
  // Copy the record's attributes byte.
  into[at++] = buffer[deltaAt - 1]!
  at += delta.copy(into, at)
  buffer.copy(into, at, restAt, position)
  return at + (position - restAt)
}

function afterVarint(buffer: Buffer, start: number): number {
  let at = start
  while (buffer[at]! >= 0x80) at++
  return at + 1
}

function rebuilt(batch: Buffer, retained: RetainedRecords): Buffer {
  return assemble(batch, retained.joined(), retainedHeader(batch, retained))
}

/**
 * Builds the batch header for the retained records. The base timestamp is preserved, so the timestamp deltas stay
 * valid.
 */
function retainedHeader(batch: Buffer, retained: RetainedRecords): NewBatchHeader {
  const header = headerToRewrite(batch, 0)
  const newestMs = exactTimestamp(batch, 0, retained.maxDeltaMs)
  // The records of an unvalidated batch may be later than its header says, which would postpone retention.
  const keepsTimestamp =
    isLogAppendTime(header.attributes) || (mayBeUnvalidated(batch) && newestMs > header.maxTimestampMs)
  const maxTimestampMs = keepsTimestamp ? header.maxTimestampMs : newestMs
  return { ...header, recordCount: retained.count, maxTimestampMs }
}

function assemble(batch: Buffer, records: Buffer, header: NewBatchHeader): Buffer {
  const codec = codecOf(compressionOf(batchAttributes(batch, 0)))
  assert(codec !== undefined, 'A batch that was read successfully must have a known codec')
  const section = compress(codec, records)
  const built = Buffer.allocUnsafe(BATCH_OVERHEAD + section.length)
  section.copy(built, BATCH_OVERHEAD)
  writeBatchHeader(built, 0, { ...header, sizeBytes: built.length })
  return built
}

/**
 * The uncompressed records, which are valid until the next use of `scratch`. Null if the batch is compressed and
 * unreadable.
 */
export function recordsOf(batch: Buffer, maxBytes: number, scratch: Scratch): Buffer | null {
  const codec = codecOf(compressionOf(batchAttributes(batch, 0)))
  if (codec === undefined) throw new CorruptLogError(`Cannot compact batch ${batchBaseOffset(batch, 0)}: unknown codec`)
  // A batch without records has no compressed data.
  if (batch.length === BATCH_OVERHEAD) return batch.subarray(BATCH_OVERHEAD)
  const isChecked = mayBeUnvalidated(batch)
  try {
    const section = decompress(codec, batch.subarray(BATCH_OVERHEAD), { maxBytes, scratch })
    if (isChecked) checkStoredRecords(batch, section)
    return section
  } catch (error) {
    if (isChecked && (error instanceof DecompressionError || error instanceof RecordFormatError)) return null
    throw error
  }
}
