/**
 * Handles requests from members of a consumer group that still use the classic protocol (KIP-848, online migration).
 * Their generation is the member epoch. The coordinator computes the assignment, so JoinGroup returns immediately,
 * there is no group leader, and SyncGroup only fetches the assignment. A heartbeat response makes the member rejoin if
 * it has to revoke partitions or can receive new ones.
 */

import { type ErrorName, errorCode, ProtocolError } from '@ottla/protocol'
import type { CoordinatorEvent } from '../../runtime/events.ts'
import { respond, type Step, step, type TimerStart, together } from '../../runtime/state-machine.ts'
import { has } from '../assignors/topic-partitions.ts'
import { NO_BYTES, protocolsOf } from '../classic/classic-members.ts'
import {
  type HeartbeatCall,
  type JoinCall,
  joinRejection,
  type LeaveCall,
  type SyncCall,
  syncRejection,
} from '../classic/classic-replies.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/classic-subscriptions.ts'
import { leaveEach } from '../classic/leave-group.ts'
import { allTimerKeys, memberTimer, timerKey } from '../heartbeat-group.ts'
import { checkCapacity, isReturning, knownMember, knownStaticMember } from '../member-checks.ts'
import { leaveEvent } from '../member-events.ts'
import { type GroupContext, heldBy, sessionTimer } from './consumer-group-context.ts'
import { GroupDraft } from './consumer-group-draft.ts'
import { type Member, newMember, subscriptionOf } from './consumer-member.ts'
import { type ClassicSubscription, readSubscription, writeAssignment } from './consumer-protocol.ts'
import { downgradeSoon } from './downgrade-group.ts'
import { removeMembers } from './leave-consumer-group.ts'
import { updateMember } from './member-update.ts'

const JOIN_VERSION_WITH_REBALANCE_TIMEOUT = 1
const JOIN_VERSION_THAT_REQUIRES_MEMBER_ID = 4

/** Handles a member that joins, or rejoins for a new epoch. */
export function classicJoin(context: GroupContext, call: JoinCall, nowMs: number): Step {
  const { request, caller, ticket } = call
  try {
    return join(context, call, nowMs)
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    const memberId = error.error === 'GROUP_MAX_SIZE_REACHED' ? '' : request.memberId
    return step({ responses: [respond(ticket, joinRejection(caller.apiVersion, error.error, memberId))] })
  }
}

/** Handles the JoinGroup request. Throws ProtocolError if the request is rejected. */
function join(context: GroupContext, call: JoinCall, nowMs: number): Step {
  const { request, caller, ticket } = call
  const { consumerMigrationPolicy, consumerMaxSize } = context.settings()
  if (consumerMigrationPolicy === 'disabled') {
    throw new ProtocolError('INCONSISTENT_GROUP_PROTOCOL', 'Members with the classic protocol cannot join this group.')
  }
  if (request.memberId !== '' || !isReturning(context, 0, request.groupInstanceId)) {
    checkCapacity(context.state.members, request.memberId, { kind: 'consumer', maxSize: consumerMaxSize })
  }
  checkProtocols(context, request)
  const memberId = request.memberId === '' ? context.environment.newUuid() : request.memberId
  if (requiresKnownMemberId(call)) {
    return step({ responses: [respond(ticket, joinRejection(caller.apiVersion, 'MEMBER_ID_REQUIRED', memberId))] })
  }
  const subscription = subscriptionIn(context, request)
  const draft = new GroupDraft(context.state)
  const before = memberOf(context, draft, call, memberId)
  const updated = withMetadata(before, call, subscription)
  const update = { before, updated, owned: subscription.owned, isUpToDate: true, caller, reason: request.reason }
  const { member, work, events } = updateMember(context, draft, update, nowMs)
  const joined = step({ records: draft.records, work, events, ...joinResponse(context, call, member) })
  // Check whether this member has replaced the last member that used the consumer protocol.
  const isLast = before.classic === null && draft.members().every(({ classic }) => classic !== null)
  return isLast ? together([joined, downgradeSoon(context)]) : joined
}

/**
 * Whether the request comes from a new dynamic member, which first receives its member id and must then rejoin with it
 * (KIP-394).
 */
function requiresKnownMemberId({ request, caller }: JoinCall): boolean {
  const isUnnamed = request.memberId === '' && request.groupInstanceId === null
  return isUnnamed && caller.apiVersion >= JOIN_VERSION_THAT_REQUIRES_MEMBER_ID
}

