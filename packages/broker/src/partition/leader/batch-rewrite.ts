/**
 * Rewrites a producer's batch before the leader stores it. This is needed in two cases: the topic has a different codec, or the record
 * offsets have gaps.
 */
import { assert } from '@ottla/base'
import {
  BATCH_OVERHEAD,
  BatchBuilder,
  batchAttributes,
  batchBaseSequence,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  type Codec,
  compress,
  compressionNumber,
  decompress,
  headerToRewrite,
  isLogAppendTime,
  isTransactional,
  RecordCursor,
  type RecordFault,
  writeBatchHeader,
} from '@ottla/protocol/records'

const COMPRESSION_BITS = 0x07

/** Returns the batch compressed with another codec. `records` holds its uncompressed records. */
export function recompressed(batch: {
  buffer: Buffer
  at: number
  records: Buffer
  codec: Codec
  level: number | undefined
}): Buffer {
  const header = headerToRewrite(batch.buffer, batch.at)
  const section = compress(batch.codec, batch.records, batch.level)
  const rewritten = Buffer.allocUnsafe(BATCH_OVERHEAD + section.length)
  section.copy(rewritten, BATCH_OVERHEAD)
  writeBatchHeader(rewritten, 0, {
    ...header,
    sizeBytes: rewritten.length,
    attributes: (header.attributes & ~COMPRESSION_BITS) | compressionNumber(batch.codec),
  })
  return rewritten
}

/** Returns the batch with record offsets 0, 1, 2 …, or the first malformed record. */
export function renumbered(
  { buffer, at, end }: { buffer: Buffer; at: number; end: number },
  options: { codec: Codec; decompressedBytesMax: number },
): { buffer: Buffer } | { index: number; fault: RecordFault } {
  const blob = buffer.subarray(at + BATCH_OVERHEAD, end)
  const section = decompress(options.codec, blob, { maxBytes: options.decompressedBytesMax })
  const count = batchRecordCount(buffer, at)
  const builder = new BatchBuilder({ codec: options.codec, bytesMax: Number.MAX_SAFE_INTEGER })
  const cursor = new RecordCursor(section, 0, section.length)
  for (let index = 0; index < count; index++) {
    if (!cursor.next()) return { index, fault: cursor.fault ?? 'records-missing' }
    const appended = builder.append({
      // The base timestamp is added below, without loss of precision.
      timestampMs: cursor.timestampDelta,
      key: cursor.key(),
      value: cursor.value(),
      headers: cursor.headers(),
    })
    assert(appended, 'A batch builder without a size limit must accept every record')
  }
  if (cursor.position !== section.length) return { index: count, fault: 'bytes-left' }
  const attributes = batchAttributes(buffer, at)
  const built = builder.build({
    producerId: batchProducerId(buffer, at),
    producerEpoch: batchProducerEpoch(buffer, at),
    baseSequence: batchBaseSequence(buffer, at),
    transactional: isTransactional(attributes),
    // Preserve a forbidden LogAppendTime flag, so that the subsequent validation still detects it.
    ...(isLogAppendTime(attributes) ? { logAppendTimeMs: batchMaxTimestamp(buffer, at) } : {}),
  })
  const [header, baseMs] = [headerToRewrite(built, 0), headerToRewrite(buffer, at).baseTimestampMs]
  writeBatchHeader(built, 0, {
    ...header,
    baseTimestampMs: header.baseTimestampMs + baseMs,
    maxTimestampMs: header.maxTimestampMs + (isLogAppendTime(attributes) ? 0n : baseMs),
  })
  return { buffer: built }
}
