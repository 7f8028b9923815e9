/** Derives the topics that a classic group consumes from the subscriptions that its members sent in JoinGroup. */

import type { Uuid } from '@ottla/metadata'
import { ConsumerProtocolSubscription, DecodeError, Reader } from '@ottla/protocol'
import { addTo, has } from '../assignors/topic-partitions.ts'
import { readAssignment } from '../consumer/consumer-protocol.ts'
import { metadataHashOf } from '../consumer/metadata-hash.ts'
import type { ClassicGroupState } from './classic-group-state.ts'
import { type ClassicMember, metadataFor } from './classic-members.ts'

/** The protocol type of groups whose members are consumers. */
export const CONSUMER_PROTOCOL_TYPE = 'consumer'

/** Returns null if the topics are unknown: the members are not consumers, or a subscription cannot be parsed. */
export function subscribedTopicsOf(group: ClassicGroupState): ReadonlySet<string> | null {
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return null
  const topics = new Set<string>()
  for (const member of group.members.all()) {
    const subscription = topicsIn(metadataFor(member, group.protocol))
    if (subscription === null) return null
    for (const topic of subscription) topics.add(topic)
  }
  return topics
}

/** Whether the two members subscribe to the same topics, as far as their subscriptions are known. */
export function haveSameTopics(
  { protocolType, protocol }: ClassicGroupState,
  left: ClassicMember,
  right: ClassicMember,
) {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return true
  const [ours, theirs] = [left, right].map((member) => topicsIn(metadataFor(member, protocol)))
  return !ours || !theirs || new Set(ours).symmetricDifference(new Set(theirs)).size === 0
}

export function topicsHashOf({ knownTopics, environment }: ClassicGroupState): bigint {
  return metadataHashOf(knownTopics ?? [], environment.image())
}

/**
 * Returns the group's topics that have a partition without a member. Returns none if the topics or an assignment are
 * unknown.
 */
export function unassignedTopics({ knownTopics, members, environment }: ClassicGroupState): string[] {
  const image = environment.image()
  const taken = new Map<Uuid, Set<number>>()
  for (const { assignment } of members.all()) {
    const read = readAssignment(assignment, image)
    if (read === null) return []
    for (const [topicId, partitions] of read.assigned) for (const index of partitions) addTo(taken, topicId, index)
  }
  return [...(knownTopics ?? [])].filter((name) => {
    const topic = image.topicsByName.get(name)
    return topic?.partitions.some(({ index }) => !has(taken, topic.id, index))
  })
}

/**
 * Every version of the subscription begins with the fields of version 0, which include the topics, so the rest is not
 * parsed.
 */
export function topicsIn(metadata: Buffer | null): readonly string[] | null {
  if (metadata === null) return null
  try {
    const reader = new Reader(metadata)
    return reader.int16() < 0 ? null : ConsumerProtocolSubscription.at(0).read(reader).topics
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}
