/** ShareGroupHeartbeat (76): joins a share group, renews a member's session, or leaves the group (KIP-932). */

import type { ErrorName, ProtocolError, RequestOf } from '@ottla/protocol'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { LEAVE_GROUP_MEMBER_EPOCH } from '../coordinator/group/share/share-member.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { invalidRequest } from './request/reply-errors.ts'

type Request = RequestOf<typeof ShareGroupHeartbeat>

/** The maximum length of a member id, which is the length of a UUID string. */
const MEMBER_ID_LENGTH_MAX = 36

export function shareGroupHeartbeat(parts: Pick<BrokerParts, 'groups'>): ServedApi<typeof ShareGroupHeartbeat> {
  const handle: Handler<typeof ShareGroupHeartbeat> = (context, request) => {
    const error = rejection(parts, context, request)
    if (error !== null) return rejectWith(error)
    const caller = callerOf(context)
    return parts.groups.submit(request.groupId, (machine, ticket) =>
      machine.shareHeartbeat({ request, caller, ticket }),
    )
  }
  return serve(
    ShareGroupHeartbeat,
    handle,
    (_, { code, message }) => ({ errorCode: code, errorMessage: message, memberEpoch: 0, heartbeatIntervalMs: 0 }),
    neverLogged,
  )
}

function rejection(
  { groups }: Pick<BrokerParts, 'groups'>,
  context: RequestContext,
  request: Request,
): ErrorName | ProtocolError | null {
  const { groupId, memberId, subscribedTopicNames } = request
  if (!groups.hasShareGroups) return 'UNSUPPORTED_VERSION'
  if (!context.authorize('read', 'group', groupId)) return 'GROUP_AUTHORIZATION_FAILED'
  if (memberId === '' || memberId.length > MEMBER_ID_LENGTH_MAX) {
    return invalidRequest('Invalid member id in the request.')
  }
  const mayDescribeAll = subscribedTopicNames?.every((name) => context.authorize('describe', 'topic', name)) ?? true
  return mayDescribeAll ? heartbeatProblem(request) : 'TOPIC_AUTHORIZATION_FAILED'
}

/** Runs the checks that do not need the group's state, in the same order as Kafka. */
function heartbeatProblem(request: Request): ProtocolError | null {
  const { memberId, groupId, rackId, memberEpoch, subscribedTopicNames } = request
  const blank = [
    ['MemberId', memberId],
    ['GroupId', groupId],
    ['RackId', rackId],
  ].find(([, text]) => text !== null && text!.trim() === '')
  if (blank !== undefined) return invalidRequest(`${blank[0]} can't be empty.`)
  if (memberEpoch === 0 && (subscribedTopicNames === null || subscribedTopicNames.length === 0)) {
    return invalidRequest('SubscribedTopicNames must be set in first request.')
  }
  return memberEpoch < LEAVE_GROUP_MEMBER_EPOCH ? invalidRequest('MemberEpoch is invalid.') : null
}
