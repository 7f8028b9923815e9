/**
 * A share group member as stored in the log, represented as an immutable value. This file also converts between records
 * and values.
 */

import { fromList, NO_PARTITIONS, type TopicPartitions, toList } from '../assignors/topic-partitions.ts'
import { areSameNames } from '../consumer/consumer-member.ts'
import type { GroupRecordValue } from '../group-records.ts'

/** The metadata that a member reports about itself. */
export interface ShareMemberMetadata {
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  /** The subscribed topic names, sorted and without duplicates. */
  readonly topicNames: readonly string[]
}

/** The assignment that was sent to a member. */
export interface ShareAssignment {
  readonly epoch: number
  /**
   * The member's previous epoch. It is accepted in place of `epoch`, because the response with the new epoch may have
   * been lost.
   */
  readonly previousEpoch: number
  readonly assigned: TopicPartitions
}

export interface ShareMember extends ShareMemberMetadata, ShareAssignment {
  readonly memberId: string
}

/** The epoch that a member sends to leave the group. */
export const LEAVE_GROUP_MEMBER_EPOCH = -1

export function newMember(memberId: string): ShareMember {
  const assignment = { epoch: 0, previousEpoch: 0, assigned: NO_PARTITIONS }
  return { memberId, rackId: null, clientId: '', clientHost: '', topicNames: [], ...assignment }
}

export function metadataOf(value: GroupRecordValue<'shareGroupMemberMetadata'>): ShareMemberMetadata {
  const { rackId, clientId, clientHost, subscribedTopicNames } = value
  return { rackId, clientId, clientHost, topicNames: sortedNames(subscribedTopicNames) }
}

export function metadataValue(member: ShareMemberMetadata): GroupRecordValue<'shareGroupMemberMetadata'> {
  const { rackId, clientId, clientHost, topicNames } = member
  return { rackId, clientId, clientHost, subscribedTopicNames: [...topicNames] }
}

export function assignmentOf(value: GroupRecordValue<'shareGroupCurrentMemberAssignment'>): ShareAssignment {
  const { memberEpoch: epoch, previousMemberEpoch: previousEpoch, assignedPartitions } = value
  return { epoch, previousEpoch, assigned: fromList(assignedPartitions) }
}

export function assignmentValue(member: ShareAssignment): GroupRecordValue<'shareGroupCurrentMemberAssignment'> {
  const { epoch: memberEpoch, previousEpoch: previousMemberEpoch, assigned } = member
  return { memberEpoch, previousMemberEpoch, state: STABLE, assignedPartitions: toList(assigned) }
}

/**
 * The only state that Kafka defines for a share group member, because such a member releases partitions as soon as it
 * is notified.
 */
const STABLE = 0

/** Sorts the names and removes duplicates, because the client may send names in any order and more than once. */
export function sortedNames(names: readonly string[]): readonly string[] {
  return [...new Set(names)].sort()
}

export function isSameMetadata(left: ShareMemberMetadata, right: ShareMemberMetadata): boolean {
  return (
    left.rackId === right.rackId &&
    left.clientId === right.clientId &&
    left.clientHost === right.clientHost &&
    areSameNames(left.topicNames, right.topicNames)
  )
}
