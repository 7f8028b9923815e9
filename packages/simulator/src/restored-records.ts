/**
 * Materializes the records of diskless topics in the logs of stopped brokers, so that the checkers can read them like ordinary records.
 * Resolves the references in each log, and prepends the records that exist only in tiered storage.
 */
import { assert } from '@ottla/base'
import type { MemoryDisk } from '@ottla/base/disk'
import { hasFailed, type ObjectStore } from '@ottla/base/objects'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import { isReference, objectKey, placeOf, restorePart } from '@ottla/storage'
import type { StoredManifest } from '@ottla/storage/remote'
import { partitionDirectory, replicaLog } from './checkers/replica-logs.ts'
import type { SimulatedCluster } from './cluster.ts'
import { holders } from './final-checks.ts'
import { storedManifest } from './testing/tiered-fixture.ts'
import { nameOf, type TopicPartition } from './workloads/workload.ts'

const LOG_SUFFIX = '.log'
const OBJECT_BYTES_MAX = 2 ** 30

/** Returns the anomalies: records that no object contains. */
export async function restoreRecords(cluster: SimulatedCluster, places: readonly TopicPartition[]): Promise<string[]> {
  const wrong: string[] = []
  for (const place of places) {
    const copied = await copiedBatches(cluster, place)
    for (const id of holders(cluster, place)) wrong.push(...(await restoreLog(cluster, { id, place, copied })))
  }
  return wrong
}

async function restoreLog(
  cluster: SimulatedCluster,
  {
    id,
    place,
    copied,
  }: { readonly id: number; readonly place: TopicPartition; readonly copied: ReadonlyMap<number, Buffer> },
): Promise<string[]> {
  const disk = cluster.disk(id)
  const own = [...batchesIn(replicaLog(disk, id, place).bytes)]
  const startOffset = own[0] === undefined ? firstOffset(disk, place) : batchBaseOffset(own[0], 0)
  const batches = [...copied].filter(([offset]) => offset < startOffset).map(([, batch]) => batch)
  const lost: number[] = []
  for (const batch of own) {
    const offset = batchBaseOffset(batch, 0)
    const records = isReference(batch, 0) ? await referred(cluster, batch) : batch
    const restored = records ?? copied.get(offset)
    if (restored === undefined) lost.push(offset)
    else batches.push(restored)
  }
  replaceLog(disk, place, Buffer.concat(batches))
  return lost.length === 0 ? [] : [`lost: ${nameOf(place)} on ${id}: no object has the records at ${lost.join(', ')}`]
}

/** Returns the batches that the reference points to, or null if the object was deleted because the records are in tiered storage. */
async function referred(cluster: SimulatedCluster, reference: Buffer): Promise<Buffer | null> {
  const { object, position, size } = placeOf(reference, 0)
  const content = await contentOf(cluster.objects, objectKey(cluster.image.clusterId, object))
  if (content === null) return null
  const batch = Buffer.from(content.subarray(position, position + size))
  restorePart(batch, 0, reference)
  return batch
}

/** Returns the batches in tiered storage, by offset. */
async function copiedBatches(cluster: SimulatedCluster, place: TopicPartition): Promise<ReadonlyMap<number, Buffer>> {
  const { clusterId, topicsByName } = cluster.image
  const keyOf = (name: string): string => `${clusterId}/${topicsByName.get(place.topic)!.id}/${place.partition}/${name}`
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

/** Returns the base offset from the first segment's file name, because an empty log has no batch that could provide it. */
function firstOffset(disk: MemoryDisk, place: TopicPartition): number {
  const [name = '0'] = logNames(disk, place)
  return Number(name.replace(LOG_SUFFIX, ''))
}

function replaceLog(disk: MemoryDisk, place: TopicPartition, bytes: Buffer): void {
  const directory = partitionDirectory(disk, place)
  if (directory === undefined) return
  for (const name of logNames(disk, place)) disk.remove(`${directory}/${name}`)
  disk.replaceFile(`${directory}/${'0'.padStart(20, '0')}${LOG_SUFFIX}`, bytes)
}

function logNames(disk: MemoryDisk, place: TopicPartition): string[] {
  const directory = partitionDirectory(disk, place)
  const names = directory === undefined ? [] : disk.list(directory).map(({ name }) => name)
  return names.filter((name) => name.endsWith(LOG_SUFFIX)).toSorted()
}
