/**
 * The interface of the assignors of consumer groups: the input is the subscriptions and the last assignment of all members, the result
 * the new assignment.
 */
import type { Uuid } from '@ottla/metadata'
import type { TopicPartitions } from './topic-partitions.ts'

export interface SubscribedMember {
  readonly instanceId: string | null
  /**
   * Existing topics, each once. Members with the same subscription must share one array: the assignors rely on that for
   * speed.
   */
  readonly topicIds: readonly Uuid[]
  /** The last assignment. It may have partitions that the member must not keep. */
  readonly assigned: TopicPartitions
}

export interface AssignorInput {
  /** By member id. */
  readonly members: ReadonlyMap<string, SubscribedMember>
  partitionCount(topicId: Uuid): number
}

/**
 * Each partition of a subscribed topic is assigned to exactly one of the topic's subscribers. The result names every
 * member.
 */
export type Assignor = (input: AssignorInput) => Map<string, TopicPartitions>
