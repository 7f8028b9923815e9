/**
 * Formats and parses the names of a partition's objects, and recovers manifest entries from them. Pure.
 *
 * A name is `<base offset>-<leader epoch>-<random>.<kind>`, with the epoch of the leader that wrote the object. The
 * random part of a segment is followed by the rest of its manifest entry, each number after a `_`: start offset, end
 * offset, epoch of the last record + 1, largest timestamp + 1, retention time, and the five sizes. A listing can thus
 * restore lost manifest entries. Segments of earlier releases lack these numbers, and those releases treat them as a
 * part of the random text.
 *
 * Segments that a leader uploads for the same manifest write form a group, and have the same random part.
 */
import type { RemoteSegment } from './remote-segments.ts'

const NAME = /^(\d{20})-(\d+)-[\w-]+\.(segment|chapter|quarantine)$/
const ENTRY = /^\d{20}-\d+-[\w-]{22}((?:_\d+){10})\.segment$/
const GROUP = /^\d{20}-(\d+-[\w-]{22})(?:_\d+){10}\.segment$/

/**
 * A `chapter` is a manifest page. A `quarantine` is a manifest of the segments that an operator or an earlier release
 * has removed from the partition's manifest.
 */
export type ObjectKind = 'segment' | 'chapter' | 'quarantine'

export interface NameParts {
  readonly firstOffset: number
  readonly leaderEpoch: number
  readonly kind: ObjectKind
}

export function objectName({
  firstOffset,
  leaderEpoch,
  random,
  kind,
}: NameParts & { readonly random: string }): string {
  return `${String(firstOffset).padStart(20, '0')}-${leaderEpoch}-${random}.${kind}`
}

/** Parses an object name. Returns null for the manifest, and for objects that no broker has written. */
export function parseObjectName(name: string): NameParts | null {
  const [, firstOffset, leaderEpoch, kind] = NAME.exec(name) ?? []
  if (kind === undefined) return null
  return { firstOffset: Number(firstOffset), leaderEpoch: Number(leaderEpoch), kind: kind as ObjectKind }
}

/** Builds the object name of a segment. `random` is a UUID. */
export function segmentName(
  segment: Omit<RemoteSegment, 'name'>,
  { leaderEpoch, random }: { readonly leaderEpoch: number; readonly random: string },
): string {
  const { baseOffset, startOffset, endOffset, maxTimestamp, retentionTimeMs } = segment
  const { log, offsetIndex, timeIndex, aborted, producers } = segment.sizes
  const entry = [startOffset, endOffset, lastEpochOf(segment) + 1, maxTimestamp + 1, retentionTimeMs]
  const numbers = [...entry, log, offsetIndex, timeIndex, aborted, producers].map((one) => {
    return Math.min(Math.max(0, Math.ceil(one)), Number.MAX_SAFE_INTEGER)
  })
  return objectName({ firstOffset: baseOffset, leaderEpoch, random: [random, ...numbers].join('_'), kind: 'segment' })
}

type Five = [number, number, number, number, number]

/** The manifest entry encoded in the name, with only the last record's epoch; null if the name encodes none. */
export function segmentInName(name: string): RemoteSegment | null {
  const numbers = ENTRY.exec(name)?.[1]?.slice(1).split('_').map(Number)
  if (numbers === undefined) return null
  const [startOffset, endOffset, epoch, timestamp, retentionTimeMs] = numbers.slice(0, 5) as Five
  const [log, offsetIndex, timeIndex, aborted, producers] = numbers.slice(5) as Five
  const { firstOffset: baseOffset } = parseObjectName(name)!
  if (startOffset < baseOffset || endOffset <= startOffset) return null
  const epochs = epoch === 0 ? [] : [{ epoch: epoch - 1, startOffset: endOffset - 1 }]
  const sizes = { log, offsetIndex, timeIndex, aborted, producers }
  return { name, baseOffset, startOffset, endOffset, epochs, maxTimestamp: timestamp - 1, retentionTimeMs, sizes }
}

/**
 * Omits each segment that follows another one of its group. The names must be in the order of their offsets, as in a
 * listing.
 */
export function firstOfGroups(names: readonly string[]): string[] {
  const groups = new Set<string>()
  return names.filter((name) => {
    const group = GROUP.exec(name)?.[1] ?? name
    const isFirst = !groups.has(group)
    groups.add(group)
    return isFirst
  })
}

/** The epoch of the leader that wrote the object, or −1 if no leader wrote it. */
export function writerOf(name: string): number {
  // A takeover calls this for each of tens of thousands of segments, so only the start of the name is parsed.
  return Number(/^\d{20}-(\d+)-/.exec(name)?.[1] ?? -1)
}

/** The offset from which a later leader has rejected the records of this object, or Infinity. */
export function rejectedFrom(name: string, quarantines: readonly string[]): number {
  const later = quarantines.filter((one) => writerOf(one) > writerOf(name))
  return Math.min(...later.map((one) => parseObjectName(one)!.firstOffset))
}

export function latestWriter(segments: readonly Pick<RemoteSegment, 'name'>[]): number {
  return segments.reduce((max, { name }) => Math.max(max, writerOf(name)), -1)
}

function lastEpochOf({ epochs }: Pick<RemoteSegment, 'epochs'>): number {
  return epochs.at(-1)?.epoch ?? -1
}
