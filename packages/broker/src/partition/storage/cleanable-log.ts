/**
 * Determines the cleanable range of a compacted log, and whether its compaction is due. Reads timestamps from the log
 * only if the topic's settings require them.
 *
 * The cleanable range excludes the active segment, records at or beyond the last stable offset, and records younger
 * than `min.compaction.lag.ms`. A log is due when its dirty ratio exceeds `min.cleanable.dirty.ratio`, or when a dirty
 * record has waited longer than `max.compaction.lag.ms`.
 */
import { type DeletionTime, deletionMsOf } from '@ottla/base/time'
import { type CompactionSources, datedByClosing, type Log } from '@ottla/storage'

/** A topic's compaction settings. */
export interface CompactionRules {
  readonly minDirtyRatio: number
  readonly minLagMs: number
  readonly maxLagMs: number
  readonly deleteRetentionMs: number
}

export interface CleanableLog {
  readonly firstDirtyOffset: number
  /** The end of the cleanable range: records from this offset on are not changed. */
  readonly belowOffset: number
  /** The ratio of dirty (never compacted) bytes to all bytes that a compaction would read. */
  readonly dirtyRatio: number
  /** Whether a dirty record has waited longer than `max.compaction.lag.ms`. */
  readonly isOverdue: boolean
  /** Used to detect whether the log was truncated later, which invalidates this result. */
  readonly sources: CompactionSources
}

export interface CleanableRequest extends DeletionTime {
  readonly rules: CompactionRules
  /** The end offset of the last compaction; undefined if there was none. */
  readonly checkpoint: number | undefined
  readonly lastStableOffset: number
}

export function isDue(cleanable: CleanableLog, { minDirtyRatio }: CompactionRules): boolean {
  return cleanable.isOverdue || cleanable.dirtyRatio > minDirtyRatio
}

/** Computes the cleanable range of the log, or null if there is nothing to clean. Concurrent appends are allowed. */
export async function cleanableLog(log: Log, request: CleanableRequest): Promise<CleanableLog | null> {
  const { rules, nowMs } = request
  const firstDirtyOffset = firstDirty(log, request.checkpoint)
  const sources = log.compactableBelow(request.lastStableOffset)
  const parts = partsOf(sources)
  const dirty = parts.filter(({ endOffset }) => endOffset > firstDirtyOffset)
  const ripe = rules.minLagMs === 0 ? dirty : await olderThanMinLag(log, dirty, request)
  const dirtyBytes = bytesOf(ripe)
  if (dirtyBytes === 0) return null
  const cleanBytes = bytesOf(parts.filter(({ baseOffset }) => baseOffset < firstDirtyOffset))
  return {
    firstDirtyOffset,
    belowOffset: ripe.at(-1)!.endOffset,
    dirtyRatio: dirtyBytes / (cleanBytes + dirtyBytes),
    isOverdue: await isAnyOlder(log, ripe, nowMs - rules.maxLagMs),
    sources,
  }
}

/** Whether the active segment must be rolled now, so that its first record is compacted in time. */
export async function mustRoll(log: Log, { maxLagMs }: CompactionRules, nowMs: number): Promise<boolean> {
  if (maxLagMs >= nowMs) return false
  const { firstMs } = await log.segmentTimestamps(log.activeBaseOffset)
  return firstMs >= 0 && firstMs < nowMs - maxLagMs
}

interface Part {
  readonly baseOffset: number
  readonly endOffset: number
  readonly bytes: number
}

function partsOf({ sources, endOffset }: CompactionSources): Part[] {
  return sources.map((source, index) => ({ ...source, endOffset: sources[index + 1]?.baseOffset ?? endOffset }))
}

/**
 * Returns the first dirty offset. A checkpoint outside the log's range belongs to another log, or predates a deletion,
 * so the whole log is then treated as dirty.
 */
function firstDirty(log: Log, checkpoint = log.logStartOffset): number {
  const isInside = checkpoint >= log.logStartOffset && checkpoint <= log.logEndOffset
  return isInside ? checkpoint : log.logStartOffset
}

/**
 * Returns the leading parts of the log that contain no record younger than `minLagMs`. A record with a future timestamp
 * is treated as having the same age as the end of its segment. Otherwise it would block the compaction of all later
 * records until that timestamp is reached.
 */
async function olderThanMinLag(log: Log, dirty: readonly Part[], request: CleanableRequest): Promise<readonly Part[]> {
  const { nowMs, rules } = request
  for (const [index, { baseOffset, bytes }] of dirty.entries()) {
    if (bytes === 0) continue
    const { largestMs } = await log.segmentTimestamps(baseOffset)
    const newestMs = largestMs > nowMs ? closedMsOf(log, baseOffset, nowMs) : largestMs
    if (newestMs > deletionMsOf(newestMs, request) - rules.minLagMs) return dirty.slice(0, index)
  }
  return dirty
}

function closedMsOf(log: Log, baseOffset: number, nowMs: number): number {
  const segment = datedByClosing(log.retainedSegments, nowMs).find((one) => one.baseOffset === baseOffset)
  return segment?.retentionTimeMs ?? nowMs
}

async function isAnyOlder(log: Log, parts: readonly Part[], thanMs: number): Promise<boolean> {
  if (thanMs <= 0) return false
  for (const { baseOffset } of parts) {
    const { firstMs } = await log.segmentTimestamps(baseOffset)
    if (firstMs > 0 && firstMs < thanMs) return true
  }
  return false
}

function bytesOf(parts: readonly Part[]): number {
  return parts.reduce((sum, { bytes }) => sum + bytes, 0)
}
