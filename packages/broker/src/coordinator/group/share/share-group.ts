/**
 * A share group (KIP-932), whose members consume the same partitions cooperatively, record by record. The group tracks its members and
 * their assigned partitions. The delivery state of the records is managed by the partition leaders and persisted by the share coordinator.
 * `group-machine.ts` calls this class.
 */
import type { Uuid } from '@ottla/metadata'
import { type CoordinatorRecord, type Step, step, type Ticket } from '../../runtime/state-machine.ts'
import type { TopicPartitions } from '../assignors/topic-partitions.ts'
import type { TopicWatch, TopicWatcher } from '../consumer/topic-watch.ts'
import type { CommitCheck, Group, GroupEnvironment, OffsetAging } from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import { withErrorResponse } from '../member-checks.ts'
import { type DescribedShareGroup, describeShareGroup, phaseOf } from './describe-share-group.ts'
import type { Initialization, ShareContext, StateChange } from './share-group-context.ts'
import { ShareGroupState } from './share-group-state.ts'
import { heartbeat, leave, removeMember, type ShareHeartbeatCall, sessionTimer } from './share-heartbeat.ts'
import { LEAVE_GROUP_MEMBER_EPOCH } from './share-member.ts'
import {
  beginAlteration,
  beginDeletion,
  type EndedInitialization,
  endDeletion,
  endInitialization,
  type StateDeletion,
} from './stored-partition-changes.ts'

export interface ShareGroupParts {
  readonly groupId: string
  readonly environment: GroupEnvironment
  /** Notifies groups when their topics change. Owned by the state machine. */
  readonly watch: TopicWatch
  readonly initialize: (initialization: Initialization) => void
}

export class ShareGroup implements Group, TopicWatcher {
  readonly kind = 'share'
  readonly protocolType = 'share'
  readonly groupId: string
  readonly #state: ShareGroupState
  readonly #context: ShareContext

  /**
   * Creates a group that is not in the log yet. The group then either handles the heartbeat of its first member, or is loaded from the log
   * through `apply`.
   */
  constructor({ groupId, environment, watch, initialize }: ShareGroupParts) {
    this.groupId = groupId
    this.#state = new ShareGroupState(groupId, (topic, isSubscribed) =>
      isSubscribed ? watch.watch(topic, this) : watch.unwatch(topic, this),
    )
    const sessionExpired = (memberId: string): Step => {
      const member = this.#state.members.get(memberId)
      return member === undefined ? step() : removeMember(this.#context, member)
    }
    const soft = { isStale: false, change: null }
    this.#context = { groupId, state: this.#state, environment, soft, initialize, sessionExpired }
  }

  /** The partitions whose state is initialized at the share coordinator. */
  get initialized(): TopicPartitions {
    return this.#state.stored.initialized
  }

  state(): string {
    return phaseOf(this.#state)
  }

  memberCount(): number {
    return this.#state.members.size
  }

  isEmpty(): boolean {
    return this.#state.members.size === 0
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
    // A new epoch reflects the current topics and share-partition states.
    if (record.type === 'shareGroupMetadata') this.#context.soft.isStale = false
  }

  tombstones(): CoordinatorRecord[] {
    return this.#state.tombstones()
  }

  /**
   * Called when the group has been loaded. Its topics may have changed while no coordinator was watching them, and a state change may have
   * been left incomplete.
   */
  loaded(): Step {
    this.#context.soft.isStale = true
    return step({ timers: Array.from(this.#state.members.keys(), (memberId) => sessionTimer(this.#context, memberId)) })
  }

  /** Called when the group is unloaded. No request is pending, because every request is completed immediately. */
  unloaded(): Step {
    return step()
  }

  verify(): void {
    this.#state.verify()
  }

  topicsChanged(): void {
    this.#context.soft.isStale = true
  }
}
