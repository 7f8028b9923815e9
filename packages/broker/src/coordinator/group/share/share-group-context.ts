/** What the files of this folder need to handle an event, and the little state that is not in the log. Owns types only. */
import type { Step } from '../../runtime/state-machine.ts'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { GroupEnvironment } from '../group.ts'
import type { ShareGroupState } from './share-group-state.ts'

/**
 * Names one change of the states that the share coordinator has. Only the newest one of a group counts: the end of an earlier one, or
 * of one that an earlier coordinator began, changes nothing.
 */
export type StateChange = Readonly<Record<string, never>>

export interface Initialization {
  readonly groupId: string
  readonly change: StateChange
  /** Higher than that of every earlier initialization, so that a late copy of one is refused. */
  readonly stateEpoch: number
  readonly partitions: TopicPartitions
  /** Those that are younger than the group: it reads them from their beginning. For others its settings say where it begins. */
  readonly younger: TopicPartitions
}

export interface ShareContext {
  readonly groupId: string
  readonly state: ShareGroupState
  readonly environment: GroupEnvironment
  readonly soft: {
    /** Topics or states may have changed since the last epoch. The next heartbeat looks. */
    isStale: boolean
    /** The change that is under way. */
    change: StateChange | null
  }
  /** Asks the share coordinator to initialize states. The end is another event. */
  readonly initialize: (initialization: Initialization) => void
  readonly sessionExpired: (memberId: string) => Step
}
