/**
 * Determines which objects contain a partition's records, even if its manifest is lost, corrupt or stale. Read-only. It selects the objects
 * as a leader does (packages/storage/src/remote/uploaded-history.ts).
 */
import { parseObjectName, type RemoteSegment, segmentInName, uploadedHistory } from '@ottla/storage/remote'
import type { BucketAccess } from './access.ts'
import { isPresent, type PartitionFolder } from './partition-folder.ts'
import { unlistedSegments } from './quarantined-objects.ts'
import { describeObject, gapsIn, type RecoveredPartition, withEpochs, writerEpochOf } from './segment-chain.ts'

/** Rejects with ObjectStoreError or ManifestError. */
export async function recoverPartition(access: BucketAccess, folder: PartitionFolder): Promise<RecoveredPartition> {
  const { manifest } = folder
  const listed = manifest?.segments ?? []
  const exists = (segment: RemoteSegment): boolean => isPresent(folder, segment)
  const { found, corrupt } = await unlistedCandidates(access, folder)
  const floor = isTrusted(folder) ? (listed[0]?.startOffset ?? manifest!.startOffset) : (manifest?.startOffset ?? 0)
  const quarantines = [...folder.objects.keys()].filter((name) => parseObjectName(name)?.kind === 'quarantine')
  // A manifest that lacks a page does not start at the partition's start offset, so its segments are only candidates.
  const history = isTrusted(folder)
    ? uploadedHistory(listed, { segments: found, quarantines, startOffset: floor })
    : uploadedHistory([], { segments: [...listed.filter(exists), ...found], quarantines, startOffset: floor })
  const { added } = history
  const segments = await withEpochs(access, {
    folder,
    segments: [...history.listed, ...added].filter(exists),
    known: listed,
  })
  const listedEnd = listedEndOffset(folder)
  // A leader adds each upload to the manifest before it starts the next. So only multiple unlisted uploads prove that the manifest is
  // stale, in which case its oldest segments may have expired since. Otherwise a segment that is missing or has the wrong size is
  // considered lost.
  const uploads = isTrusted(folder) ? added : added.filter((one) => one.endOffset > listedEnd)
  const mayHaveExpired = uploads.length > 1 || listed.length === 0
  const oldest = mayHaveExpired ? listed.find(({ name }) => folder.objects.has(name)) : listed[0]
  const starts = [oldest, segments[0]].flatMap((one) => (one === undefined ? [] : [one.startOffset]))
  const startOffset = starts.length === 0 ? floor : Math.min(...starts)
  const isCurrent = isTrusted(folder) && added.length === 0
  const last = (isCurrent ? listed : segments).at(-1)
  const endOffset = Math.max(last?.endOffset ?? startOffset, listedEnd)
  const range = { startOffset, endOffset }
  // Only corrupt objects at either end need to be listed, because a corrupt object between intact ones is already reported as a gap.
  const atTheEnds = corrupt.filter((name) => {
    const { firstOffset } = parseObjectName(name)!
    return firstOffset < startOffset || (segmentInName(name)?.endOffset ?? firstOffset + 1) > endOffset
  })
  // The leader epochs in a lost page are unknown, so the partition starts after the page's lost segments instead of with a filler.
  const before = mayHaveExpired ? [] : gapsIn([], { startOffset: floor, endOffset: startOffset })
  return { folder, segments, ...range, lost: [...before, ...gapsIn(segments, range)], corrupt: atTheEnds }
}

/** The end offset in the manifest, which is known even if a page is missing. Returns 0 if a later leader may have truncated the list. */
function listedEndOffset({ manifest, objects }: PartitionFolder): number {
  const last = manifest?.segments.at(-1)
  if (last === undefined) return 0
  return objects.keys().some((name) => writerEpochOf({ name }) > writerEpochOf(last)) ? 0 : last.endOffset
}

function isTrusted({ manifest, corruption }: PartitionFolder): boolean {
  return manifest !== null && corruption === null
}

/** The names of the unlisted objects that may belong in the manifest. An intact manifest can lack only uploads after its last segment. */
export function continuingNames(folder: PartitionFolder): string[] {
  const names = unlistedSegments(folder)
  if (!isTrusted(folder)) return names
  const { segments, startOffset } = folder.manifest!
  const last = segments.at(-1)
  return names.filter((name) => {
    if (last !== undefined && writerEpochOf({ name }) < writerEpochOf(last)) return false
    const named = segmentInName(name)
    if (named !== null) return named.endOffset > (last?.endOffset ?? startOffset)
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
