/**
 * Handles JoinGroup for a classic group. New members join here, and every member rejoins for each generation. A new
 * dynamic member that uses version 4 or later needs two requests: the first only obtains a member id (KIP-394). A
 * member that rejoins without changes receives the current generation. Static members that rejoin without their member
 * id are handled in `classic-static-members.ts`.
 */

import type { ErrorName } from '@ottla/protocol'
import type { Step } from '../../runtime/state-machine.ts'
import { joinEvent, rejoinEvent } from './classic-events.ts'
import { newGroupRecord } from './classic-group-record.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, type MemberSettings, newMember, protocolsOf, sameProtocols } from './classic-members.ts'
import { type JoinCall, joinRejection, joinReply } from './classic-replies.ts'
import { replaceStaticMember } from './classic-static-members.ts'
import { buildStep, type ClassicContext, stopMemberTimer } from './classic-step.ts'
import {
  endJoinPhaseIfComplete,
  expiryTimer,
  NEW_MEMBER_JOIN_TIMEOUT_MS,
  rebalance,
  startSession,
  unusedIdTimer,
} from './rebalance.ts'

const JOIN_VERSION_WITH_REBALANCE_TIMEOUT = 1
const JOIN_VERSION_THAT_REQUIRES_MEMBER_ID = 4

/**
 * The maximum number of member ids that were issued but not used yet. Only clients that never rejoin can reach this
 * limit.
 */
export const PENDING_IDS_MAX = 10_000
/** The same for all groups of a broker. */
export const ALL_PENDING_IDS_MAX = 100_000
/** A group may always have this many, so that its members can start together while other groups leak ids. */
export const OWN_PENDING_IDS_MIN = 1_000

export function joinGroup(group: ClassicGroupState, call: JoinCall, nowMs: number): Step {
  return buildStep(group, nowMs, (context) => join(context, call))
}

/**
 * Handles the first JoinGroup for a group id. The record persists the group across a coordinator failover, but the
 * issued member id is not persisted. If the log rejects the record, the group is discarded, and the next join creates a
 * new one.
 */
export function createGroup(group: ClassicGroupState, call: JoinCall, nowMs: number): Step {
  const { caller, ticket } = call
  return buildStep(group, nowMs, (context) => {
    join(context, call)
    // If the join only obtains a member id, or is rejected, the new group stays Empty. Record the current time as its
    // transition time.
    if (group.phaseSinceMs === -1) group.phaseSinceMs = nowMs
    context.step.write({
      record: newGroupRecord(group),
      rejected: ({ step }, error) => step.respond(ticket, joinRejection(caller.apiVersion, error)),
    })
  })
}

function join(context: ClassicContext, call: JoinCall): void {
  const { memberId, groupInstanceId } = call.request
  // A rejoining static member replaces its old member id, so it needs no additional capacity in the group.
  const holder =
    memberId === '' && groupInstanceId !== null ? context.group.members.idOfInstance(groupInstanceId) : null
  if (!hasCapacityFor(context, holder ?? memberId)) rejectAndRemove(context, call)
  else if (memberId === '') joinNewMember(context, call)
  else joinExistingMember(context, call)
}

/**
 * Whether the group has capacity for the member. During a join phase, only members that have already rejoined are
 * counted, so if the maximum size was lowered, the last members to rejoin are rejected.
 */
function hasCapacityFor({ group }: ClassicContext, memberId: string): boolean {
  const { members, phase } = group
  if (phase === 'Empty') return true
  const { maxSize } = group.environment.settings(group.groupId)
  const member = members.get(memberId)
  if (phase !== 'PreparingRebalance') return member !== undefined || members.count < maxSize
  return (member !== undefined && member.waitingJoin !== null) || members.waitingCount < maxSize
}

/** Rejects the join, and removes the member or its pending id, so that a join phase does not wait for it. */
function rejectAndRemove(context: ClassicContext, call: JoinCall): void {
  const { members } = context.group
  const { memberId } = call.request
  rejectJoin(context, call, 'GROUP_MAX_SIZE_REACHED', '')
  const member = members.get(memberId)
  if (member !== undefined) context.group.remove(member)
  else if (!members.forget(memberId)) return
  stopMemberTimer(context, memberId)
  endJoinPhaseIfComplete(context)
}

