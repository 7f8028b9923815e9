/** The log of one replica, with its files, retention and compaction. */
export { type CompactionOutcome, compactLog } from './compaction/compact-log.ts'
export type { CompactionLimits } from './compaction/compaction-job.ts'
export { formatCheckpoint, LOG_START_NAME, LogDirectoryCheckpoints, OffsetCheckpoint } from './files/checkpoint-file.ts'
export { DelayedRemovals } from './files/delayed-removals.ts'
export {
  CHECKSUMS_SUFFIX,
  CLEAN_SHUTDOWN_NAME,
  DAMAGED_SUFFIX,
  DELETED_SUFFIX,
  describesLogs,
  fileName,
  fileNamesIn,
  JOURNAL_PREFIX,
  LOG_SUFFIX,
  LOG_SUMMARIES_NAME,
  META_PROPERTIES_NAME,
  OFFSET_INDEX_SUFFIX,
  offsetInName,
  RECORDS_LOST_NAME,
  SNAPSHOT_SUFFIX,
  segmentOffsetsIn,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from './files/file-names.ts'
export { type EpochStart, LEADER_EPOCHS_NAME, type LeaderEpochs } from './files/leader-epochs.ts'
export {
  beginPartitionMetadata,
  PARTITION_METADATA_NAME,
  PartitionMetadataError,
  readPartitionMetadata,
} from './files/partition-metadata.ts'
export { type OffsetRange, SEGMENT_MARKER_PREFIX, segmentMarkerName } from './files/segment-markers.ts'
export { START_MARKER_PREFIX } from './files/start-marker.ts'
export { IDLE_MS, IdleLogUnloader } from './idle-log-unloader.ts'
export { journalFilesIn } from './journal/journal-files.ts'
export { Log, type SegmentAge } from './log.ts'
export type { LogHistory } from './log-changes.ts'
export { CorruptLogError, isDiskFault, LogOfflineError, RemoteLogError } from './log-errors.ts'
export type { LogOptions, LossOutcome } from './log-opening.ts'
export type { CompactionSources } from './log-segments.ts'
export type { ReadFault, ReadObserver } from './log-state.ts'
export { type IdleProducerLimits, ProducerBudget } from './producers/producer-budget.ts'
export {
  type DescribedProducer,
  isSnapshot,
  ProducerStates,
  type SequenceCheck,
  storedProducers,
} from './producers/producer-state.ts'
export {
  endOffsetOfLease,
  type FetchLease,
  forClients,
  noRecords,
  RangeLease,
  type ReadLease,
  type ReadRequest,
} from './read-lease.ts'
export { type RememberedLog, readLogSummaries, writeLogSummaries } from './recovery/log-summaries-file.ts'
export { isSameStamp, type LogSummary, stampOf } from './recovery/log-summary.ts'
export { type Losses, rangesFrom } from './recovery/missing-segments.ts'
export {
  blockingFutureTimestamp,
  type Deletion,
  datedByClosing,
  decideRetention,
  RETENTION_REASONS,
  type RetainedSegment,
  type RetentionReason,
  type RetentionRules,
} from './retention.ts'
export { BatchDecoder, SMALL_BYTES_MAX, smallBatchReader } from './segment/batch-decoder.ts'
export { scanBatches } from './segment/batch-scan.ts'
export { DELIVER_AT_HEADER, type DueTimeRules, delayedRanges, dueMsOf, HEADERS_MAX } from './segment/delayed-records.ts'
export {
  type BatchLocation,
  DELETED_PREFIX,
  formatReference,
  isReference,
  locationOf,
  objectKey,
  objectPrefix,
  parseObjectKey,
  readableBytes,
  restorePart,
  writerPrefix,
} from './segment/diskless-reference.ts'
export { OFFSET_ENTRY_BYTES, OffsetIndex } from './segment/offset-index.ts'
export {
  type BlockPool,
  LARGE_BLOCK_BYTES,
  OPEN_SEGMENTS_MAX,
  OpenSegments,
  SMALL_BLOCK_BYTES,
  type WhenFull,
} from './segment/open-segments.ts'
export type { Segment } from './segment/segment.ts'
export { BlockLease, readSegment } from './segment/segment-read.ts'
export { TIME_ENTRY_BYTES, TimeIndex } from './segment/time-index.ts'
export {
  findLargestTimestamp,
  findTimestamp,
  isNewer,
  type LoadRecords,
  type TimestampOffset,
} from './segment/timestamp-lookup.ts'
export {
  type AbortedTransaction,
  parseAbortedTransactions,
  TRANSACTION_ENTRY_BYTES,
} from './segment/transaction-index.ts'
export { DEFAULT_LOG_SETTINGS, type LogSettings } from './settings.ts'
export { TailBudget } from './tail/tail-budget.ts'
export { UnsyncedWriteback } from './unsynced-writeback.ts'
