/**
 * What consumer, share and streams groups have in common: the coordinator assigns the work, and members send only
 * heartbeats. All state that is sent to members is in the log, so a new coordinator resumes where the previous one
 * stopped. This file owns the members' timers.
 */
import type { EventPartition } from '../runtime/events.ts'
import { type Step, step, type TimerStart } from '../runtime/state-machine.ts'
import type { GroupEnvironment } from './group.ts'
import type { EventMember } from './member-events.ts'
import type { TopicWatch } from './topic-watch.ts'

export interface HeartbeatGroupParts {
  readonly groupId: string
  readonly environment: GroupEnvironment
  /** Notifies groups when their topics change. Owned by the state machine. */
  readonly watch: TopicWatch
}

interface TimedMember extends EventMember {
  readonly epoch: number
  /** Absent in a share group, whose members revoke nothing. */
  readonly state?: string
}

/**
 * `join` and `sync` are the deadlines by which a classic member of a consumer group must send JoinGroup or SyncGroup.
 */
const PURPOSES = ['session', 'rebalance', 'join', 'sync'] as const
type TimerPurpose = (typeof PURPOSES)[number]

const CAUSES = {
  session: 'session-expired',
  rebalance: 'rebalance-timed-out',
  join: 'rebalance-timed-out',
  sync: 'sync-timed-out',
} as const

interface Expiry {
  readonly memberId: string
  readonly purpose: TimerPurpose
  /** The member's epoch when the timer was started. */
  readonly epoch: number
  readonly afterMs: number
}

export interface TimerContext {
  readonly groupId: string
  /** Called when one of a member's timers expires. */
  readonly expired: (expiry: Expiry, nowMs: number) => Step
}

/**
 * A new group is not in the log yet. It either handles the heartbeat of its first member, or is loaded from the log
 * through `apply`.
 */
export abstract class HeartbeatGroup<Member extends TimedMember> {
  readonly groupId: string

  constructor({ groupId }: HeartbeatGroupParts) {
    this.groupId = groupId
  }

  protected abstract get members(): ReadonlyMap<string, Member>
  protected abstract remove(member: Member, nowMs: number): Step
  protected abstract heldBy(member: Member): readonly EventPartition[]

  memberCount(): number {
    return this.members.size
  }

  isEmpty(): boolean {
    return this.members.size === 0
  }

  /** Called when the group is unloaded. No request is pending, because every request is completed immediately. */
  unloaded(): Step {
    return step()
  }

  /**
   * Removes the member whose timer has expired. A rebalance timeout is ignored if the member has completed its
   * revocation.
   */
  protected readonly expired = ({ memberId, purpose, epoch, afterMs: timeoutMs }: Expiry, nowMs: number): Step => {
    const member = this.members.get(memberId)
    if (member === undefined) return step()
    if (purpose === 'rebalance' && (member.state !== 'unrevoked' || member.epoch !== epoch)) return step()
    const event = { cause: CAUSES[purpose], name: this.groupId, client: member, memberId, timeoutMs }
    return { ...this.remove(member, nowMs), events: [{ ...event, partitions: this.heldBy(member) }] }
  }
}

export function timerKey(groupId: string, memberId: string, purpose: TimerPurpose): string {
  return JSON.stringify(['heartbeat', groupId, memberId, purpose])
}

export function allTimerKeys(groupId: string, memberId: string): string[] {
  return PURPOSES.map((purpose) => timerKey(groupId, memberId, purpose))
}

export function memberTimer(
  { groupId, expired }: TimerContext,
  { memberId, epoch }: TimedMember,
  { purpose, afterMs }: { purpose: TimerPurpose; afterMs: number },
): TimerStart {
  const key = timerKey(groupId, memberId, purpose)
  const fire = (nowMs: number) => expired({ memberId, purpose, epoch, afterMs }, nowMs)
  return { key, afterMs, startsOnceCommitted: purpose !== 'session', fire }
}

/** The rebalance timer, which runs while the member still has partitions or tasks to revoke. */
export function rebalanceTimer(
  context: TimerContext,
  member: TimedMember & { rebalanceTimeoutMs: number },
): TimerStart {
  return memberTimer(context, member, { purpose: 'rebalance', afterMs: member.rebalanceTimeoutMs })
}
