/**
 * Compares the references in a broker's diskless logs with the shared objects. Read-only. The bucket alone cannot show
 * the loss of such an object, because only the logs list them.
 */
import type { Disk } from '@ottla/base/disk'
import { objectKey, objectPrefix } from '@ottla/storage'
import { DeletedObjects } from '@ottla/storage/diskless'
import { logsIn, referencesIn } from '@ottla/storage/inspection'
import { manifestEndOffset } from '@ottla/storage/remote'
import { type BucketAccess, objectsIn } from './access.ts'
import { readPartition } from './partition-folder.ts'
import type { StoredTopic } from './stored-topics.ts'
import type { BucketFinding } from './verification.ts'

export interface VerifiedLog {
  readonly topic: StoredTopic
  readonly partition: number
  readonly findings: readonly BucketFinding[]
}

export function isDiskless({ state, descriptor }: StoredTopic): boolean {
  return state === 'active' && descriptor!.configs['diskless.enable']?.trim().toLowerCase() === 'true'
}

/** Checks the directory's logs of these diskless topics. Rejects with DiskError, ObjectStoreError or BucketError. */
export async function* verifyReferences(
  access: BucketAccess,
  {
    disk,
    directory,
    topics,
  }: { readonly disk: Disk; readonly directory: string; readonly topics: readonly StoredTopic[] },
): AsyncGenerator<VerifiedLog> {
  const logs = []
  for (const log of logsIn(disk, directory)) {
    const topic = topics.find(({ topicId, descriptor }) => (descriptor?.topicId ?? topicId) === log.topicId)
    if (topic !== undefined) logs.push({ topic, partition: log.partition, ranges: await referencesIn(disk, log) })
  }
  // Brokers may be running, so the order matters: an object is stored before it is referenced, and merged before it is
  // deleted.
  for (const [clusterId, ofCluster] of Map.groupBy(logs, ({ topic }) => topic.clusterId)) {
    const prefix = objectPrefix(clusterId)
    const objects = await objectsIn(access, prefix)
    const ledgers = new DeletedObjects({ store: access.store, clusterId: () => clusterId })
    for (const { topic, partition, ranges } of ofCluster) {
      const damaged = ranges
        .map((range) => ({ ...range, key: objectKey(clusterId, range.object) }))
        .map((range) => ({ ...range, size: objects.get(range.key.slice(prefix.length))?.size }))
        .filter(({ object, size }) => size !== object.bytes)
      const manifest = damaged.length === 0 ? null : (await readPartition(access, { ...topic, partition })).manifest
      const unmerged = damaged.filter(({ endOffset }) => manifest === null || endOffset > manifestEndOffset(manifest))
      const findings: BucketFinding[] = []
      for (const [brokerId, written] of Map.groupBy(unmerged, ({ object }) => object.brokerId)) {
        // The records of an object that its writer has deleted were expired, deleted or truncated on the leader.
        const { deleted } = await ledgers.read(brokerId)
        for (const { object, size, ...range } of written) {
          if (object.number < (deleted.get(object.writer) ?? 0)) continue
          const problem = size === undefined ? 'does not exist' : `has ${size} bytes instead of ${object.bytes}`
          findings.push({
            kind: size === undefined ? 'missing' : 'corrupt',
            ...range,
            problem: `the shared object ${problem}`,
          })
        }
      }
      yield { topic, partition, findings }
    }
  }
}
