/**
 * Decides which segments retention deletes, following Kafka's rules, except that rule 1 also covers the active segment.
 * Pure.
 *
 * Segments are deleted oldest first, without gaps, and only if they end at or below the high watermark. An empty active
 * segment is retained. Three rules apply in turn, each to the remaining segments:
 *
 * 1. start offset, for every cleanup policy: the segment ends at or below the log start offset, so no reader needs it.
 * 2. size, if the policy contains delete: the log is still at least `retention.bytes` in size without the segment.
 * 3. time, if the policy contains delete: the segment's last append, which is its file's modification time, is older
 *    than `retention.ms`. With `retention.time.basis=timestamp`, its largest timestamp is used, if it has one. Only
 *    time that a running broker has witnessed counts (`deletionMsOf`).
 *
 * The active segment can be deleted too: the log then rolls, and continues with an empty segment. On a full disk the
 * active segment is retained.
 */
import { assert } from '@ottla/base'
import { CLOCK_ERROR_MS_MAX, type DeletionTime, deletionMsOf } from '@ottla/base/time'

export interface RetainedSegment {
  readonly baseOffset: number
  readonly bytes: number
  /** The largest timestamp or the file's modification time, as rule 3 says; null if the value has not been read yet. */
  readonly retentionTimeMs: number | null
}

/** A segment of a local log. */
export interface OwnSegment extends RetainedSegment {
  /** When the segment was created. */
  readonly createdMs: number
}

export interface RetainedLog {
  /** The segments in ascending order. The last is the active segment. */
  readonly segments: readonly RetainedSegment[]
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly logEndOffset: number
  /** Whether the disk has space to seal the active segment and create an empty one. */
  readonly canRoll: boolean
}

export interface RetentionRules {
  /** Whether `cleanup.policy` contains delete. */
  readonly deletes: boolean
  /** −1 means no limit. */
  readonly retentionMs: number
  /** A negative value means no limit. */
  readonly retentionBytes: number
}

export const RETENTION_REASONS = ['start offset', 'size', 'time'] as const
export type RetentionReason = (typeof RETENTION_REASONS)[number]

/** A range of segments [from, to) to delete, and the retention rule that they breach. */
interface Breach {
  readonly reason: RetentionReason
  readonly from: number
  readonly to: number
}

/** A deletion of the segments that end at or below `endOffset`, and its reason. */
export interface Deletion {
  readonly reason: RetentionReason
  readonly endOffset: number
}

export type RetentionDecision =
  | {
      readonly kind: 'decided'
      readonly deletions: readonly Deletion[]
      /** Whether the active segment is deleted as well. */
      readonly rolls: boolean
      /** Whether a segment that has expired by the clock is retained, and its age is over an hour less. */
      readonly isBehind: boolean
    }
  /** The decision requires this segment's retention time, which has not been read yet. */
  | { readonly kind: 'unknown time'; readonly segment: number }

export function decideRetention(log: RetainedLog, rules: RetentionRules, time: DeletionTime): RetentionDecision {
  assert(log.segments.length > 0, 'A log must have an active segment')
  const belowStart = startOffsetBreach(log)
  if (!rules.deletes) return decided(log, [belowStart], false)
  const oversize = sizeBreach(log, rules, belowStart.to)
  const expired = timeBreach(log, oversize.to, { ...time, retentionMs: rules.retentionMs })
  if (expired.unknown) return { kind: 'unknown time', segment: expired.to }
  return decided(log, [belowStart, oversize, expired], expired.isBehind)
}

/**
 * Returns the future timestamp of the oldest segment, or null if it has none. Such a timestamp blocks the deletion of
 * that segment and of all later segments, regardless of their age. The active segment is ignored, because its newest
 * records may come from a clock that is slightly ahead.
 */
export function blockingFutureTimestamp(
  { segments }: Pick<RetainedLog, 'segments'>,
  { deletes, retentionMs }: RetentionRules,
  nowMs: number,
): number | null {
  const oldestMs = segments.length > 1 ? segments[0]!.retentionTimeMs : null
  return deletes && retentionMs >= 0 && oldestMs !== null && oldestMs > nowMs ? oldestMs : null
}

