/** Builds the events about members, which are the same for all group protocols. */
import type { MetadataImage } from '@ottla/metadata'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import type { CoordinatorEvent, EventClient, EventPartition } from '../runtime/events.ts'
import type { TopicPartitions } from './assignors/topic-partitions.ts'
import type { Caller } from './group.ts'

export interface EventMember extends EventClient {
  readonly memberId: string
}

/** The request that has caused an event. */
interface Origin {
  readonly groupId: string
  readonly caller: Caller
  readonly reason?: string | null | undefined
}

/** Returns an event that the member has caused with its own request. */
export function requestEvent(
  cause: EventCause,
  { memberId }: Pick<EventMember, 'memberId'>,
  { groupId: name, caller, reason }: Origin,
): CoordinatorEvent {
  const { principal, connectionId } = caller
  return { cause, name, client: caller, principal, connectionId, memberId, reason }
}

/** Returns the event for a member that has left, or that another client has removed. */
export function leaveEvent(
  member: EventMember,
  origin: Origin & { readonly isByInstanceId?: boolean; readonly partitions?: readonly EventPartition[] },
): CoordinatorEvent {
  const { caller, isByInstanceId = false, partitions } = origin
  const event = { ...requestEvent('member-left', member, origin), partitions }
  if (!isByInstanceId && caller.clientId === member.clientId) return event
  return { ...event, cause: 'member-removed', client: member, other: caller }
}

/** What a request has changed in a group whose coordinator assigns the partitions. */
interface Update extends Origin {
  /** Undefined for a new member. It has the old member id if a static member has returned. */
  readonly before: (EventMember & { readonly epoch: number }) | undefined
  readonly isReplaced?: boolean
  readonly instanceId?: string | null
  readonly timeoutMs?: number
  /** Null unless the subscription has changed. */
  readonly subscriptions: readonly [readonly string[], readonly string[]] | null
  readonly isEpochRaised: boolean
  /** The topics that have changed since the last epoch, or null if none has. They are unknown after a failover. */
  readonly changedTopics: Iterable<string> | null
}

/** Returns the cause of a heartbeat's rebalance. An ordinary heartbeat has none. */
export function updateEvents(member: EventMember, update: Update): CoordinatorEvent[] {
  const { before, subscriptions, changedTopics, instanceId, timeoutMs } = update
  const event = (cause: EventCause) => requestEvent(cause, member, update)
  if (before === undefined) return [{ ...event('member-joined'), timeoutMs }]
  if (update.isReplaced === true) return [{ ...event('member-replaced'), other: before, instanceId, timeoutMs }]
  if (subscriptions !== null) return [{ ...event('subscription-changed'), partitions: differingTopics(subscriptions) }]
  // A member that has lost its partitions joins again under its id, which raises no epoch.
  if (!update.isEpochRaised) return update.reason ? [event('member-rejoined')] : []
  return [changedTopics === null ? event('member-rejoined') : topicsEvent(update.groupId, changedTopics)]
}

export function topicsEvent(groupId: string, topics: Iterable<string>): CoordinatorEvent {
  return { cause: 'topics-changed', name: groupId, partitions: Array.from(topics, (topic) => ({ topic })) }
}

export function differingTopics([left, right]: readonly [Iterable<string>, Iterable<string>]): EventPartition[] {
  return Array.from(new Set(left).symmetricDifference(new Set(right)), (topic) => ({ topic }))
}

/** Omits the partitions of deleted topics. */
export function namedPartitions(assigned: TopicPartitions, image: MetadataImage): EventPartition[] {
  return [...assigned].flatMap(([topicId, partitions]) => {
    const topic = image.topicsById.get(topicId)?.name
    return topic === undefined ? [] : Array.from(partitions, (partition) => ({ topic, partition }))
  })
}
