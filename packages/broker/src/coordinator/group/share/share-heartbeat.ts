/**
 * Handles ShareGroupHeartbeat from a joining or existing member (KIP-932). When subscriptions, topics or stored states
 * have changed, the group epoch is bumped and a new target assignment is computed. A member receives its target
 * immediately, because several members may share a partition.
 *
 * A partition is assigned once the share coordinator has initialized its state. The first heartbeat that subscribes to
 * a topic triggers the initialization.
 */

import { errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import {
  type CoordinatorRecord,
  rejectAndStartTimers,
  respond,
  type Step,
  step,
  type TimerStart,
} from '../../runtime/state-machine.ts'
import { areSame, toList } from '../assignors/topic-partitions.ts'
import { areSameNames } from '../consumer/consumer-member.ts'
import { metadataHashOf } from '../consumer/metadata-hash.ts'
import type { Call, Caller } from '../group.ts'
import { groupRecord } from '../group-records.ts'
import { memberTimer, timerKey } from '../heartbeat-group.ts'
import { checkCapacity, checkEpoch, knownMember } from '../member-checks.ts'
import { leaveEvent, updateEvents } from '../member-events.ts'
import { epochRecord, NextEpoch, targetEpochRecord } from './share-epoch.ts'
import type { ShareContext } from './share-group-context.ts'
import { memberTombstones } from './share-group-state.ts'
import {
  assignmentValue,
  isSameMetadata,
  metadataValue,
  newMember,
  type ShareMember,
  sortedNames,
} from './share-member.ts'

type Request = RequestOf<typeof ShareGroupHeartbeat>
export type ShareHeartbeatReply = ResponseInputOf<typeof ShareGroupHeartbeat>
export type ShareHeartbeatCall = Call<Request, ShareHeartbeatReply>

/**
 * The heartbeat interval of a member while its share-partition states are being initialized, in ms. In Kafka, the
 * member waits for its next regular heartbeat and consumes nothing until then. In a large group, this interval is
 * raised so that it causes at most 1,000 heartbeats per second.
 */
const WAITING_INTERVAL_MS = 100

/** Handles the heartbeat. If the request is rejected, this throws ProtocolError before any state has changed. */
export function heartbeat(context: ShareContext, { request, caller, ticket }: ShareHeartbeatCall): Step {
  const { state, environment, groupId } = context
  const before = memberOf(context, request)
  const reported = withMetadata(before, request, caller)
  const hasSubscriptionChanged = !areSameNames(before.topicNames, reported.topicNames)
  const next = new NextEpoch(context, reported, hasSubscriptionChanged)
  const member = next.moved(reported)
  const records = [
    ...(isSameMetadata(before, reported) ? [] : [memberRecord(groupId, reported)]),
    ...next.records,
    ...(member === reported ? [] : [assignmentRecord(groupId, member)]),
  ]
  // Also send the assignment if the request lists the subscribed topics, because a member resends them after a lost
  // response.
  const sendsAssignment = request.memberEpoch === 0 || request.subscribedTopicNames !== null
  const settings = environment.settings(groupId)
  const reply: ShareHeartbeatReply = {
    errorCode: errorCode('NONE'),
    memberId: member.memberId,
    memberEpoch: member.epoch,
    heartbeatIntervalMs: next.isWaiting
      ? Math.min(settings.shareHeartbeatIntervalMs, Math.max(WAITING_INTERVAL_MS, state.members.size))
      : settings.shareHeartbeatIntervalMs,
    assignment:
      sendsAssignment || !areSame(member.assigned, before.assigned)
        ? { topicPartitions: toList(member.assigned) }
        : null,
  }
  const responses = [respond(ticket, reply), ...next.responses]
  const timers = [sessionTimer(context, member)]
  return step({
    records,
    responses,
    timers,
    events: updateEvents(member, {
      groupId,
      caller,
      before: state.members.get(member.memberId),
      subscriptions: hasSubscriptionChanged ? [before.topicNames, member.topicNames] : null,
      // The epoch that follows the initialization of new partitions belongs to the same rebalance.
      isEpochRaised: next.hasOtherTopics,
      changedTopics: context.soft.changedTopics,
    }),
    rejected: rejectAndStartTimers({ responses }, state.members.has(member.memberId) ? timers : []),
  })
}

/** Handles a heartbeat with which a member leaves the group. Throws ProtocolError if the request is rejected. */
export function leave(context: ShareContext, { request, caller, ticket }: ShareHeartbeatCall): Step {
  const { groupId, memberId, memberEpoch } = request
  const member = knownMember(context, memberId)
  const reply = { errorCode: errorCode('NONE'), memberId, memberEpoch, heartbeatIntervalMs: 0 }
  const events = [leaveEvent(member, { groupId, caller })]
  return { ...removeMember(context, member), events, responses: [respond(ticket, reply)] }
}

export function removeMember(context: ShareContext, { memberId, topicNames }: ShareMember): Step {
  const { groupId, state, environment } = context
  const isLeft = (name: string) => state.topics.count(name) > (topicNames.includes(name) ? 1 : 0)
  const hash = metadataHashOf([...state.topics.keys()].filter(isLeft), environment.image())
  const epoch = state.groupEpoch + 1
  const records = [...memberTombstones({ groupId, memberId }), epochRecord(context, epoch, hash)]
  // When the last member leaves there is nothing to assign, so the target assignment is already complete.
  if (state.members.size === 1) records.push(targetEpochRecord(groupId, epoch))
  return step({ records, cancelled: [timerKey(groupId, memberId, 'session')] })
}

export function sessionTimer(context: ShareContext, member: ShareMember): TimerStart {
  const afterMs = context.environment.settings(context.groupId).shareSessionTimeoutMs
  return memberTimer(context, member, { purpose: 'session', afterMs })
}

function memberRecord(groupId: string, member: ShareMember): CoordinatorRecord {
  return groupRecord('shareGroupMemberMetadata', { groupId, memberId: member.memberId }, metadataValue(member))
}

function assignmentRecord(groupId: string, member: ShareMember): CoordinatorRecord {
  const key = { groupId, memberId: member.memberId }
  return groupRecord('shareGroupCurrentMemberAssignment', key, assignmentValue(member))
}

function memberOf(context: ShareContext, { memberId, memberEpoch }: Request): ShareMember {
  const { state, environment, groupId } = context
  checkCapacity(state.members, memberId, { kind: 'share', maxSize: environment.settings(groupId).shareMaxSize })
  if (memberEpoch === 0) return state.members.get(memberId) ?? newMember(memberId)
  const member = knownMember(context, memberId)
  checkEpoch('share', member, memberEpoch)
  return member
}

/** Updates the member's metadata from the request. A field that is null is unchanged. */
function withMetadata(before: ShareMember, { rackId, subscribedTopicNames }: Request, caller: Caller): ShareMember {
  const { clientId, clientHost } = caller
  const topicNames = subscribedTopicNames === null ? before.topicNames : sortedNames(subscribedTopicNames)
  return { ...before, rackId: rackId ?? before.rackId, clientId, clientHost, topicNames }
}
