/**
 * The heartbeats of heartbeats.ts in both protocols with which a coordinator gives partitions out: that of consumers (KIP-848), and that of
 * Kafka Streams (KIP-1071), where each partition is a task. What a member has is named by a topic's id, or a part of the topology, and a
 * number.
 */
import type { Coordinator } from '@ottla/client'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'

export interface Heartbeat {
  readonly memberId: string
  readonly memberEpoch: number
  readonly topics: readonly string[]
  /** What the member has. */
  readonly owned: Iterable<string>
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export interface HeartbeatAnswer {
  readonly errorCode: number
  readonly memberEpoch: number
  /** What the member is to have. Null if that has not changed. */
  readonly assigned: readonly string[] | null
}

export type HeartbeatProtocol = 'consumer' | 'streams'

/** Beyond any of a run: nobody is thrown out for being slow. */
const REBALANCE_TIMEOUT_MS = 300_000
const JOIN_EPOCH = 0

export const HEARTBEAT_PROTOCOLS: Readonly<
  Record<HeartbeatProtocol, (coordinator: Coordinator, heartbeat: Heartbeat) => Promise<HeartbeatAnswer>>
> = { consumer: beatAsConsumer, streams: beatAsStreams }

async function beatAsConsumer(
  coordinator: Coordinator,
  { memberId, memberEpoch, topics, owned, ...bounds }: Heartbeat,
): Promise<HeartbeatAnswer> {
  const topicPartitions = grouped(owned).map(([topicId, partitions]) => ({ topicId, partitions }))
  const answer = await coordinator.once({
    api: ConsumerGroupHeartbeat,
    request: {
      groupId: coordinator.key,
      memberId,
      memberEpoch,
      topicPartitions,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
      subscribedTopicNames: [...topics],
    },
    codes: ({ errorCode }) => [errorCode],
    ...bounds,
  })
  const assigned = answer.assignment?.topicPartitions.map(({ topicId, partitions }) => named(topicId, partitions))
  return { ...answer, assigned: assigned?.flat() ?? null }
}

async function beatAsStreams(
  coordinator: Coordinator,
  { memberId, memberEpoch, topics, owned, ...bounds }: Heartbeat,
): Promise<HeartbeatAnswer> {
  const isNew = memberEpoch === JOIN_EPOCH
  const activeTasks = grouped(isNew ? [] : owned).map(([subtopologyId, partitions]) => ({ subtopologyId, partitions }))
  const answer = await coordinator.once({
    api: StreamsGroupHeartbeat,
    request: {
      groupId: coordinator.key,
      memberId,
      memberEpoch,
      endpointInformationEpoch: 0,
      ...{ activeTasks, standbyTasks: [], warmupTasks: [] },
      ...(isNew ? { topology: topologyOf(topics), rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS, processId: memberId } : {}),
    },
    codes: ({ errorCode }) => [errorCode],
    ...bounds,
  })
  const assigned = answer.activeTasks?.map(({ subtopologyId, partitions }) => named(subtopologyId, partitions))
  return { ...answer, assigned: assigned?.flat() ?? null }
}

/** Each topic is read by itself, so it has as many tasks as partitions. */
function topologyOf(topics: readonly string[]) {
  const none = {
    ...{ sourceTopicRegex: [], stateChangelogTopics: [], repartitionSinkTopics: [] },
    ...{ repartitionSourceTopics: [], copartitionGroups: [] },
  }
  return { epoch: 0, subtopologies: topics.map((topic) => ({ ...none, subtopologyId: topic, sourceTopics: [topic] })) }
}

function named(group: string, partitions: readonly number[]): string[] {
  return partitions.map((partition) => `${group} ${partition}`)
}

function grouped(owned: Iterable<string>): [string, number[]][] {
  const groups = Map.groupBy(owned, (name) => name.split(' ')[0]!)
  return Array.from(groups, ([group, names]) => [group, names.map((name) => Number(name.split(' ')[1]))])
}
