/**
 * Finds out whether a list may be incomplete. Brokers omit what the caller may not describe, and what has no
 * coordinator, without an error.
 */
import { withTimeout } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import {
  type ClusterDescription,
  describeCluster,
  describeTopics,
  type LogDirectory,
  listTopics,
  type TopicDescription,
} from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { type KnownPermissions, onTopic } from '../access/known-permissions.ts'
import { checkPermissions } from '../access/permissions.ts'
import { logDirectories, RESPONSE_MS_MAX } from './log-directories.ts'

interface Asker {
  readonly client: Client
  readonly memory: { readonly permissions: KnownPermissions }
}

/** The number of unlisted topics that are checked. The others may just have been created or deleted. */
const UNLISTED_CHECKED_MAX = 10
const TOPICS = { groups: '__consumer_offsets', transactions: '__transaction_state' }
const BOUND = { timeoutMs: RESPONSE_MS_MAX }

/**
 * Whether there may be topics that the caller may not describe. The disks show that. If they cannot be read, Describe on
 * all topics counts as seeing all, although a rule may deny single ones. Never rejects.
 */
export async function mayOmitTopics({ client, memory: { permissions } }: Asker): Promise<boolean> {
  const seesDisks = await permissions.allowsOnCluster(client, 'describe')
  if (permissions.isUnrestricted) return false
  const lacksSome = !(await permissions.allows(client, onTopic('describe', '*')))
  if (!seesDisks) return lacksSome
  const readDisks = async (): Promise<boolean> => {
    const [topics, { items: directories, unread }] = await Promise.all([
      listTopics(client, BOUND),
      logDirectories(client, [...client.connections.brokers.keys()]),
    ])
    return (lacksSome && unread.length > 0) || (await hasHiddenTopics(client, { topics, directories }))
  }
  // A broker that cannot be reached must not hold up the command.
  const isShown = await withTimeout(readDisks, { ...BOUND, timers: client.ports.timers }).catch(() => undefined)
  return isShown ?? lacksSome
}

/** The log directories also list the topics that the caller may not describe. */
export async function hasHiddenTopics(
  client: Client,
  {
    topics,
    directories,
  }: { readonly topics: readonly TopicDescription[]; readonly directories: readonly LogDirectory[] },
): Promise<boolean> {
  const stored = new Set(directories.flatMap(({ replicas }) => replicas.map(({ topic }) => topic)))
  const unlisted = [...stored.difference(new Set(topics.map(({ name }) => name)))].slice(0, UNLISTED_CHECKED_MAX)
  const checks = unlisted.map((name) => onTopic('describe', name))
  return (await checkPermissions(client, checks)).some((isAllowed) => isAllowed !== true)
}

/**
 * Whether a list of groups or transactions may lack those of an offline partition of their internal topic. A caller who
 * may not describe that topic can only see whether a broker is down. Never rejects.
 */
export async function mayOmitCoordinators({ client, memory }: Asker, listed: keyof typeof TOPICS): Promise<boolean> {
  const topic = TOPICS[listed]
  try {
    if (await memory.permissions.allows(client, onTopic('describe', topic))) {
      const [described] = await describeTopics(client, [topic], BOUND)
      if (described!.error?.error !== 'TOPIC_AUTHORIZATION_FAILED')
        return described!.partitions.some(({ leader }) => leader < 0)
    }
    const { brokers } = await withStoppedBrokers(client, BOUND)
    return brokers.some(({ isFenced }) => isFenced === true)
  } catch {
    return true
  }
}

/** Kafka before 4.0 lists only the running brokers. */
export async function withStoppedBrokers(
  client: Client,
  bound: { readonly timeoutMs: number; readonly signal?: AbortSignal },
): Promise<ClusterDescription> {
  try {
    return await describeCluster(client, { ...bound, includeFenced: true })
  } catch (error) {
    if (!(error instanceof UnsupportedVersionError)) throw error
    return await describeCluster(client, bound)
  }
}
