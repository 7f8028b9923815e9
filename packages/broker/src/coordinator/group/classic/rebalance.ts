/**
 * A rebalance of a classic group: the join phase, from its beginning to the reply that each member gets for its JoinGroup.
 * After it the members send SyncGroup (`sync-group.ts`). The functions stand in the order in which they run. Below them are
 * the sessions and the removal of members, which can begin or end a join phase.
 *
 * The join phase ends when all members have joined and all member ids that were just given out are in use, or after the
 * largest rebalance timeout of the members. Dynamic members that have not joined are removed then. Static members stay
 * until their session expires (KIP-345), or until the time for SyncGroup is over.
 */
import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import type { TimerStart } from '../../runtime/state-machine.ts'
import { emptyGroupRecord } from './classic-group-record.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, mayBeSilent, NO_BYTES, selectProtocol } from './classic-members.ts'
import { joinReply, refuseWaitingJoin, refuseWaitingSync } from './classic-replies.ts'
import { type ClassicContext, memberTimer, startGroupTimer, stopGroupTimer, stopMemberTimer } from './classic-step.ts'
import { subscribedTopicsOf } from './classic-subscriptions.ts'

/** A client joins with its new member id as soon as it has got it. */
const NEW_ID_AWAITED_MS = 5_000

/** Must be called when the members or their protocols differ from the current generation. */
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
  refuseAllSyncs(context, 'REBALANCE_IN_PROGRESS')
}

/**
 * The first join phase of an empty group waits for `group.initial.rebalance.delay.ms` (KIP-134), and again for that time if
 * members have joined meanwhile, up to the largest rebalance timeout.
 */
function waitForFirstMembers(context: ClassicContext): void {
  const { group } = context
  const delayMs = group.environment.settings(group.groupId).initialRebalanceDelayMs
  waitForNewcomers(context, { delayMs, leftMs: Math.max(group.members.rebalanceTimeoutMs() - delayMs, 0) })
}

/** `leftMs` is the time by which the delay can still be extended. */
function waitForNewcomers(context: ClassicContext, { delayMs, leftMs }: { delayMs: number; leftMs: number }): void {
  context.group.hasNewcomer = false
  startGroupTimer(context, { kind: 'initialJoin', afterMs: delayMs, expired: extendOrEnd })

  function extendOrEnd(later: ClassicContext): void {
    const { group } = later
    if (group.phase !== 'PreparingRebalance') return
    if (!group.hasNewcomer || leftMs === 0) return endJoinPhase(later)
    const nextMs = Math.min(group.environment.settings(group.groupId).initialRebalanceDelayMs, leftMs)
    // As in Kafka, the delay that has just ended is taken from the time that is left.
    waitForNewcomers(later, { delayMs: nextMs, leftMs: Math.max(leftMs - delayMs, 0) })
  }
}

function waitForMembers(context: ClassicContext): void {
  const afterMs = context.group.members.rebalanceTimeoutMs()
  startGroupTimer(context, { kind: 'join', afterMs, expired: endJoinPhaseIfOpen })
}

function endJoinPhaseIfOpen(context: ClassicContext): void {
  if (context.group.phase === 'PreparingRebalance') endJoinPhase(context)
}

/** The first join phase of an empty group ends with its timer, or when a session expires and no member is left to wait for. */
export function endJoinPhaseIfComplete(context: ClassicContext): void {
  const { phase, isInFirstJoinPhase, members } = context.group
  if (phase !== 'PreparingRebalance' || isInFirstJoinPhase) return
  if (members.allJoined()) endJoinPhase(context)
}

function endJoinPhase(context: ClassicContext): void {
  const { group } = context
  assert(group.phase === 'PreparingRebalance', 'Only a join phase can end')
  stopGroupTimer(context, 'join')
  for (const member of [...group.members.all()]) {
    if (member.waitingJoin === null && member.groupInstanceId === null) removeMember(context, member)
  }
  // Only static members are left, and none of them has joined. They may join until their sessions expire.
  if (group.members.count > 0 && !electJoinedLeader(group)) return waitForMembers(context)
  beginGeneration(context)
}

/** If the leader has not joined, the first member that has joined becomes the leader. False if no member has joined. */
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

