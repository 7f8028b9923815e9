/**
 * Reads a whole segment object (packages/storage/src/remote/segment-object.ts), to verify it or to reconstruct its entry in a lost
 * manifest. Objects written by earlier releases do not record their section boundaries, so the sections are recognized by their content.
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
  OFFSET_ENTRY_BYTES,
  OffsetIndex,
  scanBatches,
  TIME_ENTRY_BYTES,
  TimeIndex,
  TRANSACTION_ENTRY_BYTES,
} from '@ottla/storage'
import { type PartSizes, parseObjectName, type RemoteSegment } from '@ottla/storage/remote'
import { type BucketAccess, objectFile, objectPart } from './access.ts'
import type { PartitionFolder } from './partition-folder.ts'

/** If more bytes than this follow the last valid batch, they are treated as a corrupt batch rather than as indexes and a snapshot. */
const TAIL_BYTES_MAX = 256 * 1024 * 1024
const EMPTY_SNAPSHOT_BYTES = 10
const SNAPSHOT_ENTRY_BYTES = 46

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

function hasIndexes(tail: Buffer, { baseOffset, sizes }: Pick<RemoteSegment, 'baseOffset' | 'sizes'>): boolean {
  const abortedAt = sizes.offsetIndex + sizes.timeIndex
  for (let at = abortedAt; at < abortedAt + sizes.aborted; at += TRANSACTION_ENTRY_BYTES) {
    if (!isAbortedEntry(tail, at)) return false
  }
  const offsets = OffsetIndex.parse(tail.subarray(0, sizes.offsetIndex), baseOffset, sizes.log)
  return offsets !== null && TimeIndex.parse(tail.subarray(sizes.offsetIndex, abortedAt), baseOffset) !== null
}

/** Whether the bytes are a plausible aborted transaction entry: version 0, with the first offset before the marker. */
function isAbortedEntry(tail: Buffer, at: number): boolean {
  const [first, last] = [tail.readBigInt64BE(at + 10), tail.readBigInt64BE(at + 18)]
  return tail.readInt16BE(at) === 0 && first >= 0n && first < last && last <= Number.MAX_SAFE_INTEGER
}

/** Infers the manifest entry of an object whose name does not encode it. Returns null if the object is corrupt. */
export async function inferSegment(
  access: BucketAccess,
  { folder, name }: { readonly folder: PartitionFolder; readonly name: string },
): Promise<RemoteSegment | null> {
  const { key, size, modifiedMs } = folder.objects.get(name)!
  const { firstOffset: baseOffset } = parseObjectName(name)!
  const { bytes: log, ...scanned } = await scanSegment(access, { key, baseOffset, bytes: size })
  if (log === 0 || size - log > TAIL_BYTES_MAX) return null
  const tail = await objectPart(access, { key, position: log, bytes: size - log })
  const sizes = partsOf(tail, { baseOffset, log, ...scanned })
  const retentionTimeMs = scanned.maxTimestamp > 0 ? scanned.maxTimestamp : Math.ceil(modifiedMs)
  return sizes && { name, baseOffset, startOffset: baseOffset, ...scanned, retentionTimeMs, sizes }
}

/**
 * Determines the sizes of the sections that follow the batches. The producer snapshot is recognized by its checksum. The time index ends
 * with the largest timestamp, and the aborted transactions fill the remaining space. The offset index ends at the first entry of the time
 * index, which is detected because it does not parse as a valid next offset index entry.
 */
function partsOf(
  tail: Buffer,
  batches: Pick<RemoteSegment, 'baseOffset' | 'endOffset' | 'maxTimestamp'> & { readonly log: number },
): PartSizes | null {
  const { baseOffset, log, maxTimestamp } = batches
  const producers = snapshotBytes(tail)
  const indexes = tail.subarray(0, tail.length - producers)
  for (let end = indexes.length; end >= 0; end -= TRANSACTION_ENTRY_BYTES) {
    const timeAt = end - TIME_ENTRY_BYTES
    const endsTimes = maxTimestamp < 0 || (timeAt >= 0 && indexes.readBigInt64BE(timeAt) === BigInt(maxTimestamp))
    for (
      let offsetIndex = endsTimes ? offsetBytesMax(indexes, batches) : -1;
      offsetIndex >= 0;
      offsetIndex -= OFFSET_ENTRY_BYTES
    ) {
      const sizes = { log, offsetIndex, timeIndex: end - offsetIndex, aborted: indexes.length - end, producers }
      const fits =
        maxTimestamp < 0 ? sizes.timeIndex === 0 : sizes.timeIndex > 0 && sizes.timeIndex % TIME_ENTRY_BYTES === 0
      if (fits && hasIndexes(indexes, { baseOffset, sizes })) return sizes
    }
    if (end < TRANSACTION_ENTRY_BYTES || !isAbortedEntry(indexes, end - TRANSACTION_ENTRY_BYTES)) break
  }
  return null
}

function snapshotBytes(tail: Buffer): number {
  for (let bytes = EMPTY_SNAPSHOT_BYTES; bytes <= tail.length; bytes += SNAPSHOT_ENTRY_BYTES) {
    if (isSnapshot(tail.subarray(-bytes))) return bytes
  }
  return 0
}

/** The length of the prefix that parses as increasing offsets and positions within the segment. */
function offsetBytesMax(
  indexes: Buffer,
  { baseOffset, endOffset, log }: Pick<RemoteSegment, 'baseOffset' | 'endOffset'> & { readonly log: number },
): number {
  let [at, offset, position] = [0, -1, -1]
  for (; at + OFFSET_ENTRY_BYTES <= indexes.length; at += OFFSET_ENTRY_BYTES) {
    const [nextOffset, nextPosition] = [indexes.readUInt32BE(at), indexes.readUInt32BE(at + 4)]
    if (nextOffset <= offset || nextOffset >= endOffset - baseOffset || nextPosition <= position || nextPosition >= log)
      break
    offset = nextOffset
    position = nextPosition
  }
  return at
}
