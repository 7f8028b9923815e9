/**
 * The rebalance of a classic group: the join phase, from its start to each member's JoinGroup response. The members
 * then send SyncGroup (`sync-group.ts`). The functions appear in the order in which they run, followed by session
 * handling and member removal, which can start or end a join phase.
 *
 * The join phase ends when all members have joined and all recently issued member ids are in use, or after the longest
 * rebalance timeout of the members. Dynamic members that have not joined are then removed. Static members remain until
 * their session expires (KIP-345), or until the SyncGroup timeout expires.
 */

import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import type { TimerStart } from '../../runtime/state-machine.ts'
import { timeoutEvent } from './classic-events.ts'
import { emptyGroupRecord } from './classic-group-record.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, mayOmitHeartbeats, NO_BYTES, selectProtocol } from './classic-members.ts'
import { joinReply, rejectWaitingJoin, rejectWaitingSync } from './classic-replies.ts'
import { type ClassicContext, memberTimer, startGroupTimer, stopGroupTimer, stopMemberTimer } from './classic-step.ts'
import { subscribedTopicsOf, topicsHashOf } from './classic-subscriptions.ts'

/** How long a join phase waits for a pending member id. A client normally rejoins as soon as it receives its id. */
const NEW_ID_AWAITED_MS = 5_000

/**
 * A new member that is waiting for its first JoinGroup response has no generation yet and cannot send heartbeats, so
 * this timeout replaces its session timeout. The timeout removes clients that have disappeared; a live client rejoins.
 */
export const NEW_MEMBER_JOIN_TIMEOUT_MS = 300_000

/**
 * Starts a rebalance. Must be called when the members or their protocols differ from those of the current generation.
 */
export function rebalance(context: ClassicContext): void {
  if (context.group.phase === 'PreparingRebalance') endJoinPhaseIfComplete(context)
  else beginJoinPhase(context)
}

export function beginJoinPhase(context: ClassicContext): void {
  const { group, nowMs } = context
  if (group.phase === 'CompletingRebalance') dropAssignments(context)
  group.members.awaitedSyncs.clear()
  stopGroupTimer(context, 'sync')
  const isInitial = group.phase === 'Empty'
  group.moveTo('PreparingRebalance', nowMs)
  if (isInitial) waitForFirstMembers(context)
  else if (group.members.allJoined()) endJoinPhase(context)
  else waitForMembers(context)
}

function dropAssignments(context: ClassicContext): void {
  for (const member of context.group.members.all()) member.assignment = NO_BYTES
  rejectAllSyncs(context, 'REBALANCE_IN_PROGRESS')
}

/**
 * The first join phase of an empty group waits for `group.initial.rebalance.delay.ms` (KIP-134), and repeats that delay
 * if members have joined meanwhile, up to the largest rebalance timeout.
 */
function waitForFirstMembers(context: ClassicContext): void {
  const { group } = context
  const delayMs = group.environment.settings(group.groupId).initialRebalanceDelayMs
  waitForNewMembers(context, { delayMs, leftMs: Math.max(group.members.rebalanceTimeoutMs() - delayMs, 0) })
}

/**
 * Waits `delayMs` for more members to join. `leftMs` is the remaining time by which the initial rebalance delay can be
 * extended.
 */
function waitForNewMembers(context: ClassicContext, { delayMs, leftMs }: { delayMs: number; leftMs: number }): void {
  context.group.newMemberAdded = false
  startGroupTimer(context, { kind: 'initialJoin', afterMs: delayMs, expired: extendOrEnd })

  function extendOrEnd(later: ClassicContext): void {
    const { group } = later
    if (group.phase !== 'PreparingRebalance') return
    if (!group.newMemberAdded || leftMs === 0) return endJoinPhase(later)
    const nextMs = Math.min(group.environment.settings(group.groupId).initialRebalanceDelayMs, leftMs)
    // As in Kafka, the delay that has just elapsed is subtracted from the remaining time.
    waitForNewMembers(later, { delayMs: nextMs, leftMs: Math.max(leftMs - delayMs, 0) })
  }
}

function waitForMembers(context: ClassicContext): void {
  const afterMs = context.group.members.rebalanceTimeoutMs()
  startGroupTimer(context, { kind: 'join', afterMs, expired: endJoinPhaseIfOpen })
}

function endJoinPhaseIfOpen(context: ClassicContext): void {
  if (context.group.phase === 'PreparingRebalance') endJoinPhase(context)
}

/**
 * Ends the join phase if all members have joined. The first join phase of an empty group is an exception: it ends when
 * its timer fires, or when a session expires and no member is left to wait for.
 */
export function endJoinPhaseIfComplete(context: ClassicContext): void {
  const { phase, isInFirstJoinPhase, members } = context.group
  if (phase !== 'PreparingRebalance' || isInFirstJoinPhase) return
  if (members.allJoined()) endJoinPhase(context)
}

function endJoinPhase(context: ClassicContext): void {
  const { group } = context
  assert(group.phase === 'PreparingRebalance', 'The group must be in PreparingRebalance when its join phase ends')
  stopGroupTimer(context, 'join')
  const timeout = { cause: 'rebalance-timed-out', timeoutMs: group.members.rebalanceTimeoutMs() } as const
  for (const member of [...group.members.all()]) {
    if (member.waitingJoin === null && member.groupInstanceId === null) removeLate(context, member, timeout)
  }
  // Only static members are left, and none of them has joined. They may join until their sessions expire.
  if (group.members.count > 0 && !electJoinedLeader(group)) return waitForMembers(context)
  beginGeneration(context)
}

/**
 * If the leader has not joined, the first member that has joined becomes the leader. Returns false if no member has
 * joined.
 */
