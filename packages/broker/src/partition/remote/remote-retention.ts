/**
 * Applies a tiered partition's total retention on its leader. object-cleaner.ts then deletes the objects below the new
 * start offset.
 */
import { deletionTime } from '@ottla/base/time'
import { type Deletion, decideRetention, type RetainedSegment, type RetentionRules } from '@ottla/storage'
import type { RemoteSegment } from '@ottla/storage/remote'
import type { RemoteLog } from './remote-log.ts'

/**
 * Advances the partition's start offset past the segments that exceed `retention.ms` or `retention.bytes`, in either
 * tier.
 */
export async function applyRetention(remote: RemoteLog, leaderEpoch: number): Promise<void> {
  const { partition, parts } = remote
  const { log } = partition
  let isPermitted = false
  // The log of a recovering leader may be stale, and does not grow.
  for (let lookedUp = -1; remote.leads(leaderEpoch) && !partition.recovery.isActive;) {
    const { segments, localFrom, copied } = allSegments(remote)
    const { logStartOffset, highWatermark } = partition
    const now = { segments, logStartOffset, highWatermark, logEndOffset: log.logEndOffset, canRoll: log.canRoll }
    const verdict = decideRetention(now, rulesOf(remote), deletionTime(parts.clock))
    if (verdict.kind === 'unknown time') {
      // Records were appended to the segment in the meantime.
      if (verdict.segment === lookedUp) return
      lookedUp = verdict.segment
      await log.learnRetentionTime(lookedUp - localFrom)
      continue
    }
    partition.isRetentionBehind = verdict.isBehind
    // The records in a gap are newer than the segment before it, and their objects may exist. They expire with the
    // segment after it.
    const endOf = (deletions: readonly Deletion[]): number => {
      const nextOffset = deletions.at(-1)?.endOffset ?? 0
      return copied[segments.findIndex(({ baseOffset }) => baseOffset === nextOffset) - 1]?.endOffset ?? nextOffset
    }
    if (endOf(verdict.deletions) <= logStartOffset) return
    if (!isPermitted) {
      // The settings may change during the confirmation, so the decision is made again.
      isPermitted = await partition.mayDelete(parts.clock.monotonicMs())
      if (isPermitted) continue
      return
    }
    if (verdict.rolls) log.roll()
    parts.probes?.reach('remote.retention')
    const own = verdict.deletions.filter(({ reason }) => reason !== 'time' || partition.rules.retainingGroup === null)
    if (own.length < verdict.deletions.length) partition.reportExpired(endOf(verdict.deletions))
    if (endOf(own) > logStartOffset) await parts.advanceLogStart(partition, endOf(own))
    return
  }
}

/**
 * Time-based retention is suspended until the manifest is known, because older remote records may have newer
 * timestamps. The size limit still applies, because it is measured from the newest record.
 */
function rulesOf(remote: RemoteLog): RetentionRules {
  const { rules, log, logStartOffset } = remote.partition
  const isKnown = remote.foundSegments !== null || logStartOffset >= log.logStartOffset
  return isKnown ? rules.retention : { ...rules.retention, retentionMs: -1 }
}

/**
 * The uploaded segments, followed by those that are only local. `localFrom` is the index that the log's first segment
 * would have.
 */
function allSegments(remote: RemoteLog): {
  segments: readonly RetainedSegment[]
  localFrom: number
  copied: readonly RemoteSegment[]
} {
  const { log, logStartOffset } = remote.partition
  const copied = (remote.foundSegments ?? []).filter(({ endOffset }) => endOffset > logStartOffset)
  const copiedEnd = copied.at(-1)?.endOffset ?? 0
  const own = log.retainedSegments
  const firstOwn = own.findIndex((_, at) => (own[at + 1]?.baseOffset ?? Number.POSITIVE_INFINITY) > copiedEnd)
  const localOnly: RetainedSegment[] = own.slice(firstOwn)
  const first = localOnly[0]!
  const uploaded = copied.map(({ baseOffset, startOffset, endOffset, sizes, retentionTimeMs }) => ({
    baseOffset: startOffset,
    bytes: bytesFrom(startOffset, { baseOffset, endOffset, bytes: sizes.log }),
    retentionTimeMs,
  }))
  if (first.baseOffset < copiedEnd) {
    const endOffset = localOnly[1]?.baseOffset ?? log.logEndOffset
    const bytes = bytesFrom(copiedEnd, { baseOffset: first.baseOffset, endOffset, bytes: first.bytes })
    localOnly[0] = { baseOffset: copiedEnd, bytes, retentionTimeMs: first.retentionTimeMs }
  }
  return { segments: [...uploaded, ...localOnly], localFrom: uploaded.length - firstOwn, copied }
}

/**
 * Estimates the segment's bytes from the offset on. Replicas roll segments at different offsets, so an earlier leader
 * may already have uploaded the first records. Counting them twice would make `retention.bytes` delete too much.
 */
function bytesFrom(
  offset: number,
  { baseOffset, endOffset, bytes }: { readonly baseOffset: number; readonly endOffset: number; readonly bytes: number },
): number {
  return offset <= baseOffset ? bytes : Math.floor((bytes * (endOffset - offset)) / (endOffset - baseOffset))
}
