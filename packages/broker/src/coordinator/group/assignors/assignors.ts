/**
 * The interface of consumer group assignors. An assignor computes a new assignment from the subscriptions and the
 * previous assignment of all members.
 */
import type { Uuid } from '@ottla/metadata'
import type { TopicPartitions } from './topic-partitions.ts'

export interface SubscribedMember {
  readonly instanceId: string | null
  /**
   * The subscribed topics that exist, without duplicates. Members with the same subscription must share one array: the
   * assignors rely on that for speed.
   */
  readonly topicIds: readonly Uuid[]
  /** The previous assignment. It may contain partitions that the member may no longer own. */
  readonly assigned: TopicPartitions
}

export interface AssignorInput {
  /** Keyed by member id. */
  readonly members: ReadonlyMap<string, SubscribedMember>
  partitionCount(topicId: Uuid): number
}

/**
 * Assigns each partition of a subscribed topic to exactly one of the topic's subscribers. The result has an entry for
 * every member.
 */
export type Assignor = (input: AssignorInput) => Map<string, TopicPartitions>
