/**
 * The request types of the classic protocol, the responses to JoinGroup and SyncGroup, and the completion of pending
 * requests.
 */
import { assert } from '@ottla/base'
import { type ErrorName, errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import type { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import type { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import type { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import type { Call } from '../group.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, metadataFor, NO_BYTES } from './classic-members.ts'
import type { ClassicContext } from './classic-step.ts'

export type JoinReply = ResponseInputOf<typeof JoinGroup>
export type JoinCall = Call<RequestOf<typeof JoinGroup>, JoinReply>

export type SyncReply = ResponseInputOf<typeof SyncGroup>
export type SyncCall = Call<RequestOf<typeof SyncGroup>, SyncReply>

export type HeartbeatReply = ResponseInputOf<typeof Heartbeat>
export type HeartbeatCall = Call<RequestOf<typeof Heartbeat>, HeartbeatReply>

export type LeaveRequest = RequestOf<typeof LeaveGroup>
export type LeaveReply = ResponseInputOf<typeof LeaveGroup>
export type LeaveCall = Call<LeaveRequest, LeaveReply>

/**
 * The first JoinGroup version whose response has a protocol type. In earlier versions, the protocol name cannot be
 * null.
 */
const JOIN_VERSION_WITH_PROTOCOL_TYPE = 7

export function joinRejection(apiVersion: number, error: ErrorName, memberId = ''): JoinReply {
  const protocolName = apiVersion < JOIN_VERSION_WITH_PROTOCOL_TYPE ? '' : null
  return { errorCode: errorCode(error), protocolName, leader: '', memberId, members: [] }
}

/**
 * The JoinGroup response of the current generation for one member. The group leader's response also lists all members.
 */
export function joinReply(group: ClassicGroupState, memberId: string): JoinReply {
  assert(group.protocol !== null && group.leaderId !== null, 'A generation must have a protocol and a leader')
  return {
    errorCode: errorCode('NONE'),
    generationId: group.generation,
    protocolType: group.protocolType,
    protocolName: group.protocol,
    leader: group.leaderId,
    skipAssignment: false,
    memberId,
    members: group.leaderId === memberId ? membersForLeader(group, group.members.all()) : [],
  }
}

/** The members with their metadata, from which the group leader computes the assignment. */
export function membersForLeader(group: ClassicGroupState, members: Iterable<ClassicMember>): JoinReply['members'] {
  return Array.from(members, (member) => {
    const metadata = metadataFor(member, group.protocol)
    assert(metadata !== null, `Member "${member.memberId}" must support the selected protocol`)
    return { memberId: member.memberId, groupInstanceId: member.groupInstanceId, metadata }
  })
}

export function syncRejection(error: ErrorName): SyncReply {
  return { errorCode: errorCode(error), assignment: NO_BYTES }
}

export function syncReply(group: ClassicGroupState, assignment: Buffer): SyncReply {
  const { protocolType, protocol } = group
  return { errorCode: errorCode('NONE'), protocolType, protocolName: protocol, assignment }
}

export function rejectWaitingJoin(
  context: ClassicContext,
  member: ClassicMember,
  rejection: { error: ErrorName; memberId: string },
): void {
  const waiting = context.group.members.endWait(member)
  if (waiting === null) return
  context.step.respond(waiting.ticket, joinRejection(waiting.apiVersion, rejection.error, rejection.memberId))
}

export function rejectWaitingSync(context: ClassicContext, member: ClassicMember, error: ErrorName): void {
  const { waitingSync } = member
  if (waitingSync === null) return
  member.waitingSync = null
  context.step.respond(waitingSync, syncRejection(error))
}