function checkProtocols({ state }: GroupContext, request: JoinCall['request']): void {
  const { protocolType, protocols } = request
  const isCommon = protocols.some(({ name }) => state.classicProtocols.count(name) === state.classicMemberCount)
  if (protocolType !== CONSUMER_PROTOCOL_TYPE || !isCommon) throw notSupported(request)
}

/** Reads the subscription from the first protocol, because every protocol's metadata contains the same subscription. */
function subscriptionIn({ environment }: GroupContext, request: JoinCall['request']): ClassicSubscription {
  const subscription = readSubscription(request.protocols[0]!.metadata, environment.image())
  if (subscription === null) throw notSupported(request)
  return subscription
}

function notSupported({ memberId }: JoinCall['request']): ProtocolError {
  return new ProtocolError('INCONSISTENT_GROUP_PROTOCOL', `Member ${memberId}'s protocols are not supported.`)
}

function memberOf(context: GroupContext, draft: GroupDraft, { request }: JoinCall, memberId: string): Member {
  const { groupInstanceId } = request
  if (groupInstanceId === null) return context.state.members.get(memberId) ?? newMember(memberId)
  if (request.memberId !== '') return knownStaticMember(context, groupInstanceId, memberId)
  const holder = context.state.staticMember(groupInstanceId)
  return holder === undefined ? newMember(memberId) : draft.replace(holder, memberId)
}

function withMetadata(before: Member, { request, caller }: JoinCall, subscription: ClassicSubscription): Member {
  const { clientId, clientHost } = caller
  const hasRebalanceTimeout = caller.apiVersion >= JOIN_VERSION_WITH_REBALANCE_TIMEOUT
  return {
    ...before,
    clientId,
    clientHost,
    instanceId: request.groupInstanceId ?? before.instanceId,
    rackId: subscription.rackId ?? before.rackId,
    rebalanceTimeoutMs: hasRebalanceTimeout ? request.rebalanceTimeoutMs : request.sessionTimeoutMs,
    subscription: subscriptionOf(subscription.topics, ''),
    classic: { sessionTimeoutMs: request.sessionTimeoutMs, supportedProtocols: protocolsOf(request) },
  }
}

function joinResponse(context: GroupContext, { request, ticket }: JoinCall, member: Member): Partial<Step> {
  context.soft.joinsAwaited.delete(member.memberId)
  const holder = request.groupInstanceId === null ? undefined : context.state.staticMember(request.groupInstanceId)
  const reply = {
    errorCode: errorCode('NONE' satisfies ErrorName),
    generationId: member.epoch,
    leader: '',
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName: member.classic!.supportedProtocols[0]!.name,
    memberId: member.memberId,
    members: [],
  }
  return {
    responses: [respond(ticket, reply)],
    cancelled: [member, ...(holder === undefined ? [] : [holder])].flatMap(({ memberId }) =>
      allTimerKeys(context.groupId, memberId),
    ),
    timers: [
      sessionTimer(context, member),
      memberTimer(context, member, { purpose: 'sync', afterMs: member.rebalanceTimeoutMs }),
    ],
  }
}

export function classicSync(context: GroupContext, { request, ticket }: SyncCall): Step {
  const outcome = syncOutcome(context, request)
  if ('error' in outcome)
    return step({ responses: [respond(ticket, syncRejection(outcome.error))], timers: outcome.timers })
  const { member } = outcome
  const { protocolType, protocolName } = request
  const metadata = member.classic?.supportedProtocols[0]?.metadata ?? NO_BYTES
  const assignment = writeAssignment(member.assigned, metadata, context.environment.image())
  return step({
    responses: [respond(ticket, { errorCode: errorCode('NONE'), protocolType, protocolName, assignment })],
    timers: [sessionTimer(context, member)],
    cancelled: [timerKey(context.groupId, member.memberId, 'sync')],
  })
}

export function classicHeartbeat(context: GroupContext, { request, ticket }: HeartbeatCall): Step {
  const member = caught(() => classicMember(context, request))
  const error = typeof member === 'string' ? member : generationError(member, request.generationId)
  if (typeof member === 'string' || error !== null) {
    return step({ responses: [respond(ticket, { errorCode: errorCode(error ?? 'UNKNOWN_MEMBER_ID') })] })
  }
  const shallJoin =
    member.epoch < context.state.groupEpoch ||
    member.state === 'unrevoked' ||
    areAwaitedPartitionsReleased(context, member)
  return step({
    responses: [respond(ticket, { errorCode: errorCode(shallJoin ? 'REBALANCE_IN_PROGRESS' : 'NONE') })],
    timers: [sessionTimer(context, member), ...(shallJoin ? awaitJoin(context, member) : [])],
  })
}

