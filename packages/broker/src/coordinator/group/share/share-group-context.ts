/** The types of the context in which a share group handles an event, including soft state that is not in the log. */

import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { GroupEnvironment } from '../group.ts'
import type { TimerContext } from '../heartbeat-group.ts'
import type { ShareGroupState } from './share-group-state.ts'

/**
 * Identifies one change to the share-partition states at the share coordinator. Only a group's latest change takes
 * effect. The group ignores the completion of an earlier change, or of a change started by a previous coordinator.
 */
export type StateChange = Readonly<Record<string, never>>

export interface Initialization {
  readonly groupId: string
  readonly change: StateChange
  /**
   * The state epoch. It is higher than that of every earlier initialization, so that the share coordinator rejects
   * stale duplicates of earlier requests.
   */
  readonly stateEpoch: number
  readonly partitions: TopicPartitions
  /**
   * The partitions that are newer than the group. They are consumed from the beginning. For other partitions, the
   * group's settings determine the start offset.
   */
  readonly younger: TopicPartitions
}

export interface ShareContext extends TimerContext {
  readonly state: ShareGroupState
  readonly environment: GroupEnvironment
  readonly soft: {
    /**
     * Whether topics or share-partition states may have changed since the last epoch. If so, they are rechecked on the
     * next heartbeat.
     */
    isStale: boolean
    /** The subscribed topics that have changed since the last epoch. */
    readonly changedTopics: Set<string>
    /** The share-partition state change in progress, if any. */
    change: StateChange | null
  }
  /** Asks the share coordinator to initialize share-partition states. The completion arrives as a separate event. */
  readonly initialize: (initialization: Initialization) => void
}
