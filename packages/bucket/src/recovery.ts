/**
 * Determines which objects contain a partition's records, even if its manifest is lost, corrupt or stale. Read-only.
 * uploaded-history.ts selects the objects.
 *
 * It first derives the segments that the partition should have, whether or not their objects exist. The losses follow
 * from that list.
 */
import {
  firstOfGroups,
  latestWriter,
  parseObjectName,
  type RemoteSegment,
  segmentInName,
  segmentsBelow,
  writerOf,
} from '@ottla/storage/remote'
import type { BucketAccess } from './access.ts'
import { isPresent, type PartitionFolder } from './partition-folder.ts'
import { unlistedSegments } from './quarantined-objects.ts'
import { describeObject, gapsIn, type RecoveredPartition, withEpochs, writerEpochOf } from './segment-chain.ts'
import { startOffsetOf, uploadedHistory } from './uploaded-history.ts'

/** Stands in for the entries of a lost page whose objects are lost too. */
const UNKNOWN = {
  name: '',
  baseOffset: 0,
  epochs: [],
  maxTimestamp: -1,
  retentionTimeMs: 0,
  sizes: { log: 0, offsetIndex: 0, timeIndex: 0, aborted: 0, producers: 0 },
}

/** Rejects with ObjectStoreError or ManifestError. */
export async function recoverPartition(access: BucketAccess, folder: PartitionFolder): Promise<RecoveredPartition> {
  const { segments: known = [], startOffset: recordedStart = 0, leaderEpoch = 0 } = folder.manifest ?? {}
  const { found, corrupt } = await unlistedCandidates(access, folder)
  const paged = await withEpochs(access, { folder, segments: pagedSegments(folder, found), known })
  const listedStart = (paged[0] ?? known[0])?.startOffset ?? recordedStart
  const floor = startOffsetOf({ leaderEpoch, startOffset: listedStart }, found)
  const inPages = new Set(paged.map(({ name }) => name))
  const entries = segmentsBelow([...paged, ...known], replacedFrom(folder))
  // If a later leader's uploads start before the manifest, its entries are valid only if they continue those uploads.
  const [kept, uncertain] = floor < listedStart ? [[], entries] : [entries, []]
  const { listed, added } = uploadedHistory(kept, {
    segments: [...uncertain, ...found.filter(({ name }) => !inPages.has(name))],
    quarantines: namesOf(folder, 'quarantine'),
    startOffset: floor,
  })
  const history = [...listed, ...added]
  const present = history.filter((one) => isPresent(folder, one))
  const segments = await withEpochs(access, { folder, segments: present, known: [...paged, ...known] })
  // A leader adds each group of uploads to the manifest before it starts the next. So only multiple groups since the
  // manifest's leader was elected prove that the manifest is stale, in which case its oldest segments may have expired.
  const recent = added.flatMap(({ name }) => (writerOf(name) >= leaderEpoch ? [name] : []))
  const isStale = firstOffsetsOf(firstOfGroups(recent)).size > 1
  const expected = isStale ? history.filter(({ name }) => folder.objects.has(name)) : history
  const endOffset = Math.max(history.at(-1)?.endOffset ?? floor, truncationOffset(folder, history))
  const lost = gapsIn(segments, { startOffset: expected[0]?.startOffset ?? endOffset, endOffset })
  // The leader epochs in a lost page are unknown, so the partition starts after the page's lost segments instead of
  // with a filler.
  const startOffset = expected.find(({ name }) => name !== UNKNOWN.name)?.startOffset ?? endOffset
  // Only corrupt objects at either end need to be listed, because a corrupt object between intact ones is already
  // reported as a gap.
  const atTheEnds = corrupt.filter((name) => {
    const { firstOffset } = parseObjectName(name)!
    return firstOffset < startOffset || (segmentInName(name)?.endOffset ?? firstOffset + 1) > endOffset
  })
  return { folder, segments, startOffset, endOffset, lost, corrupt: atTheEnds }
}

