/** Removes members: after a heartbeat with epoch -1 or -2, after LeaveGroup, or when their session expires. */

import { errorCode } from '@ottla/protocol'
import { respond, type Step, step } from '../../runtime/state-machine.ts'
import { NO_PARTITIONS } from '../assignors/topic-partitions.ts'
import { allTimerKeys } from '../heartbeat-group.ts'
import { knownMember, knownStaticMember } from '../member-checks.ts'
import { leaveEvent } from '../member-events.ts'
import { type GroupContext, heldBy } from './consumer-group-context.ts'
import { GroupDraft } from './consumer-group-draft.ts'
import type { ConsumerHeartbeatCall, ConsumerHeartbeatReply } from './consumer-heartbeat.ts'
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH, type Member } from './consumer-member.ts'
import { downgrade } from './downgrade-group.ts'
import { metadataHashOf } from './metadata-hash.ts'

/** Handles a heartbeat with which a member leaves the group. Throws ProtocolError if the request is rejected. */
export function leaveByHeartbeat(
  context: GroupContext,
  { request, caller, ticket }: ConsumerHeartbeatCall,
  nowMs: number,
): Step {
  const { groupId, memberId, memberEpoch, instanceId, reason } = request
  const member = instanceId === null ? knownMember(context, memberId) : knownStaticMember(context, instanceId, memberId)
  const gone =
    memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH
      ? leaveStaticMember(context, member)
      : removeMembers(context, [member], nowMs)
  const reply: ConsumerHeartbeatReply = { errorCode: errorCode('NONE'), memberId, memberEpoch, heartbeatIntervalMs: 0 }
  const events = [leaveEvent(member, { groupId, caller, reason, partitions: heldBy(context, member) })]
  return { ...gone, events, responses: [...gone.responses, respond(ticket, reply)] }
}

/**
 * Handles a static member that leaves temporarily. Its session continues, and it retains its assignment until the
 * session expires.
 */
function leaveStaticMember({ state }: GroupContext, member: Member): Step {
  const draft = new GroupDraft(state)
  draft.putAssignment({ ...member, epoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH, revoking: NO_PARTITIONS })
  return step({ records: draft.records })
}

/**
 * Removes all given members with a single epoch bump. If they are the last members that use the consumer protocol, the
 * group is downgraded to a classic group.
 */
export function removeMembers(context: GroupContext, members: readonly Member[], nowMs: number): Step {
  for (const { memberId } of members) context.soft.joinsAwaited.delete(memberId)
  const downgraded = downgrade(context, members, nowMs)
  if (downgraded !== null) return downgraded
  const draft = new GroupDraft(context.state)
  for (const member of members) draft.remove(member)
  draft.dropUnusedRegexes(members.map(({ subscription }) => subscription.regex))
  draft.bumpGroupEpoch(metadataHashOf(draft.topicNames(), context.environment.image()))
  // An empty group has nothing to assign, so its target assignment is already complete.
  if (draft.memberCount() === 0) draft.finishTarget()
  const cancelled = members.flatMap(({ memberId }) => allTimerKeys(context.groupId, memberId))
  return step({ records: draft.records, cancelled })
}
