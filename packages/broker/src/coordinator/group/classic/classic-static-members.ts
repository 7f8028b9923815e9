/**
 * Handles a static member that rejoins without its member id (KIP-345). The member receives a new id and replaces its
 * previous incarnation, which is fenced. If the group is stable and its assignment is still valid, there is no
 * rebalance; only the new id is written.
 */

import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import { joinEvent } from './classic-events.ts'
import { groupMetadataRecord } from './classic-group-record.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, type MemberSettings, newMember, selectProtocol } from './classic-members.ts'
import {
  type JoinCall,
  joinRejection,
  joinReply,
  membersForLeader,
  rejectWaitingJoin,
  rejectWaitingSync,
} from './classic-replies.ts'
import { type ClassicContext, stopMemberTimer } from './classic-step.ts'
import { haveSameTopics, unassignedTopics } from './classic-subscriptions.ts'
import { rebalance, startSession } from './rebalance.ts'

/** The first version in which the response can instruct the leader to keep the current assignment (KIP-814). */
const JOIN_VERSION_WITH_SKIP_ASSIGNMENT = 9

interface StaticRejoin {
  /** The existing member, with its old member id. */
  readonly member: ClassicMember
  /** The new member id. */
  readonly memberId: string
  readonly terms: MemberSettings
}

export function replaceStaticMember(context: ClassicContext, call: JoinCall, returning: StaticRejoin): void {
  const { group } = context
  const { member, memberId, terms } = returning
  // Kafka keeps the client id and host of the first join, and so describes a process that has ended.
  const { clientId, clientHost } = call.caller
  const successor = newMember({ ...member, memberId, clientId, clientHost }, { terms, assignment: member.assignment })
  const instanceId = member.groupInstanceId
  context.step.report({ ...joinEvent('member-replaced', successor, call), other: member, instanceId })
  stopMemberTimer(context, member.memberId)
  startSession(context, successor)
  // Replacing a member in place writes a record that has a leader. A pending rebalance is stored as a record without a
  // leader, so the new record would hide that rebalance from the next coordinator.
  if (group.phase === 'Stable' && !group.isRebalanceDue && keepsAssignment(context, member, successor))
    return replaceInPlace(context, call, { member, successor })
  fence(context, member)
  group.replace(member, successor)
  group.members.beginWait(successor, { ticket: call.ticket, apiVersion: call.caller.apiVersion })
  // In CompletingRebalance, the leader may be computing an assignment for the old member id, so that generation is
  // abandoned.
  rebalance(context)
}

/**
 * Whether the current assignment is still valid for the rejoining member. The application may have restarted with
 * different topics. Also, a restarted leader does not notice partitions that were added while it was offline, because
 * it detects only additions made after its restart.
 */
function keepsAssignment({ group }: ClassicContext, member: ClassicMember, successor: ClassicMember): boolean {
  const hasSeenAll = group.leaderId !== member.memberId || unassignedTopics(group).length === 0
  return keepsProtocol(group, member, successor) && haveSameTopics(group, member, successor) && hasSeenAll
}

function keepsProtocol(group: ClassicGroupState, member: ClassicMember, successor: ClassicMember): boolean {
  const next = Array.from(group.members.all(), (each) => (each === member ? successor : each).terms.protocols)
  return selectProtocol(next) === group.protocol
}

function replaceInPlace(
  context: ClassicContext,
  call: JoinCall,
  { member, successor }: { member: ClassicMember; successor: ClassicMember },
): void {
  const { group, step } = context
  const { apiVersion } = call.caller
  assert(member.waitingJoin === null && member.waitingSync === null, 'No request may be pending in a stable group')
  const isLeader = group.leaderId === member.memberId
  const members = [...[...group.members.all()].filter((each) => each !== member), successor]
  const leaderId = isLeader ? successor.memberId : group.leaderId!
  const record = groupMetadataRecord(group, { members, leaderId, assignmentOf: ({ assignment }) => assignment })
  step.write({ record, appended: () => group.replace(member, successor), rejected: stay })
  step.respond(call.ticket, replyInPlace())

  /**
   * Before KIP-814, the response could not instruct a rejoining leader to keep the assignment. The response therefore
   * reports the member's old id as the leader, so that the member does not compute an assignment.
   */
  function replyInPlace() {
    const reply = joinReply(group, successor.memberId)
    if (!isLeader || apiVersion < JOIN_VERSION_WITH_SKIP_ASSIGNMENT) return reply
    return { ...reply, leader: leaderId, skipAssignment: true, members: membersForLeader(group, members) }
  }

  function stay(rejected: ClassicContext, error: ErrorName): void {
    const { generation, protocolType, protocol } = group
    rejected.step.respond(call.ticket, {
      ...joinRejection(apiVersion, error),
      generationId: generation,
      protocolType,
      protocolName: protocol,
      leader: group.leaderId!,
    })
  }
}

function fence(context: ClassicContext, member: ClassicMember): void {
  rejectWaitingJoin(context, member, { error: 'FENCED_INSTANCE_ID', memberId: member.memberId })
  rejectWaitingSync(context, member, 'FENCED_INSTANCE_ID')
}
