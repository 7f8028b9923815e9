/**
 * Asks each broker about itself. A slow broker does not block the results of the others, and one that cannot be queried
 * is named.
 */

import { errorMessageOf } from '@ottla/base'
import { type Client, isRetriable } from '@ottla/client'
import { adminRequest, describeLogDirs, type LogDirectory, type TaskFailure } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { ProtocolError } from '@ottla/protocol'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { DescribeTaskFailures } from '@ottla/protocol/apis/10010-describe-task-failures.ts'
import { DescribeElections } from '@ottla/protocol/apis/10014-describe-elections.ts'
import type { ElectionOutlook } from './leaderless-advice.ts'

/** The timeout is short because an unhealthy broker must be reported promptly. */
export const RESPONSE_MS_MAX = 2_000

export interface UnreadBroker {
  readonly nodeId: number
  /** Why it could not be queried, or null if it has not responded. */
  readonly reason: string | null
}

export interface Responses<Item> {
  /** Lacks the items of the unread brokers, and of those that deny the request or do not know it. */
  readonly items: readonly Item[]
  readonly unread: readonly UnreadBroker[]
}

export function logDirectories(
  client: Client,
  nodeIds: readonly number[],
  topics: { topics?: readonly { readonly topic: string; readonly partitions: readonly number[] }[] } = {},
): Promise<Responses<LogDirectory>> {
  return askEach(nodeIds, (nodeId) =>
    describeLogDirs(client, { nodeIds: [nodeId], timeoutMs: RESPONSE_MS_MAX, ...topics }),
  )
}

export function taskFailures(client: Client, nodeIds: readonly number[]): Promise<Responses<TaskFailure>> {
  return askEach(nodeIds, async (nodeId) => {
    const call = { api: DescribeTaskFailures, request: {}, reads: true, nodeId }
    const { failures } = await adminRequest(client, call, { timeoutMs: RESPONSE_MS_MAX })
    return failures.map((failure) => ({ nodeId, ...failure }))
  })
}

/** Only the controller lists partitions. */
export function electionOutlooks(client: Client, nodeIds: readonly number[]): Promise<Responses<ElectionOutlook>> {
  return askEach(nodeIds, async (nodeId) => {
    const call = { api: DescribeElections, request: {}, reads: true, nodeId }
    return [...(await adminRequest(client, call, { timeoutMs: RESPONSE_MS_MAX })).partitions]
  })
}

/**
 * For a user who may not describe the log directories: finds the unread brokers with a request that needs no
 * permission.
 */
export function probeBrokers(client: Client, nodeIds: readonly number[]): Promise<Responses<never>> {
  return askEach(nodeIds, async (nodeId) => {
    const call = { api: DescribeCluster, request: { includeClusterAuthorizedOperations: false }, reads: true, nodeId }
    await adminRequest(client, call, { timeoutMs: RESPONSE_MS_MAX })
    return []
  })
}

async function askEach<Item>(
  nodeIds: readonly number[],
  ask: (nodeId: number) => Promise<Item[]>,
): Promise<Responses<Item>> {
  const unread: UnreadBroker[] = []
  const requests = nodeIds.map(async (nodeId) => {
    try {
      return await ask(nodeId)
    } catch (error) {
      const isDenied = error instanceof ProtocolError && error.error === 'CLUSTER_AUTHORIZATION_FAILED'
      if (!isDenied && !(error instanceof UnsupportedVersionError))
        unread.push({ nodeId, reason: isRetriable(error) ? null : errorMessageOf(error) })
      return []
    }
  })
  return { items: (await Promise.all(requests)).flat(), unread: unread.toSorted((a, b) => a.nodeId - b.nodeId) }
}
