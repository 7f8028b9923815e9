/**
 * Derives a partition's uploaded segments from a manifest that may be stale or lost, and from the names of the objects.
 * Pure. It does not consult a log, because the log may be stale too.
 *
 * The objects may belong to several histories. They are ordered by the leader epoch of their writer, which no two
 * writers share:
 * - Each offset comes from the latest writer that uploaded it.
 * - A `quarantine` object rejects the uploads of earlier writers from its first offset on.
 * - A segment of an earlier writer follows one of a later writer only without a gap, and only if the records' epochs do
 *   not decrease. Otherwise it is the late upload of a leader that an unclean election has replaced.
 */
import {
  latestWriter,
  type Manifest,
  type RemoteSegment,
  rejectedFrom,
  segmentsBelow,
  segmentsFrom,
  writerOf,
} from '@ottla/storage/remote'

export interface UnlistedObjects {
  /** The segments that the manifest does not list. Their `epochs` may contain only the epoch of the last record. */
  readonly segments: readonly RemoteSegment[]
  /** The names of the `quarantine` objects. */
  readonly quarantines: readonly string[]
  /** The records below this offset are known to be deleted. */
  readonly startOffset: number
}

export interface UploadedHistory {
  /** The first listed segments, which no later writer has replaced. */
  readonly listed: readonly RemoteSegment[]
  /** The segments that follow them. There is a gap wherever an object is missing. */
  readonly added: readonly RemoteSegment[]
}

interface Candidate {
  readonly segment: RemoteSegment
  readonly writer: number
  readonly lastEpoch: number
}

/**
 * After a restore or an unclean election, a later leader may have reused the offsets that a stale manifest records as
 * deleted.
 */
export function startOffsetOf(
  manifest: Pick<Manifest, 'leaderEpoch' | 'startOffset'>,
  unlisted: readonly RemoteSegment[],
): number {
  const later = unlisted.filter(({ name }) => writerOf(name) > manifest.leaderEpoch)
  return later.reduce((min, { startOffset }) => Math.min(min, startOffset), manifest.startOffset)
}

export function uploadedHistory(listed: readonly RemoteSegment[], unlisted: UnlistedObjects): UploadedHistory {
  const startOffset = Math.max(unlisted.startOffset, listed[0]?.startOffset ?? 0)
  const candidatesOf = (segments: readonly RemoteSegment[]): Candidate[] =>
    segments.flatMap((whole) => {
      const live = segmentsFrom(segmentsBelow([whole], rejectedFrom(whole.name, unlisted.quarantines)), startOffset)
      return live.map((segment) => ({ ...candidateOf(whole), segment }))
    })
  const candidates = candidatesOf(unlisted.segments)
  if (candidates.length === 0) return { listed, added: [] }
  const latest = latestWriter(listed)
  const offset = candidates.reduce(
    (min, { segment, writer }) => (writer > latest ? Math.min(min, segment.startOffset) : min),
    Math.max(listed.at(-1)?.endOffset ?? 0, startOffset),
  )
  const kept = segmentsBelow(listed, offset)
  const replaced = listed.filter((one) => one.startOffset >= offset)
  const added = follow(kept, { offset, candidates: [...candidates, ...candidatesOf(replaced)] })
  const areDeleted = added.length > 0 && (kept.at(-1)?.endOffset ?? 0) < startOffset
  return { listed: areDeleted ? [] : kept, added }
}

function candidateOf(segment: RemoteSegment): Candidate {
  return { segment, writer: writerOf(segment.name), lastEpoch: segment.epochs.at(-1)?.epoch ?? -1 }
}

/** Returns the segments that continue `kept` at `offset`. Each object is used at most once. */
function follow(
  kept: readonly RemoteSegment[],
  { offset, candidates }: { offset: number; readonly candidates: readonly Candidate[] },
): RemoteSegment[] {
  const waiting = candidates.toSorted((left, right) => right.segment.startOffset - left.segment.startOffset)
  const chain: RemoteSegment[] = []
  let [latest, lastEpoch] = [latestWriter(kept), kept.at(-1)?.epochs.at(-1)?.epoch ?? -1]
  let [covering, isAfterGap]: [Candidate[], boolean] = [[], false]
  while (covering.length > 0 || waiting.length > 0) {
    while (waiting.length > 0 && waiting.at(-1)!.segment.startOffset <= offset) covering.push(waiting.pop()!)
    const fits = (one: Candidate): boolean => one.writer >= latest || (!isAfterGap && one.lastEpoch >= lastEpoch)
    covering = covering.filter((one) => one.segment.endOffset > offset && fits(one)).sort(byPrecedence)
    const best = covering.pop()
    isAfterGap = best === undefined
    if (best === undefined) {
      offset = waiting.at(-1)?.segment.startOffset ?? offset
      continue
    }
    const next = waiting.findLast(
      (one) => one.writer > best.writer || one.segment.startOffset >= best.segment.endOffset,
    )
    chain.push(...segmentsFrom(segmentsBelow([best.segment], next?.segment.startOffset ?? Infinity), offset))
    offset = chain.at(-1)!.endOffset
    latest = Math.max(latest, best.writer)
    lastEpoch = best.lastEpoch
  }
  return chain
}

/** A filler of `ottla bucket rebuild` may have the same writer as the object that it replaces, but has no timestamp. */
function byPrecedence(left: Candidate, right: Candidate): number {
  return left.writer - right.writer || left.segment.maxTimestamp - right.segment.maxTimestamp
}
