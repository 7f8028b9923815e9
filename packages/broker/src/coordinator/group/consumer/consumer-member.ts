/**
 * A consumer group member as stored in the log, represented as an immutable value. This file also converts between
 * records and values.
 */
import { areSame, fromList, NO_PARTITIONS, type TopicPartitions, toList } from '../assignors/topic-partitions.ts'
import { distinctProtocols } from '../classic/classic-members.ts'
import type { GroupRecordValue } from '../group-records.ts'
import { type AssignmentEpochs, epochsFromList, epochsOf, NO_EPOCHS } from './assignment-epochs.ts'

/** The topics that a member subscribes to, by name or by regular expression. */
export interface Subscription {
  /** The topic names, sorted and without duplicates. */
  readonly names: readonly string[]
  /** The regular expression in RE2 syntax, or empty if there is none. */
  readonly regex: string
}

export const NO_SUBSCRIPTION: Subscription = { names: [], regex: '' }

/**
 * The member's progress towards its target assignment. `stable`: the member has its target, or has not been notified of
 * a new one yet. `unrevoked`: it has to revoke partitions first. `unreleased`: it is at the target epoch and waits for
 * partitions that other members still own. `unknown`: a newer version wrote the state.
 */
export type MemberState = 'stable' | 'unrevoked' | 'unreleased' | 'unknown'

/** The additional metadata of a member that uses the classic protocol. */
export type ClassicMemberMetadata = NonNullable<
  GroupRecordValue<'consumerGroupMemberMetadata'>['classicMemberMetadata']
>

/** The metadata that a member reports about itself. */
export interface MemberMetadata {
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly subscription: Subscription
  readonly rebalanceTimeoutMs: number
  readonly serverAssignor: string | null
  /** Null for a member that uses the consumer protocol. */
  readonly classic: ClassicMemberMetadata | null
}

/** The assignment that was sent to a member. */
export interface CurrentAssignment {
  readonly epoch: number
  /**
   * The member's previous epoch. It is accepted in place of `epoch`, because the response with the new epoch may have
   * been lost.
   */
  readonly previousEpoch: number
  readonly state: MemberState
  /** The partitions that the member may consume. */
  readonly assigned: TopicPartitions
  /** The partitions that the member has to revoke. The member owns them until it acknowledges the revocation. */
  readonly revoking: TopicPartitions
  readonly since: AssignmentEpochs
}

export interface Member extends MemberMetadata, CurrentAssignment {
  readonly memberId: string
}

/**
 * The special member epochs for leaving a group: -1 to leave permanently, and -2 for a static member to leave
 * temporarily.
 */
export const LEAVE_GROUP_MEMBER_EPOCH = -1
export const LEAVE_GROUP_STATIC_MEMBER_EPOCH = -2

export function newMember(memberId: string): Member {
  return {
    memberId,
    instanceId: null,
    rackId: null,
    clientId: '',
    clientHost: '',
    subscription: NO_SUBSCRIPTION,
    rebalanceTimeoutMs: -1,
    serverAssignor: null,
    classic: null,
    epoch: 0,
    previousEpoch: 0,
    state: 'stable',
    assigned: NO_PARTITIONS,
    revoking: NO_PARTITIONS,
    since: NO_EPOCHS,
  }
}

/**
 * Builds a subscription with sorted, distinct names, because the client may send names in any order and more than once.
 */
export function subscriptionOf(names: readonly string[], regex: string): Subscription {
  return { names: [...new Set(names)].sort(), regex }
}

export function subscriptionKey({ names, regex }: Subscription): string {
  return JSON.stringify([regex, ...names])
}

export function areSameNames(left: readonly string[], right: readonly string[]): boolean {
  return left === right || (left.length === right.length && left.every((name, index) => name === right[index]))
}

