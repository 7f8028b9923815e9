/**
 * Tracks the member epoch at which each partition was assigned to a member (KIP-1251). The member may commit offsets
 * for a partition with that epoch or a later one, because a commit may be in flight while the group bumps the member's
 * epoch.
 */
import type { Uuid } from '@ottla/metadata'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'

/** The assignment epoch of each partition, except for partitions that were assigned in the member's current epoch. */
export type AssignmentEpochs = ReadonlyMap<Uuid, ReadonlyMap<number, number>>

interface Owner {
  readonly epoch: number
  readonly assigned: TopicPartitions
  readonly revoking: TopicPartitions
  readonly since: AssignmentEpochs
}

export const NO_EPOCHS: AssignmentEpochs = new Map()

/** Returns the epoch at which the partition was assigned, or null if the member does not own it. */
export function assignmentEpoch(owner: Owner, topicId: Uuid, partition: number): number | null {
  const isOwned = owner.assigned.get(topicId)?.has(partition) || owner.revoking.get(topicId)?.has(partition)
  return isOwned ? (owner.since.get(topicId)?.get(partition) ?? owner.epoch) : null
}

/**
 * Returns the assignment epochs of the partitions that the member keeps when it moves to a new epoch or revokes other
 * partitions.
 */
export function retainedEpochs(owner: Owner, next: Omit<Owner, 'since'>): AssignmentEpochs {
  const since = new Map<Uuid, Map<number, number>>()
  for (const [topicId, partitions] of [...next.assigned, ...next.revoking]) {
    for (const partition of partitions) {
      const epoch = assignmentEpoch(owner, topicId, partition)
      if (epoch === null || epoch === next.epoch) continue
      const epochs = since.get(topicId) ?? new Map<number, number>()
      since.set(topicId, epochs.set(partition, epoch))
    }
  }
  return since
}

type EpochsList = readonly {
  readonly topicId: Uuid
  readonly partitions: readonly number[]
  /**
   * One epoch per partition. Null or empty in records written before Kafka 4.3, or if all epochs equal the member's
   * current epoch.
   */
  readonly assignmentEpochs: readonly number[] | null
}[]

export function epochsFromList(lists: EpochsList, memberEpoch: number): AssignmentEpochs {
  const since = new Map<Uuid, Map<number, number>>()
  for (const { topicId, partitions, assignmentEpochs } of lists) {
    if (assignmentEpochs === null || assignmentEpochs.length !== partitions.length) continue
    const older = partitions
      .map((partition, at) => [partition, assignmentEpochs[at]!] as const)
      .filter(([, epoch]) => epoch !== memberEpoch)
    if (older.length > 0) since.set(topicId, new Map([...(since.get(topicId) ?? []), ...older]))
  }
  return since
}

/** The assignment epochs of the partitions, in the same order; empty if all equal the member's current epoch. */
export function epochsOf(owner: Owner, topicId: Uuid, partitions: readonly number[]): number[] {
  const epochs = owner.since.get(topicId)
  return epochs === undefined ? [] : partitions.map((partition) => epochs.get(partition) ?? owner.epoch)
}
