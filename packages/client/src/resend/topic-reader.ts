/** Finds out whether a group reads a topic, and so would receive a record that is sent to it again. */
import type { GroupPosition } from '../admin/group-offsets.ts'
import { describeGroups, type GroupDescription, type GroupListing } from '../admin/groups.ts'
import { listShareOffsets } from '../admin/share-group-offsets.ts'
import type { Client } from '../client.ts'
import { awaits } from '../consumer/group/known-topics.ts'
import { fetchAllOnce, fetchStateOnce } from '../consumer/group/offset-requests.ts'
import { Coordinator } from '../coordinator.ts'
import { retryRequest } from '../retry.ts'
import { isProgressGroup } from './replay.ts'

/** The others, such as the workers of Kafka Connect, use a group only to elect a leader. */
const READING_PROTOCOLS = ['', 'consumer', 'share', 'streams']
const BOUND = { timeoutMs: 5_000 }

export interface TopicReader {
  readonly listing: GroupListing
  /** Null if the group is listed as empty. It has an error if the user may not describe another of the group's topics. */
  readonly description: GroupDescription | null
  /** In the topic. An offset is −1 if Ottla's client has stored only the group's start, in the metadata. */
  readonly offsets: readonly GroupPosition[]
  /** False if the group is stopped, or has left the topic. */
  readonly isRunning: boolean
}

/** False for a group that only stores the progress of a replay, and has never had a member. */
export function isApplication({ groupId, protocolType }: GroupListing): boolean {
  return protocolType !== '' || !isProgressGroup(groupId)
}

export function mayReadTopics(listing: GroupListing): boolean {
  return READING_PROTOCOLS.includes(listing.protocolType) && isApplication(listing)
}

/** Returns null if the group does not read the topic, and the reason if that is unknown. */
export async function readerOf(client: Client, listing: GroupListing, topic: string) {
  const all = await offsetsOf(client, listing)
  const offsets = all.filter((one) => one.topic === topic)
  const description = listing.state === 'Empty' ? null : (await describeGroups(client, [listing.groupId], BOUND))[0]!
  const { members = [], error = null } = description ?? {}
  if (error?.error === 'GROUP_ID_NOT_FOUND') return null
  if (error !== null && !error.error.endsWith('_AUTHORIZATION_FAILED')) throw error
  const subscribes = members.some(
    ({ assignment, subscription }) =>
      subscription?.topics.includes(topic) === true || assignment.some((one) => one.topic === topic),
  )
  // A classic group shows neither subscriptions nor assignments while it rebalances.
  const isOpaque =
    error !== null || (description?.type === 'classic' && members.some(({ subscription }) => !subscription))
  if (subscribes || offsets.length > 0) return { listing, description, offsets, isRunning: subscribes || isOpaque }
  if (description === null && (await isWaitingFor(client, listing, topic)))
    return { listing, description, offsets, isRunning: false }
  if (!isOpaque || all.length > 0) return null
  return error === null ? ('rebalancing' as const) : ('not-authorized' as const)
}

async function offsetsOf(client: Client, { groupId, protocolType }: GroupListing): Promise<GroupPosition[]> {
  const coordinator = new Coordinator(client, groupId)
  if (protocolType === 'share') return (await listShareOffsets(coordinator, BOUND)) ?? []
  return await retryRequest(client, () => fetchAllOnce(coordinator, { partitions: null, identity: null }), BOUND)
}

async function isWaitingFor(client: Client, { groupId, protocolType }: GroupListing, topic: string): Promise<boolean> {
  if (protocolType === 'share') return false
  const coordinator = new Coordinator(client, groupId)
  const fetch = () => fetchStateOnce(coordinator, { partitions: null, identity: null, storedOnly: true })
  return awaits(await retryRequest(client, fetch, BOUND), topic)
}
