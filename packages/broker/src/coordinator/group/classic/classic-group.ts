/**
 * A group that uses the classic protocol: the members join and agree on a generation, and the group leader assigns the
 * partitions. This class implements the coordinator's interface for all group types. The requests that change the group
 * are handled in `join-group.ts`, `sync-group.ts`, `classic-heartbeat.ts` and `leave-group.ts`.
 *
 * The log contains only generations (`classic-group-record.ts`). A rebalance in progress exists only in this
 * coordinator's memory. If the coordinator changes, the members receive NOT_COORDINATOR and rejoin.
 */
import { assert } from '@ottla/base'
import type { CoordinatorRecord, Step } from '../../runtime/state-machine.ts'
import type { CommitCheck, CommitRequest, Group, OffsetAging } from '../group.ts'
import { type GroupRecord, groupTombstone } from '../group-records.ts'
import { endGroup, loadGroupMetadata } from './classic-group-record.ts'
import { ClassicGroupState } from './classic-group-state.ts'
import { checkCommit } from './classic-heartbeat.ts'
import { rejectWaitingJoin, rejectWaitingSync } from './classic-replies.ts'
import { buildStep, type ClassicContext, timerKeys } from './classic-step.ts'
import { CONSUMER_PROTOCOL_TYPE } from './classic-subscriptions.ts'
import { type DescribedGroup, describeGroup } from './describe-classic-group.ts'
import { beginJoinPhase, startSession } from './rebalance.ts'

export class ClassicGroup extends ClassicGroupState implements Group {
  readonly kind = 'classic'

  /**
   * Applies a record. If this coordinator wrote the record, this completes the state change that the writing step
   * began. During log replay, it loads the whole group from the record.
   */
  apply(record: GroupRecord): void {
    assert(record.type === 'groupMetadata', 'A classic group must have only GroupMetadata records')
    if (record.value === null) return endGroup(this)
    const whenAppended = this.endWrite()
    if (whenAppended === null) return loadGroupMetadata(this, record.value)
    assert(record.value.generation === this.generation, 'The record must contain the current generation of the group')
    whenAppended()
  }

  tombstones(): CoordinatorRecord[] {
    return [groupTombstone('groupMetadata', { group: this.groupId })]
  }

  loaded(nowMs: number): Step {
    return buildStep(this, nowMs, (context) => {
      for (const member of this.members.all()) startSession(context, member)
      // If the maximum group size was lowered, the members must rejoin, and the last members to join are rejected.
      // Until then, all members can commit their offsets.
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

  /** Classic members do not send a generation with OffsetFetch, so there is nothing to validate. */
  checkFetch(): null {
    return null
  }

  /**
   * Also returns null if the members are consumers whose subscriptions cannot be parsed, because they may consume any
   * topic.
   */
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

/** Completes all pending requests and cancels all timers. */
function dissolve(context: ClassicContext): void {
  const { group, step, nowMs } = context
  for (const key of timerKeys(group)) step.cancel(key)
  for (const member of [...group.members.all()]) {
    rejectWaitingJoin(context, member, { error: 'NOT_COORDINATOR', memberId: member.memberId })
    rejectWaitingSync(context, member, 'NOT_COORDINATOR')
    group.remove(member)
  }
  for (const memberId of group.members.pending) group.members.forget(memberId)
  group.endWrite()
  group.moveTo('Dead', nowMs)
}
