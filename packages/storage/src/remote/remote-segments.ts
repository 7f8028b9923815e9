/**
 * A partition's segments in the object store: their metadata, and the operations that a leader performs on the segment
 * list. Pure.
 *
 * A list is in offset order, and its segments do not overlap. A gap between two segments indicates corruption.
 */
import { firstIndex } from '@ottla/base'
import type { EpochStart } from '../files/leader-epochs.ts'

/** The sizes of the parts of a segment object, in storage order: see segment-object.ts. */
export interface PartSizes {
  readonly log: number
  readonly offsetIndex: number
  readonly timeIndex: number
  readonly aborted: number
  /** 0 if the producer state at the segment's end is unknown. */
  readonly producers: number
}

/** The metadata of one uploaded segment. */
export interface RemoteSegment {
  /** The last part of the object's key. */
  readonly name: string
  /** The base offset of the local segment that was uploaded. */
  readonly baseOffset: number
  /** The first live offset. Earlier records may also be in another object. */
  readonly startOffset: number
  /** The end of the live records, exclusive. */
  readonly endOffset: number
  /** The leader epochs between `startOffset` and `endOffset`. */
  readonly epochs: readonly EpochStart[]
  /** −1 if no record has a timestamp. */
  readonly maxTimestamp: number
  /** The timestamp that is compared with `retention.ms`. */
  readonly retentionTimeMs: number
  readonly sizes: PartSizes
}

/** The state of a new leader's local log, which is compared with the manifest. */
export interface Lineage {
  /** The log's leader epoch history, which may start at any offset. */
  readonly epochs: readonly EpochStart[]
  readonly logEndOffset: number
}

/**
 * Returns the offset below which the log has the same records as the segments. As in follower truncation, the search
 * looks for the last epoch that both sides have, because compaction may have removed all records of an earlier epoch
 * before a replica fetched them. An epoch that is older than all epochs of the log is treated as common to both.
 */
export function sharedEndOffset(segments: readonly RemoteSegment[], { epochs, logEndOffset }: Lineage): number {
  const own = epochs.filter(({ startOffset }) => startOffset < logEndOffset)
  for (let at = segments.length - 1; at >= 0; at--) {
    const segment = segments[at]!
    let { endOffset } = segment
    if (segment.epochs.length === 0 && segment.startOffset < logEndOffset) return Math.min(endOffset, logEndOffset)
    for (const { epoch, startOffset } of segment.epochs.toReversed()) {
      const next = firstIndex((index) => own[index]!.epoch > epoch, { to: own.length })
      const ownEndOffset = own[next]?.startOffset ?? logEndOffset
      const isKnown = next === 0 || own[next - 1]!.epoch === epoch
      if (isKnown && ownEndOffset > startOffset) return Math.min(endOffset, ownEndOffset)
      endOffset = startOffset
    }
  }
  return segments[0]?.startOffset ?? 0
}

/** The segments, truncated to end at `offset`. */
export function segmentsBelow(segments: readonly RemoteSegment[], offset: number): readonly RemoteSegment[] {
  const at = firstThat(segments, ({ endOffset }) => endOffset > offset)
  if (at === segments.length) return segments
  const truncated = truncateTo(segments[at]!, offset)
  return [...segments.slice(0, at), ...(truncated === null ? [] : [truncated])]
}

/** The end of the contiguous range that the segments cover from `offset` on, or `offset` if they do not contain it. */
export function coveredEndOffset(segments: readonly RemoteSegment[], offset: number): number {
  let endOffset = offset
  for (let at = firstThat(segments, (one) => one.endOffset > offset); at < segments.length; at++) {
    if (segments[at]!.startOffset > endOffset) break
    endOffset = segments[at]!.endOffset
  }
  return endOffset
}

/**
 * Binary search for the index of the first segment for which a monotonic condition holds. There may be tens of
 * thousands of segments.
 */
function firstThat(segments: readonly RemoteSegment[], holds: (segment: RemoteSegment) => boolean): number {
  return firstIndex((index) => holds(segments[index]!), { to: segments.length })
}

function truncateTo(segment: RemoteSegment, endOffset: number): RemoteSegment | null {
  if (endOffset <= segment.startOffset) return null
  const epochs = segment.epochs.filter(({ startOffset }) => startOffset < endOffset)
  // Drop the producer snapshot, which is valid only at the old end offset.
  return { ...segment, endOffset, epochs, sizes: { ...segment.sizes, producers: 0 } }
}

/** Returns the segments, trimmed to start at the offset. */
export function segmentsFrom(segments: readonly RemoteSegment[], offset: number): readonly RemoteSegment[] {
  const at = firstThat(segments, ({ endOffset }) => endOffset > offset)
  const segment = segments[at]
  if (segment === undefined || segment.startOffset >= offset) return at === 0 ? segments : segments.slice(at)
  const epochs = epochsBetween(segment.epochs, { startOffset: offset, endOffset: segment.endOffset })
  return [{ ...segment, startOffset: offset, epochs }, ...segments.slice(at + 1)]
}

/** The first segment that has records at or after the offset. */
export function segmentFrom(segments: readonly RemoteSegment[], offset: number): RemoteSegment | undefined {
  return segments[firstThat(segments, ({ endOffset }) => endOffset > offset)]
}

/** Returns the leader epochs that the segments contain for records below `offset`. */
export function epochsBelow(segments: readonly RemoteSegment[], offset: number): EpochStart[] {
  const all = segments.flatMap(({ epochs }) => epochs).filter(({ startOffset }) => startOffset < offset)
  return all.filter(({ epoch }, at) => epoch !== all[at - 1]?.epoch)
}

/** The epochs of the records in the range. */
export function epochsBetween(
  epochs: readonly EpochStart[],
  { startOffset, endOffset }: Pick<RemoteSegment, 'startOffset' | 'endOffset'>,
): EpochStart[] {
  const first = epochs.findLast((one) => one.startOffset <= startOffset)
  const later = epochs.filter((one) => one.startOffset > startOffset && one.startOffset < endOffset)
  return first === undefined ? later : [{ epoch: first.epoch, startOffset }, ...later]
}
