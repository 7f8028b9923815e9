/**
 * Removes members from a streams group: when they send a permanent or temporary leave heartbeat, or when their session
 * or rebalance timeout expires.
 */

import { errorCode } from '@ottla/protocol'
import { respond, type Step, step } from '../../runtime/state-machine.ts'
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts'
import { allTimerKeys } from '../heartbeat-group.ts'
import { knownMember, knownStaticMember } from '../member-checks.ts'
import { leaveEvent } from '../member-events.ts'
import { heldBy, type StreamsContext } from './streams-group-context.ts'
import { StreamsGroupDraft } from './streams-group-draft.ts'
import type { StreamsHeartbeatCall } from './streams-heartbeat-request.ts'
import type { StreamsMember } from './streams-member.ts'
import { NO_TASKS } from './tasks.ts'

/** Handles a heartbeat with which a member leaves the group. Throws ProtocolError if the request is rejected. */
export function leaveByHeartbeat(context: StreamsContext, { request, caller, ticket }: StreamsHeartbeatCall): Step {
  const { groupId, memberId, memberEpoch, instanceId, shutdownApplication } = request
  const member = instanceId === null ? knownMember(context, memberId) : knownStaticMember(context, instanceId, memberId)
  if (shutdownApplication) context.soft.shutdownBy ??= memberId
  const gone =
    memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH ? leaveStaticMember(context, member) : removeMember(context, member)
  const reply = {
    errorCode: errorCode('NONE'),
    memberId,
    memberEpoch,
    heartbeatIntervalMs: 0,
    taskOffsetIntervalMs: 0,
    status: [],
    endpointInformationEpoch: 0,
  }
  const events = [leaveEvent(member, { groupId, caller, partitions: heldBy(context, member) })]
  return { ...gone, events, responses: [respond(ticket, { reply, missingTopics: [] })] }
}

/**
 * Handles a static member that leaves temporarily. Its session continues, and it retains its tasks until the session
 * expires.
 */
function leaveStaticMember({ state }: StreamsContext, member: StreamsMember): Step {
  const draft = new StreamsGroupDraft(state)
  draft.putAssignment({ ...member, epoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH, revoking: NO_TASKS })
  return step({ records: draft.records })
}

/** Removes the member. The new target assignment is computed at the next heartbeat of another member. */
export function removeMember({ state, groupId }: StreamsContext, member: StreamsMember): Step {
  const draft = new StreamsGroupDraft(state)
  draft.remove(member)
  draft.bumpGroupEpoch(state)
  // An empty group has no tasks to assign, so its target assignment is already complete.
  if (draft.memberCount() === 0) draft.finishTarget()
  return step({ records: draft.records, cancelled: allTimerKeys(groupId, member.memberId) })
}
