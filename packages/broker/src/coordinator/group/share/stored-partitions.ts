/**
 * Tracks the partitions for which the share coordinator holds a share-partition state of this group. Only these
 * partitions are assigned to members. The group stores the list in a record, so that these states can later be found
 * and deleted. All functions are pure.
 */
import type { MetadataImage, Uuid } from '@ottla/metadata'
import type { CoordinatorRecord } from '../../runtime/state-machine.ts'
import { fromList, NO_PARTITIONS, type TopicPartitions, toList } from '../assignors/topic-partitions.ts'
import { type GroupRecordValue, groupRecord } from '../group-records.ts'

export interface StoredPartitions {
  /**
   * Partitions of the group's topics that may not be initialized yet. A partition that is neither in this set nor
   * initialized is newer than the group.
   */
  readonly initializing: TopicPartitions
  /** The partitions in `initializing` that are newer than the group. */
  readonly younger: TopicPartitions
  readonly initialized: TopicPartitions
  /** Topics whose share-partition states are being deleted. */
  readonly deleting: ReadonlySet<Uuid>
}

export const NOTHING_STORED: StoredPartitions = {
  initializing: NO_PARTITIONS,
  younger: NO_PARTITIONS,
  initialized: NO_PARTITIONS,
  deleting: new Set(),
}

export function storedPartitions(value: GroupRecordValue<'shareGroupStatePartitionMetadata'>): StoredPartitions {
  const { initializingTopics, initializedTopics, deletingTopics } = value
  return {
    initializing: fromList(initializingTopics),
    younger: fromList(value.youngerTopics ?? []),
    initialized: fromList(initializedTopics),
    deleting: new Set(deletingTopics.map(({ topicId }) => topicId)),
  }
}

/**
 * Builds the record of the stored partitions. Topics that no longer exist are omitted, because the share coordinator
 * deletes their states itself.
 */
export function storedPartitionsRecord(
  groupId: string,
  { initializing, younger, initialized, deleting }: StoredPartitions,
  { topicsById }: MetadataImage,
): CoordinatorRecord {
  const named = (all: TopicPartitions) =>
    toList(all).flatMap(({ topicId, partitions }) => {
      const topicName = topicsById.get(topicId)?.name
      return topicName === undefined ? [] : [{ topicId, topicName, partitions }]
    })
  const deletingTopics = [...deleting].flatMap((topicId) => {
    const topicName = topicsById.get(topicId)?.name
    return topicName === undefined ? [] : [{ topicId, topicName }]
  })
  const value = {
    initializingTopics: named(initializing),
    initializedTopics: named(initialized),
    deletingTopics,
    youngerTopics: younger.size === 0 ? null : named(younger),
  }
  return groupRecord('shareGroupStatePartitionMetadata', { groupId }, value)
}
