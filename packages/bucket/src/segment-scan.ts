/**
 * Reads a whole segment object (packages/storage/src/remote/segment-object.ts), to verify it or to find its leader
 * epochs.
 */
import { createHash } from 'node:crypto'
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchSize,
  checkCrc,
} from '@ottla/protocol/records'
import {
  type EpochStart,
  isSnapshot,
  OffsetIndex,
  scanBatches,
  TimeIndex,
  TRANSACTION_ENTRY_BYTES,
} from '@ottla/storage'
import type { RemoteSegment } from '@ottla/storage/remote'
import { type BucketAccess, objectFile, objectPart } from './access.ts'

/** A summary of the valid batches at the start of an object. */
export interface ScannedBatches {
  readonly bytes: number
  readonly endOffset: number
  readonly maxTimestamp: number
  readonly epochs: readonly EpochStart[]
}

export async function scanSegment(
  access: BucketAccess,
  { key, baseOffset, bytes }: { readonly key: string; readonly baseOffset: number; readonly bytes: number },
): Promise<ScannedBatches> {
  const epochs: EpochStart[] = []
  let [endOffset, maxTimestamp] = [baseOffset, -1]
  const valid = await scanBatches(objectFile(access, key), { from: 0, to: bytes, depth: 'whole' }, (buffer, at) => {
    if (!checkCrc(buffer, at) || batchBaseOffset(buffer, at) < endOffset) return false
    const epoch = batchLeaderEpoch(buffer, at)
    if (epoch > (epochs.at(-1)?.epoch ?? -1)) epochs.push({ epoch, startOffset: endOffset })
    endOffset = batchLastOffset(buffer, at) + 1
    maxTimestamp = Math.max(maxTimestamp, batchMaxTimestamp(buffer, at))
    return true
  })
  return { bytes: valid, endOffset, maxTimestamp, epochs }
}

/** A hash of the segments' live batches. */
export async function digestOf(
  access: BucketAccess,
  { prefix, segments }: { readonly prefix: string; readonly segments: readonly RemoteSegment[] },
): Promise<string> {
  const hash = createHash('sha256')
  for (const { name, startOffset, endOffset, sizes } of segments) {
    await scanBatches(objectFile(access, prefix + name), { from: 0, to: sizes.log, depth: 'whole' }, (buffer, at) => {
      if (batchBaseOffset(buffer, at) >= endOffset) return false
      if (batchLastOffset(buffer, at) >= startOffset) hash.update(buffer.subarray(at, at + batchSize(buffer, at)))
      return true
    })
  }
  return hash.digest('hex')
}

/** Returns a description of the corruption and the first affected offset, or null if the object is intact. */
export async function findCorruption(
  access: BucketAccess,
  { prefix, segment }: { readonly prefix: string; readonly segment: RemoteSegment },
): Promise<{ readonly problem: string; readonly offset: number } | null> {
  const { name, baseOffset, startOffset, sizes } = segment
  const key = prefix + name
  const scanned = await scanSegment(access, { key, baseOffset, bytes: sizes.log })
  if (scanned.bytes < sizes.log) {
    return {
      problem: `the batch at byte ${scanned.bytes} is corrupt`,
      offset: Math.max(startOffset, scanned.endOffset),
    }
  }
  const bytes = sizes.offsetIndex + sizes.timeIndex + sizes.aborted + sizes.producers
  const tail = await objectPart(access, { key, position: sizes.log, bytes })
  if (!hasIndexes(tail, { baseOffset, sizes })) return { problem: 'an index is corrupt', offset: startOffset }
  const hasProducers = sizes.producers === 0 || isSnapshot(tail.subarray(-sizes.producers))
  return hasProducers ? null : { problem: 'the producer snapshot is corrupt', offset: startOffset }
}

export function hasIndexes(tail: Buffer, { baseOffset, sizes }: Pick<RemoteSegment, 'baseOffset' | 'sizes'>): boolean {
  const abortedAt = sizes.offsetIndex + sizes.timeIndex
  for (let at = abortedAt; at < abortedAt + sizes.aborted; at += TRANSACTION_ENTRY_BYTES) {
    if (!isAbortedEntry(tail, at)) return false
  }
  const offsets = OffsetIndex.parse(tail.subarray(0, sizes.offsetIndex), baseOffset, sizes.log)
  return offsets !== null && TimeIndex.parse(tail.subarray(sizes.offsetIndex, abortedAt), baseOffset) !== null
}

/** Whether the bytes are a plausible aborted transaction entry: version 0, with the first offset before the marker. */
export function isAbortedEntry(tail: Buffer, at: number): boolean {
  const [first, last] = [tail.readBigInt64BE(at + 10), tail.readBigInt64BE(at + 18)]
  return tail.readInt16BE(at) === 0 && first >= 0n && first < last && last <= Number.MAX_SAFE_INTEGER
}
