/** A cluster with one tiered topic, for tests. */

import { seededRandom } from '@ottla/base'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { DELETED_PREFIX } from '@ottla/storage'
import {
  DESCRIPTOR_NAME,
  MANIFEST_NAME,
  ManifestObjects,
  OWNER_PREFIX,
  type StoredManifest,
} from '@ottla/storage/remote'
import { type ClusterOptions, SimulatedCluster } from '../cluster.ts'
import { Bucket } from '../tiered/bucket.ts'

export const TOPIC = 't'
export const TOPIC_PARTITION = { topic: TOPIC, partition: 0 }
export const TIERED = {
  'remote.storage.enable': 'true',
  'internal.segment.bytes': '1000',
  'local.retention.bytes': '1',
}

export async function tieredFixture({
  replicas,
  configs = {},
  settings = {},
  ...options
}: Pick<ClusterOptions, 'brokers' | 'checksClocks'> & {
  replicas: number[]
  settings?: { readonly [name: string]: string }
  configs?: { readonly [name: string]: string }
}) {
  const cluster = await SimulatedCluster.start({
    ...options,
    seed: 'tiered',
    settings: { ...TIERED_BROKER, ...settings },
  })
  const client = await cluster.client()
  const topic = { name: TOPIC, assignments: [replicas], configs: { ...TIERED, ...configs } }
  await cluster.time.until(createTopics(client, [topic]))
  const producer = new Producer(client)
  let sent = 0
  const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  return {
    cluster,
    client,
    state,
    held: (id: number): Partition =>
      [...(cluster.serving(id)?.partitions() ?? [])].find(({ topicName }) => topicName === TOPIC)!,
    /** Produces `count` records. Each record fills more than half of a segment. */
    async put(count: number, name = ''): Promise<void> {
      for (let i = 0; i < count; i++) {
        const value = `${name}${sent++} `.padEnd(600, '.')
        await cluster.time.until(producer.send(TOPIC, { partition: 0, value }))
      }
    },
    async read(): Promise<string[]> {
      return (await cluster.time.until(readValues(client, TOPIC))).map((value) => value.split(' ')[0]!)
    },
    /** Runs `ottla bucket rebuild --skip-lost`. */
    rebuild: () => cluster.time.until(new Bucket(cluster).rebuild(cluster.image.topicsByName.get(TOPIC)!.id)),
    /** Waits until a restored cluster has asked for `ottla bucket claim`, and runs it. */
    async claim(): Promise<void> {
      await cluster.time.run(2000)
      await cluster.time.until(new Bucket(cluster).claim())
      await cluster.time.run(2000)
    },
    async objects(): Promise<number[]> {
      const keys = (await cluster.time.until(cluster.objects.list(''))).map(({ key }) => key.replace(/.*\//, ''))
      return keys.filter((name) => name.endsWith('.segment')).map((name) => Number(name.slice(0, 20)))
    },
    async [Symbol.asyncDispose]() {
      await cluster.time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await cluster.time.until(client[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

export function numbers(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${index}`)
}

function hasRecords(key: string): boolean {
  return !key.startsWith(DELETED_PREFIX) && !key.startsWith(OWNER_PREFIX) && !key.endsWith(DESCRIPTOR_NAME)
}

/**
 * Returns the manifest of the only partition in the object store, and the keys of all data objects. Null if there is no
 * manifest.
 */
export async function manifestIn({ objects, time }: SimulatedCluster): Promise<{
  readonly keys: readonly string[]
  readonly keyOf: (name: string) => string
  readonly stored: StoredManifest
  readonly manifests: ManifestObjects
} | null> {
  const keys: string[] = []
  for (let after = ''; ;) {
    const page = await time.until(objects.list('', { after }))
    if (page.length === 0) break
    keys.push(...page.map(({ key }) => key).filter(hasRecords))
    after = page.at(-1)!.key
  }
  const key = keys.find((one) => one.endsWith(`/${MANIFEST_NAME}`))
  if (key === undefined) return null
  const keyOf = (name: string): string => key.replace(MANIFEST_NAME, name)
  const manifests = manifestObjects({ objects, time }, keyOf)
  return { keys, keyOf, manifests, stored: (await time.until(manifests.read([])))! }
}

/** The manifest of the partition whose objects have these keys. Null if there is none. */
export function storedManifest(
  { objects, time }: Pick<SimulatedCluster, 'objects' | 'time'>,
  keyOf: (name: string) => string,
): Promise<StoredManifest | null> {
  return time.until(manifestObjects({ objects, time }, keyOf).read([]))
}

function manifestObjects(
  { objects, time }: Pick<SimulatedCluster, 'objects' | 'time'>,
  keyOf: (name: string) => string,
): ManifestObjects {
  const ports = { random: seededRandom('manifest'), timers: time, segmentsPerPage: () => Infinity }
  return new ManifestObjects({ store: objects, keyOf, ...ports })
}
