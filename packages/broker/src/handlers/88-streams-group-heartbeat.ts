/** StreamsGroupHeartbeat (88): joins, stays in and leaves a group of instances of a Kafka Streams application (KIP-1071). */
import { StreamsGroupHeartbeat } from '@ottla/protocol/apis/88-streams-group-heartbeat.ts'
import { type ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import { STATUS } from '../coordinator/group/streams/configured-topology.ts'
import { handleHeartbeat } from '../coordinator/group/streams/streams-heartbeat.ts'
import type { StreamsHeartbeatOutcome } from '../coordinator/group/streams/streams-heartbeat-request.ts'
import {
  heartbeatProblem,
  type StreamsHeartbeatReply,
  type StreamsRequest,
} from '../coordinator/group/streams/streams-heartbeat-request.ts'
import { namedTopics } from '../coordinator/group/streams/topology.ts'
import { isInternalTopic } from '../metadata/image/metadata-image.ts'
import { topicNameProblem } from '../metadata/image/topic-names.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { RequestContext } from './request/context.ts'
import { callerOf, refuse } from './request/group-requests.ts'
import { neverLogged, type ServedApi, serve } from './request/served-api.ts'
import { InternalTopics } from './streams/internal-topics.ts'

type Parts = Pick<BrokerParts, 'groups' | 'controllerAs' | 'clock' | 'logger'>

export function streamsGroupHeartbeat(parts: Parts): ServedApi<typeof StreamsGroupHeartbeat> {
  const internalTopics = new InternalTopics(parts)
  return serve(
    StreamsGroupHeartbeat,
    (context, request) => {
      const error = refusal(parts, context, request)
      return error === null ? beat(parts, internalTopics, { context, request }) : refuse(error)
    },
    (_, { code, message }) => ({
      errorCode: code,
      errorMessage: message,
      memberId: '',
      memberEpoch: 0,
      heartbeatIntervalMs: 0,
      taskOffsetIntervalMs: 0,
      status: [],
      endpointInformationEpoch: 0,
    }),
    neverLogged,
  )
}

async function beat(
  { groups }: Parts,
  internalTopics: InternalTopics,
  { context, request }: { readonly context: RequestContext; readonly request: StreamsRequest },
): Promise<StreamsHeartbeatReply> {
  const { groupId } = request
  const caller = callerOf(context)
  const { reply, missingTopics } = await groups.ask<StreamsHeartbeatOutcome>(groupId, (machine, ticket) =>
    machine.streamsHeartbeat({ request, caller, ticket }, handleHeartbeat),
  )
  if (missingTopics.length === 0) return reply
  const retryMs = 2 * groups.settings(groupId).streams.heartbeatIntervalMs
  const problem = internalTopics.create(missingTopics, context, retryMs)
  if (problem === null) return reply
  const status = (reply.status ?? []).map(({ statusCode, statusDetail }) => ({
    statusCode,
    statusDetail: statusCode === STATUS.missingInternalTopics ? `${statusDetail}; ${problem}` : statusDetail,
  }))
  return { ...reply, status }
}

function refusal(
  { groups }: Parts,
  context: RequestContext,
  request: StreamsRequest,
): ErrorName | ProtocolError | null {
  if (!groups.hasStreamsGroups) return 'UNSUPPORTED_VERSION'
  if (!context.authorize('read', 'group', request.groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  const topics = request.topology === null ? [] : [...namedTopics(request.topology)]
  const internal = topics.filter(isInternalTopic)
  if (internal.length > 0) {
    const message = `Use of Kafka internal topics ${internal.join(',')} in a Kafka Streams topology is prohibited.`
    return new ProtocolError('STREAMS_INVALID_TOPOLOGY', message)
  }
  const invalid = topics.find((name) => topicNameProblem(name) !== null)
  if (invalid !== undefined) {
    return new ProtocolError('STREAMS_INVALID_TOPOLOGY', `Topic name ${invalid} is not a valid topic name.`)
  }
  const mayDescribeAll = topics.every((name) => context.authorize('describe', 'topic', name))
  return mayDescribeAll ? heartbeatProblem(request) : 'TOPIC_AUTHORIZATION_FAILED'
}
