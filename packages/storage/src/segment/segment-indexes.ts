/**
 * Owns the two indexes of one segment, and the state that determines when the next entries are added: the bytes since
 * the last entry, and the largest timestamp so far. The file formats are in offset-index.ts and time-index.ts.
 *
 * The indexes of a sealed segment are either fully loaded or fully unloaded. The indexes of an active segment can be
 * unloaded: an append needs only a summary of their last entries. A lookup loads the entries from the files again.
 */
import { DiskError, type DiskFile, type SyncQueue } from '@ottla/base/disk'
import {
  BATCH_MALFORMED,
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffset,
  batchMagic,
  batchMaxTimestamp,
  batchSize,
  MAGIC_V2,
  nextBatchAt,
} from '@ottla/protocol/records'
import type { IndexFiles } from './index-entries.ts'
import type { LogFiles } from './log-files.ts'
import { OffsetIndex, type OffsetIndexEnd } from './offset-index.ts'
import { TimeIndex, type TimeIndexEnd } from './time-index.ts'

/** The suffix of an index that is being rebuilt. Recovery removes such files. */
const TEMPORARY_SUFFIX = '.tmp'
/** The upper 32 bits of the largest offset, 2^53 − 1. */
const OFFSET_HIGH_MAX = 0x1f_ffff
/** The size of the smallest message in format v0, without its offset and size fields. */
const MESSAGE_BYTES_MIN = 14

/** The metadata of an appended batch that the indexes and the log use. */
export interface IndexedBatch {
  readonly bytes: number
  readonly lastOffset: number
  readonly maxTimestamp: number
}

export interface SegmentTimestamps {
  /** The largest timestamp of the first batch; −1 if it has none. */
  readonly firstMs: number
  /** The largest timestamp, or the file's modification time if no record has a timestamp. */
  readonly largestMs: number
}

/** The state that appends need while the indexes are unloaded. */
export interface IndexesEnd {
  readonly offset: OffsetIndexEnd
  readonly time: TimeIndexEnd
  readonly bytesSinceEntry: number
  readonly maxTimestamp: number
  readonly maxTimestampOffset: number
}

export interface IndexPaths {
  readonly offset: string
  readonly time: string
}

/** The segment against which stored indexes are validated. */
interface IndexedSegment {
  readonly baseOffset: number
  readonly bytes: number
  readonly file: DiskFile
}

export class SegmentIndexes {
  readonly offset: OffsetIndex
  readonly time: TimeIndex
  #bytesSinceEntry = 0
  #maxTimestamp = -1
  #maxTimestampOffset = -1

  constructor(offset: OffsetIndex, time: TimeIndex) {
    this.offset = offset
    this.time = time
  }

  static empty(baseOffset: number): SegmentIndexes {
    return new SegmentIndexes(new OffsetIndex(baseOffset), new TimeIndex(baseOffset))
  }

  /**
   * Reads the indexes of a sealed segment from the bytes of their files. Null if they are not valid for this segment.
   */
  static async stored(
    files: { readonly offset: Buffer; readonly time: Buffer },
    segment: IndexedSegment,
  ): Promise<SegmentIndexes | null> {
    const offset = OffsetIndex.parse(files.offset, segment.baseOffset, segment.bytes)
    const time = TimeIndex.parse(files.time, segment.baseOffset)
    if (offset === null || time === null || !(await isOf(segment, { offset: offset.end, time: time.end }))) return null
    return new SegmentIndexes(offset, time)
  }

  /** Creates unloaded indexes. `areFilesSynced` indicates that the files durably contain exactly these entries. */
  static unloaded(baseOffset: number, end: IndexesEnd, areFilesSynced: boolean): SegmentIndexes {
    const indexes = new SegmentIndexes(
      OffsetIndex.unloaded(baseOffset, end.offset, areFilesSynced),
      TimeIndex.unloaded(baseOffset, end.time, areFilesSynced),
    )
    indexes.#bytesSinceEntry = end.bytesSinceEntry
    indexes.#maxTimestamp = end.maxTimestamp
    indexes.#maxTimestampOffset = end.maxTimestampOffset
    return indexes
  }

