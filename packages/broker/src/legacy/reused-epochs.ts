/**
 * Below level 5 of `ottla.metadata`, topics have no `tierId`. A log that was restored from before tiering was enabled
 * may then have appended in an epoch that the manifest also has. Its records are newer than the uploaded ones, so this
 * check normally downloads nothing.
 */
import type { BatchHeader } from '@ottla/protocol/records'
import { CorruptLogError } from '@ottla/storage'
import { type Manifest, type RemoteSegment, segmentFrom } from '@ottla/storage/remote'
import type { TieredPartition } from '../partition/remote/remote-records.ts'
import { isFiller, type LogSummary, sharedEndOf } from '../partition/remote/takeover.ts'

/** Reads the header of the first batch that ends at or after an offset. */
interface Batches {
  local(offset: number): Promise<BatchHeader | null>
  uploaded(segment: RemoteSegment, offset: number): Promise<BatchHeader | 'unreadable' | null>
}

export async function reusesEpoch(
  { rules, log }: TieredPartition,
  { manifest, summary, batches }: { manifest: Manifest; summary: LogSummary; batches: Batches },
): Promise<boolean> {
  const offset = Math.min(sharedEndOf(summary, manifest), log.logEndOffset) - 1
  const segment = segmentFrom(manifest.segments, offset)
  if (rules.tierId !== undefined || rules.isDiskless || segment === undefined) return false
  if (offset < Math.max(log.logStartOffset, segment.startOffset)) return false
  const isWhole = (batch: BatchHeader): boolean =>
    batch.baseOffset <= offset && batch.recordCount > batch.lastOffsetDelta
  // A corrupt local batch must not keep the partition from serving the uploaded copy.
  const local = await batches
    .local(offset)
    .catch((error) => (error instanceof CorruptLogError ? null : Promise.reject(error)))
  if (local === null || !isWhole(local) || local.maxTimestampMs <= segment.maxTimestamp || isFiller(segment))
    return false
  const uploaded = await batches.uploaded(segment, offset)
  return uploaded !== null && uploaded !== 'unreadable' && isWhole(uploaded)
}
