/** The input and the results of a compaction. They are plain data, because a compaction runs in another thread. */
import type { DeletionTime } from '@ottla/base/time'
import type { OffsetRange } from '../files/segment-markers.ts'

/** Limits from the topic and broker configuration. */
export interface CompactionLimits {
  /** `segment.bytes`: the maximum total size of the source segments that are merged into one cleaned segment. */
  readonly segmentBytes: number
  /** `segment.index.bytes`: the maximum total size of the source segments' indexes, for each kind of index. */
  readonly segmentIndexBytes: number
  readonly indexIntervalBytes: number
  /** `delete.retention.ms` */
  readonly deleteRetentionMs: number
  /** `log.cleaner.dedupe.buffer.size`, for one thread. */
  readonly mapBytesMax: number
  /** `log.cleaner.io.buffer.load.factor` */
  readonly mapLoadFactor: number
  /** Half of `log.cleaner.io.buffer.size`: the number of bytes per read and per write. */
  readonly readBytes: number
  /** The maximum decompressed size of one batch's records. */
  readonly decompressedBytesMax: number
}

export interface SourceSegment {
  readonly baseOffset: number
  readonly bytes: number
  /** The segment's end offset, if the segments after it are missing. */
  readonly missingFrom?: number
}

export interface CompactionInput extends CompactionLimits {
  readonly directory: string
  /** The log's sealed segments up to `endOffset`, in order. */
  readonly sources: readonly SourceSegment[]
  /** The offsets of missing segments. Default: none. */
  readonly missing?: readonly OffsetRange[]
  /** The log has already been compacted below this offset. */
  readonly firstDirtyOffset: number
  /** The end of the last source segment, at or below the last stable offset. */
  readonly endOffset: number
  readonly nowMs: number
  /**
   * Tombstones, and markers of empty transactions, are removed if their delete horizon is at or before this time.
   * −Infinity retains all of them.
   */
  readonly tombstonesDueMs: number
  /** See `DeletionTime`. */
  readonly evidence?: DeletionTime['evidence']
  /** See `ProducerStates.packLastOfEach`. */
  readonly packedLastOfProducers: Float64Array
}

/**
 * A compacted segment that replaces all of its `sources`. Its files are complete and durable, and have names that end
 * with `.cleaned`. Cleaned segments must replace their sources in the order in which they are reported, because a
 * tombstone may only be removed after the records that it deletes.
 */
export interface CleanedSegment {
  readonly baseOffset: number
  readonly sources: readonly SourceSegment[]
  readonly bytes: number
  /**
   * An exclusive upper bound on the offsets of the tombstones and markers that this compaction has removed so far. 0 if
   * there are none.
   */
  readonly removedTombstonesEnd: number
}

export interface CompactionStats {
  bytesRead: number
  bytesWritten: number
  recordsRead: number
  recordsKept: number
  /** The number of records that were removed because they have no key. */
  recordsWithoutKey: number
  /**
   * The number of tombstones and markers that are retained past their delete horizon, because a replica may need them.
   */
  tombstonesRetained: number
  /** The number of batches that were retained because their records cannot be read. */
  unreadableBatches: number
  keys: number
}

export interface CompactionResult {
  /** The log is now compacted below this offset. It is lower than `endOffset` if the keys did not fit into memory. */
  readonly nextDirtyOffset: number
  readonly stats: CompactionStats
}
