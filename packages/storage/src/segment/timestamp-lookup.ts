/**
 * Finds a record in one segment by its timestamp: first the batch, through the indexes, then the record in the batch.
 *
 * The indexes follow the batch headers. If the records of an unvalidated batch contradict their header, the header
 * counts. Otherwise one faulty batch would fail every search that reaches it, and a run of them would all be
 * decompressed by one search.
 */
import {
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  batchRecordCount,
  batchSize,
  checkCrc,
  DecompressionError,
  mayBeUnvalidated,
  nextBatchAt,
  RecordFormatError,
} from '@ottla/protocol/records'
import type { BatchDecoder, TimestampOffset } from './batch-decoder.ts'
import { LOOKUP_BYTES, scanBatches } from './batch-scan.ts'
import { isReference } from './diskless-reference.ts'
import type { ReadableSegment } from './segment-read.ts'
import type { TimeIndex } from './time-index.ts'

export type { TimestampOffset }

/** Fetches the batch that a diskless reference points to. */
export type LoadRecords = (reference: Buffer) => Promise<Buffer>

export interface SegmentSearch {
  readonly startOffset: number
  readonly decoder: BatchDecoder
  /** Fetches the records of a reference. Required for a diskless log. */
  readonly load?: LoadRecords | undefined
}

export interface TimestampTarget extends SegmentSearch {
  readonly timestamp: number
}

type SearchedSegment = Omit<ReadableSegment, 'readEnds'> & { readonly timeIndex: Pick<TimeIndex, 'lookup'> }

/**
 * Finds the first record at or after `startOffset` whose timestamp is at least the target. The segment must be pinned.
 */
export async function findTimestamp(
  segment: SearchedSegment,
  target: TimestampTarget,
): Promise<TimestampOffset | null> {
  const startOffset = Math.max(target.startOffset, segment.timeIndex.lookup(target.timestamp))
  for (let from = segment.offsetIndex.lookup(startOffset); ;) {
    let candidate: Buffer | null = null
    const range = { from, to: segment.writtenBytes, depth: 'whole', firstBytes: LOOKUP_BYTES } as const
    const position = await scanBatches(segment.file, range, (buffer, at) => {
      const isCandidate = batchMaxTimestamp(buffer, at) >= target.timestamp
      if (isCandidate && batchLastOffset(buffer, at) >= target.startOffset)
        candidate = buffer.subarray(at, nextBatchAt(buffer, at))
      return candidate === null
    })
    if (candidate === null) return null
    const found = await firstIn(await withRecords(candidate, target), target)
    if (found !== null) return found
    from = position + batchSize(candidate, 0)
  }
}

/**
 * Finds the first record with the largest timestamp in a range of the pinned segment. No batch straddles the end of the
 * range. `timestampMax` is an upper bound from the segment's index. The record that had this timestamp may be outside
 * the range, or compaction may have removed it; only then are the batch headers scanned.
 */
export async function findLargestTimestamp(
  segment: SearchedSegment,
  {
    timestampMax,
    endOffset = Number.POSITIVE_INFINITY,
    ...search
  }: SegmentSearch & { readonly timestampMax: number; readonly endOffset?: number },
): Promise<TimestampOffset | null> {
  const found = await findTimestamp(segment, { ...search, timestamp: timestampMax })
  if (found !== null && found.offset < endOffset) return found
  const timestamp = await largestTimestampIn(segment, { ...search, endOffset })
  return timestamp < 0 ? null : await findTimestamp(segment, { ...search, timestamp })
}

/**
 * Whether a search for the largest timestamp prefers this record. Of two records with the same timestamp, it prefers
 * the first.
 */
export function isNewer({ timestamp, offset }: TimestampOffset, best: TimestampOffset | null): boolean {
  return best === null || timestamp > best.timestamp || (timestamp === best.timestamp && offset < best.offset)
}

/** The largest timestamp of the records in the range, or −1 if there is none. */
async function largestTimestampIn(
  segment: SearchedSegment,
  { startOffset, endOffset, ...search }: SegmentSearch & { readonly endOffset: number },
): Promise<number> {
  const to = segment.writtenBytes
  // If the log starts inside a batch, the largest timestamp of that batch may belong to a record below the log start
  // offset.
  let straddling: Buffer | null = null
  const near = { from: segment.offsetIndex.lookup(startOffset), to, depth: 'whole', firstBytes: LOOKUP_BYTES } as const
  const from = await scanBatches(segment.file, near, (buffer, at) => {
    if (batchBaseOffset(buffer, at) >= startOffset) return false
    if (batchLastOffset(buffer, at) >= startOffset)
      straddling = Buffer.from(buffer.subarray(at, nextBatchAt(buffer, at)))
    return true
  })
  const first =
    straddling === null ? null : await largestIn(await withRecords(straddling, search), { ...search, startOffset })
  let largest = first?.timestamp ?? -1
  await scanBatches(segment.file, { from, to, depth: 'headers' }, (buffer, at) => {
    if (batchBaseOffset(buffer, at) >= endOffset) return false
    // A batch that compaction has emptied keeps the timestamp of its former records.
    if (batchRecordCount(buffer, at) > 0 || isReference(buffer, at))
      largest = Math.max(largest, batchMaxTimestamp(buffer, at))
    return true
  })
  return largest
}

/** The header of the batch has a timestamp that is at least the target. */
async function firstIn(batch: Buffer, target: TimestampTarget): Promise<TimestampOffset | null> {
  const byHeader = headerResult(batch, target)
  const found = await target.decoder
    .firstAt(batch, target)
    .catch((error) => headerResultAfter(error, { batch, byHeader }))
  // The record with the header's timestamp may be below the start offset.
  const isMissing = found === null && batchBaseOffset(batch, 0) >= target.startOffset
  const isLater = found !== null && found.timestamp > byHeader.timestamp
  return (isMissing || isLater) && isAsProduced(batch) ? byHeader : found
}

async function largestIn(batch: Buffer, search: SegmentSearch): Promise<TimestampOffset | null> {
  const byHeader = headerResult(batch, search)
  const found = await search.decoder
    .largest(batch, search.startOffset)
    .catch((error) => headerResultAfter(error, { batch, byHeader }))
  return found !== null && found.timestamp > byHeader.timestamp && isAsProduced(batch) ? byHeader : found
}

function headerResult(batch: Buffer, { startOffset }: SegmentSearch): TimestampOffset {
  return { offset: Math.max(batchBaseOffset(batch, 0), startOffset), timestamp: batchMaxTimestamp(batch, 0) }
}

function headerResultAfter(
  error: unknown,
  { batch, byHeader }: { batch: Buffer; byHeader: TimestampOffset },
): TimestampOffset {
  const isMalformed = error instanceof DecompressionError || error instanceof RecordFormatError
  if (isMalformed && isAsProduced(batch)) return byHeader
  throw error
}

/** Whether a fault in the records comes from their producer. Damage on the disk is still reported. */
function isAsProduced(batch: Buffer): boolean {
  return mayBeUnvalidated(batch) && checkCrc(batch, 0)
}

async function withRecords(batch: Buffer, { load }: Pick<SegmentSearch, 'load'>): Promise<Buffer> {
  return load !== undefined && isReference(batch, 0) ? await load(batch) : batch
}
