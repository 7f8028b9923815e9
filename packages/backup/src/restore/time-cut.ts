/**
 * Cuts a log for `--until`: before its first record or transaction marker whose timestamp is at or after that time. The
 * result is a prefix of the log, so it is a state that the partition has really had.
 */
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  batchRecordCount,
  codecOf,
  compress,
  compressionOf,
  headerToRewrite,
  type LogRecord,
  RecordCursor,
  readRecords,
  recordsSection,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { batchesFrom, producedRecords, type Reading, type SegmentFile, type StoredLog } from './stored-log.ts'

export interface TimeCut {
  readonly log: StoredLog
  /** The records beyond the cut whose timestamps are before the time. */
  readonly earlierCount: number
}

export async function cutAt(log: StoredLog, untilMs: number, reading: Reading): Promise<TimeCut> {
  const prefix = await prefixOf(log, untilMs, reading)
  let earlierCount = 0
  for await (const batch of batchesFrom(log, prefix.endOffset, reading))
    earlierCount += producedRecords(batch, prefix.endOffset).filter(({ timestamp }) => timestamp < untilMs).length
  return { log: prefix, earlierCount }
}

/** Counts the offsets from `fromOffset` to the log's end whose records compaction has removed. */
export async function removedCount(log: StoredLog, fromOffset: number, reading: Reading): Promise<number> {
  let count = Math.max(0, log.endOffset - fromOffset)
  for await (const batch of batchesFrom(log, fromOffset, reading)) {
    const isInside = batchBaseOffset(batch, 0) >= fromOffset
    count -= isInside
      ? batchRecordCount(batch, 0)
      : readRecords(batch).filter(({ offset }) => offset >= fromOffset).length
  }
  return count
}

async function prefixOf(log: StoredLog, untilMs: number, reading: Reading): Promise<StoredLog> {
  const { startOffset } = log
  const kept: SegmentFile[] = []
  for (const segment of log.segments) {
    let part = { ...segment, bytes: 0, endOffset: segment.baseOffset }
    for await (const batch of batchesFrom({ ...log, segments: [segment] }, 0, reading)) {
      const records = batchMaxTimestamp(batch, 0) < untilMs ? [] : readRecords(batch)
      const count = records.findIndex(({ offset, timestamp }) => offset >= startOffset && timestamp >= untilMs)
      if (count < 0) {
        part = { ...part, bytes: part.bytes + batch.length, endOffset: batchLastOffset(batch, 0) + 1 }
        continue
      }
      const tail = count === 0 ? undefined : shortened(batch, records.slice(0, count))
      const endOffset = tail === undefined ? part.endOffset : batchLastOffset(tail, 0) + 1
      const cut = { startOffset, cutOffset: records[count]!.offset }
      if (endOffset <= startOffset) return { ...cut, endOffset: startOffset, segments: [] }
      return { ...cut, endOffset, segments: part.bytes > 0 ? [...kept, part] : kept, ...(tail && { tail }) }
    }
    kept.push(segment)
  }
  return log
}

/** Returns the batch with only these records, which are its first ones. */
function shortened(batch: Buffer, records: readonly LogRecord[]): Buffer {
  const section = recordsSection(batch)
  const cursor = new RecordCursor(section, 0, section.length)
  for (const _ of records) cursor.next()
  const header = headerToRewrite(batch, 0)
  const body = compress(codecOf(compressionOf(batchAttributes(batch, 0)))!, section.subarray(0, cursor.position))
  const result = Buffer.concat([Buffer.alloc(BATCH_OVERHEAD), body])
  writeBatchHeader(result, 0, {
    ...header,
    sizeBytes: result.length,
    recordCount: records.length,
    lastOffsetDelta: records.at(-1)!.offset - header.baseOffset,
    maxTimestampMs: records.reduce((newest, { timestamp }) => Math.max(newest, timestamp), -1),
  })
  return result
}
