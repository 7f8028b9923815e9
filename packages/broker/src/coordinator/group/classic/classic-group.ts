/**
 * A group of the classic protocol: the members join, agree on a generation, and the group leader assigns the
 * partitions. This class is the group as the coordinator sees every kind of group. The requests that change it are in `join-group.ts`,
 * `sync-group.ts`, `classic-heartbeat.ts` and `leave-group.ts`.
 *
 * The log has only generations (`classic-group-record.ts`). A rebalance in progress is known to this coordinator alone. If
 * the coordinator changes, the members get NOT_COORDINATOR and join again.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord, Step } from '../../runtime/state-machine.ts'
import type { CommitCheck, CommitRequest, Group, OffsetAging } from '../group.ts'
import { type GroupRecord, groupTombstone } from '../group-records.ts'
import { endGroup, loadGroupMetadata } from './classic-group-record.ts'
import { ClassicGroupState } from './classic-group-state.ts'
import { checkCommit } from './classic-heartbeat.ts'
import { refuseWaitingJoin, refuseWaitingSync } from './classic-replies.ts'
import { buildStep, type ClassicContext, timerKeys } from './classic-step.ts'
import { CONSUMER_PROTOCOL_TYPE } from './classic-subscriptions.ts'
import { type DescribedGroup, describeGroup } from './describe-classic-group.ts'
import { beginJoinPhase, startSession } from './rebalance.ts'

export class ClassicGroup extends ClassicGroupState implements Group {
  readonly kind = 'classic'

  /**
   * In normal operation it completes what the step has begun. In a replay the group is loaded from the record alone.
   */
  apply(record: GroupRecord): void {
    assert(record.type === 'groupMetadata', 'A classic group has one type of record')
    if (record.value === null) return endGroup(this)
    const whenAppended = this.endWrite()
    if (whenAppended === null) return loadGroupMetadata(this, record.value)
    assert(record.value.generation === this.generation, 'A group writes its present generation')
    whenAppended()
  }

  tombstones(): CoordinatorRecord[] {
    return [groupTombstone('groupMetadata', { group: this.groupId })]
  }

  loaded(nowMs: number): Step {
    return buildStep(this, nowMs, (context) => {
      for (const member of this.members.all()) startSession(context, member)
      // If the limit was lowered, the members must join again, and the last ones are refused. Before that all members
      // can commit their offsets.
      const isTooLarge = this.members.count > this.environment.settings(this.groupId).maxSize
      if (isTooLarge || this.isRebalanceDue) beginJoinPhase(context)
    })
  }

  unloaded(): Step {
    return buildStep(this, this.phaseSinceMs, dissolve)
  }

  state(): string {
    return this.phase
  }

  memberCount(): number {
    return this.members.count
  }

  isEmpty(): boolean {
    return this.phase === 'Empty'
  }

  describe(): DescribedGroup {
    return describeGroup(this)
  }

  checkCommit(request: CommitRequest, _nowMs: number): CommitCheck {
    return checkCommit(this, request)
  }

  /** Members of the classic protocol do not say which generation they fetch offsets for. */
  checkFetch(): null {
    return null
  }

  /** Null also if the members are consumers whose subscriptions cannot be read: they may read any topic. */
  subscribedTopics(): ReadonlySet<string> | null {
    return this.knownTopics
  }

  offsetAging(): OffsetAging {
    const { protocolType, phase, phaseSinceMs, knownTopics } = this
    if (phase === 'Empty') return phaseSinceMs === -1 ? 'from commit' : { fromMs: phaseSinceMs }
    const isKnown = phase === 'Stable' && protocolType === CONSUMER_PROTOCOL_TYPE && knownTopics !== null
    return isKnown ? 'from commit' : 'kept'
  }
}

/** Answers all waiting requests and cancels all timers. */
function dissolve(context: ClassicContext): void {
  const { group, step, nowMs } = context
  for (const key of timerKeys(group)) step.cancel(key)
  for (const member of [...group.members.all()]) {
    refuseWaitingJoin(context, member, { error: 'NOT_COORDINATOR', memberId: member.memberId })
    refuseWaitingSync(context, member, 'NOT_COORDINATOR')
    group.remove(member)
  }
  for (const memberId of group.members.pending) group.members.forget(memberId)
  group.endWrite()
  group.moveTo('Dead', nowMs)
}