/** Handles LeaveGroup. All members in the request are removed with a single epoch bump. */
export function classicLeave(context: GroupContext, call: LeaveCall, nowMs: number): Step {
  const leaving = new Set<Member>()
  const events: CoordinatorEvent[] = []
  const reply = leaveEach(call, ({ memberId, groupInstanceId, reason }) => {
    const member = caught(() => leaver(context, memberId, groupInstanceId))
    if (typeof member === 'string') return member
    if (leaving.has(member)) return 'UNKNOWN_MEMBER_ID'
    leaving.add(member)
    const origin = { groupId: context.groupId, caller: call.caller, reason, isByInstanceId: memberId === '' }
    events.push(leaveEvent(member, { ...origin, partitions: heldBy(context, member) }))
    return 'NONE'
  })
  const gone = leaving.size === 0 ? step() : removeMembers(context, [...leaving], nowMs)
  return { ...gone, events, responses: [respond(call.ticket, reply)] }
}

type SyncOutcome = { readonly error: ErrorName; readonly timers: readonly TimerStart[] } | { readonly member: Member }

function syncOutcome(context: GroupContext, request: SyncCall['request']): SyncOutcome {
  const member = caught(() => classicMember(context, request))
  if (typeof member === 'string') return { error: member, timers: [] }
  const error = generationError(member, request.generationId) ?? protocolError(member, request)
  if (error !== null) return { error, timers: [] }
  // A member that has to revoke partitions has already joined for the new epoch. SyncGroup returns the partitions that
  // it retains.
  const hasStaleEpoch = context.state.groupEpoch > member.epoch && member.state !== 'unrevoked'
  return hasStaleEpoch ? { error: 'REBALANCE_IN_PROGRESS', timers: awaitJoin(context, member) } : { member }
}

function classicMember(
  context: GroupContext,
  { memberId, groupInstanceId }: { memberId: string; groupInstanceId: string | null },
): Member {
  const member =
    groupInstanceId === null ? knownMember(context, memberId) : knownStaticMember(context, groupInstanceId, memberId)
  if (member.classic !== null) return member
  throw new ProtocolError('UNKNOWN_MEMBER_ID', `Member ${member.memberId} does not use the classic protocol.`)
}

/**
 * Finds the member that a LeaveGroup request removes. The member may use the classic or the consumer protocol, because
 * administrators have no other request to remove a member.
 */
function leaver(context: GroupContext, memberId: string, groupInstanceId: string | null): Member {
  if (groupInstanceId === null) return knownMember(context, memberId)
  const holder = context.state.staticMembers.get(groupInstanceId)
  return knownStaticMember(context, groupInstanceId, memberId === '' ? (holder ?? '') : memberId)
}

function generationError({ epoch }: Member, generationId: number): ErrorName | null {
  return epoch === generationId ? null : 'ILLEGAL_GENERATION'
}

function protocolError({ classic }: Member, request: SyncCall['request']): ErrorName | null {
  const { protocolType, protocolName } = request
  const isOther =
    (protocolType !== null && protocolType !== CONSUMER_PROTOCOL_TYPE) ||
    (protocolName !== null && protocolName !== classic?.supportedProtocols[0]?.name)
  return isOther ? 'INCONSISTENT_GROUP_PROTOCOL' : null
}

/**
 * Whether other members have released all partitions that this member is waiting for. If the member rejoined when only
 * some were released, it would have to rejoin again for the rest.
 */
function areAwaitedPartitionsReleased({ state }: GroupContext, member: Member): boolean {
  if (member.state !== 'unreleased') return false
  for (const [topicId, partitions] of state.targetOf(member.memberId)) {
    for (const partition of partitions) {
      if (has(member.assigned, topicId, partition)) continue
      if (state.owners.ownerOf(topicId, partition) !== undefined) return false
    }
  }
  return true
}

/**
 * Starts the timeout within which the member must rejoin. The timeout runs from the first time that the member is
 * notified.
 */
function awaitJoin(context: GroupContext, member: Member): TimerStart[] {
  const { joinsAwaited } = context.soft
  if (joinsAwaited.has(member.memberId)) return []
  joinsAwaited.add(member.memberId)
  return [memberTimer(context, member, { purpose: 'join', afterMs: member.rebalanceTimeoutMs })]
}

/**
 * Calls `find`, and converts a ProtocolError into its error name, because classic responses have no error message
 * field.
 */
function caught<T>(find: () => T): T | ErrorName {
  try {
    return find()
  } catch (error) {
    if (error instanceof ProtocolError) return error.error
    throw error
  }
}