/** Reconstructs the entries of unusable pages, from the objects that may have existed when the manifest was written. */
function pagedSegments(folder: PartitionFolder, found: readonly RemoteSegment[]): RemoteSegment[] {
  const { manifest, pagesEndOffset: endOffset } = folder
  if (manifest === null || endOffset === undefined) return []
  const { startOffset, leaderEpoch } = manifest
  const { added } = uploadedHistory([], {
    segments: found.filter(({ name }) => writerOf(name) <= leaderEpoch),
    quarantines: namesOf(folder, 'quarantine').filter((name) => writerOf(name) <= leaderEpoch),
    startOffset,
  })
  const segments = segmentsBelow(added, endOffset)
  const unknown = gapsIn(segments, { startOffset, endOffset }).map((gap) => ({ ...UNKNOWN, ...gap }))
  return [...segments, ...unknown].sort((left, right) => left.startOffset - right.startOffset)
}

/** The offset from which a later leader has rejected the listed records and gone on to upload its own, or Infinity. */
function replacedFrom(folder: PartitionFolder): number {
  const uploader = latestWriter(namesOf(folder, 'segment').map((name) => ({ name })))
  return Math.min(...firstOffsetsOf(laterQuarantines(folder).filter((name) => writerOf(name) <= uploader)))
}

/**
 * If the last known event is a truncation, returns its offset, because the records below it had been uploaded.
 * Otherwise returns 0.
 */
function truncationOffset(folder: PartitionFolder, history: readonly RemoteSegment[]): number {
  const last = laterQuarantines(folder).sort((left, right) => writerOf(right) - writerOf(left))[0]
  return last !== undefined && writerOf(last) > latestWriter(history) ? parseObjectName(last)!.firstOffset : 0
}

/** The names of the quarantine objects that the manifest does not reflect. */
function laterQuarantines(folder: PartitionFolder): string[] {
  return namesOf(folder, 'quarantine').filter((name) => writerOf(name) > (folder.manifest?.leaderEpoch ?? -1))
}

function namesOf({ objects }: PartitionFolder, kind: 'segment' | 'quarantine'): string[] {
  return [...objects.keys()].filter((name) => parseObjectName(name)?.kind === kind)
}

export function firstOffsetsOf(names: readonly string[]): Set<number> {
  return new Set(names.map((name) => parseObjectName(name)!.firstOffset))
}

function isTrusted({ manifest, corruption }: PartitionFolder): boolean {
  return manifest !== null && corruption === null
}

/**
 * The names of the unlisted objects that may belong in the manifest. An intact manifest can lack only uploads after its
 * last segment, and those of later leaders.
 */
export function continuingNames(folder: PartitionFolder): string[] {
  const names = unlistedSegments(folder)
  if (!isTrusted(folder)) return names
  const { segments, startOffset, leaderEpoch } = folder.manifest!
  const last = segments.at(-1)
  return names.filter((name) => {
    if (last !== undefined && writerEpochOf({ name }) < writerEpochOf(last)) return false
    const named = segmentInName(name)
    if (named !== null) return writerOf(name) > leaderEpoch || named.endOffset > (last?.endOffset ?? startOffset)
    return (
      last === undefined ||
      parseObjectName(name)!.firstOffset > last.baseOffset ||
      writerEpochOf({ name }) > writerEpochOf(last)
    )
  })
}

async function unlistedCandidates(
  access: BucketAccess,
  folder: PartitionFolder,
): Promise<{ readonly found: RemoteSegment[]; readonly corrupt: string[] }> {
  const [found, corrupt]: [RemoteSegment[], string[]] = [[], []]
  const continuing = new Set(continuingNames(folder))
  for (const name of unlistedSegments(folder)) {
    // An object whose name does not describe it must be downloaded.
    if (!continuing.has(name) && segmentInName(name) === null) continue
    const segment = await describeObject(access, { folder, name })
    if (segment !== null) found.push(segment)
    else if (continuing.has(name)) corrupt.push(name)
  }
  return { found, corrupt }
}
