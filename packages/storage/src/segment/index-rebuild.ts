/** Rebuilds a segment's indexes from its batches, if their files are missing or invalid. */
import { batchBaseOffset } from '@ottla/protocol/records'
import type { BatchVisitor, ScanRange } from './batch-scan.ts'
import { RELATIVE_OFFSET_MAX } from './index-entries.ts'
import { indexedBatch, SegmentIndexes } from './segment-indexes.ts'

interface ScannedSegment {
  readonly baseOffset: number
  scan(range: ScanRange, visit: BatchVisitor): Promise<number>
}

/** Reads the batches below position `to`. `end` is the position after the last batch that can be indexed. */
export async function indexesFromBatches(
  segment: ScannedSegment,
  to: number,
  indexIntervalBytes: number,
): Promise<{ readonly indexes: SegmentIndexes; readonly end: number }> {
  const { baseOffset } = segment
  const indexes = SegmentIndexes.empty(baseOffset)
  let endOffset = baseOffset
  const end = await segment.scan({ from: 0, to, depth: 'headers' }, (buffer, at, position) => {
    const batch = indexedBatch(buffer, at)
    if (batchBaseOffset(buffer, at) < endOffset || batch.lastOffset < endOffset) return false
    if (batch.lastOffset - baseOffset > RELATIVE_OFFSET_MAX) return false
    endOffset = batch.lastOffset + 1
    indexes.add(batch, position, indexIntervalBytes)
    return true
  })
  return { indexes, end }
}