/**
 * Returns the segments with each future timestamp replaced by the time at which its segment was closed. These times are
 * used for everything except `retention.ms`, which still applies unchanged to the segment's copy in the object store.
 */
export function datedByClosing(segments: readonly OwnSegment[], nowMs: number): readonly RetainedSegment[] {
  if (segments.every(({ retentionTimeMs }) => (retentionTimeMs ?? 0) <= nowMs)) return segments
  const dated: RetainedSegment[] = []
  // If the clock was ahead for a while, a later segment may have an earlier creation time. Use the earliest creation
  // time as the tighter bound.
  let closedMs = Number.POSITIVE_INFINITY
  for (const segment of segments.toReversed()) {
    const { baseOffset, bytes, retentionTimeMs, createdMs } = segment
    const isFromFuture = retentionTimeMs !== null && retentionTimeMs > nowMs
    dated.push(isFromFuture && closedMs < retentionTimeMs ? { baseOffset, bytes, retentionTimeMs: closedMs } : segment)
    closedMs = Math.min(closedMs, createdMs)
  }
  return dated.reverse()
}

function startOffsetBreach(log: RetainedLog): Breach {
  let to = 0
  while (isDeletable(log, to) && endOffsetOf(log, to) <= log.logStartOffset) to++
  return { reason: 'start offset', from: 0, to }
}

function sizeBreach(log: RetainedLog, { retentionBytes }: RetentionRules, from: number): Breach {
  let to = from
  if (retentionBytes >= 0) {
    let excessBytes = -retentionBytes
    for (let i = from; i < log.segments.length; i++) excessBytes += log.segments[i]!.bytes
    while (isDeletable(log, to) && excessBytes - log.segments[to]!.bytes >= 0) excessBytes -= log.segments[to++]!.bytes
  }
  return { reason: 'size', from, to }
}

/** Deletes segments whose records are all older than `retentionMs`. */
function timeBreach(
  log: RetainedLog,
  from: number,
  { retentionMs, ...time }: DeletionTime & Pick<RetentionRules, 'retentionMs'>,
): Breach & { readonly unknown: boolean; readonly isBehind: boolean } {
  let to = from
  let unknown = false
  let isBehind = false
  while (retentionMs >= 0 && isDeletable(log, to)) {
    const timeMs = log.segments[to]!.retentionTimeMs
    unknown = timeMs === null
    if (timeMs === null) break
    const deletionMs = deletionMsOf(timeMs, time)
    if (timeMs >= deletionMs - retentionMs) {
      isBehind = timeMs < time.nowMs - retentionMs && time.nowMs - deletionMs > CLOCK_ERROR_MS_MAX
      break
    }
    to++
  }
  return { reason: 'time', from, to, unknown, isBehind }
}

/**
 * Whether the segment may be deleted. Records beyond the high watermark are not committed, so the log start offset must
 * not advance past the high watermark.
 */
function isDeletable(log: RetainedLog, index: number): boolean {
  const segment = log.segments[index]
  if (segment === undefined || endOffsetOf(log, index) > log.highWatermark) return false
  return index < log.segments.length - 1 || (segment.bytes > 0 && log.canRoll)
}

function endOffsetOf({ segments, logEndOffset }: RetainedLog, index: number): number {
  return segments[index + 1]?.baseOffset ?? logEndOffset
}

function decided(log: RetainedLog, found: readonly Breach[], isBehind: boolean): RetentionDecision {
  const breaches = found.filter(({ from, to }) => to > from)
  const deletions = breaches.map(({ reason, to }) => ({ reason, endOffset: endOffsetOf(log, to - 1) }))
  const isCommitted = deletions.every(({ endOffset }) => endOffset <= log.highWatermark)
  assert(isCommitted, 'The log start offset must not exceed the high watermark')
  return { kind: 'decided', deletions, rolls: breaches.at(-1)?.to === log.segments.length, isBehind }
}