/** Handles a new member, or a static member that rejoins without its member id. */
function joinNewMember(context: ClassicContext, call: JoinCall): void {
  const { group } = context
  const { request, caller, ticket } = call
  if (!fits(context, call)) return rejectJoin(context, call, 'INCONSISTENT_GROUP_PROTOCOL')
  const { groupInstanceId, sessionTimeoutMs } = request
  const memberId = `${groupInstanceId ?? caller.clientId}-${group.environment.newUuid()}`
  if (groupInstanceId !== null) {
    const holder = group.members.idOfInstance(groupInstanceId)
    if (holder === undefined) return addMember(context, call, memberId)
    return replaceStaticMember(context, call, { member: group.members.get(holder)!, memberId, terms: termsOf(call) })
  }
  if (caller.apiVersion < JOIN_VERSION_THAT_REQUIRES_MEMBER_ID) return addMember(context, call, memberId)
  if (group.members.pending.size >= PENDING_IDS_MAX) return rejectJoin(context, call, 'GROUP_MAX_SIZE_REACHED')
  if (group.members.pending.size >= OWN_PENDING_IDS_MIN && group.environment.allPendingIds?.isReached === true)
    return rejectJoin(context, call, 'COORDINATOR_LOAD_IN_PROGRESS')
  group.members.expect(memberId)
  context.step.start(unusedIdTimer(group, memberId, sessionTimeoutMs))
  context.step.respond(ticket, joinRejection(caller.apiVersion, 'MEMBER_ID_REQUIRED', memberId))
}

/** Handles a new member that received its id with MEMBER_ID_REQUIRED, or a member that rejoins. */
function joinExistingMember(context: ClassicContext, call: JoinCall): void {
  const { group } = context
  const { memberId, groupInstanceId } = call.request
  if (!fits(context, call)) return rejectJoin(context, call, 'INCONSISTENT_GROUP_PROTOCOL')
  if (group.members.pending.has(memberId) && groupInstanceId === null) return addMember(context, call, memberId)
  const error = group.members.check(memberId, groupInstanceId)
  if (error !== null) return rejectJoin(context, call, error)
  const member = group.members.get(memberId)!
  const terms = termsOf(call)
  if (!isUnchangedRejoin(context, member, terms)) return rejoinMember(context, call, { member, terms })
  startSession(context, member)
  context.step.respond(call.ticket, joinReply(group, memberId))
}

/**
 * Whether the member rejoins with the same metadata as in the current generation, which means that it only missed a
 * response. The leader of a stable group is an exception: it rejoins when the partitions of a topic have changed, which
 * is not reflected in the leader's metadata.
 */
function isUnchangedRejoin({ group }: ClassicContext, member: ClassicMember, terms: MemberSettings): boolean {
  if (group.phase === 'PreparingRebalance') return false
  if (group.phase === 'Stable' && group.leaderId === member.memberId) return false
  return sameProtocols(member.terms.protocols, terms.protocols)
}

/**
 * Adds a new member. It receives its JoinGroup response at the end of the join phase, from `announceGeneration` in
 * `rebalance.ts`.
 */
function addMember(context: ClassicContext, call: JoinCall, memberId: string): void {
  const { group } = context
  const { groupInstanceId, protocolType } = call.request
  const { clientId, clientHost } = call.caller
  const identity = { memberId, groupInstanceId, clientId, clientHost }
  const member = newMember(identity, { terms: termsOf(call), isNew: true })
  if (group.isInFirstJoinPhase) group.newMemberAdded = true
  group.add(member, protocolType)
  context.step.report(joinEvent('member-joined', member, call))
  group.members.beginWait(member, waitingOf(call))
  context.step.start(expiryTimer(group, memberId, NEW_MEMBER_JOIN_TIMEOUT_MS))
  rebalance(context)
}

function rejoinMember(
  context: ClassicContext,
  call: JoinCall,
  { member, terms }: { member: ClassicMember; terms: MemberSettings },
): void {
  const { members, phase } = context.group
  if (phase !== 'PreparingRebalance') context.step.report(rejoinEvent(context.group, { member, terms }, call))
  members.updateSettings(member, terms)
  const before = members.beginWait(member, waitingOf(call))
  // A retried JoinGroup supersedes the member's pending request, whose connection may already be closed.
  if (before !== null) {
    context.step.respond(before.ticket, joinRejection(before.apiVersion, 'REBALANCE_IN_PROGRESS', member.memberId))
  }
  rebalance(context)
}

/** Whether at least one protocol in the request is supported by all current members. */
function fits({ group }: ClassicContext, { request: { protocolType, protocols } }: JoinCall): boolean {
  if (group.phase === 'Empty') return protocolType !== '' && protocols.length > 0
  return group.protocolType === protocolType && group.members.commonWith(protocols.map(({ name }) => name))
}

function waitingOf({ ticket, caller }: JoinCall) {
  return { ticket, apiVersion: caller.apiVersion }
}

function termsOf({ request, caller }: JoinCall): MemberSettings {
  const hasRebalanceTimeout = caller.apiVersion >= JOIN_VERSION_WITH_REBALANCE_TIMEOUT
  const { sessionTimeoutMs } = request
  return {
    rebalanceTimeoutMs: hasRebalanceTimeout ? request.rebalanceTimeoutMs : sessionTimeoutMs,
    sessionTimeoutMs,
    protocols: protocolsOf(request),
  }
}

function rejectJoin(
  context: ClassicContext,
  { request, caller, ticket }: JoinCall,
  error: ErrorName,
  memberId = request.memberId,
): void {
  context.step.respond(ticket, joinRejection(caller.apiVersion, error, memberId))
}
