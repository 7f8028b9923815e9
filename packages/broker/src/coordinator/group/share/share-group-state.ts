/**
 * The persistent state of a share group. Only `apply` changes it, both in normal operation and during replay. After
 * compaction, the records of a member can appear in any order, so no record depends on another.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord } from '../../runtime/state-machine.ts'
import { fromList, NO_PARTITIONS, type TopicPartitions } from '../assignors/topic-partitions.ts'
import { CountsByKey } from '../counts-by-key.ts'
import { FIRST_EPOCH } from '../group.ts'
import { type GroupRecord, groupTombstone } from '../group-records.ts'
import { assignmentOf, metadataOf, newMember, type ShareMember } from './share-member.ts'
import { NOTHING_STORED, type StoredPartitions, storedPartitions } from './stored-partitions.ts'

/** Called when the first member subscribes to a topic, and when the last member unsubscribes. */
export type TopicsListener = (topic: string, isSubscribed: boolean) => void

export class ShareGroupState {
  readonly groupId: string
  readonly members = new Map<string, ShareMember>()
  readonly targets = new Map<string, TopicPartitions>()
  /** How many members subscribe to each topic. */
  readonly topics = new CountsByKey<string>()
  stored: StoredPartitions = NOTHING_STORED
  groupEpoch = FIRST_EPOCH
  /** The hash of the subscribed topics' metadata at the group's epoch. */
  metadataHash = 0n
  /** The cluster metadata revision at which the group was created, or -1 if unknown. */
  createdRevision = -1
  assignmentEpoch = FIRST_EPOCH
  readonly #topicsChanged: TopicsListener

  constructor(groupId: string, topicsChanged: TopicsListener) {
    this.groupId = groupId
    this.#topicsChanged = topicsChanged
  }

  apply(record: GroupRecord): void {
    switch (record.type) {
      case 'shareGroupMetadata':
        this.groupEpoch = record.value?.epoch ?? FIRST_EPOCH
        this.metadataHash = record.value?.metadataHash ?? 0n
        this.createdRevision = record.value?.createdRevision ?? -1
        return
      case 'shareGroupMemberMetadata':
        return this.#put(record.key.memberId, record.value === null ? null : metadataOf(record.value))
      case 'shareGroupCurrentMemberAssignment':
        // A tombstone is ignored here, because the member's metadata tombstone follows it.
        if (record.value !== null) this.#put(record.key.memberId, assignmentOf(record.value))
        return
      case 'shareGroupTargetAssignmentMetadata':
        this.assignmentEpoch = record.value?.assignmentEpoch ?? FIRST_EPOCH
        return
      case 'shareGroupTargetAssignmentMember':
        if (record.value === null) this.targets.delete(record.key.memberId)
        else this.targets.set(record.key.memberId, fromList(record.value.topicPartitions))
        return
      case 'shareGroupStatePartitionMetadata':
        this.stored = record.value === null ? NOTHING_STORED : storedPartitions(record.value)
        return
      default:
        return
    }
  }

  targetOf(memberId: string): TopicPartitions {
    return this.targets.get(memberId) ?? NO_PARTITIONS
  }

  /**
   * The tombstones that remove the group from the log. The group's own tombstone comes last, so that no reader finds
   * members without their group.
   */
  tombstones(): CoordinatorRecord[] {
    const { groupId } = this
    return [
      ...[...this.members.keys()].flatMap((memberId) => memberTombstones({ groupId, memberId })),
      groupTombstone('shareGroupTargetAssignmentMetadata', { groupId }),
      groupTombstone('shareGroupStatePartitionMetadata', { groupId }),
      groupTombstone('shareGroupMetadata', { groupId }),
    ]
  }

  /** For tests and the simulator: asserts the invariants that hold between events. */
  verify(): void {
    assert(this.assignmentEpoch <= this.groupEpoch, 'The assignment epoch must not exceed the group epoch')
    const topics = new CountsByKey<string>()
    for (const { memberId, epoch, topicNames } of this.members.values()) {
      assert(epoch <= this.groupEpoch, `The epoch of member "${memberId}" must not exceed the group epoch`)
      for (const name of topicNames) topics.add(name)
    }
    for (const name of topics.keys()) assert(topics.count(name) === this.topics.count(name), `"${name}" is counted`)
    assert(topics.size === this.topics.size, 'The topic counts must include only subscribed topics')
  }

  /** Applies the change to the member, or removes the member if `change` is null. */
  #put(memberId: string, change: Partial<ShareMember> | null): void {
    const before = this.members.get(memberId)
    const now = change === null ? undefined : { ...(before ?? newMember(memberId)), ...change }
    if (now === undefined) this.members.delete(memberId)
    else this.members.set(memberId, now)
    for (const name of now?.topicNames ?? []) {
      this.topics.add(name)
      if (this.topics.count(name) === 1) this.#topicsChanged(name, true)
    }
    for (const name of before?.topicNames ?? []) {
      this.topics.add(name, -1)
      if (this.topics.count(name) === 0) this.#topicsChanged(name, false)
    }
  }
}

export function memberTombstones(key: { readonly groupId: string; readonly memberId: string }): CoordinatorRecord[] {
  return [
    groupTombstone('shareGroupCurrentMemberAssignment', key),
    groupTombstone('shareGroupTargetAssignmentMember', key),
    groupTombstone('shareGroupMemberMetadata', key),
  ]
}
