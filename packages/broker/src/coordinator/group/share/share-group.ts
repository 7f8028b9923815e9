/**
 * A share group (KIP-932), whose members consume the same partitions cooperatively, record by record. The group tracks
 * its members and their assigned partitions. The delivery state of the records is managed by the partition leaders and
 * persisted by the share coordinator. `group-machine.ts` calls this class.
 */
import type { TopicChange, Uuid } from '@ottla/metadata'
import type { EventPartition } from '../../runtime/events.ts'
import { type CoordinatorRecord, type Step, step, type Ticket } from '../../runtime/state-machine.ts'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { CommitCheck, Group, OffsetAging } from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import { HeartbeatGroup, type HeartbeatGroupParts } from '../heartbeat-group.ts'
import { withErrorResponse } from '../member-checks.ts'
import { namedPartitions } from '../member-events.ts'
import { noteChange, type TopicWatcher } from '../topic-watch.ts'
import { type DescribedShareGroup, describeShareGroup, phaseOf } from './describe-share-group.ts'
import type { Initialization, ShareContext, StateChange } from './share-group-context.ts'
import { ShareGroupState } from './share-group-state.ts'
import { heartbeat, leave, removeMember, type ShareHeartbeatCall, sessionTimer } from './share-heartbeat.ts'
import { LEAVE_GROUP_MEMBER_EPOCH, type ShareMember } from './share-member.ts'
import {
  beginAlteration,
  beginDeletion,
  type EndedInitialization,
  endDeletion,
  endInitialization,
  type StateDeletion,
} from './stored-partition-changes.ts'

export interface ShareGroupParts extends HeartbeatGroupParts {
  readonly initialize: (initialization: Initialization) => void
}

export class ShareGroup extends HeartbeatGroup<ShareMember> implements Group, TopicWatcher {
  readonly kind = 'share'
  readonly protocolType = 'share'
  readonly #state: ShareGroupState
  readonly #context: ShareContext

  constructor(parts: ShareGroupParts) {
    super(parts)
    const { groupId, environment, watch, initialize } = parts
    this.#state = new ShareGroupState(groupId, (topic, isSubscribed) =>
      isSubscribed ? watch.watch(topic, this) : watch.unwatch(topic, this),
    )
    const soft = { isStale: false, changedTopics: new Set<string>(), change: null }
    this.#context = { groupId, state: this.#state, environment, soft, initialize, expired: this.expired }
  }

  /** The partitions whose state is initialized at the share coordinator. */
  get initialized(): TopicPartitions {
    return this.#state.stored.initialized
  }

  state(): string {
    return phaseOf(this.#state)
  }

  heartbeat(call: ShareHeartbeatCall): Step {
    return withErrorResponse(call.ticket, () =>
      call.request.memberEpoch === LEAVE_GROUP_MEMBER_EPOCH
        ? leave(this.#context, call)
        : heartbeat(this.#context, call),
    )
  }

  describe(): DescribedShareGroup {
    return describeShareGroup(this.#state, this.#context.environment.image())
  }

  beginAlteration(partitions: TopicPartitions, ticket: Ticket<Omit<Initialization, 'groupId'>>): Step {
    return withErrorResponse(ticket, () => beginAlteration(this.#context, partitions, ticket))
  }

  endInitialization(ended: EndedInitialization, ticket: Ticket<null>): Step {
    return endInitialization(this.#context, ended, ticket)
  }

  beginDeletion(topicIds: ReadonlySet<Uuid> | null, ticket: Ticket<StateDeletion>): Step {
    return withErrorResponse(ticket, () => beginDeletion(this.#context, topicIds, ticket))
  }

  endDeletion(ended: { readonly change: StateChange; readonly done: ReadonlySet<Uuid> }, ticket: Ticket<null>): Step {
    return endDeletion(this.#context, ended, ticket)
  }

  /** Rejects every offset commit, because a share group has no committed offsets. */
  checkCommit(): CommitCheck {
    return { error: 'GROUP_ID_NOT_FOUND', timers: [] }
  }

  /** Allows every offset fetch. As for a group that does not exist, the fetch returns no offsets and no error. */
  checkFetch(): null {
    return null
  }

  subscribedTopics(): ReadonlySet<string> {
    return new Set(this.#state.topics.keys())
  }

  offsetAging(): OffsetAging {
    return 'kept'
  }

  apply(record: GroupRecord): void {
    this.#state.apply(record)
    if (record.type !== 'shareGroupMetadata') return
    // A new epoch reflects the current topics and share-partition states.
    this.#context.soft.isStale = false
    this.#context.soft.changedTopics.clear()
  }

  tombstones(): CoordinatorRecord[] {
    return this.#state.tombstones()
  }

  /**
   * Called when the group has been loaded. Its topics may have changed while no coordinator was watching them, and a
   * state change may have been left incomplete.
   */
  loaded(): Step {
    this.#context.soft.isStale = true
    return step({ timers: Array.from(this.#state.members.values(), (member) => sessionTimer(this.#context, member)) })
  }

  verify(): void {
    this.#state.verify()
  }

  topicsChanged(change: TopicChange): void {
    noteChange(this.#context.soft.changedTopics, change)
    this.#context.soft.isStale = true
  }

  protected get members(): ReadonlyMap<string, ShareMember> {
    return this.#state.members
  }

  protected remove(member: ShareMember): Step {
    return removeMember(this.#context, member)
  }

  protected heldBy({ assigned }: ShareMember): EventPartition[] {
    return namedPartitions(assigned, this.#context.environment.image())
  }
}