export function isSameMetadata(left: MemberMetadata, right: MemberMetadata): boolean {
  return (
    left.instanceId === right.instanceId &&
    left.rackId === right.rackId &&
    left.clientId === right.clientId &&
    left.clientHost === right.clientHost &&
    left.rebalanceTimeoutMs === right.rebalanceTimeoutMs &&
    left.serverAssignor === right.serverAssignor &&
    left.subscription.regex === right.subscription.regex &&
    areSameNames(left.subscription.names, right.subscription.names) &&
    areSameTerms(left.classic, right.classic)
  )
}

/**
 * Whether two assignments are equal, ignoring the previous epoch. A change to that field alone needs no record, because
 * a request with the previous epoch changes no state.
 */
export function isSameAssignment(left: CurrentAssignment, right: CurrentAssignment): boolean {
  return (
    left.epoch === right.epoch &&
    left.state === right.state &&
    areSame(left.assigned, right.assigned) &&
    areSame(left.revoking, right.revoking)
  )
}

type MetadataValue = GroupRecordValue<'consumerGroupMemberMetadata'>
type AssignmentValue = GroupRecordValue<'consumerGroupCurrentMemberAssignment'>

export function metadataOf(value: MetadataValue): MemberMetadata {
  const { instanceId, rackId, clientId, clientHost, rebalanceTimeoutMs, serverAssignor } = value
  const subscription = subscriptionOf(value.subscribedTopicNames, value.subscribedTopicRegex ?? '')
  const classic = value.classicMemberMetadata && distinctTerms(value.classicMemberMetadata)
  return { instanceId, rackId, clientId, clientHost, rebalanceTimeoutMs, serverAssignor, subscription, classic }
}

/** Removes duplicate protocols. The log contains duplicates if the member listed a protocol more than once. */
function distinctTerms(terms: ClassicMemberMetadata): ClassicMemberMetadata {
  return { ...terms, supportedProtocols: distinctProtocols(terms.supportedProtocols) }
}

export function metadataValue(member: MemberMetadata): MetadataValue {
  const { instanceId, rackId, clientId, clientHost, rebalanceTimeoutMs, serverAssignor, subscription } = member
  return {
    instanceId,
    rackId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    serverAssignor,
    subscribedTopicNames: [...subscription.names],
    subscribedTopicRegex: subscription.regex,
    classicMemberMetadata: member.classic,
  }
}

export function assignmentOf(value: AssignmentValue): CurrentAssignment {
  return {
    epoch: value.memberEpoch,
    previousEpoch: value.previousMemberEpoch,
    state: stateOf(value.state),
    assigned: fromList(value.assignedPartitions),
    revoking: fromList(value.partitionsPendingRevocation),
    since: epochsFromList([...value.assignedPartitions, ...value.partitionsPendingRevocation], value.memberEpoch),
  }
}

export function assignmentValue(member: CurrentAssignment): AssignmentValue {
  const withEpochs = (all: TopicPartitions) =>
    toList(all).map((one) => ({ ...one, assignmentEpochs: epochsOf(member, one.topicId, one.partitions) }))
  return {
    memberEpoch: member.epoch,
    previousMemberEpoch: member.previousEpoch,
    state: STATE_CODES[member.state],
    assignedPartitions: withEpochs(member.assigned),
    partitionsPendingRevocation: withEpochs(member.revoking),
  }
}

const STATE_CODES: Readonly<Record<MemberState, number>> = { stable: 0, unrevoked: 1, unreleased: 2, unknown: 127 }

function stateOf(code: number): MemberState {
  switch (code) {
    case 0:
      return 'stable'
    case 1:
      return 'unrevoked'
    case 2:
      return 'unreleased'
    default:
      return 'unknown'
  }
}

function areSameTerms(left: ClassicMemberMetadata | null, right: ClassicMemberMetadata | null): boolean {
  if (left === null || right === null) return left === right
  const { supportedProtocols: ours } = left
  const { supportedProtocols: theirs } = right
  return (
    left.sessionTimeoutMs === right.sessionTimeoutMs &&
    ours.length === theirs.length &&
    ours.every(({ name, metadata }, at) => name === theirs[at]!.name && metadata.equals(theirs[at]!.metadata))
  )
}
