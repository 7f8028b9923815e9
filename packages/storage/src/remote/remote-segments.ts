/**
 * The segments that a partition has in the object store: what is known of each, and what a leader does with the list of them. Pure.
 *
 * A list is in the order of the offsets, and its segments do not overlap. A gap between two of them is damage.
 */
import { firstIndex } from '@ottla/base'
import type { EpochStart } from '../files/leader-epochs.ts'

/** The sizes of the parts of an object, in their order: see segment-object.ts. */
export interface PartSizes {
  readonly log: number
  readonly offsetIndex: number
  readonly timeIndex: number
  readonly aborted: number
  /** 0: the producers as of the end are not known. */
  readonly producers: number
}

/** What the object of one copied segment has. */
export interface RemoteSegment {
  /** The last part of its key. */
  readonly name: string
  /** Of the segment that was copied. */
  readonly baseOffset: number
  /** The records from here on count; those before may be in another object, too. */
  readonly startOffset: number
  /** The records below count. */
  readonly endOffset: number
  /** The leader epochs between the two offsets. */
  readonly epochs: readonly EpochStart[]
  /** −1 if no record has a timestamp. */
  readonly maxTimestamp: number
  /** The time for `retention.ms`. */
  readonly retentionTimeMs: number
  readonly sizes: PartSizes
}

/** The log of the leader that takes over a manifest. */
export interface Lineage {
  /** The epochs that it knows, from any offset on. */
  readonly epochs: readonly EpochStart[]
  readonly logEndOffset: number
}

/**
 * The offset below which the log has the same records as the segments. As a follower does, this looks for the last epoch that both know:
 * compaction may have removed all records of an earlier one before a replica saw them. An epoch before all that the log knows counts as known.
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

/** The segments without the records from the offset on. */
export function segmentsBelow(segments: readonly RemoteSegment[], offset: number): readonly RemoteSegment[] {
  const at = firstThat(segments, ({ endOffset }) => endOffset > offset)
  if (at === segments.length) return segments
  const cut = cutTo(segments[at]!, offset)
  return [...segments.slice(0, at), ...(cut === null ? [] : [cut])]
}

/** How far the segments have all offsets from `offset` on; `offset` if they do not have that one. */
export function coveredEndOffset(segments: readonly RemoteSegment[], offset: number): number {
  let endOffset = offset
  for (let at = firstThat(segments, (one) => one.endOffset > offset); at < segments.length; at++) {
    if (segments[at]!.startOffset > endOffset) break
    endOffset = segments[at]!.endOffset
  }
  return endOffset
}

/** Of segments that a condition divides in two parts: where the second one begins, for which it holds. There may be tens of thousands. */
function firstThat(segments: readonly RemoteSegment[], holds: (segment: RemoteSegment) => boolean): number {
  return firstIndex((index) => holds(segments[index]!), { to: segments.length })
}

function cutTo(segment: RemoteSegment, endOffset: number): RemoteSegment | null {
  if (endOffset <= segment.startOffset) return null
  const epochs = segment.epochs.filter(({ startOffset }) => startOffset < endOffset)
  // The producers are those of the old end.
  return { ...segment, endOffset, epochs, sizes: { ...segment.sizes, producers: 0 } }
}

/** The segments without the records below the offset. */
export function segmentsFrom(segments: readonly RemoteSegment[], offset: number): readonly RemoteSegment[] {
  const at = firstThat(segments, ({ endOffset }) => endOffset > offset)
  const segment = segments[at]
  if (segment === undefined || segment.startOffset >= offset) return at === 0 ? segments : segments.slice(at)
  const epochs = epochsBetween(segment.epochs, { startOffset: offset, endOffset: segment.endOffset })
  return [{ ...segment, startOffset: offset, epochs }, ...segments.slice(at + 1)]
}

/** The first segment that has records at or behind the offset. */
export function segmentFrom(segments: readonly RemoteSegment[], offset: number): RemoteSegment | undefined {
  return segments[firstThat(segments, ({ endOffset }) => endOffset > offset)]
}

/** The epochs of all records below `offset`, as far as the segments have them. */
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
