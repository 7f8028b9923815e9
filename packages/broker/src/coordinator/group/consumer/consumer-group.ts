/**
 * A group that uses the consumer protocol (KIP-848): the coordinator computes the target assignment, and heartbeat
 * responses reconcile each member with it. `group-machine.ts` calls this class. `consumer-heartbeat.ts` and
 * `leave-consumer-group.ts` handle the requests, using `member-update.ts` and `reconcile-member.ts`.
 * `classic-requests.ts` handles members that use the classic protocol.
 */

import type { TopicChange } from '@ottla/metadata'
import type { EventPartition } from '../../runtime/events.ts'
import { type CoordinatorRecord, type RecordOrigin, type Step, step } from '../../runtime/state-machine.ts'
import type { ClassicGroup } from '../classic/classic-group.ts'
import type { HeartbeatCall, JoinCall, LeaveCall, SyncCall } from '../classic/classic-replies.ts'
import type { CommitCheck, CommitRequest, CommittedTopic, FetchRequest, Group, OffsetAging } from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import { HeartbeatGroup, type HeartbeatGroupParts, rebalanceTimer } from '../heartbeat-group.ts'
import { MemberConnections, withErrorResponse } from '../member-checks.ts'
import { checkCommit, fetchError } from '../offset-validation.ts'
import { noteChange, type TopicWatcher } from '../topic-watch.ts'
import { assignmentEpoch } from './assignment-epochs.ts'
import { classicHeartbeat, classicJoin, classicLeave, classicSync } from './classic-requests.ts'
import { type GroupContext, heldBy, sessionTimer } from './consumer-group-context.ts'
import { groupTombstones } from './consumer-group-draft.ts'
import { GroupState } from './consumer-group-state.ts'
import { type ConsumerHeartbeatCall, heartbeat } from './consumer-heartbeat.ts'
import type { Member } from './consumer-member.ts'
import { type DescribedConsumerGroup, describeConsumerGroup, phaseOf } from './describe-consumer-group.ts'
import { leaveByHeartbeat, removeMembers } from './leave-consumer-group.ts'

export interface ConsumerGroupParts extends HeartbeatGroupParts {
  /**
   * Called while building a step that converts this group to a classic group. The last record of the step belongs to
   * `successor`, which replaces this group when the group's tombstone is applied. If the log rejects the records,
   * nothing changes.
   */
  readonly registerOnFirstRecord: (successor: ClassicGroup) => void
}

export class ConsumerGroup extends HeartbeatGroup<Member> implements Group, TopicWatcher {
  readonly kind = 'consumer'
  readonly protocolType = 'consumer'
  readonly #context: GroupContext & { state: GroupState }
  /** Computed lazily, and cached until the topics change. */
  #topics: ReadonlySet<string> | null = null
  /** Wall-clock time of the last epoch bump. For a group without members, this is when the group became empty. */
  #epochSinceMs = 0

