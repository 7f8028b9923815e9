/**
 * The persistent state of a consumer group. Only `apply` changes it, both in normal operation and during replay. After
 * compaction, the records of a member can appear in any order, so no record depends on another.
 */
import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/metadata'
import { fromList, NO_PARTITIONS, type TopicPartitions } from '../assignors/topic-partitions.ts'
import { CountsByKey } from '../counts-by-key.ts'
import { FIRST_EPOCH } from '../group.ts'
import type { GroupRecord, GroupRecordOf } from '../group-records.ts'
import { NO_EPOCHS } from './assignment-epochs.ts'
import {
  assignmentOf,
  type ClassicMemberMetadata,
  type CurrentAssignment,
  LEAVE_GROUP_MEMBER_EPOCH,
  type Member,
  type MemberMetadata,
  metadataOf,
  newMember,
  type Subscription,
  subscriptionKey,
} from './consumer-member.ts'

/** The topics that matched a regular expression when it was last resolved. */
export interface ResolvedRegex {
  readonly topics: ReadonlySet<string>
  /** The revision of the metadata image against which the expression was resolved. */
  readonly version: number
  readonly timestampMs: number
}

/** Called when a topic is added to the group's topics or removed from them. */
export type TopicsListener = (topic: string, isSubscribed: boolean) => void

const NOT_ASSIGNED: CurrentAssignment = {
  epoch: LEAVE_GROUP_MEMBER_EPOCH,
  previousEpoch: LEAVE_GROUP_MEMBER_EPOCH,
  state: 'stable',
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  since: NO_EPOCHS,
}

export class GroupState {
  readonly groupId: string
  readonly members = new Map<string, Member>()
  /** Member ids by instance id. */
  readonly staticMembers = new Map<string, string>()
  readonly targets = new Map<string, TopicPartitions>()
  readonly resolved = new Map<string, ResolvedRegex>()
  readonly owners = new PartitionOwners()
  /** The number of members per subscription. Equal subscriptions are interned. */
  readonly subscriptions = new CountsByKey<Subscription>()
  readonly regexes = new CountsByKey<string>()
  readonly assignorVotes = new CountsByKey<string>()
  /** For each topic, the number of distinct subscriptions and resolved regular expressions that include it. */
  readonly topics = new CountsByKey<string>()
  groupEpoch = FIRST_EPOCH
  /** The hash of the subscribed topics' metadata at the group's epoch. */
  metadataHash = 0n
  assignmentEpoch = FIRST_EPOCH
  /**
   * Whether the log contains a partition metadata record, which Kafka wrote before 4.1. The record is not used, because
   * the metadata image supersedes it, but it must be deleted together with the group.
   */
  hasPartitionMetadata = false
  classicMemberCount = 0
  /** How many classic members support each protocol. */
  readonly classicProtocols = new CountsByKey<string>()
  readonly #interned = new Map<string, Subscription>()
  readonly #topicsChanged: TopicsListener

  constructor(groupId: string, topicsChanged: TopicsListener) {
    this.groupId = groupId
    this.#topicsChanged = topicsChanged
  }

  staticMember(instanceId: string): Member | undefined {
    const memberId = this.staticMembers.get(instanceId)
    return memberId === undefined ? undefined : this.members.get(memberId)
  }

  /** Returns the shared instance of an equal subscription, or the given object if there is none. */
  interned(subscription: Subscription): Subscription {
    return this.#interned.get(subscriptionKey(subscription)) ?? subscription
  }

  targetOf(memberId: string): TopicPartitions {
    return this.targets.get(memberId) ?? NO_PARTITIONS
  }

