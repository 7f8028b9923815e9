/** Finds the causes of a classic group's rebalances. */
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { CoordinatorEvent, EventPartition } from '../../runtime/events.ts'
import { readAssignment } from '../consumer/consumer-protocol.ts'
import { differingTopics, namedPartitions, requestEvent, topicsEvent } from '../member-events.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import type { ClassicMember, MemberSettings } from './classic-members.ts'
import type { JoinCall } from './classic-replies.ts'
import { CONSUMER_PROTOCOL_TYPE, topicsHashOf, topicsIn, unassignedTopics } from './classic-subscriptions.ts'

export function joinEvent(cause: EventCause, member: ClassicMember, { request, caller }: JoinCall): CoordinatorEvent {
  const { groupId, reason } = request
  return { ...requestEvent(cause, member, { groupId, caller, reason }), timeoutMs: member.terms.rebalanceTimeoutMs }
}

/**
 * Returns why a member starts a rebalance with these new terms. The leader rejoins when a topic has changed, and most
 * clients do not say so.
 */
export function rejoinEvent(
  group: ClassicGroupState,
  { member, terms }: { readonly member: ClassicMember; readonly terms: MemberSettings },
  call: JoinCall,
): CoordinatorEvent {
  const rejoined = joinEvent('member-rejoined', member, call)
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return rejoined
  const [before, now] = [member.terms, terms].map(({ protocols }) => topicsIn(protocols[0]!.metadata) ?? [])
  const partitions = differingTopics([before!, now!])
  if (partitions.length > 0) return { ...rejoined, cause: 'subscription-changed', partitions }
  if (group.phase !== 'Stable' || group.topicsHash === topicsHashOf(group)) return rejoined
  const topics = unassignedTopics(group)
  return group.topicsHash === null && topics.length === 0 ? rejoined : topicsEvent(group.groupId, topics)
}

export function timeoutEvent(
  group: ClassicGroupState,
  member: ClassicMember,
  { cause, timeoutMs }: { readonly cause: EventCause; readonly timeoutMs: number },
): CoordinatorEvent {
  const { memberId } = member
  return { cause, name: group.groupId, client: member, memberId, timeoutMs, partitions: heldBy(group, member) }
}

export function heldBy({ protocolType, environment }: ClassicGroupState, member: ClassicMember): EventPartition[] {
  const read = protocolType === CONSUMER_PROTOCOL_TYPE ? readAssignment(member.assignment, environment.image()) : null
  return read === null ? [] : namedPartitions(read.assigned, environment.image())
}
