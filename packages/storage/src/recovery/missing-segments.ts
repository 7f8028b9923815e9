/**
 * Detects, when a log is opened, that a segment in the middle of the log is missing. No file records the number of
 * segments, and Kafka's compaction also leaves offset gaps. But when a `.log` file is lost, its indexes and producer
 * snapshot usually remain. If such orphans exist, the end of the preceding segment is read. Only a gap at exactly that
 * offset is treated as a lost segment, because an interrupted deletion and a clean shutdown also leave orphaned files.
 *
 * If a segment in the middle has lost all its files, only `ottla log verify` detects it. The loss of the oldest segments
 * shows by the start marker (files/start-marker.ts).
 */

import { batchLastOffset } from '@ottla/protocol/records'
import {
  DELETED_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetInName,
  SNAPSHOT_SUFFIX,
  SWAP_SUFFIX,
  segmentOffsetsIn,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { markedStartIn } from '../files/start-marker.ts'
import type { LogFiles } from '../segment/log-files.ts'
import type { Segment } from '../segment/segment.ts'

const TRACES = [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, SNAPSHOT_SUFFIX]

export interface MissingSegment {
  readonly baseOffset: number
  /** The end offset of the preceding segment. */
  readonly from: number
  /** The base offset of the following segment. */
  readonly to: number
}

/**
 * Returns the offsets of files whose segment does not exist. `names` must have been listed before
 * finishInterruptedOperations.
 */
export function tracesIn(names: readonly string[]): number[] {
  const segments = new Set(names.map((name) => offsetInName(name, LOG_SUFFIX)))
  const offsets = names.flatMap((name) => TRACES.map((suffix) => offsetInName(name, suffix)))
  return [...new Set(offsets)].filter((offset) => offset !== null).filter((offset) => !segments.has(offset))
}

/**
 * Returns the base offset of the first lost segment that precedes an existing segment, or null. Only file names are
 * checked. A segment is lost if its offset index remains, and no interrupted deletion or compaction accounts for the
 * missing `.log` file. Recovery itself truncates at a gap above the recovery point.
 */
export function lostSegmentIn(
  names: readonly string[],
  { logStartOffset, recoveryPoint }: { readonly logStartOffset: number; readonly recoveryPoint: number },
): number | null {
  const segments = segmentOffsetsIn(names)
  const all = new Set(names)
  const isSwapping = names.some((name) => name.endsWith(SWAP_SUFFIX))
  // Ignore `.deleted` segments that a finished compaction replaced. They remain on disk for a while, with their own
  // index files.
  const isOldSource = (name: string): boolean =>
    !isSwapping && name.endsWith(DELETED_SUFFIX) && all.has(name.replace(LOG_SUFFIX, OFFSET_INDEX_SUFFIX))
  const withLogFile = new Set(
    names.filter((name) => name.includes(LOG_SUFFIX) && !isOldSource(name)).map((name) => Number.parseInt(name, 10)),
  )
  const lost = names
    .flatMap((name) => offsetInName(name, OFFSET_INDEX_SUFFIX) ?? [])
    .filter((offset) => !withLogFile.has(offset) && (offset < recoveryPoint || offset < segments[0]!))
    .filter((offset) => (segments.find((base) => base > offset) ?? -1) > logStartOffset)
  return lost.length === 0 ? null : Math.min(...lost)
}

/**
 * Returns the offset at which the log should start if its oldest segments are missing, and otherwise null. Only file
 * names are checked. Without a start marker, as in a log of an earlier release, the checkpointed start offset may lag
 * behind a recent deletion, whose `.deleted` files then show that.
 */
export function lostStartIn(names: readonly string[], checkpointedStart: number | undefined): number | null {
  const marked = markedStartIn(names)
  if (marked === null && (checkpointedStart === undefined || names.some((name) => name.endsWith(DELETED_SUFFIX))))
    return null
  if (marked !== null && names.includes(fileName(marked, LOG_SUFFIX) + DELETED_SUFFIX)) return null
  const expected = Math.max(marked ?? 0, checkpointedStart ?? 0)
  return (segmentOffsetsIn(names)[0] ?? 0) > expected ? expected : null
}

/**
 * Finds the gaps that lost segments have left. A segment is read only if one of the `traces` follows it. Rejects with
 * DiskError or CorruptLogError.
 */
export async function findMissing(
  segments: readonly Segment[],
  traces: readonly number[],
  options: { readonly logFiles: LogFiles; readonly indexIntervalBytes: number },
): Promise<MissingSegment[]> {
  const missing: MissingSegment[] = []
  for (const [index, segment] of segments.entries()) {
    const to = segments[index + 1]?.baseOffset ?? segment.baseOffset
    const own = traces.filter((offset) => offset > segment.baseOffset && offset < to)
    if (own.length === 0) continue
    const from = await endOffsetOf(segment, options)
    const gone = own.filter((offset) => offset >= from)
    if (gone.length > 0) missing.push({ baseOffset: Math.min(...gone), from, to })
  }
  return missing
}

async function endOffsetOf(
  segment: Segment,
  { logFiles, indexIntervalBytes }: { logFiles: LogFiles; indexIntervalBytes: number },
): Promise<number> {
  await logFiles.openSegments.acquire(segment, indexIntervalBytes)
  try {
    // Fall back to scanning from the start of the segment, because a crash may have torn the last indexed batch.
    for (const from of [segment.offsetIndex.lastPosition, 0]) {
      let endOffset = segment.baseOffset
      await segment.scan({ from, to: segment.bytes, depth: 'headers' }, (buffer, at) => {
        endOffset = batchLastOffset(buffer, at) + 1
        return true
      })
      if (endOffset > segment.baseOffset) return endOffset
    }
    return segment.baseOffset
  } finally {
    logFiles.openSegments.release(segment)
  }
}
