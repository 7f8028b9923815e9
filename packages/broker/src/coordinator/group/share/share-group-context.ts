/** The context in which this folder handles an event, including a little soft state that is not in the log. Contains only types. */
import type { Step } from '../../runtime/state-machine.ts'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { GroupEnvironment } from '../group.ts'
import type { ShareGroupState } from './share-group-state.ts'

/**
 * Identifies one change to the states at the share coordinator. Only a group's latest change takes effect: the completion of an earlier
 * change, or of one that a previous coordinator began, is ignored.
 */
export type StateChange = Readonly<Record<string, never>>

export interface Initialization {
  readonly groupId: string
  readonly change: StateChange
  /** Higher than the epoch of every earlier initialization, so that stale duplicates of those are rejected. */
  readonly stateEpoch: number
  readonly partitions: TopicPartitions
  /**
   * The partitions that are newer than the group, which it consumes from the beginning. For other partitions, the group's settings
   * determine the start offset.
   */
  readonly younger: TopicPartitions
}

export interface ShareContext {
  readonly groupId: string
  readonly state: ShareGroupState
  readonly environment: GroupEnvironment
  readonly soft: {
    /** Whether topics or states may have changed since the last epoch. The next heartbeat checks them. */
    isStale: boolean
    /** The change in progress. */
    change: StateChange | null
  }
  /** Asks the share coordinator to initialize states. The completion arrives as a separate event. */
  readonly initialize: (initialization: Initialization) => void
  readonly sessionExpired: (memberId: string) => Step
}