  apply(record: GroupRecord): void {
    switch (record.type) {
      case 'consumerGroupMetadata':
        this.groupEpoch = record.value?.epoch ?? FIRST_EPOCH
        this.metadataHash = record.value?.metadataHash ?? 0n
        return
      case 'consumerGroupMemberMetadata':
        return this.#applyMetadata(record)
      case 'consumerGroupTargetAssignmentMetadata':
        this.assignmentEpoch = record.value?.assignmentEpoch ?? FIRST_EPOCH
        return
      case 'consumerGroupTargetAssignmentMember':
        return this.#applyTarget(record)
      case 'consumerGroupCurrentMemberAssignment':
        return this.#applyAssignment(record)
      case 'consumerGroupRegularExpression':
        return this.#applyRegex(record)
      case 'consumerGroupPartitionMetadata':
        this.hasPartitionMetadata = record.value !== null
        return
      default:
        return
    }
  }

  /**
   * For tests and the simulator: asserts the invariants that hold between events. Checks every partition of every
   * member. A log written by another version may violate these invariants.
   */
  verify(): void {
    assert(this.assignmentEpoch <= this.groupEpoch, 'The assignment epoch must not exceed the group epoch')
    let classicCount = 0
    for (const { memberId, instanceId, epoch, assigned, revoking, classic } of this.members.values()) {
      assert(epoch <= this.groupEpoch, `The epoch of member "${memberId}" must not exceed the group epoch`)
      assert(
        instanceId === null || this.staticMembers.get(instanceId) === memberId,
        'An instance id must map to its member',
      )
      if (classic !== null) classicCount++
      for (const [topicId, partition] of [...eachPartitionIn(assigned), ...eachPartitionIn(revoking)]) {
        const owner = this.owners.ownerOf(topicId, partition)
        assert(owner === memberId, `Partition ${partition} of ${topicId} is owned by both "${owner}" and "${memberId}"`)
      }
    }
    assert(classicCount === this.classicMemberCount, 'The count of classic members must be correct')
    for (const memberId of this.staticMembers.values())
      assert(this.members.has(memberId), 'Each static member id must belong to a member')
  }

