/** Finds a record in one segment by its timestamp: first the batch, through the indexes, then the record in the batch. */
import {
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  batchSize,
  nextBatchAt,
  recordsOf,
} from '@ottla/protocol/records'
import { LOOKUP_BYTES, scanBatches } from './batch-scan.ts'
import { isReference } from './diskless-reference.ts'
import type { Segment } from './segment.ts'
import type { ReadableSegment } from './segment-read.ts'
import type { TimeIndex } from './time-index.ts'

export interface TimestampOffset {
  readonly offset: number
  readonly timestamp: number
}

/** Fetches the batch that a diskless reference points to. */
export type LoadRecords = (reference: Buffer) => Promise<Buffer>

export interface TimestampTarget {
  readonly timestamp: number
  readonly startOffset: number
  /** Fetches the records of a reference. Required for a diskless log. */
  readonly load?: LoadRecords | undefined
}

/** Finds the first record at or after `startOffset` whose timestamp is at least the target. The segment must be pinned. */
export async function findTimestamp(
  segment: Omit<ReadableSegment, 'readEnds'> & { readonly timeIndex: Pick<TimeIndex, 'lookup'> },
  target: TimestampTarget,
): Promise<TimestampOffset | null> {
  const startOffset = Math.max(target.startOffset, segment.timeIndex.lookup(target.timestamp))
  for (let from = segment.offsetIndex.lookup(startOffset); ; ) {
    let candidate: Buffer | null = null
    const range = { from, to: segment.writtenBytes, depth: 'whole', firstBytes: LOOKUP_BYTES } as const
    const position = await scanBatches(segment.file, range, (buffer, at) => {
      const isCandidate = batchMaxTimestamp(buffer, at) >= target.timestamp
      if (isCandidate && batchLastOffset(buffer, at) >= target.startOffset)
        candidate = buffer.subarray(at, nextBatchAt(buffer, at))
      return candidate === null
    })
    if (candidate === null) return null
    const isElsewhere = target.load !== undefined && isReference(candidate, 0)
    const found = findInBatch(isElsewhere ? await target.load(candidate) : candidate, target)
    if (found !== null) return found
    from = position + batchSize(candidate, 0)
  }
}

/** The largest timestamp of the pinned segment's records at or beyond `startOffset`; −1 if there is none. */
export async function largestTimestampFrom(segment: Segment, startOffset: number): Promise<number> {
  if (startOffset <= segment.baseOffset) return segment.largestTimestamp!
  return await largestTimestampIn(segment, { startOffset, endOffset: Number.POSITIVE_INFINITY })
}

/** The largest timestamp of the records in the range, or −1 if there is none. No batch straddles the end of the range. */
export async function largestTimestampIn(
  segment: Omit<ReadableSegment, 'readEnds'>,
  { startOffset, endOffset }: { readonly startOffset: number; readonly endOffset: number },
): Promise<number> {
  const to = segment.writtenBytes
  let largest = -1
  // If the log starts inside a batch, the largest timestamp of that batch may belong to a record below the log start offset.
  const start = segment.offsetIndex.lookup(startOffset)
  const near = { from: start, to, depth: 'whole', firstBytes: LOOKUP_BYTES } as const
  const from = await scanBatches(segment.file, near, (buffer, at) => {
    if (batchBaseOffset(buffer, at) >= startOffset) return false
    if (batchLastOffset(buffer, at) >= startOffset) largest = largestInBatch(buffer, at, startOffset)
    return true
  })
  await scanBatches(segment.file, { from, to, depth: 'headers' }, (buffer, at) => {
    if (batchBaseOffset(buffer, at) >= endOffset) return false
    largest = Math.max(largest, batchMaxTimestamp(buffer, at))
    return true
  })
  return largest
}

function largestInBatch(buffer: Buffer, at: number, startOffset: number): number {
  // The records of a reference are in the object store. Use the batch's largest timestamp, because the result need not be exact.
  if (isReference(buffer, at)) return batchMaxTimestamp(buffer, at)
  let largest = -1
  for (const { offset, timestamp } of recordsOf(buffer.subarray(at, nextBatchAt(buffer, at)))) {
    if (offset >= startOffset) largest = Math.max(largest, timestamp)
  }
  return largest
}

/** Finds the target record in one batch. The decompressed size is not limited here, because it was validated on append. */
function findInBatch(batch: Buffer, target: TimestampTarget): TimestampOffset | null {
  for (const { offset, timestamp } of recordsOf(batch)) {
    if (timestamp >= target.timestamp && offset >= target.startOffset) return { offset, timestamp }
  }
  return null
}
