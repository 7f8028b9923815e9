/**
 * Reconstructs the manifest entry of a segment object that an earlier release has written. Its name does not record the
 * section boundaries, so the sections are recognized by their content.
 */
import { isSnapshot, OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, TRANSACTION_ENTRY_BYTES } from '@ottla/storage'
import { type PartSizes, parseObjectName, type RemoteSegment } from '@ottla/storage/remote'
import { type BucketAccess, objectPart } from '../access.ts'
import type { PartitionFolder } from '../partition-folder.ts'
import { hasIndexes, isAbortedEntry, scanSegment } from '../segment-scan.ts'

/**
 * If more bytes than this follow the last valid batch, they are treated as a corrupt batch rather than as indexes and a
 * snapshot.
 */
const TAIL_BYTES_MAX = 256 * 1024 * 1024
const EMPTY_SNAPSHOT_BYTES = 10
const SNAPSHOT_ENTRY_BYTES = 46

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
 * Determines the sizes of the sections that follow the batches. The producer snapshot is recognized by its checksum.
 * The time index ends with the largest timestamp, and the aborted transactions fill the remaining space. The offset
 * index ends at the first entry of the time index, which is detected because it does not parse as a valid next offset
 * index entry.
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
