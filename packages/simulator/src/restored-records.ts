/**
 * Materializes the records of diskless topics in the logs of stopped brokers, so that the checkers can read them like
 * ordinary records. Resolves the references in each log, and prepends the records that exist only in tiered storage.
 */
import { assert } from '@ottla/base'
import type { MemoryDisk } from '@ottla/base/disk'
import { hasFailed, type ObjectStore } from '@ottla/base/objects'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import { isReference, locationOf, objectKey, restorePart } from '@ottla/storage'
import type { StoredManifest } from '@ottla/storage/remote'
import { partitionDirectory, replicaLog } from './checkers/replica-logs.ts'
import type { SimulatedCluster } from './cluster.ts'
import { holders } from './final-checks.ts'
import { storedManifest } from './testing/tiered-fixture.ts'
import { nameOf, type TopicPartition } from './workloads/workload.ts'

const LOG_SUFFIX = '.log'
const OBJECT_BYTES_MAX = 2 ** 30

/** Returns the anomalies: records that no object contains. */
export async function restoreRecords(
  cluster: SimulatedCluster,
  topicPartitions: readonly TopicPartition[],
): Promise<string[]> {
  const wrong: string[] = []
  for (const topicPartition of topicPartitions) {
    const copied = await copiedBatches(cluster, topicPartition)
    for (const id of holders(cluster, topicPartition))
      wrong.push(...(await restoreLog(cluster, { id, topicPartition, copied })))
  }
  return wrong
}

async function restoreLog(
  cluster: SimulatedCluster,
  {
    id,
    topicPartition,
    copied,
  }: { readonly id: number; readonly topicPartition: TopicPartition; readonly copied: ReadonlyMap<number, Buffer> },
): Promise<string[]> {
  const disk = cluster.disk(id)
  const own = [...batchesIn(replicaLog(disk, id, topicPartition).bytes)]
  const startOffset = own[0] === undefined ? firstOffset(disk, topicPartition) : batchBaseOffset(own[0], 0)
  const batches = [...copied].filter(([offset]) => offset < startOffset).map(([, batch]) => batch)
  const lost: number[] = []
  for (const batch of own) {
    const offset = batchBaseOffset(batch, 0)
    const records = isReference(batch, 0) ? await referred(cluster, batch) : batch
    const restored = records ?? copied.get(offset)
    if (restored === undefined) lost.push(offset)
    else batches.push(restored)
  }
  replaceLog(disk, topicPartition, Buffer.concat(batches))
  return lost.length === 0
    ? []
    : [`lost: ${nameOf(topicPartition)} on ${id}: no object has the records at ${lost.join(', ')}`]
}

/**
 * Returns the batches that the reference points to, or null if the object was deleted because the records are in tiered
 * storage.
 */
async function referred(cluster: SimulatedCluster, reference: Buffer): Promise<Buffer | null> {
  const { object, position, size } = locationOf(reference, 0)
  const content = await contentOf(cluster.objects, objectKey(cluster.image.clusterId, object))
  if (content === null) return null
  const batch = Buffer.from(content.subarray(position, position + size))
  restorePart(batch, 0, reference)
  return batch
}

/** Returns the batches in tiered storage, by offset. */
async function copiedBatches(
  cluster: SimulatedCluster,
  topicPartition: TopicPartition,
): Promise<ReadonlyMap<number, Buffer>> {
  const { clusterId, topicsByName } = cluster.image
  const keyOf = (name: string): string =>
    `${clusterId}/${topicsByName.get(topicPartition.topic)!.id}/${topicPartition.partition}/${name}`
  const stored: StoredManifest | null = await storedManifest(cluster, keyOf)
  const batches = new Map<number, Buffer>()
  for (const { name, sizes, endOffset } of stored?.manifest.segments ?? []) {
    const content = await contentOf(cluster.objects, keyOf(name))
    assert(content !== null, `The manifest lists ${name}, so the object store must contain it`)
    for (const batch of batchesIn(content.subarray(0, sizes.log))) {
      const offset = batchBaseOffset(batch, 0)
      if (offset < endOffset && !batches.has(offset)) batches.set(offset, Buffer.from(batch))
    }
  }
  return batches
}

async function contentOf(objects: ObjectStore, key: string): Promise<Buffer | null> {
  try {
    return (await objects.get(key, { position: 0, bytesMax: OBJECT_BYTES_MAX })).content
  } catch (error) {
    if (hasFailed(error, 'absent')) return null
    throw error
  }
}

/**
 * Returns the base offset from the first segment's file name, because an empty log has no batch that could provide it.
 */
function firstOffset(disk: MemoryDisk, topicPartition: TopicPartition): number {
  const [name = '0'] = logNames(disk, topicPartition)
  return Number(name.replace(LOG_SUFFIX, ''))
}

function replaceLog(disk: MemoryDisk, topicPartition: TopicPartition, bytes: Buffer): void {
  const directory = partitionDirectory(disk, topicPartition)
  if (directory === undefined) return
  for (const name of logNames(disk, topicPartition)) disk.remove(`${directory}/${name}`)
  disk.replaceFile(`${directory}/${'0'.padStart(20, '0')}${LOG_SUFFIX}`, bytes)
}

function logNames(disk: MemoryDisk, topicPartition: TopicPartition): string[] {
  const directory = partitionDirectory(disk, topicPartition)
  const names = directory === undefined ? [] : disk.list(directory).map(({ name }) => name)
  return names.filter((name) => name.endsWith(LOG_SUFFIX)).toSorted()
}
