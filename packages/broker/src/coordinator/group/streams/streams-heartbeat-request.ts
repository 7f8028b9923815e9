/**
 * The types of StreamsGroupHeartbeat, and the request validation that does not depend on the group. The request handler
 * runs these checks, in the same order as Kafka.
 */

import { ProtocolError, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import type { CreateTopic } from '../../../cluster/commands/controller-client.ts'
import { LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts'
import type { Call } from '../group.ts'
import { NO_TASKS, type Tasks, tasksFromList } from './tasks.ts'
import { namedTopics } from './topology.ts'

export type StreamsRequest = RequestOf<typeof StreamsGroupHeartbeat>
export type StreamsHeartbeatReply = ResponseInputOf<typeof StreamsGroupHeartbeat>

/** The response, and the topics that the broker must create before the members can start processing. */
export interface StreamsHeartbeatOutcome {
  readonly reply: StreamsHeartbeatReply
  readonly missingTopics: readonly CreateTopic[]
}

export type StreamsHeartbeatCall = Call<StreamsRequest, StreamsHeartbeatOutcome>

type SentTopology = NonNullable<StreamsRequest['topology']>
type SentSubtopology = SentTopology['subtopologies'][number]

/**
 * The maximum number of topics in a topology. The log would reject the record of a larger topology. The limit also
 * bounds the work spent on such a request.
 */
const TOPICS_MAX = 10_000

export function heartbeatProblem(request: StreamsRequest): ProtocolError | null {
  const { topology } = request
  if (topology?.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0)) {
    return invalid('Regular expressions for source topics are not supported yet.')
  }
  const message = blankField(request) ?? wrongEpoch(request) ?? incompleteTasks(request)
  if (message !== null) return invalid(message)
  if (topology === null) return null
  return request.memberEpoch === 0
    ? topologyProblem(topology)
    : invalid('Topology can only be provided when (re-)joining.')
}

function invalid(message: string): ProtocolError {
  return new ProtocolError('INVALID_REQUEST', message)
}

function blankField({ memberId, groupId, instanceId, rackId }: StreamsRequest): string | null {
  const fields = { MemberId: memberId, GroupId: groupId, InstanceId: instanceId, RackId: rackId }
  const blank = Object.entries(fields).find(([, text]) => text !== null && text.trim() === '')
  return blank === undefined ? null : `${blank[0]} can't be empty.`
}

function wrongEpoch(request: StreamsRequest): string | null {
  const { memberEpoch, rebalanceTimeoutMs, instanceId, topology } = request
  if (memberEpoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return `MemberEpoch is ${memberEpoch}, but must be greater than or equal to -2.`
  if (memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH && instanceId === null) return "InstanceId can't be null."
  if (memberEpoch !== 0) return null
  if (rebalanceTimeoutMs === -1) return 'RebalanceTimeoutMs must be provided in first request.'
  for (const [field, tasks] of Object.entries(taskLists(request))) {
    if (tasks !== null && tasks.length > 0) return `${field} must be empty when (re-)joining.`
  }
  return topology === null ? 'Topology must be non-null when (re-)joining.' : null
}

function incompleteTasks(request: StreamsRequest): string | null {
  const lists = Object.values(taskLists(request))
  const isIncomplete = lists.includes(null) && lists.some((list) => list !== null)
  return isIncomplete ? 'If one task-type is non-null, all must be non-null.' : null
}

function taskLists({ activeTasks: ActiveTasks, standbyTasks: StandbyTasks, warmupTasks: WarmupTasks }: StreamsRequest) {
  return { ActiveTasks, StandbyTasks, WarmupTasks }
}

/** The tasks that the member reports as owned, or null if the request omits them. A joining member owns none. */
export function ownedTasks({ memberEpoch, activeTasks, standbyTasks, warmupTasks }: StreamsRequest): Tasks | null {
  if (memberEpoch === 0) return NO_TASKS
  if (activeTasks === null || standbyTasks === null || warmupTasks === null) return null
  return {
    active: tasksFromList(activeTasks),
    standby: tasksFromList(standbyTasks),
    warmup: tasksFromList(warmupTasks),
  }
}

/**
 * Validates the topology. Kafka checks only the changelog topics, and fails with UNKNOWN_SERVER_ERROR on other invalid
 * topologies.
 */
function topologyProblem(topology: SentTopology): ProtocolError | null {
  const { epoch, subtopologies } = topology
  if (epoch < 0) return invalid('Topology epoch must be non-negative.')
  const changelog = subtopologies
    .flatMap(({ stateChangelogTopics }) => stateChangelogTopics)
    .find(({ partitions }) => partitions !== 0)
  if (changelog !== undefined) {
    const message = `Changelog topic ${changelog.name} must have an undefined partition count, but it is set to ${changelog.partitions}.`
    return new ProtocolError('STREAMS_INVALID_TOPOLOGY', message)
  }
  if (new Set(subtopologies.map(({ subtopologyId }) => subtopologyId)).size < subtopologies.length) {
    return invalid('Subtopologies must have different ids.')
  }
  if (
    subtopologies.some(({ repartitionSourceTopics }) => repartitionSourceTopics.some((topic) => topic.partitions < 0))
  ) {
    return invalid('The partition count of a topic must not be negative.')
  }
  if (!subtopologies.every(hasValidGroups)) return invalid('CopartitionGroups must name topics of their subtopology.')
  if (namedTopics(topology).size <= TOPICS_MAX) return null
  return new ProtocolError('STREAMS_INVALID_TOPOLOGY', `A topology must not name more than ${TOPICS_MAX} topics.`)
}

function hasValidGroups({ copartitionGroups, sourceTopics, repartitionSourceTopics }: SentSubtopology): boolean {
  return copartitionGroups.every(
    (group) =>
      group.sourceTopics.every((at) => at >= 0 && at < sourceTopics.length) &&
      group.repartitionSourceTopics.every((at) => at >= 0 && at < repartitionSourceTopics.length),
  )
}

/** Whether the member epoch in the request indicates that the member is leaving the group. */
export function isLeaving({ memberEpoch }: StreamsRequest): boolean {
  return memberEpoch === LEAVE_GROUP_MEMBER_EPOCH || memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH
}