  #applyMetadata({ key: { memberId }, value }: GroupRecordOf<'consumerGroupMemberMetadata'>): void {
    const before = this.members.get(memberId)
    if (before !== undefined) this.#discount(before)
    if (value === null) {
      if (before !== undefined) this.#forget(before)
      return
    }
    const metadata = metadataOf(value)
    const member = {
      ...(before ?? newMember(memberId)),
      ...metadata,
      subscription: this.interned(metadata.subscription),
    }
    this.#count(member)
    if (before !== undefined && before.instanceId !== member.instanceId) this.#unmap(before)
    if (member.instanceId !== null) this.staticMembers.set(member.instanceId, memberId)
    this.members.set(memberId, member)
  }

  #applyTarget({ key: { memberId }, value }: GroupRecordOf<'consumerGroupTargetAssignmentMember'>): void {
    if (value === null) this.targets.delete(memberId)
    else this.targets.set(memberId, fromList(value.topicPartitions))
  }

  #applyAssignment({ key: { memberId }, value }: GroupRecordOf<'consumerGroupCurrentMemberAssignment'>): void {
    const before = this.members.get(memberId)
    if (before === undefined && value === null) return
    const member = {
      ...(before ?? this.#placeholder(memberId)),
      ...(value === null ? NOT_ASSIGNED : assignmentOf(value)),
    }
    if (before !== undefined) this.#release(before)
    this.owners.take(memberId, member.assigned)
    this.owners.take(memberId, member.revoking)
    this.members.set(memberId, member)
  }

  #applyRegex({ key: { regularExpression }, value }: GroupRecordOf<'consumerGroupRegularExpression'>): void {
    const before = this.resolved.get(regularExpression)
    const now = value === null ? null : resolvedOf(value)
    for (const topic of now?.topics ?? []) this.#countTopic(topic, 1)
    for (const topic of before?.topics ?? []) this.#countTopic(topic, -1)
    if (now === null) this.resolved.delete(regularExpression)
    else this.resolved.set(regularExpression, now)
  }

  /** Creates a placeholder for a member whose assignment precedes its metadata in the log. */
  #placeholder(memberId: string): Member {
    const member = newMember(memberId)
    const counted = { ...member, subscription: this.interned(member.subscription) }
    this.#count(counted)
    return counted
  }

  #count({ subscription, serverAssignor, classic }: MemberMetadata): void {
    if (this.subscriptions.count(subscription) === 0) {
      this.#interned.set(subscriptionKey(subscription), subscription)
      for (const topic of subscription.names) this.#countTopic(topic, 1)
    }
    this.subscriptions.add(subscription)
    if (subscription.regex !== '') this.regexes.add(subscription.regex)
    if (serverAssignor !== null) this.assignorVotes.add(serverAssignor)
    if (classic !== null) this.#countClassic(classic, 1)
  }

  #discount({ subscription, serverAssignor, classic }: MemberMetadata): void {
    this.subscriptions.add(subscription, -1)
    if (this.subscriptions.count(subscription) === 0) {
      this.#interned.delete(subscriptionKey(subscription))
      for (const topic of subscription.names) this.#countTopic(topic, -1)
    }
    if (subscription.regex !== '') this.regexes.add(subscription.regex, -1)
    if (serverAssignor !== null) this.assignorVotes.add(serverAssignor, -1)
    if (classic !== null) this.#countClassic(classic, -1)
  }

  #countClassic({ supportedProtocols }: ClassicMemberMetadata, change: 1 | -1): void {
    this.classicMemberCount += change
    for (const { name } of supportedProtocols) this.classicProtocols.add(name, change)
  }

  #countTopic(topic: string, change: 1 | -1): void {
    this.topics.add(topic, change)
    const count = this.topics.count(topic)
    if (count === 0) this.#topicsChanged(topic, false)
    else if (count === 1 && change === 1) this.#topicsChanged(topic, true)
  }

  #forget(member: Member): void {
    this.#unmap(member)
    this.#release(member)
    this.members.delete(member.memberId)
  }

  /** Removes the mapping from the member's instance id, unless the instance id already belongs to another member. */
  #unmap({ instanceId, memberId }: Member): void {
    if (instanceId !== null && this.staticMembers.get(instanceId) === memberId) this.staticMembers.delete(instanceId)
  }

  #release({ memberId, assigned, revoking }: Member): void {
    this.owners.release(memberId, assigned)
    this.owners.release(memberId, revoking)
  }
}

function* eachPartitionIn(all: TopicPartitions): Generator<[topicId: string, partition: number]> {
  for (const [topicId, partitions] of all) for (const partition of partitions) yield [topicId, partition]
}

function resolvedOf(value: NonNullable<GroupRecordOf<'consumerGroupRegularExpression'>['value']>): ResolvedRegex {
  return { topics: new Set(value.topics), version: value.version, timestampMs: value.timestamp }
}

/** The owner of each partition in a group: the member that has the partition assigned or pending revocation. */
export class PartitionOwners {
  readonly #owners = new Map<Uuid, Map<number, string>>()

  ownerOf(topicId: Uuid, partition: number): string | undefined {
    return this.#owners.get(topicId)?.get(partition)
  }

  /**
   * Assigns the partitions to the member, overwriting any previous owner, because the latest record takes precedence.
   */
  take(memberId: string, all: TopicPartitions): void {
    for (const [topicId, partitions] of all) {
      const owners = this.#owners.get(topicId) ?? new Map<number, string>()
      this.#owners.set(topicId, owners)
      for (const partition of partitions) owners.set(partition, memberId)
    }
  }

  /** Releases only the partitions that the member still owns. */
  release(memberId: string, all: TopicPartitions): void {
    for (const [topicId, partitions] of all) {
      const owners = this.#owners.get(topicId)
      if (owners === undefined) continue
      for (const partition of partitions) {
        if (owners.get(partition) === memberId) owners.delete(partition)
      }
      if (owners.size === 0) this.#owners.delete(topicId)
    }
  }
}
