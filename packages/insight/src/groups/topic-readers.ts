/**
 * Finds the groups that read a topic: those with offsets in it, those with a member that subscribes to it, and stopped
 * ones that have been waiting for it to be created. This is expensive, because it queries every group.
 */
import { inParallel } from '@ottla/base'
import { type Client, Coordinator, retryRequest } from '@ottla/client'
import {
  describeGroups,
  type GroupDescription,
  type GroupListing,
  type GroupPosition,
  hasError,
  listGroups,
  listShareOffsets,
} from '@ottla/client/admin'
import { awaits, fetchAllOnce, fetchStateOnce } from '@ottla/client/consumer'
import { isProgressGroup } from '@ottla/client/resend'
import { onGroup } from '../access/known-permissions.ts'
import type { UncheckedGroup } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'

/** The others, such as the workers of Kafka Connect, use a group only to elect a leader. */
const READING_PROTOCOLS = ['', 'consumer', 'share', 'streams']
const BOUND = { timeoutMs: GROUP_MS_MAX }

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

/** Each listed group that may read the topic is in one of the lists. Rejects if the groups cannot be listed. */
export async function readersOf(
  { client, memory }: GroupAccess,
  topic: string,
  options: { readonly signal?: AbortSignal } = {},
): Promise<{ readonly readers: TopicReader[]; readonly unchecked: UncheckedGroup[] }> {
  const all = await listGroups(client, { ...BOUND, ...options })
  const listed = all.filter((one) => READING_PROTOCOLS.includes(one.protocolType) && isApplication(one))
  const allowed = new Set(await memory.permissions.filter(client, listed, (one) => onGroup('describe', one.groupId)))
  const found = await inParallel(listed, async (listing) => {
    options.signal?.throwIfAborted()
    const outcome = allowed.has(listing) ? await readerOf(client, listing, topic).catch(reasonOf) : 'not-authorized'
    return typeof outcome === 'string' ? { group: listing.groupId, reason: outcome } : outcome
  })
  const some = found.filter((one) => one !== null)
  return { readers: some.filter((one) => 'listing' in one), unchecked: some.filter((one) => 'reason' in one) }
}

function reasonOf(error: unknown): UncheckedGroup['reason'] {
  return hasError(error, 'GROUP_AUTHORIZATION_FAILED') ? 'not-authorized' : 'unavailable'
}

/** Returns null if the group does not read the topic, and the reason if that is unknown. */
async function readerOf(client: Client, listing: GroupListing, topic: string) {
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
