/**
 * Rebuilds the manifest of a partition from its objects. The rebuild deletes nothing, and replaces only the version of
 * the manifest that it has read.
 */

import { randomUuid } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import {
  latestWriter,
  MANIFEST_NAME,
  manifestEndOffset,
  outdatedFrom,
  REBUILD_WRITE,
  type RemoteSegment,
  segmentsBelow,
  segmentsFrom,
  unfinishedUploads,
} from '@ottla/storage/remote'
import { type BucketAccess, BucketError, manifestsIn, objectPart } from './access.ts'
import { type AddedSegment, fillerFor, latestEpochOf, storeAdded } from './added-segments.ts'
import type { PartitionFolder } from './partition-folder.ts'
import { unlistedSegments } from './quarantined-objects.ts'
import { gapsIn, type RecoveredPartition } from './segment-chain.ts'

/** Whether the segments in the manifest differ from the recovered ones, or a leader would refuse the manifest. */
export function needsRebuild({ folder, segments, lost }: RecoveredPartition): boolean {
  const { manifest, corruption } = folder
  const listed = manifest?.segments ?? []
  const isSame = listed.length === segments.length && listed.every(({ name }, at) => name === segments[at]!.name)
  const unlisted = unlistedSegments(folder)
  const isRejected =
    manifest === null
      ? unlisted.length > 0
      : outdatedFrom(manifest, { unlisted }) !== null || unfinishedUploads(manifest, unlisted).length > 0
  return corruption !== null || !isSame || lost.length > 0 || (isRejected && !folder.hasChanged)
}

/**
 * Removes the records from `offset` on from an intact manifest, so that the leader's log takes their place. Their
 * objects stay, and a `quarantine` object lists them. Resolves to the remaining segments. Rejects with ObjectStoreError
 * or BucketError.
 */
export async function discardFrom(
  access: BucketAccess,
  {
    folder,
    offset,
    isDryRun,
  }: { readonly folder: PartitionFolder; readonly offset: number; readonly isDryRun: boolean },
): Promise<readonly RemoteSegment[]> {
  const { prefix, manifest, version, corruption } = folder
  if (manifest === null || version === null || corruption !== null)
    throw new BucketError('its manifest is missing or corrupt. First rebuild it without --discard-from')
  const endOffset = manifestEndOffset(manifest)
  if (offset >= endOffset)
    throw new BucketError(`its manifest ends at offset ${endOffset}, so there is nothing to discard`)
  const [segments, discarded] = [segmentsBelow(manifest.segments, offset), segmentsFrom(manifest.segments, offset)]
  if (isDryRun) return segments
  // A quarantine object rejects only the uploads of lower epochs.
  const leaderEpoch = Math.max(manifest.leaderEpoch, latestWriterIn(folder)) + 1
  const manifests = manifestsIn(access, prefix)
  if (discarded.length > 0) await manifests.quarantine(discarded, leaderEpoch)
  const write = REBUILD_WRITE + randomUuid(access.random)
  await manifests.write({ write, leaderEpoch, startOffset: 0, pages: [], segments }, { ifMatch: version })
  return segments
}

function latestWriterIn(folder: PartitionFolder): number {
  return latestWriter(unlistedSegments(folder).map((name) => ({ name })))
}

/**
 * Writes the rebuilt manifest, after which consumers skip the lost offsets. Rejects with ObjectStoreError, whose code
 * is `precondition-failed` if a leader has written the manifest concurrently.
 */
export async function rebuildManifest(access: BucketAccess, partition: RecoveredPartition): Promise<void> {
  const { prefix, version, corruption, objects } = partition.folder
  const write = REBUILD_WRITE + randomUuid(access.random)
  const old = objects.get(MANIFEST_NAME)
  if (corruption !== null && old !== undefined) {
    const content = await objectPart(access, { key: old.key, position: 0, bytes: old.size })
    await access.store.put(`${old.key}.${write}.damaged`, bytesSource(content))
  }
  const added: AddedSegment[] = []
  for (const range of gapsIn(partition.segments, partition)) added.push(await fillerFor(access, { partition, range }))
  const segments = await storeAdded(access, { prefix, added, others: partition.segments })
  const manifest = {
    write,
    leaderEpoch: Math.max(latestEpochOf(partition), latestWriterIn(partition.folder)),
    startOffset: partition.startOffset,
    pages: [],
    segments,
  }
  await manifestsIn(access, prefix).write(manifest, version === null ? { onlyIfAbsent: true } : { ifMatch: version })
}
