/**
 * Answers "who depends on this topic?" for every change that affects others: its groups, the stream applications among
 * them, and its recent clients. Whatever could not be read is reported, and never taken for absent.
 */
import { errorMessageOf, inParallel } from '@ottla/base'
import { listTopics } from '@ottla/client/admin'
import { CLUSTER } from '../access/acls.ts'
import { checkPermissions } from '../access/permissions.ts'
import { listClients, NOT_REPORTED } from '../clients/list-clients.ts'
import { mayOmitCoordinators, mayOmitTopics } from '../cluster/omissions.ts'
import type { ClientList, DependentGroup, UncheckedGroup } from '../views.ts'
import { GROUP_MS_MAX, type GroupAccess } from './group-lag.ts'
import { type Input, inputStateOf } from './input-state.ts'
import { readersOf, type TopicReader } from './topic-readers.ts'

/** How Ottla's client stores the start of a group that has not committed yet. */
const STORED_START = /^ottla-start-offset=(\d+)$/

export interface TopicDependents {
  /** Sorted by name. */
  readonly groups: readonly DependentGroup[]
  /** Unless this is empty, there may be more groups. */
  readonly unchecked: readonly UncheckedGroup[]
  /** By group and partition: the offset before which the group has nothing left to process. */
  readonly positions: ReadonlyMap<string, ReadonlyMap<number, number>>
  /** The recent producers and consumers, with or without a group, or the reason why they are unknown. */
  readonly clients: ClientList | { readonly unknown: string }
}

/** Changes nothing, and rejects only if the signal aborts. */
export async function dependentsOf(
  access: GroupAccess,
  topic: string,
  options: { readonly signal?: AbortSignal } = {},
): Promise<TopicDependents> {
  const { client } = access
  // Without this permission, the brokers omit groups from their lists without an error.
  const [seesAll] = await checkPermissions(client, [{ ...CLUSTER, operation: 'describe' }])
  const [found, clients] = await Promise.all([
    readersOf(access, topic, options).catch(() => null),
    seesAll === false ? { unknown: 'That needs Describe on the cluster' } : clientsOf(access, topic, options),
  ])
  const { readers = [], unchecked = [] } = found ?? {}
  if (seesAll === false) unchecked.push({ group: null, reason: 'not-authorized' })
  else if (seesAll === null || found === null || (await mayOmitCoordinators(access, 'groups')))
    unchecked.push({ group: null, reason: 'unavailable' })
  let topics: ReturnType<Input['topics']> | undefined
  const input = { topic, topics: () => (topics ??= topicsOf(access)) }
  const groups = await inParallel(readers, async (reader): Promise<DependentGroup> => {
    return { name: reader.listing.groupId, isRunning: reader.isRunning, ...(await inputStateOf(client, reader, input)) }
  })
  options.signal?.throwIfAborted()
  const positions = new Map(readers.map((reader) => [reader.listing.groupId, positionsOf(reader)]))
  return { groups, unchecked, positions, clients }
}

function positionsOf({ offsets }: TopicReader): Map<number, number> {
  const positions = offsets.map(({ partition, offset, metadata }) => {
    return [partition, offset >= 0 ? offset : Number(STORED_START.exec(metadata)?.[1] ?? -1)] as const
  })
  return new Map(positions.filter(([, offset]) => offset >= 0))
}

async function topicsOf(access: GroupAccess): ReturnType<Input['topics']> {
  const [listed, mayOmit] = await Promise.all([
    listTopics(access.client, { timeoutMs: GROUP_MS_MAX }),
    mayOmitTopics(access),
  ])
  return { listed, mayOmit }
}

async function clientsOf({ client }: GroupAccess, topic: string, options: { readonly signal?: AbortSignal }) {
  try {
    const found = await listClients(client, { topic, ...options })
    return found.isReported ? found : { unknown: NOT_REPORTED }
  } catch (error) {
    return { unknown: errorMessageOf(error) }
  }
}
