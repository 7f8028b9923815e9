/**
 * Handles ConsumerGroupHeartbeat from a joining or existing member (KIP-848). Identifies the member and extracts its
 * metadata from the request; `member-update.ts` decides what changes as a result. All changes go into a draft: the
 * group itself changes when the draft's records are appended.
 */

import { errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { rejectAndStartTimers, respond, type Step, step } from '../../runtime/state-machine.ts'
import { areSame, fromList, toList } from '../assignors/topic-partitions.ts'
import type { Call, Caller } from '../group.ts'
import { allTimerKeys } from '../heartbeat-group.ts'
import {
  checkCapacity,
  checkEpoch,
  instanceInUse,
  isReturning,
  knownMember,
  knownStaticMember,
} from '../member-checks.ts'
import { type GroupContext, sessionTimer } from './consumer-group-context.ts'
import { GroupDraft } from './consumer-group-draft.ts'
import {
  areSameNames,
  LEAVE_GROUP_STATIC_MEMBER_EPOCH,
  type Member,
  newMember,
  type Subscription,
  subscriptionOf,
} from './consumer-member.ts'
import { updateMember } from './member-update.ts'

/** The heartbeat interval for a member that is waiting for other members to release partitions, in ms. */
const WAITING_INTERVAL_MS = 500

export type HeartbeatRequest = RequestOf<typeof ConsumerGroupHeartbeat>
export type ConsumerHeartbeatReply = ResponseInputOf<typeof ConsumerGroupHeartbeat>
export type ConsumerHeartbeatCall = Call<HeartbeatRequest, ConsumerHeartbeatReply>

/** Handles the heartbeat. If the request is rejected, this throws ProtocolError before any state has changed. */
export function heartbeat(
  context: GroupContext,
  { request, caller, ticket }: ConsumerHeartbeatCall,
  nowMs: number,
): Step {
  if (!isReturning(context, request.memberEpoch, request.instanceId)) {
    const maxSize = context.settings().consumerMaxSize
    checkCapacity(context.state.members, request.memberId, { kind: 'consumer', maxSize })
  }
  const draft = new GroupDraft(context.state)
  const owned = request.topicPartitions === null ? null : fromList(request.topicPartitions)
  const before = memberOf(context, draft, request)
  const isStale = context.soft.connections.isStaleRequest(before.memberId, caller, context.state.members)
  const updated = isStale ? before : withMetadata(before, request, caller)
  // The member may have switched from the classic protocol, so stop waiting for its JoinGroup.
  context.soft.joinsAwaited.delete(before.memberId)
  const isUpToDate = !isStale && (request.memberEpoch === 0 || request.memberEpoch === before.epoch)
  const update = { before, updated, owned, isUpToDate, caller, reason: request.reason }
  const { member, timers, cancelled, work, events } = updateMember(context, draft, update, nowMs)
  const sendsAssignment = isFullRequest(request) || !isUpToDate || !areSame(member.assigned, before.assigned)
  const reply: ConsumerHeartbeatReply = {
    errorCode: errorCode('NONE'),
    memberId: member.memberId,
    memberEpoch: member.epoch,
    heartbeatIntervalMs: intervalMs(context, member),
    assignment: sendsAssignment ? { topicPartitions: toList(member.assigned) } : null,
    ...(request.wantsSessionTimeout && { groupSessionTimeoutMs: context.settings().consumerSessionTimeoutMs }),
  }
  const responses = [respond(ticket, reply)]
  // If the log rejects the records, the member receives the error. The member's session is still renewed, because the
  // heartbeat shows that the member is alive.
  const isKnown = context.state.members.has(member.memberId)
  return step({
    records: draft.records,
    responses,
    work,
    events,
    timers: [sessionTimer(context, member), ...timers],
    rejected: rejectAndStartTimers({ responses }, isKnown ? [sessionTimer(context, before)] : []),
    cancelled: [...obsoleteTimers(context, before, request), ...cancelled],
  })
}

/**
 * Whether the request contains all fields. A consumer sends a full request first, and again whenever an earlier request
 * may have been lost.
 */
function isFullRequest(request: HeartbeatRequest): boolean {
  const { rebalanceTimeoutMs, topicPartitions, subscribedTopicNames, subscribedTopicRegex } = request
  const namesTopics = subscribedTopicNames !== null || subscribedTopicRegex !== null
  return request.memberEpoch === 0 || (rebalanceTimeoutMs !== -1 && namesTopics && topicPartitions !== null)
}

/**
 * Returns the member's heartbeat interval, which is short while the member waits for other members to release
 * partitions. No member consumes those partitions between their revocation and this member's next heartbeat; in Kafka,
 * that gap can be a whole regular interval. In a large group, the short interval is raised so that it causes at most
 * 1,000 heartbeats per second.
 */
function intervalMs({ settings, state: { members } }: GroupContext, { state }: Member): number {
  const { consumerHeartbeatIntervalMs: usualMs } = settings()
  return state === 'unreleased' ? Math.min(usualMs, Math.max(WAITING_INTERVAL_MS, members.size)) : usualMs
}

function memberOf(context: GroupContext, draft: GroupDraft, request: HeartbeatRequest): Member {
  const { memberEpoch, instanceId } = request
  const memberId = request.memberId === '' ? context.environment.newUuid() : request.memberId
  if (memberEpoch !== 0) {
    const known =
      instanceId === null ? knownMember(context, memberId) : knownStaticMember(context, instanceId, memberId)
    checkEpoch('consumer', known, memberEpoch)
    return known
  }
  const holder = instanceId === null ? undefined : context.state.staticMember(instanceId)
  if (holder === undefined) return context.state.members.get(memberId) ?? newMember(memberId)
  if (holder.classic === null && holder.epoch !== LEAVE_GROUP_STATIC_MEMBER_EPOCH) {
    // The same member is joining again, because it did not receive its join response or was fenced. Allow the rejoin,
    // as for a dynamic member.
    if (holder.memberId === memberId) return holder
    throw instanceInUse(holder, { memberId, instanceId })
  }
  return draft.replace(holder, memberId)
}

/** Updates the member's metadata from the request. A field that is null or -1 is unchanged. */
function withMetadata(before: Member, request: HeartbeatRequest, { clientId, clientHost }: Caller): Member {
  const { instanceId, rackId, rebalanceTimeoutMs, serverAssignor } = request
  return {
    ...before,
    instanceId: instanceId ?? before.instanceId,
    rackId: rackId ?? before.rackId,
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? before.rebalanceTimeoutMs : rebalanceTimeoutMs,
    serverAssignor: serverAssignor ?? before.serverAssignor,
    clientId,
    clientHost,
    classic: null,
    subscription: subscribed(before.subscription, request),
  }
}

function subscribed(before: Subscription, request: HeartbeatRequest): Subscription {
  const { subscribedTopicNames, subscribedTopicRegex } = request
  if (subscribedTopicNames === null && subscribedTopicRegex === null) return before
  const now = subscriptionOf(subscribedTopicNames ?? before.names, subscribedTopicRegex ?? before.regex)
  return now.regex === before.regex && areSameNames(now.names, before.names) ? before : now
}

/**
 * Returns the timers to cancel: the replaced member's timers, or the classic protocol's timers if the member has
 * switched protocols.
 */
function obsoleteTimers(
  { state, groupId }: GroupContext,
  before: Member,
  { instanceId, memberEpoch }: HeartbeatRequest,
): string[] {
  const holder = instanceId === null || memberEpoch !== 0 ? undefined : state.staticMember(instanceId)
  if (holder !== undefined) return allTimerKeys(groupId, holder.memberId)
  return before.classic === null ? [] : allTimerKeys(groupId, before.memberId)
}
