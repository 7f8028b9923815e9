/** The lines of `kafka-topics.sh --describe` for one topic. */
import type { Client } from '@ottla/client'
import {
  adminRequest,
  describeConfigs,
  errorOf,
  listPartitionReassignments,
  type RunningReassignment,
} from '@ottla/client/admin'
import { ProtocolError, type ResponseOf } from '@ottla/protocol'
import { DescribeTopicPartitions } from '@ottla/protocol/apis/75-describe-topic-partitions.ts'
import { throwFirst } from '../exit-codes.ts'

export const DESCRIBE_FILTERS = [
  'topics-with-overrides',
  'under-replicated-partitions',
  'unavailable-partitions',
  'under-min-isr-partitions',
  'at-min-isr-partitions',
] as const

type Filter = (typeof DESCRIBE_FILTERS)[number]
type Response = ResponseOf<typeof DescribeTopicPartitions>
type Partition = Response['topics'][number]['partitions'][number]

export async function topicLines(
  client: Client,
  name: string,
  { filters, signal }: { readonly filters: readonly Filter[]; readonly signal: AbortSignal },
): Promise<string[]> {
  const { topicId, partitions } = await describePartitions(client, name, signal)
  const { entries, error } = (await describeConfigs(client, [{ type: 'topic', name }], { signal }))[0]!
  throwFirst([error])
  const moves = await reassignmentsOf(client, name, signal)
  const isrMin = Number(entries.find((entry) => entry.name === 'min.insync.replicas')?.value)
  const factorOf = ({ replicaNodes, partitionIndex }: Partition): number =>
    replicaNodes.length - (moves.get(partitionIndex)?.adding.length ?? 0)
  const tests: Record<Filter, (partition: Partition) => boolean> = {
    'topics-with-overrides': () => false,
    'under-replicated-partitions': (partition) => partition.isrNodes.length < factorOf(partition),
    'unavailable-partitions': ({ leaderId }) => leaderId < 0,
    'under-min-isr-partitions': ({ leaderId, isrNodes }) => leaderId < 0 || isrNodes.length < isrMin,
    'at-min-isr-partitions': ({ isrNodes }) => isrNodes.length === isrMin,
  }
  const overrides = entries.flatMap((entry) => (entry.source === 'default' ? [] : [`${entry.name}=${entry.value}`]))
  const summary = `Topic: ${name}\tTopicId: ${topicId}\tPartitionCount: ${partitions.length}\tReplicationFactor: ${factorOf(partitions[0]!)}\tConfigs: ${overrides}`
  const hasSummary = filters.length === 0 || (filters.includes('topics-with-overrides') && overrides.length > 0)
  const shown = partitions.filter((one) => filters.length === 0 || filters.some((filter) => tests[filter](one)))
  const lines = shown.map((one) => `\tTopic: ${name}\t${partitionText(one, moves.get(one.partitionIndex))}`)
  return hasSummary ? [summary, ...lines] : lines
}

function partitionText(partition: Partition, move: RunningReassignment | undefined): string {
  return [
    `Partition: ${partition.partitionIndex}`,
    `Leader: ${partition.leaderId < 0 ? 'none' : partition.leaderId}`,
    `Replicas: ${partition.replicaNodes}`,
    `Isr: ${partition.isrNodes}`,
    ...(move === undefined ? [] : [`Adding Replicas: ${move.adding}`, `Removing Replicas: ${move.removing}`]),
    `Elr: ${partition.eligibleLeaderReplicas ?? 'N/A'}`,
    `LastKnownElr: ${partition.lastKnownElr ?? 'N/A'}`,
  ].join('\t')
}

/** Metadata, which the Admin API reads, lacks the eligible leader replicas. */
async function describePartitions(client: Client, name: string, signal: AbortSignal) {
  const partitions: Partition[] = []
  for (let cursor: Response['nextCursor'] = null; ;) {
    const request = { topics: [{ name }], cursor }
    const page: Response = await adminRequest(
      client,
      { api: DescribeTopicPartitions, request, reads: true },
      { signal },
    )
    const topic = page.topics[0]!
    throwFirst([errorOf(`describe topic "${name}"`, topic.errorCode)])
    partitions.push(...topic.partitions)
    cursor = page.nextCursor
    if (cursor === null) return { topicId: topic.topicId, partitions }
  }
}

/** As in Kafka, a user who may not describe the cluster sees no reassignments. */
async function reassignmentsOf(client: Client, name: string, signal: AbortSignal) {
  const all = await listPartitionReassignments(client, { signal }).catch((error) => {
    if (error instanceof ProtocolError && error.error === 'CLUSTER_AUTHORIZATION_FAILED') return []
    throw error
  })
  return new Map(all.filter(({ topic }) => topic === name).map((move) => [move.partition, move]))
}