  get end(): IndexesEnd {
    return {
      offset: this.offset.end,
      time: this.time.end,
      bytesSinceEntry: this.#bytesSinceEntry,
      maxTimestamp: this.#maxTimestamp,
      maxTimestampOffset: this.#maxTimestampOffset,
    }
  }
  /** Whether all entries are in memory, as lookups require. */
  get areWhole(): boolean {
    return this.offset.isWhole && this.time.isWhole
  }
  get memoryBytes(): number {
    return this.offset.entries.memoryBytes + this.time.entries.memoryBytes
  }
  get unflushedBytes(): number {
    return this.offset.entries.unflushedBytes + this.time.entries.unflushedBytes
  }
  /** −1 if no record has a timestamp. */
  get maxTimestamp(): number {
    return Math.max(this.#maxTimestamp, this.time.lastTimestamp)
  }

  /** Indexes a batch that is appended at `position`. */
  add(batch: IndexedBatch, position: number, intervalBytes: number): void {
    this.noteTimestamp(batch.maxTimestamp, batch.lastOffset)
    if (this.#bytesSinceEntry > intervalBytes) {
      this.offset.append(batch.lastOffset, position)
      this.time.maybeAppend(this.#maxTimestamp, this.#maxTimestampOffset)
      this.#bytesSinceEntry = 0
    }
    this.#bytesSinceEntry += batch.bytes
  }

  noteTimestamp(timestamp: number, lastOffset: number): void {
    if (timestamp <= this.#maxTimestamp) return
    this.#maxTimestamp = timestamp
    this.#maxTimestampOffset = lastOffset
  }

  /**
   * Starts restoring the largest timestamp. The caller must then call `noteTimestamp` for each batch, from the last
   * index entry on.
   */
  beginEnd(): void {
    this.#maxTimestamp = this.time.lastTimestamp
    this.#maxTimestampOffset = this.time.lastOffset
  }

  endAt(position: number): void {
    this.#bytesSinceEntry = position - this.offset.lastPosition
  }

  /** Adds the last entry of the time index, with the largest timestamp of the segment. */
  seal(): void {
    this.time.maybeAppend(this.#maxTimestamp, this.#maxTimestampOffset)
  }

  truncateTo(offset: number): void {
    this.offset.truncateTo(offset)
    this.time.truncateTo(offset)
  }

  /** Loads the missing entries from the bytes of the files. Returns false if they are not valid. */
  restore(files: { offset: Buffer; time: Buffer }, segmentBytes: number): boolean {
    const isOffsetWhole = this.offset.isWhole || this.offset.restore(files.offset, segmentBytes)
    return isOffsetWhole && (this.time.isWhole || this.time.restore(files.time))
  }

  /**
   * Takes over the state and the in-memory entries from the segment's previous indexes. The entries in the old index
   * files are invalid.
   */
  continueWith(others: SegmentIndexes): void {
    this.offset.addHeldOf(others.offset)
    this.time.addHeldOf(others.time)
    this.#bytesSinceEntry = others.#bytesSinceEntry
    this.#maxTimestamp = others.#maxTimestamp
    this.#maxTimestampOffset = others.#maxTimestampOffset
  }

  /** Writes the new entries. The caller syncs and closes the returned files. */
  flush<File extends DiskFile>(files: IndexFiles<File>, paths: IndexPaths): File[] {
    const offset = this.offset.entries.flush(files, paths.offset)
    try {
      return [offset, this.time.entries.flush(files, paths.time)].filter((file) => file !== null)
    } catch (error) {
      offset?.close()
      throw error
    }
  }

  /**
   * Writes the rebuilt indexes of a sealed segment. They are renamed into place once durable: after a crash, a partial
   * index could be mistaken for a complete index, and the segment would appear older than it is. Lookups are served
   * from memory, so a failed write is not an error. `isCurrent` returns whether these paths still belong to this
   * segment.
   */
  async storeWhole(logFiles: LogFiles, paths: IndexPaths, isCurrent: () => boolean): Promise<void> {
    const temporary = { offset: paths.offset + TEMPORARY_SUFFIX, time: paths.time + TEMPORARY_SUFFIX }
    try {
      await syncAndClose(this.flush(logFiles, temporary), logFiles.syncs)
      // The offset index is renamed last, because both indexes are rebuilt if there is no valid offset index.
      if (isCurrent()) logFiles.disk.rename(temporary.time, paths.time)
      await logFiles.syncNames()
      if (isCurrent()) logFiles.disk.rename(temporary.offset, paths.offset)
    } catch (error) {
      // The paths of a closed log may belong to another log by now, so nothing is removed.
      if (!(error instanceof DiskError) || logFiles.isClosed) throw error
    }
    for (const path of [temporary.offset, temporary.time]) if (logFiles.disk.exists(path)) logFiles.disk.remove(path)
  }

  /** Frees the memory of all entries, which must be in the files. */
  unload(): void {
    this.offset.entries.unload()
    this.time.entries.unload()
  }

  verify(segmentBytes: number): void {
    this.offset.verify(segmentBytes)
    this.time.verify()
  }
}

async function syncAndClose(files: readonly DiskFile[], syncs: SyncQueue): Promise<void> {
  try {
    for (const file of files) await syncs.sync(file)
  } finally {
    for (const file of files) file.close()
  }
}

/**
 * Whether the last index entry points to the expected batch. After a partial restore from a backup, an index may belong
 * to another version of the segment. Such an index passes all other checks, but reads that use it would skip records.
 */
async function isOf(
  { file, baseOffset }: IndexedSegment,
  { offset: end, time }: { readonly offset: OffsetIndexEnd; readonly time: TimeIndexEnd },
): Promise<boolean> {
  if (end.count === 0) return true
  const header = Buffer.alloc(BATCH_OVERHEAD)
  await file.read(header, end.lastPosition)
  // Read the offset as two halves, because a corrupt value may exceed the safe integer range.
  if (header.readUInt32BE(0) > OFFSET_HIGH_MAX || batchSize(header, 0) < MESSAGE_BYTES_MIN) return false
  if (batchBaseOffset(header, 0) < baseOffset || batchBaseOffset(header, 0) > end.lastOffset) return false
  // Batches of the message formats v0 and v1 are not checked further: reading them fails anyway.
  if (batchMagic(header, 0) < MAGIC_V2) return true
  // Reject an empty time index for a segment that has timestamps. Earlier versions could leave such an index after a
  // crash.
  if (time.count === 0 && batchMaxTimestamp(header, 0) >= 0) return false
  // Kafka before 4.0 wrote one entry for several batches, with the offset of the last batch and the position of the
  // first batch.
  return nextBatchAt(header, 0) !== BATCH_MALFORMED && batchLastOffset(header, 0) <= end.lastOffset
}

export function indexedBatch(buffer: Buffer, at: number): IndexedBatch {
  return {
    bytes: batchSize(buffer, at),
    lastOffset: batchLastOffset(buffer, at),
    maxTimestamp: batchMaxTimestamp(buffer, at),
  }
}
