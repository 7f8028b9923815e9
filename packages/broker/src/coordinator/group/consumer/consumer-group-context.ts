/**
 * The context in which a consumer group handles an event: the group's state, the state machine's environment, and soft
 * state, which is not in the log and may be lost on failover.
 */
import type { EventPartition } from '../../runtime/events.ts'
import type { TimerStart } from '../../runtime/state-machine.ts'
import { union } from '../assignors/topic-partitions.ts'
import type { ClassicGroup } from '../classic/classic-group.ts'
import type { GroupEnvironment } from '../group.ts'
import type { GroupSettings } from '../group-settings.ts'
import { memberTimer, type TimerContext } from '../heartbeat-group.ts'
import type { MemberConnections } from '../member-checks.ts'
import { namedPartitions } from '../member-events.ts'
import type { TopicWatch } from '../topic-watch.ts'
import type { GroupState } from './consumer-group-state.ts'
import type { Member } from './consumer-member.ts'

export interface SoftState {
  /**
   * Whether a subscribed topic may have changed since the last epoch. If so, the topic metadata is rechecked on the
   * next heartbeat.
   */
  areTopicsStale: boolean
  /** The subscribed topics that have changed since the last epoch. */
  readonly changedTopics: Set<string>
  isResolving: boolean
  /** Classic members that were asked to rejoin and have not done so yet. */
  readonly joinsAwaited: Set<string>
  readonly connections: MemberConnections
}

export interface GroupContext extends TimerContext {
  readonly state: GroupState
  readonly environment: GroupEnvironment
  readonly watch: TopicWatch
  readonly soft: SoftState
  readonly settings: () => GroupSettings
  /** Registers the classic group that replaces this group when the records of the current step are applied. */
  readonly registerOnFirstRecord: (successor: ClassicGroup) => void
}

export function sessionTimer(context: GroupContext, member: Member): TimerStart {
  const afterMs = member.classic?.sessionTimeoutMs ?? context.settings().consumerSessionTimeoutMs
  return memberTimer(context, member, { purpose: 'session', afterMs })
}

export function heldBy({ environment }: GroupContext, { assigned, revoking }: Member): EventPartition[] {
  return namedPartitions(union(assigned, revoking), environment.image())
}
