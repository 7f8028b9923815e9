/**
 * The context in which a consumer group handles an event: the group's state, the state machine's environment, and soft state, which is not
 * in the log and may be lost on failover.
 */
import type { Step, TimerStart } from '../../runtime/state-machine.ts'
import type { ClassicGroup } from '../classic/classic-group.ts'
import type { GroupEnvironment } from '../group.ts'
import type { GroupSettings } from '../group-settings.ts'
import type { MemberConnections } from '../member-checks.ts'
import type { GroupState } from './consumer-group-state.ts'
import type { Member } from './consumer-member.ts'
import type { TopicWatch } from './topic-watch.ts'

/** `join` and `sync` are the deadlines by which a classic member must send JoinGroup or SyncGroup. */
type TimerPurpose = 'session' | 'rebalance' | 'join' | 'sync'

const PURPOSES: readonly TimerPurpose[] = ['session', 'rebalance', 'join', 'sync']

/** Returns the key of a member's timer. Streams groups use the same keys. */
export function timerKey(groupId: string, memberId: string, purpose: TimerPurpose): string {
  return JSON.stringify(['consumer', groupId, memberId, purpose])
}

export function allTimerKeys(groupId: string, memberId: string): string[] {
  return PURPOSES.map((purpose) => timerKey(groupId, memberId, purpose))
}

export interface SoftState {
  /** Whether a subscribed topic may have changed since the last epoch. If so, the topic metadata is rechecked on the next heartbeat. */
  areTopicsStale: boolean
  isResolving: boolean
  /** Classic members that were asked to rejoin and have not done so yet. */
  readonly joinsAwaited: Set<string>
  readonly connections: MemberConnections
}

export interface Expiry {
  readonly memberId: string
  readonly purpose: TimerPurpose
  /** The member's epoch when the timer was started. */
  readonly epoch: number
}

export interface GroupContext {
  readonly groupId: string
  readonly state: GroupState
  readonly environment: GroupEnvironment
  readonly watch: TopicWatch
  readonly soft: SoftState
  readonly settings: () => GroupSettings
  /** Called when one of a member's timers expires. */
  readonly expired: (expiry: Expiry, nowMs: number) => Step
  /** Registers the classic group that replaces this group when the records of the current step are applied. */
  readonly registerOnFirstRecord: (successor: ClassicGroup) => void
}

export function memberTimer(
  { groupId, expired }: Pick<GroupContext, 'groupId' | 'expired'>,
  { memberId, epoch }: Pick<Member, 'memberId' | 'epoch'>,
  { purpose, afterMs }: { purpose: TimerPurpose; afterMs: number },
): TimerStart {
  const key = timerKey(groupId, memberId, purpose)
  const fire = (nowMs: number) => expired({ memberId, purpose, epoch }, nowMs)
  return { key, afterMs, startsOnceCommitted: purpose !== 'session', fire }
}

export function sessionTimer(context: GroupContext, member: Member): TimerStart {
  const afterMs = member.classic?.sessionTimeoutMs ?? context.settings().consumerSessionTimeoutMs
  return memberTimer(context, member, { purpose: 'session', afterMs })
}

/** The rebalance timer, which runs while the member still has partitions to revoke. */
export function rebalanceTimer(context: GroupContext, member: Member): TimerStart {
  return memberTimer(context, member, { purpose: 'rebalance', afterMs: member.rebalanceTimeoutMs })
}
