/**
 * The StreamsGroupHeartbeat response: the member's tasks, the statuses that explain why tasks are not assigned, and the
 * query endpoints of other instances.
 */

import type { MetadataImage } from '@ottla/metadata'
import { errorCode } from '@ottla/protocol'
import { type ConfiguredTopology, STATUS, type Status } from './configured-topology.ts'
import { type StreamsContext, settingsOf } from './streams-group-context.ts'
import type { StreamsGroupDraft } from './streams-group-draft.ts'
import type { StreamsHeartbeatReply, StreamsRequest } from './streams-heartbeat-request.ts'
import { isSameEndpoint, type StreamsMember } from './streams-member.ts'
import { areSameTasks, type TaskIds, type Tasks, taskLists, unionOf } from './tasks.ts'
import type { Topology } from './topology.ts'

/**
 * The heartbeat interval for a member that is waiting for its tasks, in ms. In a large group, this interval is raised
 * so that it causes at most 1,000 heartbeats per second.
 */
const WAITING_INTERVAL_MS = 500
/** The first version that supports the status code for missing client tags. */
const CLIENT_TAGS_VERSION = 1

/** The contents of a heartbeat, together with the state before the heartbeat was applied. */
export interface ReceivedHeartbeat {
  readonly request: StreamsRequest
  readonly before: StreamsMember
  /** The member with the metadata from the request, but still with its previous tasks. */
  readonly reported: StreamsMember
  readonly topology: Topology
  readonly configured: ConfiguredTopology
  /** The tasks that the member reports as owned, or null if the request omits them. */
  readonly owned: Tasks | null
  /**
   * False if the member sends its previous epoch, or if the request is a stale duplicate. In that case the member has
   * not yet received the response with its current epoch, and its tasks do not change until it sends that epoch.
   */
  readonly isUpToDate: boolean
}

interface ReplyInputs {
  readonly received: ReceivedHeartbeat
  readonly member: StreamsMember
  readonly apiVersion: number
}

export function replyTo(context: StreamsContext, draft: StreamsGroupDraft, inputs: ReplyInputs): StreamsHeartbeatReply {
  const { received, member } = inputs
  const { before, request, configured, owned, isUpToDate } = received
  const { heartbeatIntervalMs: usualMs, taskOffsetIntervalMs, acceptableRecoveryLag } = settingsOf(context)
  const isWaiting =
    context.soft.isDelayed ||
    member.state === 'unreleased' ||
    configured.problem?.statusCode === STATUS.missingInternalTopics
  const waitingMs = Math.min(usualMs, Math.max(WAITING_INTERVAL_MS, context.state.members.size))
  const haveTasksChanged = !areSameTasks(member.assigned, before.assigned)
  // Resend the assignment if the member reports different tasks, because the response that revoked them may have been
  // lost. Kafka sends a change only once, and then removes the member for not acknowledging the change.
  const hasOthers = owned !== null && !areSameTasks(owned, member.assigned)
  const sendsTasks = request.memberEpoch === 0 || !isUpToDate || haveTasksChanged || hasOthers
  return {
    errorCode: errorCode('NONE'),
    memberId: member.memberId,
    memberEpoch: member.epoch,
    heartbeatIntervalMs: isWaiting ? waitingMs : usualMs,
    taskOffsetIntervalMs,
    acceptableRecoveryLag,
    status: statusesOf(context, inputs),
    ...(sendsTasks ? taskLists(member.assigned) : {}),
    ...endpoints(context, draft, { ...inputs, haveTasksChanged }),
  }
}

function statusesOf(context: StreamsContext, { received, member, apiVersion }: ReplyInputs): Status[] {
  const { topology, configured } = received
  const { isDelayed, shutdownBy } = context.soft
  const statuses: Status[] = []
  const addStatus = (statusCode: number, statusDetail: string): void => void statuses.push({ statusCode, statusDetail })
  if (member.topologyEpoch < topology.epoch) {
    const detail = `The member's topology epoch ${member.topologyEpoch} is behind the group's topology epoch ${topology.epoch}.`
    addStatus(STATUS.staleTopology, detail)
  }
  if (isDelayed) {
    addStatus(STATUS.assignmentDelayed, 'Assignment delayed due to the configured initial rebalance delay.')
  }
  if (configured.problem !== null) statuses.push(configured.problem)
  if (shutdownBy !== null) {
    const detail = `Streams group member ${shutdownBy} encountered a fatal error and requested a shutdown for the entire application.`
    addStatus(STATUS.shutdownApplication, detail)
  }
  const keys = new Set(member.clientTags.map(({ key }) => key))
  const missing = settingsOf(context).rackAwareTags.filter((tag) => !keys.has(tag))
  if (apiVersion >= CLIENT_TAGS_VERSION && missing.length > 0) {
    const detail = `Missing required client tags for rack-aware standby assignment: [${missing.join(', ')}]. Configure them via 'client.tag.<tagKey>' in your Streams config.`
    addStatus(STATUS.missingClientTags, detail)
  }
  return statuses
}

/** Returns the interactive query endpoints, but only if they have changed since the endpoint epoch in the request. */
function endpoints(
  { soft, environment }: StreamsContext,
  draft: StreamsGroupDraft,
  { received, member, haveTasksChanged }: ReplyInputs & { readonly haveTasksChanged: boolean },
) {
  const { before, configured, request } = received
  const hasMoved = !isSameEndpoint(before.userEndpoint, member.userEndpoint)
  if (hasMoved || (haveTasksChanged && member.userEndpoint !== null)) soft.endpointEpoch++
  const endpointInformationEpoch = soft.endpointEpoch
  if (request.endpointInformationEpoch === endpointInformationEpoch) return { endpointInformationEpoch }
  const partitionsByUserEndpoint = partitionsByEndpoint(draft.members(), configured, environment.image())
  return { endpointInformationEpoch, partitionsByUserEndpoint }
}

type Endpoints = NonNullable<StreamsHeartbeatReply['partitionsByUserEndpoint']>
type Partitions = Endpoints[number]['activePartitions']

/**
 * Lists the partitions whose state each instance hosts, so that the application can route an interactive query for a
 * key to the right instance. Members without an endpoint serve no queries.
 */
function partitionsByEndpoint(
  members: Iterable<StreamsMember>,
  configured: ConfiguredTopology,
  image: MetadataImage,
): Endpoints {
  return Array.from(members).flatMap(({ userEndpoint, assigned: { active, standby, warmup } }) =>
    userEndpoint === null
      ? []
      : {
          userEndpoint,
          activePartitions: partitionsOf(active, configured, image),
          standbyPartitions: partitionsOf(unionOf(standby, warmup), configured, image),
        },
  )
}

/**
 * Returns the topic partitions of the tasks. A topic of a subtopology may have fewer partitions than the subtopology
 * has tasks.
 */
function partitionsOf(
  tasks: TaskIds,
  { subtopologies }: ConfiguredTopology,
  { topicsByName }: MetadataImage,
): Partitions {
  return Array.from(tasks).flatMap(([subtopologyId, numbers]) =>
    (subtopologies.get(subtopologyId)?.sources ?? []).flatMap((topic) => {
      const count = topicsByName.get(topic)?.partitions.length ?? 0
      const partitions = [...numbers].filter((number) => number < count).sort((left, right) => left - right)
      return partitions.length === 0 ? [] : [{ topic, partitions }]
    }),
  )
}