/** The group now waits for SyncGroup (CompletingRebalance), or is empty. */
function beginGeneration(context: ClassicContext): void {
  const { group, nowMs } = context
  const choices = Array.from(group.members.all(), ({ terms }) => terms.protocols)
  group.generation++
  group.isRebalanceDue = false
  group.protocol = choices.length === 0 ? null : selectProtocol(choices)
  group.knownTopics = subscribedTopicsOf(group)
  group.members.awaitedSyncs.clear()
  group.moveTo(choices.length === 0 ? 'Empty' : 'CompletingRebalance', nowMs)
  if (choices.length > 0) return announceGeneration(context)
  // If the log refuses the record, the group is empty all the same. A fail-over would then bring back the last
  // generation, and its members would expire.
  context.step.write({ record: emptyGroupRecord(group), refused: null })
}

/** Answers the JoinGroup of each member. Then all of them must send SyncGroup in time. */
function announceGeneration(context: ClassicContext): void {
  const { group } = context
  for (const member of group.members.all()) {
    const { memberId } = member
    const waiting = group.members.endWait(member)
    if (waiting !== null) context.step.answer(waiting.ticket, joinReply(group, memberId))
    member.isNew = false
    startSession(context, member)
    group.members.awaitedSyncs.add(memberId)
  }
  const { generation } = group
  const expired = (later: ClassicContext) => removeUnsynced(later, generation)
  startGroupTimer(context, { kind: 'sync', afterMs: group.members.rebalanceTimeoutMs(), expired })
}

/** Some members of the generation may not have sent SyncGroup in time. */
function removeUnsynced(context: ClassicContext, generation: number): void {
  const { group } = context
  if (generation !== group.generation) return
  if (group.phase !== 'CompletingRebalance' && group.phase !== 'Stable') return
  if (group.members.awaitedSyncs.size === 0) return
  for (const memberId of [...group.members.awaitedSyncs]) removeMember(context, group.members.get(memberId)!)
  beginJoinPhase(context)
}

/** Requests of the member may still wait, perhaps on another connection. They get UNKNOWN_MEMBER_ID. */
export function removeMember(context: ClassicContext, member: ClassicMember): void {
  refuseWaitingJoin(context, member, { error: 'UNKNOWN_MEMBER_ID', memberId: '' })
  refuseWaitingSync(context, member, 'UNKNOWN_MEMBER_ID')
  context.group.remove(member)
  stopMemberTimer(context, member.memberId)
}

/** The member must send its next heartbeat within its session timeout. */
export function startSession({ group, step }: ClassicContext, { memberId, terms }: ClassicMember): void {
  step.start(expiryTimer(group, memberId, terms.sessionTimeoutMs))
}

/** The timer after which a member is removed, or a member id that no client has used. */
export function expiryTimer(group: ClassicGroupState, memberId: string, afterMs: number): TimerStart {
  return memberTimer(group, memberId, { afterMs, expired: (later) => expire(later, memberId) })
}

/** A join phase waits for a new member id only for the first part of its time: the client may have died, or may never have got it. */
export function unusedIdTimer(group: ClassicGroupState, memberId: string, lifeMs: number): TimerStart {
  const afterMs = Math.min(lifeMs, NEW_ID_AWAITED_MS)
  const expired = (later: ClassicContext): void => {
    later.step.start(expiryTimer(group, memberId, lifeMs - afterMs))
    group.members.expectNoMore(memberId)
    endJoinPhaseIfComplete(later)
  }
  return memberTimer(group, memberId, { afterMs, expired })
}

/** A member has sent no heartbeat in time, or a client has not used its new member id. */
function expire(context: ClassicContext, memberId: string): void {
  const { members } = context.group
  const member = members.get(memberId)
  if (member !== undefined && mayBeSilent(member)) return
  if (member !== undefined) removeMember(context, member)
  else if (!members.forget(memberId)) return
  if (context.group.phase === 'PreparingRebalance') {
    // This also ends an initial delay: the group waits for no other client.
    if (members.allJoined()) endJoinPhase(context)
  } else if (member !== undefined) beginJoinPhase(context)
}

/**
 * Answers all waiting SyncGroup requests with an error. The members stay in the group, and must send heartbeats again.
 */
export function refuseAllSyncs(context: ClassicContext, error: ErrorName): void {
  for (const member of context.group.members.all()) {
    if (member.waitingSync === null) continue
    refuseWaitingSync(context, member, error)
    startSession(context, member)
  }
}
