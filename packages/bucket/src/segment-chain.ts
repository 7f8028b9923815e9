/**
 * Describes a partition's segment objects and the gaps between them when there is no manifest or log to compare them
 * with.
 */
import { epochsBetween, parseObjectName, type RemoteSegment, segmentInName } from '@ottla/storage/remote'
import type { BucketAccess } from './access.ts'
import { inferSegment } from './legacy/inferred-segments.ts'
import { isPresent, type PartitionFolder } from './partition-folder.ts'
import { scanSegment } from './segment-scan.ts'

export interface OffsetRange {
  readonly startOffset: number
  /** The end offset, exclusive. */
  readonly endOffset: number
}

/** The part of a partition that is present in the object store. */
export interface RecoveredPartition extends OffsetRange {
  readonly folder: PartitionFolder
  /** Contains only segments whose objects exist. */
  readonly segments: readonly RemoteSegment[]
  /** The offsets whose records are missing: the gaps in the range, and any known losses before or after it. */
  readonly lost: readonly OffsetRange[]
  /** The names of corrupt objects that may contain additional records. */
  readonly corrupt: readonly string[]
}

/** The epoch of the leader that uploaded the object. */
export function writerEpochOf({ name }: Pick<RemoteSegment, 'name'>): number {
  return parseObjectName(name)?.leaderEpoch ?? 0
}

/**
 * Derives a segment's metadata from its object name if possible, otherwise from its content. Returns null if the object
 * is corrupt.
 */
export async function describeObject(
  access: BucketAccess,
  { folder, name }: { readonly folder: PartitionFolder; readonly name: string },
): Promise<RemoteSegment | null> {
  const named = segmentInName(name)
  if (named === null) return await inferSegment(access, { folder, name })
  return isPresent(folder, named) ? named : null
}

/**
 * Fills in the missing leader epochs of each segment. An object name contains only the epoch of the last record. If the
 * previous segment ends with a different epoch, the object is read to find the other epochs. `known` holds manifest
 * entries, which are already complete.
 */
export async function withEpochs(
  access: BucketAccess,
  options: {
    readonly folder: PartitionFolder
    readonly segments: readonly RemoteSegment[]
    readonly known: readonly RemoteSegment[]
  },
): Promise<RemoteSegment[]> {
  const known = new Set(options.known.map(({ name }) => name))
  const complete: RemoteSegment[] = []
  for (const segment of options.segments) {
    const { name, baseOffset, startOffset, sizes } = segment
    const named = known.has(name) ? null : segmentInName(name)
    const epoch = named?.epochs[0]?.epoch
    if (epoch === undefined) complete.push(segment)
    else if (epoch === complete.at(-1)?.epochs.at(-1)?.epoch)
      complete.push({ ...segment, epochs: [{ epoch, startOffset }] })
    else {
      const { epochs } = await scanSegment(access, { key: options.folder.prefix + name, baseOffset, bytes: sizes.log })
      complete.push({ ...segment, epochs: epochsBetween(epochs, segment) })
    }
  }
  return complete
}

/** The parts of the range that no segment covers. */
export function gapsIn(segments: readonly RemoteSegment[], range: OffsetRange): OffsetRange[] {
  const ends = [...segments.map(({ startOffset }) => startOffset), range.endOffset]
  const gaps = ends.map((endOffset, at) => ({
    startOffset: segments[at - 1]?.endOffset ?? range.startOffset,
    endOffset,
  }))
  return gaps.filter(({ startOffset, endOffset }) => startOffset < endOffset)
}
