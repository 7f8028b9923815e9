/**
 * Compares records of the local log with uploaded records at the same offsets.
 *
 * A leader epoch and an offset identify a record, unless the metadata was restored from a backup: the cluster then reuses leader epochs for
 * different records. Two histories that have diverged never converge again, so it is enough to compare the last batch of each segment.
 */
import { hasFailed } from '@ottla/base/objects'
import { type BatchHeader, DELETE_HORIZON_FLAG, isControl, readBatchHeader } from '@ottla/protocol/records'
import { CorruptLogError, type ReadLease, RemoteLogError, readSegment } from '@ottla/storage'
import { type RemoteSegment, segmentsBelow, segmentsFrom } from '@ottla/storage/remote'
import { nameOf } from './remote-errors.ts'
import type { RemoteParts } from './remote-parts.ts'
import type { TieredPartition } from './remote-records.ts'

/** See `RemoteLog`. */
export interface ComparisonHost {
  readonly partition: TieredPartition
  readonly parts: RemoteParts
  keyOf(name: string): string
}

/** `unknown` means that one of the two batches was deleted, was rewritten by compaction, was lost, or is corrupt. */
type Verdict = 'same' | 'different' | 'unknown'

const ONE_BATCH = { maxBytes: 1, minOneBatch: true }

/**
 * Returns the start offset of the first segment whose records below `endOffset` differ from the log's, or null if no difference is found.
 * For a diskless partition, returns the offset of the first batch that differs.
 * Rejects with ObjectStoreError, DiskError and RemoteLogError.
 */
export async function firstDifferentOffset(
  host: ComparisonHost,
  { segments, endOffset }: { readonly segments: readonly RemoteSegment[]; readonly endOffset: number },
): Promise<number | null> {
  const overlap = segmentsFrom(segmentsBelow(segments, endOffset), host.partition.log.logStartOffset)
  // The last segment that can be compared shows whether the histories have diverged.
  let last = overlap.length
  let verdict: Verdict = 'unknown'
  while (verdict === 'unknown' && last > 0) verdict = await compareLastBatch(host, overlap[--last]!)
  if (verdict !== 'different') return null
  const differs = async (segment: RemoteSegment): Promise<boolean> => (await compareLastBatch(host, segment)) !== 'same'
  const first = overlap[await bisect((at) => differs(overlap[at]!), { from: 0, to: last })]!
  if (!host.partition.rules.isDiskless) return first.startOffset
  // A diskless log cannot upload the common records again, because a merged segment may be their only copy.
  const range = { from: first.startOffset, to: first.endOffset - 1 }
  return await bisect((offset) => differs({ ...first, endOffset: offset + 1 }), range)
}

/** Returns the first number in the range for which a monotonic condition holds, or `to`. */
export async function bisect(
  holds: (at: number) => Promise<boolean>,
  { from, to }: { from: number; to: number },
): Promise<number> {
  while (from < to) {
    const middle = from + Math.floor((to - from) / 2)
    if (await holds(middle)) to = middle
    else from = middle + 1
  }
  return to
}

/** The header of the first batch that ends at or after the offset, or null. Rejects with ObjectStoreError and CorruptLogError. */
export async function uploadedHeader(
  host: ComparisonHost,
  { segment, offset }: { readonly segment: RemoteSegment; readonly offset: number },
): Promise<BatchHeader | null> {
  const opened = await host.parts.opened.open(host.keyOf(segment.name), segment)
  return headerOf(await readSegment(opened, { ...ONE_BATCH, offset, maxOffset: Infinity }, host.parts.readBlocks))
}

async function compareLastBatch(host: ComparisonHost, segment: RemoteSegment): Promise<Verdict> {
  const { partition } = host
  const { log } = partition
  const offset = segment.endOffset - 1
  if (offset < log.logStartOffset || offset >= log.logEndOffset) return 'unknown'
  if (!log.isUsable && !log.changes.canShrink)
    throw new RemoteLogError(`The log of "${nameOf(partition)}" is unavailable`)
  try {
    const local = headerOf(await log.readRetained({ ...ONE_BATCH, offset, maxOffset: log.logEndOffset }))
    if (!isOriginal(local, offset)) return 'unknown'
    // The last batch usually has the largest timestamp of its segment. Comparing the timestamps first means that most elections download no
    // records.
    if (local.maxTimestampMs > 0 && local.maxTimestampMs === segment.maxTimestamp) return 'same'
    const uploaded = await uploadedHeader(host, { segment, offset })
    if (!isOriginal(uploaded, offset)) return 'unknown'
    return IDENTITY.every((field) => local[field] === uploaded[field]) ? 'same' : 'different'
  } catch (error) {
    if (hasFailed(error, 'absent') || error instanceof CorruptLogError) return 'unknown'
    throw error
  }
}

/**
 * The header fields that identify a batch. The checksum is excluded, because a diskless reference has a different checksum than its batch.
 */
const IDENTITY = [
  'baseOffset',
  'lastOffsetDelta',
  'baseTimestampMs',
  'maxTimestampMs',
  'producerId',
  'baseSequence',
] as const

/** Returns the header of the first batch in the lease, and releases the lease. */
function headerOf(lease: ReadLease | null): BatchHeader | null {
  const header = lease === null || lease.bytes === 0 ? null : readBatchHeader(Buffer.concat(lease.parts), 0)
  lease?.release()
  return header
}

/**
 * Whether the batch contains the offset, and is neither rewritten by compaction nor a marker without a timestamp, which `ottla bucket` has
 * put in place of a lost batch.
 */
function isOriginal(header: BatchHeader | null, offset: number): header is BatchHeader {
  if (header === null || header.baseOffset > offset) return false
  const isRewritten = header.recordCount <= header.lastOffsetDelta || (header.attributes & DELETE_HORIZON_FLAG) !== 0
  const isReplacement = isControl(header.attributes) && header.maxTimestampMs < 0
  return !isRewritten && !isReplacement
}
