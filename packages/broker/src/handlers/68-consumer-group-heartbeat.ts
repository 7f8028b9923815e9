/** ConsumerGroupHeartbeat (68): joins a consumer group, renews a member's session, or leaves the group (KIP-848). */

import { type ErrorName, ProtocolError, type RequestOf } from '@ottla/protocol'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import {
  LEAVE_GROUP_MEMBER_EPOCH,
  LEAVE_GROUP_STATIC_MEMBER_EPOCH,
} from '../coordinator/group/consumer/consumer-member.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof ConsumerGroupHeartbeat>

/** The first version in which the client generates its own member id (KIP-1082). */
const OWN_MEMBER_ID_VERSION = 1

export function consumerGroupHeartbeat(parts: Pick<BrokerParts, 'groups'>): ServedApi<typeof ConsumerGroupHeartbeat> {
  const handle: Handler<typeof ConsumerGroupHeartbeat> = (context, request) => {
    const error = rejection(parts, context, request)
    if (error !== null) return rejectWith(error)
    const caller = callerOf(context)
    return parts.groups.submit(request.groupId, (machine, ticket, nowMs) =>
      machine.consumerHeartbeat({ request, caller, ticket }, nowMs),
    )
  }
  return serve(
    ConsumerGroupHeartbeat,
    handle,
    // Builds the error response, for errors from both this handler and the group.
    (_, { code, message }) => ({ errorCode: code, errorMessage: message, memberEpoch: 0, heartbeatIntervalMs: 0 }),
    neverLogged,
  )
}

/**
 * Authorizes and validates the request. A regex subscription is not denied; unauthorized topics that match it are
 * filtered out instead.
 */
function rejection(
  { groups }: Pick<BrokerParts, 'groups'>,
  context: RequestContext,
  request: Request,
): ErrorName | ProtocolError | null {
  const { groupId, subscribedTopicNames } = request
  if (!groups.supportsConsumerProtocol) return 'UNSUPPORTED_VERSION'
  if (!context.authorize('read', 'group', groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  const mayDescribeAll = subscribedTopicNames?.every((name) => context.authorize('describe', 'topic', name)) ?? true
  if (!mayDescribeAll) return 'TOPIC_AUTHORIZATION_FAILED'
  const { consumerAssignors: assignors } = groups.settings(groupId)
  return heartbeatProblem(request, { apiVersion: context.apiVersion, assignors })
}

/** Runs the checks that do not need the group's state, in the same order as Kafka. */
export function heartbeatProblem(
  request: Request,
  { apiVersion, assignors }: { readonly apiVersion: number; readonly assignors: readonly string[] },
): ProtocolError | null {
  const message = blankField(request, apiVersion) ?? invalidRequestReason(request)
  if (message !== null) return invalidRequest(message)
  const { serverAssignor } = request
  if (serverAssignor === null || assignors.includes(serverAssignor)) return null
  const supported = `Supported assignors: ${assignors.join(', ')}.`
  return new ProtocolError('UNSUPPORTED_ASSIGNOR', `ServerAssignor ${serverAssignor} is not supported. ${supported}`)
}

function blankField(request: Request, apiVersion: number): string | null {
  const { memberId, memberEpoch, groupId, instanceId, rackId } = request
  const mayOmitId = apiVersion < OWN_MEMBER_ID_VERSION && memberEpoch !== LEAVE_GROUP_MEMBER_EPOCH && memberEpoch <= 0
  if (!mayOmitId && isBlank(memberId)) return "MemberId can't be empty."
  if (isBlank(groupId)) return "GroupId can't be empty."
  if (isBlank(instanceId)) return "InstanceId can't be empty."
  return isBlank(rackId) ? "RackId can't be empty." : null
}

function isBlank(text: string | null): boolean {
  return text !== null && text.trim() === ''
}

function invalidRequestReason(request: Request): string | null {
  if (request.memberEpoch === 0) return incompleteJoin(request)
  if (request.memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH && request.instanceId === null)
    return "InstanceId can't be null."
  return request.memberEpoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH ? 'MemberEpoch is invalid.' : null
}

function incompleteJoin(request: Request): string | null {
  const { rebalanceTimeoutMs, topicPartitions, subscribedTopicNames, subscribedTopicRegex } = request
  if (rebalanceTimeoutMs === -1) return 'RebalanceTimeoutMs must be provided in first request.'
  if (topicPartitions === null || topicPartitions.length > 0) return 'TopicPartitions must be empty when (re-)joining.'
  // An empty list of topics is valid, but the topic names and the regular expression must not both be null.
  const lacksSubscription = subscribedTopicNames === null && subscribedTopicRegex === null
  return lacksSubscription
    ? 'Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.'
    : null
}
