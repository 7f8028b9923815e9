/**
 * Reads committed offsets without changing the cluster. The first lookup of a coordinator makes the brokers create its
 * internal topic, with the replicas and settings of that moment, so whatever only looks first asks whether there is
 * anything to find.
 */
import type { Client } from '../client.ts'
import { listGroupOffsets } from './group-offsets.ts'
import { listGroups } from './groups.ts'
import { describeTopics } from './topics.ts'

const OFFSETS_TOPIC = '__consumer_offsets'

/** Other implementations of Kafka's protocol have groups without the topic, so the list decides. */
export async function hasNoGroups(client: Client, signal: AbortSignal): Promise<boolean> {
  return (await lacksTopic(client, OFFSETS_TOPIC, signal)) && (await listGroups(client, { signal })).length === 0
}

export async function committedOffsets(client: Client, groupId: string, signal: AbortSignal) {
  return (await hasNoGroups(client, signal)) ? [] : await listGroupOffsets(client, groupId, { signal })
}

export async function lacksTopic(client: Client, name: string, signal: AbortSignal): Promise<boolean> {
  const [topic] = await describeTopics(client, [name], { signal })
  return topic?.error?.error === 'UNKNOWN_TOPIC_OR_PARTITION'
}