  constructor(parts: ConsumerGroupParts) {
    super(parts)
    const { groupId, environment } = parts
    this.#context = {
      ...parts,
      state: this.#emptyState(parts),
      soft: {
        areTopicsStale: false,
        changedTopics: new Set(),
        isResolving: false,
        joinsAwaited: new Set(),
        connections: new MemberConnections(),
      },
      settings: () => environment.settings(groupId),
      expired: this.expired,
    }
  }

  /**
   * Handles an event for a group whose records belong to the same step and are not in the log yet. `handle` runs
   * against the group with `records` temporarily applied. Afterwards the group is empty again, and receives its state
   * when the records are actually applied.
   */
  static withPendingRecords(
    parts: ConsumerGroupParts,
    records: readonly GroupRecord[],
    handle: (context: GroupContext) => Step,
  ): { readonly group: ConsumerGroup; readonly step: Step } {
    const group = new ConsumerGroup(parts)
    const context = group.#context
    const { state } = context
    context.state = new GroupState(parts.groupId, () => {})
    for (const record of records) context.state.apply(record)
    try {
      return { group, step: handle(context) }
    } finally {
      context.state = state
    }
  }

  get #state(): GroupState {
    return this.#context.state
  }

  state(): string {
    return phaseOf(this.#state)
  }

  /** Handles ConsumerGroupHeartbeat, which a member sends to join the group, renew its session or leave. */
  heartbeat(call: ConsumerHeartbeatCall, nowMs: number): Step {
    return withErrorResponse(call.ticket, () =>
      call.request.memberEpoch < 0
        ? leaveByHeartbeat(this.#context, call, nowMs)
        : heartbeat(this.#context, call, nowMs),
    )
  }

  /** Handles JoinGroup from a member that uses the classic protocol. The next three methods also serve such members. */
  join(call: JoinCall, nowMs: number): Step {
    return classicJoin(this.#context, call, nowMs)
  }

  sync(call: SyncCall): Step {
    return classicSync(this.#context, call)
  }

  classicHeartbeat(call: HeartbeatCall): Step {
    return classicHeartbeat(this.#context, call)
  }

  leave(call: LeaveCall, nowMs: number): Step {
    return classicLeave(this.#context, call, nowMs)
  }

  describe(): DescribedConsumerGroup {
    return describeConsumerGroup(this.#context)
  }

  checkCommit(request: CommitRequest, _nowMs: number): CommitCheck {
    const ownedSince = (member: Member, { topicId }: CommittedTopic, partition: number) =>
      assignmentEpoch(member, topicId, partition)
    return checkCommit({ members: this.#state.members, ownedSince }, request)
  }

  checkFetch(request: FetchRequest): ReturnType<typeof fetchError> {
    return fetchError(this.#state.members, request)
  }

  /**
   * The topics that members subscribe to by name, and those that matched a regular expression when it was last
   * resolved. Returns null while any regular expression is unresolved.
   */
  subscribedTopics(): ReadonlySet<string> | null {
    const { regexes, resolved } = this.#state
    if (regexes.size > resolved.size) return null
    this.#topics ??= new Set(this.#state.topics.keys())
    return this.#topics
  }

  /** The members' regular expressions that have been resolved, each with the topics that it matched. */
  resolvedRegexes(): Iterable<[regex: string, topics: ReadonlySet<string>]> {
    return this.#state.resolved.entries().map(([regex, { topics }]) => [regex, topics])
  }

  offsetAging(): OffsetAging {
    return this.isEmpty() ? { fromMs: this.#epochSinceMs } : 'from commit'
  }

  apply(record: GroupRecord, { timestampMs }: Pick<RecordOrigin, 'timestampMs'>): void {
    this.#state.apply(record)
    if (record.type !== 'consumerGroupMetadata') return
    this.#epochSinceMs = timestampMs
    // Clear the stale flag, because the new epoch is based on the current topic metadata.
    this.#context.soft.areTopicsStale = false
    this.#context.soft.changedTopics.clear()
  }

  tombstones(): CoordinatorRecord[] {
    return groupTombstones(this.#state)
  }

  /** Called when the group has been loaded. Its topics may have changed while no coordinator was watching them. */
  loaded(_nowMs: number): Step {
    this.#context.soft.areTopicsStale = true
    const members = [...this.#state.members.values()]
    const owing = members.filter(({ revoking, classic }) => revoking.size > 0 && classic === null)
    const sessions = members.map((member) => sessionTimer(this.#context, member))
    return step({ timers: [...sessions, ...owing.map((member) => rebalanceTimer(this.#context, member))] })
  }

  verify(): void {
    this.#state.verify()
  }

  topicsChanged(change: TopicChange): void {
    noteChange(this.#context.soft.changedTopics, change)
    this.#context.soft.areTopicsStale = true
  }

  protected get members(): ReadonlyMap<string, Member> {
    return this.#state.members
  }

  protected remove(member: Member, nowMs: number): Step {
    return removeMembers(this.#context, [member], nowMs)
  }

  protected heldBy(member: Member): EventPartition[] {
    return heldBy(this.#context, member)
  }

  #emptyState({ groupId, watch }: ConsumerGroupParts): GroupState {
    return new GroupState(groupId, (topic, isSubscribed) => {
      this.#topics = null
      if (isSubscribed) watch.watch(topic, this)
      else watch.unwatch(topic, this)
    })
  }
}
