/** Record batches: reading, building, checksums and compression. */

export { MissingModuleError } from '@ottla/base'
export {
  assignOffset,
  BATCH_INCOMPLETE,
  BATCH_MALFORMED,
  BATCH_OVERHEAD,
  type BatchHeader,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchCrc,
  batchesIn,
  batchLastOffset,
  batchLastOffsetDelta,
  batchLastSequence,
  batchLeaderEpoch,
  batchMagic,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSize,
  CRC_COVERS_FROM,
  checkCrc,
  compressionOf,
  DELETE_HORIZON_FLAG,
  emptiedBatch,
  endOffsetOf,
  exactTimestamp,
  hasDeleteHorizon,
  hasMaxTimestamp,
  headerToRewrite,
  isControl,
  isLogAppendTime,
  isTransactional,
  LOG_APPEND_TIME_FLAG,
  LOG_OVERHEAD,
  MAGIC_V2,
  type NewBatchHeader,
  nextBatchAt,
  readBatchHeader,
  sealCrc,
  setMaxTimestamp,
  writeBatchHeader,
} from './batch.ts'
export {
  BatchBuilder,
  type BatchFields,
  buildEmptyBatch,
  buildEndTransactionBatch,
  buildMirrorEndBatch,
  type NewRecord,
  type NewRecordHeader,
  type RecordBytes,
} from './batch-builder.ts'
export { Scratch } from './bounded-output.ts'
export {
  CODECS,
  type Codec,
  type Compression,
  chargeDecompression,
  codecOf,
  compress,
  compressInPieces,
  compressInPool,
  compressionNumber,
  decompress,
  decompressBriefly,
} from './compression.ts'
export { endedMirrorOf, isMirrorEnd, readControlRecord, withoutMirrorEnds } from './control.ts'
export { crc32c, crc32cPlain } from './crc32c.ts'
export { DecompressionError } from './decompression-error.ts'
export { readInt64, readTimestamp, writeInt64, writeTimestamp } from './int64.ts'
export { isMalformedRecords, withBatchOffsets } from './malformed-records.ts'
export { partitionForKey } from './murmur2.ts'
export {
  DECOMPRESSED_BYTES_MAX,
  type LogRecord,
  type ReadRecordsOptions,
  type RecordHeader,
  RecordReader,
  readRecords,
  recordsOf,
  recordsSection,
  type ScanResult,
  scanLz4Records,
  scanRecords,
} from './record.ts'
export { faultText, RecordCursor, type RecordFault, RecordFormatError } from './record-cursor.ts'
export { BATCH_STEPS_MAX, isOutOfSteps, STEP_MS, StepBudget } from './step-budget.ts'
export { checkStoredRecords, mayBeUnvalidated } from './stored-records.ts'
export { readVarlong64, varintBytes, writeVarint, writeVarlong64 } from './varint.ts'
