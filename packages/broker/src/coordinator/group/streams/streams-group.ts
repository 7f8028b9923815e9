/**
 * A group formed by the instances of a Kafka Streams application (KIP-1071). The coordinator holds the application's topology, requests the
 * creation of its internal topics, and assigns the tasks. `group-machine.ts` calls this class.
 */
import { type CoordinatorRecord, type RecordOrigin, type Step, step } from '../../runtime/state-machine.ts'
import type { Expiry } from '../consumer/consumer-group-context.ts'
import { checkCommit, fetchError } from '../consumer/offset-validation.ts'
import type { TopicWatch, TopicWatcher } from '../consumer/topic-watch.ts'
import type {
  CommitCheck,
  CommitRequest,
  CommittedTopic,
  FetchRequest,
  Group,
  GroupEnvironment,
  OffsetAging,
} from '../group.ts'
import type { GroupRecord } from '../group-records.ts'
import { MemberConnections, withErrorResponse } from '../member-checks.ts'
import { removeMember } from './leave-streams-group.ts'
import { type HandleHeartbeat, rebalanceTimer, type StreamsContext, sessionTimer } from './streams-group-context.ts'
import { phaseOf, StreamsGroupState } from './streams-group-state.ts'
import type { StreamsHeartbeatCall } from './streams-heartbeat-request.ts'
import { activeSince, type StreamsMember } from './streams-member.ts'
import { taskCount } from './tasks.ts'
import { readersOf } from './topology.ts'

export interface StreamsGroupParts {
  readonly groupId: string
  readonly environment: GroupEnvironment
  /** Notifies groups when their topics change. Owned by the state machine. */
  readonly watch: TopicWatch
}

export class StreamsGroup implements Group, TopicWatcher {
  readonly kind = 'streams'
  readonly protocolType = 'streams'
  readonly groupId: string
  readonly #state: StreamsGroupState
  readonly #context: StreamsContext
  /** Maps each topic to the subtopology that reads it. Computed lazily, and cached until the topology changes. */
  #readers: ReadonlyMap<string, string> | null = null
  /** Wall-clock time of the last epoch bump. For a group without members, this is when the group became empty. */
  #epochSinceMs = 0

  /**
   * Creates a group that is not in the log yet. The group then either handles the heartbeat of its first member, or is loaded from the log
   * through `apply`.
   */
  constructor({ groupId, environment, watch }: StreamsGroupParts) {
    this.groupId = groupId
    this.#state = new StreamsGroupState(groupId, (topic, isNeeded) =>
      isNeeded ? watch.watch(topic, this) : watch.unwatch(topic, this),
    )
    this.#context = {
      groupId,
      state: this.#state,
      environment,
      soft: {
        configured: null,
        isDelayed: false,
        shutdownBy: null,
        endpointEpoch: 0,
        connections: new MemberConnections(),
        taskOffsets: new Map(),
      },
      expired: (expiry) => this.#expired(expiry),
    }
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
    if (record.type === 'streamsGroupMetadata') this.#epochSinceMs = timestampMs
    if (record.type === 'streamsGroupTopology') this.#readers = null
    if (record.type !== 'streamsGroupMemberMetadata' || record.value !== null) return
    soft.taskOffsets.delete(record.key.memberId)
    if (this.isEmpty()) soft.shutdownBy = null
  }

  tombstones(): CoordinatorRecord[] {
    return this.#state.tombstones()
  }

  /** Called after log replay. Any remaining initial rebalance delay is skipped, so the next heartbeat assigns the tasks. */
  loaded(nowMs: number): Step {
    const { soft } = this.#context
    // Derive the endpoint epoch from the clock, so that an epoch that a member received from a previous coordinator is not mistaken for the
    // current one.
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

  /** Called when the group is unloaded. No request is pending, because every request is completed immediately. */
  unloaded(): Step {
    return step()
  }

  verify(): void {
    this.#state.verify()
  }

  topicsChanged(): void {
    this.#context.soft.configured = null
  }

  /** Removes the member whose timer has expired. A rebalance timeout is ignored if the member has revoked its tasks in the meantime. */
  #expired({ memberId, purpose, epoch }: Expiry): Step {
    const member = this.#state.members.get(memberId)
    if (member === undefined) return step()
    if (purpose === 'rebalance' && (member.state !== 'unrevoked' || member.epoch !== epoch)) return step()
    return removeMember(this.#context, member)
  }

  #readersByTopic(): ReadonlyMap<string, string> {
    this.#readers ??= this.#state.topology === null ? new Map() : readersOf(this.#state.topology)
    return this.#readers
  }
}
