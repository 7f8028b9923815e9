/**
 * Finds the offsets that a log should have, but that are in none of its segments. A log begins at its recorded start
 * offset, and each segment ends where the next one begins, even after a compaction. So anything else is a loss, whatever
 * other files were lost with it. The markers (files/segment-markers.ts) save reading the segments' ends, and name the
 * newest segment. Changes no file.
 */
import type { Disk } from '@ottla/base/disk'
import { batchLastOffset } from '@ottla/protocol/records'
import {
  CHECKSUMS_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  SNAPSHOT_SUFFIX,
  segmentOffsetsIn,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { type Gap, type OffsetRange, segmentMarkersIn } from '../files/segment-markers.ts'
import { markedStartIn } from '../files/start-marker.ts'
import { LOOKUP_BYTES, scanBatches } from '../segment/batch-scan.ts'
import { OFFSET_ENTRY_BYTES } from '../segment/offset-index.ts'

const TRACES = [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX, CHECKSUMS_SUFFIX, SNAPSHOT_SUFFIX]

export interface Losses {
  /** The gaps before the newest segment, in ascending order. Each ends at the base offset of a segment. */
  readonly missing: readonly OffsetRange[]
  /** The offsets of the newest segments, if they are lost. Only a clean shutdown makes `to` less than Infinity. */
  readonly lostEnd: OffsetRange | null
  /** Whether the log has any segment. */
  readonly areSomeLeft: boolean
}

/** What the owner has recorded outside the log's directory. */
export interface RecordedLog {
  /** The log must have all records from here on, unless its start marker is higher. Default: only the marker counts. */
  readonly startOffset?: number | undefined
  /** Whether the files may have just been copied from Kafka, whose compaction leaves gaps. Default: true. */
  readonly mayBeImported?: boolean
  /** The log as a clean shutdown has left it. */
  readonly atShutdown?:
    | { readonly logEndOffset: number; readonly segments: readonly { readonly baseOffset: number }[] }
    | undefined
}

export interface FoundLog {
  readonly disk: Disk
  readonly directory: string
  /** The names of the files, with no swap in progress. */
  readonly names: readonly string[]
  /** Whether `.deleted` files were found that no compaction can have left. */
  readonly hasDeleted: boolean
  readonly cleanShutdown: boolean
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** Kafka's compaction may have left gaps below this offset. */
  readonly compactedOffset: number
  readonly recorded?: RecordedLog | undefined
}

/** Rejects with DiskError. */
export async function findLosses(log: FoundLog): Promise<Losses> {
  const segments = segmentOffsetsIn(log.names)
  const markers = segmentMarkersIn(log.names)
  if (segments.length === 0)
    return {
      missing: [],
      lostEnd: markers.length > 0 ? { from: log.logStartOffset, to: Infinity } : null,
      areSomeLeft: false,
    }
  const gaps = [...missingStart(log, { segments, markers }), ...(await gapsBetween(log, { segments, markers }))]
  const lostEnd = await lostEndOf(log, { segments, markers })
  return { missing: rangesFrom(gaps, log.logStartOffset), lostEnd, areSomeLeft: true }
}

/** The parts of the ranges that are at or above the offset. */
export function rangesFrom(ranges: readonly Gap[], offset: number): Gap[] {
  return ranges.filter(({ to }) => to > offset).map((gap) => ({ ...gap, from: Math.max(gap.from, offset) }))
}

interface Layout {
  readonly segments: readonly number[]
  readonly markers: readonly OffsetRange[]
}

function missingStart({ names, hasDeleted, recorded = {} }: FoundLog, { segments, markers }: Layout): OffsetRange[] {
  const to = segments[0]!
  // Segments that begin beyond the old end were imported from another log.
  if (to > (recorded.atShutdown?.logEndOffset ?? Infinity)) return []
  const marked = markedStartIn(names)
  // A log of an earlier release may have no marker, and its checkpoint may lag behind a recent deletion.
  if (marked === null && markers.length === 0 && hasDeleted) return []
  const from = marked === null ? (recorded.startOffset ?? to) : Math.max(marked, recorded.startOffset ?? 0)
  return from < to ? [{ from, to }] : []
}

async function gapsBetween(log: FoundLog, { segments, markers }: Layout): Promise<OffsetRange[]> {
  const { disk, directory, cleanShutdown, recoveryPoint } = log
  const markersTo = Map.groupBy(markers, ({ to }) => to)
  // A crash can leave a gap in the records that were not durable yet. Recovery truncates the log there.
  const durableOffset = cleanShutdown ? Infinity : markers.reduce((max, { to }) => Math.max(max, to), recoveryPoint)
  const gaps: OffsetRange[] = []
  for (const [index, to] of segments.slice(1).entries()) {
    const baseOffset = segments[index]!
    const marked = markersTo.get(to)?.map(({ from }) => from) ?? []
    if (marked.includes(baseOffset) || baseOffset >= durableOffset) continue
    const { endOffset: from, isWhole } = await endOf(log, { from: baseOffset, to })
    const isDurable = from < durableOffset || (from > baseOffset && markersTo.has(from))
    // An earlier release merges segments without changing their markers.
    if (from >= to || !isDurable || marked.some((offset) => offset > baseOffset && offset < from)) continue
    // An empty first segment is that of the new log into whose directory the others were imported.
    if (from === segments[0] && cleanShutdown && marked.length === 0) continue
    const mayHaveGap = log.recorded?.mayBeImported !== false && to <= log.compactedOffset
    const isKafkas = mayHaveGap && !disk.exists(`${directory}/${fileName(baseOffset, CHECKSUMS_SUFFIX)}`)
    const hasTrace = tracesOf(log, markers).some((offset) => offset >= from && offset > baseOffset && offset < to)
    if (hasTrace || (isWhole && !isKafkas)) gaps.push({ from, to })
  }
  return gaps
}

/** The offsets at which any file shows that a segment has begun. */
function tracesOf(log: FoundLog, markers: readonly OffsetRange[]): number[] {
  return [...TRACES.flatMap((suffix) => segmentOffsetsIn(log.names, suffix)), ...recordedSegments(log, markers)]
}

/** The base offsets of segments that were durable. */
function recordedSegments({ recorded }: FoundLog, markers: readonly OffsetRange[]): number[] {
  const atShutdown = recorded?.atShutdown?.segments.map(({ baseOffset }) => baseOffset) ?? []
  return [...markers.flatMap(({ from, to }) => [from, to]), ...atShutdown]
}

async function lostEndOf(log: FoundLog, { segments, markers }: Layout): Promise<OffsetRange | null> {
  const { cleanShutdown, recoveryPoint, recorded: { atShutdown } = {} } = log
  const last = segments.at(-1)!
  const known = recordedSegments(log, markers)
  if (known.every((offset) => offset <= last)) return null
  const { endOffset: from } = await endOf(log, { from: last, to: Infinity })
  // An earlier release truncates a log without changing its markers.
  if (from === last || !known.includes(from)) return null
  return { from, to: cleanShutdown ? Math.max(from, atShutdown?.logEndOffset ?? recoveryPoint) : Infinity }
}

/** Reads the end of the segment at `from`, and all of it unless it ends at `to`. A corrupt segment is not whole. */
async function endOf(log: FoundLog, { from, to }: OffsetRange): Promise<{ endOffset: number; isWhole: boolean }> {
  const indexed = await lastIndexedPosition(log, from)
  const file = log.disk.open(`${log.directory}/${fileName(from, LOG_SUFFIX)}`, { readOnly: true })
  try {
    const bytes = file.size()
    for (let position = indexed < bytes ? indexed : 0; ; position = 0) {
      let endOffset = from
      const range = { from: position, to: bytes, depth: 'headers', firstBytes: LOOKUP_BYTES } as const
      const end = await scanBatches(file, range, (buffer, at) => {
        endOffset = batchLastOffset(buffer, at) + 1
        return true
      })
      if (position === 0 || endOffset === to) return { endOffset, isWhole: end === bytes }
    }
  } finally {
    file.close()
  }
}

/** Only a hint, because a crash may have torn the index. */
async function lastIndexedPosition({ disk, directory }: FoundLog, baseOffset: number): Promise<number> {
  const path = `${directory}/${fileName(baseOffset, OFFSET_INDEX_SUFFIX)}`
  const bytes = disk.stat(path)?.size ?? 0
  if (bytes < OFFSET_ENTRY_BYTES) return 0
  const file = disk.open(path, { readOnly: true })
  const entry = Buffer.allocUnsafe(OFFSET_ENTRY_BYTES).fill(0)
  await file.read(entry, bytes - OFFSET_ENTRY_BYTES).finally(() => file.close())
  return entry.readUInt32BE(OFFSET_ENTRY_BYTES / 2)
}
