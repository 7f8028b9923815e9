/**
 * Rebuilds the manifest of a partition from its objects. The rebuild deletes nothing, and replaces only the version of the manifest that it
 * has read.
 */

import { randomUuid } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { type BucketAccess, manifestsIn, objectPart } from './access.ts'
import { type AddedSegment, fillerFor, latestEpochOf, storeAdded } from './added-segments.ts'
import { gapsIn, type RecoveredPartition } from './segment-chain.ts'

/** Whether the segments in the manifest differ from the recovered ones. */
export function needsRebuild({ folder, segments, lost }: RecoveredPartition): boolean {
  const listed = folder.manifest?.segments ?? []
  const isSame = listed.length === segments.length && listed.every(({ name }, at) => name === segments[at]!.name)
  return folder.corruption !== null || !isSame || lost.length > 0
}

/**
 * Writes the rebuilt manifest, after which consumers skip the lost offsets. Rejects with ObjectStoreError, whose code is
 * `precondition-failed` if a leader has written the manifest concurrently.
 */
export async function rebuildManifest(access: BucketAccess, partition: RecoveredPartition): Promise<void> {
  const { prefix, version, corruption, objects } = partition.folder
  const write = `rebuild.${randomUuid(access.random)}`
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
    leaderEpoch: latestEpochOf(partition),
    startOffset: partition.startOffset,
    chapters: [],
    segments,
  }
  await manifestsIn(access, prefix).write(manifest, version === null ? { onlyIfAbsent: true } : { ifMatch: version })
}
