/**
 * Turns the references of a closed segment into an ordinary segment for tiered storage: one partition's batches, stored
 * contiguously, with their own indexes.
 */
import type { ObjectSource } from '@ottla/base/objects'
import { batchBaseOffset, batchLastOffset, batchMaxTimestamp, checkCrc, nextBatchAt } from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import { readableBytes } from '../segment/diskless-reference.ts'
import type { Segment } from '../segment/segment.ts'
import { SegmentIndexes } from '../segment/segment-indexes.ts'
import { type PrefetchOptions, prefetch } from './merge-prefetch.ts'
import { ReferencedBatches } from './referenced-batches.ts'

/** The maximum number of batches per merge. Each reference takes a few hundred bytes of memory during the merge. */
const BATCHES_MAX = 50_000
const INDEX_INTERVAL_BYTES = 4096

export interface MergeOptions extends PrefetchOptions {
  /** The merge starts at the batch that contains this offset. */
  readonly startOffset: number
  /** The maximum size of the merged segment, which always contains at least one batch. */
  readonly bytesMax: number
  /** Returns the batches to copy in place of the given batches. The replacements must have the same offsets. */
  readonly replace?: ((batches: readonly Buffer[]) => Promise<readonly Buffer[]>) | null
}

export interface MergedSegment {
  readonly baseOffset: number
  /** The end offset of the merged segment. If it is below the end of the source segment, the rest is merged later. */
  readonly endOffset: number
  readonly maxTimestamp: number
  readonly log: ObjectSource
  readonly indexes: SegmentIndexes
}

/**
 * The segment must be pinned, and contain a batch that ends after `startOffset`. Rejects with DiskError,
 * CorruptLogError and ObjectSourceError.
 */
export async function mergeSegment(segment: Segment, options: MergeOptions): Promise<MergedSegment> {
  const { startOffset, bytesMax, read, clusterId, replace } = options
  const found: Buffer[] = []
  let bytes = 0
  const range = { from: segment.offsetIndex.lookup(startOffset), to: segment.writtenBytes, depth: 'whole' } as const
  const position = await segment.scan(range, (buffer, at) => {
    if (batchLastOffset(buffer, at) < startOffset) return true
    bytes += readableBytes(buffer, at)
    if (found.length > 0 && (bytes > bytesMax || found.length === BATCHES_MAX)) return false
    if (!checkCrc(buffer, at)) return false
    found.push(Buffer.from(buffer.subarray(at, nextBatchAt(buffer, at))))
    return true
  })
  const [first] = found
  if (first === undefined) {
    throw new CorruptLogError(`Cannot merge "${segment.file.path}": it is corrupt at position ${position}`)
  }
  const baseOffset = batchBaseOffset(first, 0)
  const indexes = SegmentIndexes.empty(baseOffset)
  const { batches, loaded } = await prefetch((await replace?.(found)) ?? found, options)
  let start = 0
  for (const batch of batches) {
    const size = readableBytes(batch, 0)
    const indexed = { bytes: size, lastOffset: batchLastOffset(batch, 0), maxTimestamp: batchMaxTimestamp(batch, 0) }
    indexes.add(indexed, start, INDEX_INTERVAL_BYTES)
    start += size
  }
  indexes.seal()
  const log = new ReferencedBatches(batches, { objects: { read }, clusterId, loaded })
  const endOffset = batchLastOffset(batches.at(-1)!, 0) + 1
  return { baseOffset, endOffset, maxTimestamp: indexes.maxTimestamp, log, indexes }
}
