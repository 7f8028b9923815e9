/**
 * Reads groups and transactions without changing the cluster. The first lookup of a coordinator makes the brokers
 * create its internal topic, with the replicas and settings of that moment, so a command that only looks first asks
 * whether there is anything to find.
 */
import type { Client } from '@ottla/client'
import {
  describeGroups,
  describeTopics,
  type GroupDescription,
  listGroupOffsets,
  listGroups,
  listTransactions,
} from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'

export const TRANSACTIONS_TOPIC = '__transaction_state'
const OFFSETS_TOPIC = '__consumer_offsets'

/** Other implementations of Kafka's protocol have groups without the topic, so the list decides. */
export async function hasNoGroups(client: Client, signal: AbortSignal): Promise<boolean> {
  return (await lacksTopic(client, OFFSETS_TOPIC, signal)) && (await listGroups(client, { signal })).length === 0
}

export async function hasNoTransactions(client: Client, signal: AbortSignal): Promise<boolean> {
  return (
    (await lacksTopic(client, TRANSACTIONS_TOPIC, signal)) && (await listTransactions(client, { signal })).length === 0
  )
}

export async function describeGroup(client: Client, groupId: string, signal: AbortSignal): Promise<GroupDescription> {
  if (!(await hasNoGroups(client, signal))) return (await describeGroups(client, [groupId], { signal }))[0]!
  const error = new ProtocolError('GROUP_ID_NOT_FOUND', `Group "${groupId}" does not exist`)
  return { groupId, error, state: 'Dead', type: 'classic', assignor: '', epoch: -1, members: [] }
}

export async function committedOffsets(client: Client, groupId: string, signal: AbortSignal) {
  return (await hasNoGroups(client, signal)) ? [] : await listGroupOffsets(client, groupId, { signal })
}

async function lacksTopic(client: Client, name: string, signal: AbortSignal): Promise<boolean> {
  const [topic] = await describeTopics(client, [name], { signal })
  return topic?.error?.error === 'UNKNOWN_TOPIC_OR_PARTITION'
}
