/**
 * A group formed by the instances of a Kafka Streams application (KIP-1071). The coordinator holds the application's
 * topology, requests the creation of its internal topics, and assigns the tasks. `group-machine.ts` calls this class.
 */

import type { TopicChange } from '@ottla/metadata'
import type { EventPartition } from '../../runtime/events.ts'
import { type CoordinatorRecord, type RecordOrigin, type Step, step } from '../../runtime/state-machine.ts'
import type { CommitCheck, CommitRequest, CommittedTopic, FetchRequest, Group, OffsetAging } from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import { HeartbeatGroup, type HeartbeatGroupParts, rebalanceTimer } from '../heartbeat-group.ts'
import { MemberConnections, withErrorResponse } from '../member-checks.ts'
import { checkCommit, fetchError } from '../offset-validation.ts'
import { noteChange, type TopicWatcher } from '../topic-watch.ts'
import { removeMember } from './leave-streams-group.ts'
import { type HandleHeartbeat, heldBy, type StreamsContext, sessionTimer } from './streams-group-context.ts'
import { phaseOf, StreamsGroupState } from './streams-group-state.ts'
import type { StreamsHeartbeatCall } from './streams-heartbeat-request.ts'
import { activeSince, type StreamsMember } from './streams-member.ts'
import { taskCount } from './tasks.ts'
import { readersOf } from './topology.ts'

export class StreamsGroup extends HeartbeatGroup<StreamsMember> implements Group, TopicWatcher {
  readonly kind = 'streams'
  readonly protocolType = 'streams'
  readonly #state: StreamsGroupState
  readonly #context: StreamsContext
  /** Maps each topic to the subtopology that reads it. Computed lazily, and cached until the topology changes. */
  #readers: ReadonlyMap<string, string> | null = null
  /** Wall-clock time of the last epoch bump. For a group without members, this is when the group became empty. */
  #epochSinceMs = 0

  constructor(parts: HeartbeatGroupParts) {
    super(parts)
    const { groupId, environment, watch } = parts
    this.#state = new StreamsGroupState(groupId, (topic, isNeeded) =>
      isNeeded ? watch.watch(topic, this) : watch.unwatch(topic, this),
    )
    this.#context = {
      groupId,
      state: this.#state,
      environment,
      soft: {
        configured: null,
        changedTopics: new Set(),
        isDelayed: false,
        shutdownBy: null,
        endpointEpoch: 0,
        connections: new MemberConnections(),
        taskOffsets: new Map(),
      },
      expired: this.expired,
    }
  }

  state(): string {
    return phaseOf(this.#state)
  }

  /** Handles StreamsGroupHeartbeat, which a member sends to join the group, renew its session or leave. */
  heartbeat(call: StreamsHeartbeatCall, handle: HandleHeartbeat): Step {
    return withErrorResponse(call.ticket, () => handle(this.#context, call))
  }

  /** Calls `describe` with the group's context. The callback must not change the group. */
  describe<Description>(describe: (context: StreamsContext) => Description): Description {
    return describe(this.#context)
  }

  checkCommit(request: CommitRequest): CommitCheck {
    const ownedSince = (member: StreamsMember, { name }: CommittedTopic, partition: number): number | null => {
      const subtopologyId = this.#readersByTopic().get(name)
      return subtopologyId === undefined ? null : activeSince(member, subtopologyId, partition)
    }
    return checkCommit({ members: this.#state.members, ownedSince }, request)
  }

  checkFetch(request: FetchRequest): ReturnType<typeof fetchError> {
    return fetchError(this.#state.members, request)
  }

  /** The topics that the members consume. */
  subscribedTopics(): ReadonlySet<string> {
    return new Set(this.isEmpty() ? [] : this.#readersByTopic().keys())
  }

  offsetAging(): OffsetAging {
    return this.isEmpty() ? { fromMs: this.#epochSinceMs } : 'from commit'
  }

  apply(record: GroupRecord, { timestampMs }: Pick<RecordOrigin, 'timestampMs'>): void {
    this.#state.apply(record)
    const { soft } = this.#context
    if (record.type === 'streamsGroupMetadata') {
      this.#epochSinceMs = timestampMs
      soft.changedTopics.clear()
    }
    if (record.type === 'streamsGroupTopology') this.#readers = null
    if (record.type !== 'streamsGroupMemberMetadata' || record.value !== null) return
    soft.taskOffsets.delete(record.key.memberId)
    if (this.isEmpty()) soft.shutdownBy = null
  }

  tombstones(): CoordinatorRecord[] {
    return this.#state.tombstones()
  }

  /**
   * Called after log replay. Any remaining initial rebalance delay is skipped, so the next heartbeat assigns the tasks.
   */
  loaded(nowMs: number): Step {
    const { soft } = this.#context
    // Derive the endpoint epoch from the clock, so that an epoch that a member received from a previous coordinator is
    // not mistaken for the current one.
    soft.endpointEpoch = Math.floor(nowMs / 1000) % 2 ** 30
    const members = [...this.#state.members.values()]
    const owing = members.filter(({ revoking, epoch }) => epoch >= 0 && taskCount(revoking) > 0)
    return step({
      timers: [
        ...members.map((member) => sessionTimer(this.#context, member)),
        ...owing.map((member) => rebalanceTimer(this.#context, member)),
      ],
    })
  }

  verify(): void {
    this.#state.verify()
  }

  topicsChanged(change: TopicChange): void {
    noteChange(this.#context.soft.changedTopics, change)
    this.#context.soft.configured = null
  }

  protected get members(): ReadonlyMap<string, StreamsMember> {
    return this.#state.members
  }

  protected remove(member: StreamsMember): Step {
    return removeMember(this.#context, member)
  }

  protected heldBy(member: StreamsMember): EventPartition[] {
    return heldBy(this.#context, member)
  }

  #readersByTopic(): ReadonlyMap<string, string> {
    this.#readers ??= this.#state.topology === null ? new Map() : readersOf(this.#state.topology)
    return this.#readers
  }
}
