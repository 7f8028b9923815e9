/**
 * Handles LeaveGroup for a classic group. Up to version 2, a request contains one member. Later versions contain
 * several, each with its own error code. Administrators remove static members by instance id alone.
 */

import { type ErrorName, errorCode } from '@ottla/protocol'
import type { Step } from '../../runtime/state-machine.ts'
import { leaveEvent } from '../member-events.ts'
import { heldBy } from './classic-events.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import type { LeaveCall, LeaveReply } from './classic-replies.ts'
import { buildStep, type ClassicContext, stopMemberTimer } from './classic-step.ts'
import { endJoinPhaseIfComplete, rebalance, removeMember } from './rebalance.ts'

interface LeavingMember {
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly reason: string | null
}

const LEAVE_VERSION_WITH_MEMBERS = 3

export function leaveGroup(group: ClassicGroupState, call: LeaveCall, nowMs: number): Step {
  return buildStep(group, nowMs, (context) => {
    const countBefore = group.members.count
    const reply = leaveEach(call, (leaver) => remove(context, leaver, call))
    // Only pending member ids were removed. A join phase may have been waiting for them.
    if (group.members.count === countBefore) endJoinPhaseIfComplete(context)
    else rebalance(context)
    context.step.respond(call.ticket, reply)
  })
}

/** Calls `leave` for each member in the request, and returns the response in the format of the request's version. */
export function leaveEach(
  { request, caller }: Pick<LeaveCall, 'request' | 'caller'>,
  leave: (leaver: LeavingMember) => ErrorName,
): LeaveReply {
  if (caller.apiVersion < LEAVE_VERSION_WITH_MEMBERS) {
    return { errorCode: errorCode(leave({ memberId: request.memberId, groupInstanceId: null, reason: null })) }
  }
  const members = request.members.map(({ memberId, groupInstanceId, reason }) => {
    const error = leave({ memberId, groupInstanceId, reason })
    return { memberId, groupInstanceId, errorCode: errorCode(error) }
  })
  return { errorCode: errorCode('NONE'), members }
}

function remove(
  context: ClassicContext,
  { memberId, groupInstanceId, reason }: LeavingMember,
  { caller }: LeaveCall,
): ErrorName {
  const { members, groupId } = context.group
  if (members.forget(memberId)) {
    stopMemberTimer(context, memberId)
    return 'NONE'
  }
  const holder = memberId === '' && groupInstanceId !== null ? members.idOfInstance(groupInstanceId) : memberId
  const error = members.check(holder ?? '', groupInstanceId)
  if (error !== null) return error
  const member = members.get(holder!)!
  const partitions = heldBy(context.group, member)
  context.step.report(leaveEvent(member, { groupId, caller, reason, partitions, isByInstanceId: memberId === '' }))
  removeMember(context, member)
  return 'NONE'
}
