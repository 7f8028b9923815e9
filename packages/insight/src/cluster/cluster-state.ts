/** Reads the state of a cluster: its brokers with their disks, its topics, and their problems. */

import { isRetriable } from '@ottla/client'
import {
  describeCluster,
  type LogDirectory,
  listTaskFailures,
  listTopics,
  type TopicDescription,
} from '@ottla/client/admin'
import type { Access } from '../cluster-memory.ts'
import type { BrokerSummary, Problem } from '../views.ts'
import { problemsOf } from './cluster-problems.ts'
import { logDirectories, RESPONSE_MS_MAX } from './log-directories.ts'

export interface ClusterState {
  readonly clusterId: string
  readonly controllerId: number | null
  readonly brokers: readonly BrokerSummary[]
  readonly topics: readonly TopicDescription[]
  /** The log directories. Empty if the caller is not authorized to describe them. */
  readonly directories: readonly LogDirectory[]
  /** The problems, the most severe first. */
  readonly problems: readonly Problem[]
}

export async function readCluster({ client, memory }: Access): Promise<ClusterState> {
  const [cluster, topics] = await Promise.all([
    soon((bound) => describeCluster(client, bound)),
    allTopics({ client, memory }),
  ])
  const nodeIds = cluster.brokers.map(({ nodeId }) => nodeId)
  const [{ directories, silent }, failures] = await Promise.all([
    logDirectories(client, nodeIds),
    listTaskFailures(client, { nodeIds, timeoutMs: RESPONSE_MS_MAX }),
  ])
  if (silent.length > 0) memory.expireSoon()
  const partitions = topics.flatMap((topic) => topic.partitions)
  const brokers = cluster.brokers.map(({ nodeId, host, port, rack }) =>
    summaryOf({ id: nodeId, address: `${host}:${port}`, rack }, partitions, directories),
  )
  return {
    clusterId: cluster.clusterId ?? '',
    controllerId: cluster.controllerId < 0 ? null : cluster.controllerId,
    brokers,
    topics,
    directories,
    problems: problemsOf({ topics, brokers, directories, silent, failures }),
  }
}

/** Returns all topics, including internal topics, sorted by name. */
export async function allTopics({ client, memory }: Access): Promise<TopicDescription[]> {
  return await memory.shared('topics', () => soon((bound) => listTopics(client, bound)))
}

/** Sends a request with a short timeout, and retries once, so that the client can fail over from an unresponsive broker. */
async function soon<T>(send: (bound: { readonly timeoutMs: number }) => Promise<T>): Promise<T> {
  const bound = { timeoutMs: RESPONSE_MS_MAX }
  try {
    return await send(bound)
  } catch (error) {
    if (!isRetriable(error)) throw error
    return await send(bound)
  }
}

function summaryOf(
  broker: Pick<BrokerSummary, 'id' | 'address' | 'rack'>,
  partitions: TopicDescription['partitions'],
  directories: readonly LogDirectory[],
): BrokerSummary {
  const own = directories.filter(({ nodeId }) => nodeId === broker.id)
  const failed = own.find(({ error }) => error !== null)
  return {
    ...broker,
    leaders: partitions.filter(({ leader }) => leader === broker.id).length,
    replicas: partitions.filter(({ replicas }) => replicas.includes(broker.id)).length,
    logBytes:
      own.length === 0 ? null : own.flatMap(({ replicas }) => replicas).reduce((sum, one) => sum + one.sizeBytes, 0),
    disks: own
      .filter(({ totalBytes }) => totalBytes >= 0)
      .map(({ path, usableBytes: freeBytes, totalBytes }) => ({ path, freeBytes, totalBytes })),
    problem: failed?.error?.message ?? null,
  }
}