function electJoinedLeader(group: ClassicGroupState): boolean {
  const leader = group.members.get(group.leaderId!)
  if (leader?.waitingJoin) return true
  for (const member of group.members.all()) {
    if (member.waitingJoin === null) continue
    group.leaderId = member.memberId
    return true
  }
  return false
}

/** Moves the group to CompletingRebalance, where it waits for SyncGroup, or to Empty. */
function beginGeneration(context: ClassicContext): void {
  const { group, nowMs } = context
  const choices = Array.from(group.members.all(), ({ terms }) => terms.protocols)
  group.generation++
  group.isRebalanceDue = false
  group.protocol = choices.length === 0 ? null : selectProtocol(choices)
  group.knownTopics = subscribedTopicsOf(group)
  group.topicsHash = topicsHashOf(group)
  group.members.awaitedSyncs.clear()
  group.moveTo(choices.length === 0 ? 'Empty' : 'CompletingRebalance', nowMs)
  if (choices.length > 0) return announceGeneration(context)
  // The group is empty even if the log rejects the record. A failover would then restore the last generation, and its
  // members would expire.
  context.step.write({ record: emptyGroupRecord(group), rejected: null })
}

/** Responds to the JoinGroup of each member. All members must then send SyncGroup before the timeout. */
function announceGeneration(context: ClassicContext): void {
  const { group } = context
  for (const member of group.members.all()) {
    const { memberId } = member
    const waiting = group.members.endWait(member)
    if (waiting !== null) context.step.respond(waiting.ticket, joinReply(group, memberId))
    member.isNew = false
    startSession(context, member)
    group.members.awaitedSyncs.add(memberId)
  }
  const { generation } = group
  const expired = (later: ClassicContext) => removeUnsynced(later, generation)
  startGroupTimer(context, { kind: 'sync', afterMs: group.members.rebalanceTimeoutMs(), expired })
}

/** Removes the members of the generation that have not sent SyncGroup in time. */
function removeUnsynced(context: ClassicContext, generation: number): void {
  const { group } = context
  if (generation !== group.generation) return
  if (group.phase !== 'CompletingRebalance' && group.phase !== 'Stable') return
  if (group.members.awaitedSyncs.size === 0) return
  const timeout = { cause: 'sync-timed-out', timeoutMs: group.members.rebalanceTimeoutMs() } as const
  for (const memberId of [...group.members.awaitedSyncs]) removeLate(context, group.members.get(memberId)!, timeout)
  beginJoinPhase(context)
}

function removeLate(context: ClassicContext, member: ClassicMember, timeout: Parameters<typeof timeoutEvent>[2]): void {
  context.step.report(timeoutEvent(context.group, member, timeout))
  removeMember(context, member)
}

/** Removes a member. Its pending requests, which may be on another connection, fail with UNKNOWN_MEMBER_ID. */
export function removeMember(context: ClassicContext, member: ClassicMember): void {
  rejectWaitingJoin(context, member, { error: 'UNKNOWN_MEMBER_ID', memberId: '' })
  rejectWaitingSync(context, member, 'UNKNOWN_MEMBER_ID')
  context.group.remove(member)
  stopMemberTimer(context, member.memberId)
}

/** Starts or restarts the session timer. The member must send its next heartbeat before the timer expires. */
export function startSession({ group, step }: ClassicContext, { memberId, terms }: ClassicMember): void {
  step.start(expiryTimer(group, memberId, terms.sessionTimeoutMs))
}

/** The timer that expires a member or a pending member id. */
export function expiryTimer(group: ClassicGroupState, memberId: string, afterMs: number): TimerStart {
  return memberTimer(group, memberId, { afterMs, expired: (later) => expire(later, memberId) })
}

/**
 * Returns the expiry timer for a pending member id. A join phase waits for the id only during the first part of the
 * id's lifetime, because the client may have crashed or may never have received the id.
 */
export function unusedIdTimer(group: ClassicGroupState, memberId: string, lifetimeMs: number): TimerStart {
  if (lifetimeMs <= NEW_ID_AWAITED_MS) return expiryTimer(group, memberId, lifetimeMs)
  const afterMs = NEW_ID_AWAITED_MS
  const expired = (later: ClassicContext): void => {
    later.step.start(expiryTimer(group, memberId, lifetimeMs - afterMs))
    group.members.stopAwaiting(memberId)
    endJoinPhaseIfComplete(later)
  }
  return memberTimer(group, memberId, { afterMs, expired })
}

/** Called when a member has missed its heartbeat deadline, or a pending member id has expired. */
function expire(context: ClassicContext, memberId: string): void {
  const { members } = context.group
  const member = members.get(memberId)
  if (member !== undefined && mayOmitHeartbeats(member)) return
  if (member !== undefined) removeLate(context, member, missedDeadline(member))
  else if (!members.forget(memberId)) return
  if (context.group.phase === 'PreparingRebalance') {
    // If all remaining members have joined, end the join phase, even during the initial rebalance delay.
    if (members.allJoined()) endJoinPhase(context)
  } else if (member !== undefined) beginJoinPhase(context)
}

/** A new member sends no heartbeats, so it has waited in vain for the end of the join phase. */
function missedDeadline({ isNew, terms }: ClassicMember): Parameters<typeof timeoutEvent>[2] {
  if (isNew) return { cause: 'sync-timed-out', timeoutMs: NEW_MEMBER_JOIN_TIMEOUT_MS }
  return { cause: 'session-expired', timeoutMs: terms.sessionTimeoutMs }
}

/** Fails all pending SyncGroup requests. The members stay in the group and must resume heartbeats. */
export function rejectAllSyncs(context: ClassicContext, error: ErrorName): void {
  for (const member of context.group.members.all()) {
    if (member.waitingSync === null) continue
    rejectWaitingSync(context, member, error)
    startSession(context, member)
  }
}
