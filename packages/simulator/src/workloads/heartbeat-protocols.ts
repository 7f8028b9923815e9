/**
 * The requests that heartbeats.ts sends in the two protocols with server-side assignment: consumer groups (KIP-848),
 * and streams groups (KIP-1071), where each partition is a task. An assigned item is identified by a topic id or
 * subtopology, and a partition number.
 */
import type { Coordinator } from '@ottla/client'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'

export interface Heartbeat {
  readonly memberId: string
  readonly memberEpoch: number
  readonly topics: readonly string[]
  /** The member's current assignment. */
  readonly owned: Iterable<string>
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export interface HeartbeatResult {
  readonly errorCode: number
  readonly memberEpoch: number
  /** The member's target assignment, or null if it is unchanged. */
  readonly assigned: readonly string[] | null
}

export type HeartbeatProtocol = 'consumer' | 'streams'

/** The timeout is longer than any run, so that no member is removed for being slow. */
const REBALANCE_TIMEOUT_MS = 300_000
const JOIN_GROUP_MEMBER_EPOCH = 0

export const HEARTBEAT_PROTOCOLS: Readonly<
  Record<HeartbeatProtocol, (coordinator: Coordinator, heartbeat: Heartbeat) => Promise<HeartbeatResult>>
> = { consumer: beatAsConsumer, streams: beatAsStreams }

async function beatAsConsumer(
  coordinator: Coordinator,
  { memberId, memberEpoch, topics, owned, ...bounds }: Heartbeat,
): Promise<HeartbeatResult> {
  const topicPartitions = grouped(owned).map(([topicId, partitions]) => ({ topicId, partitions }))
  const response = await coordinator.once({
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
  const assigned = response.assignment?.topicPartitions.map(({ topicId, partitions }) => named(topicId, partitions))
  return { ...response, assigned: assigned?.flat() ?? null }
}

async function beatAsStreams(
  coordinator: Coordinator,
  { memberId, memberEpoch, topics, owned, ...bounds }: Heartbeat,
): Promise<HeartbeatResult> {
  const isNew = memberEpoch === JOIN_GROUP_MEMBER_EPOCH
  const activeTasks = grouped(isNew ? [] : owned).map(([subtopologyId, partitions]) => ({ subtopologyId, partitions }))
  const response = await coordinator.once({
    api: StreamsGroupHeartbeat,
    request: {
      groupId: coordinator.key,
      memberId,
      memberEpoch,
      endpointInformationEpoch: 0,
      activeTasks,
      standbyTasks: [],
      warmupTasks: [],
      ...(isNew ? { topology: topologyOf(topics), rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS, processId: memberId } : {}),
    },
    codes: ({ errorCode }) => [errorCode],
    ...bounds,
  })
  const assigned = response.activeTasks?.map(({ subtopologyId, partitions }) => named(subtopologyId, partitions))
  return { ...response, assigned: assigned?.flat() ?? null }
}

/** Each topic has its own subtopology, with one task per partition. */
function topologyOf(topics: readonly string[]) {
  const none = {
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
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
