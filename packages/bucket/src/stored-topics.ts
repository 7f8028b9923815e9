/** Lists the clusters and topics in an object store. */
import { foldersIn, OWNER_PREFIX, readDescriptor, type TopicDescriptor } from '@ottla/storage/remote'
import type { BucketAccess } from './access.ts'

export interface StoredTopic {
  readonly clusterId: string
  readonly topicId: string
  /**
   * The state in the topic descriptor, or one of:
   * - `replaced`: a later topic has the same name;
   * - `unnamed`: the topic has no descriptor, as with earlier releases;
   * - `corrupt`: the descriptor cannot be parsed.
   */
  readonly state: TopicDescriptor['state'] | 'replaced' | 'unnamed' | 'corrupt'
  readonly descriptor: TopicDescriptor | null
}

const SHARED_FOLDERS = ['diskless', 'diskless-deleted']
const TOPIC_ID = /^[\w-]{22}$/

export async function listClusters(access: BucketAccess): Promise<string[]> {
  const clusterIds: string[] = []
  for await (const folder of foldersIn(access.store, '')) {
    if (SHARED_FOLDERS.includes(folder)) continue
    const { done } = await topicIdsOf(access, folder).next()
    if (done !== true) clusterIds.push(folder)
  }
  return clusterIds
}

/**
 * Whether the cluster's brokers use this store as their `object.store`. This is detected by the owner object that they
 * write within seconds of startup.
 */
export async function isUsedBy({ store, signal }: BucketAccess, clusterId: string): Promise<boolean> {
  const key = OWNER_PREFIX + clusterId
  return (await store.list(key, { signal })).some((one) => one.key === key)
}

export async function* topicIdsOf({ store, signal }: BucketAccess, clusterId: string): AsyncGenerator<string> {
  for await (const folder of foldersIn(store, `${clusterId}/`)) {
    signal.throwIfAborted()
    if (TOPIC_ID.test(folder)) yield folder
  }
}

/** Returns the cluster's topics, sorted by name. Topics without a name come last. */
export async function listTopics(access: BucketAccess, clusterId: string): Promise<StoredTopic[]> {
  const topics: StoredTopic[] = []
  for await (const topicId of topicIdsOf(access, clusterId)) {
    const found = await readDescriptor(access.store, `${clusterId}/${topicId}/`)
    const state = found === null ? 'unnamed' : (found.descriptor?.state ?? 'corrupt')
    topics.push({ clusterId, topicId, state, descriptor: found?.descriptor ?? null })
  }
  const oldestFirst = topics
    .filter(({ state }) => state === 'active')
    .sort((left, right) => left.descriptor!.writtenMs - right.descriptor!.writtenMs)
  const latest = new Set(new Map(oldestFirst.map((topic) => [topic.descriptor!.name, topic])).values())
  const sortKey = ({ descriptor, topicId }: StoredTopic): string => descriptor?.name ?? `~${topicId}`
  return topics
    .map(
      (topic): StoredTopic =>
        topic.state === 'active' && !latest.has(topic) ? { ...topic, state: 'replaced' } : topic,
    )
    .sort((left, right) => (sortKey(left) < sortKey(right) ? -1 : 1))
}
