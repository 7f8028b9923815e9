/**
 * The state machine of one `__consumer_offsets` partition: all groups whose ids map to the partition, and their
 * offsets. It dispatches each request and each record to the object that handles it. `groups-by-id.ts` owns the groups,
 * and `offsets-of-groups.ts` the offsets. `classic/`, `consumer/`, `share/` and `streams/` handle the requests to a
 * group.
 *
 * JoinGroup and the heartbeats of the newer protocols create a group. So does an OffsetCommit without a generation,
 * which creates a classic group that has only offsets. An empty classic group is replaced when a member of another
 * protocol joins, and an empty consumer or streams group is replaced when a classic member joins. A share group is
 * never replaced, because it has state besides its members.
 */

import type { AgeEvidence } from '@ottla/base/time'
import type { ImageChange } from '@ottla/metadata'
import { errorCode, ProtocolError } from '@ottla/protocol'
import {
  type CoordinatorRecord,
  type Machine,
  type RecordOrigin,
  respond,
  respondWithError,
  type StateRead,
  type Step,
  step,
  type Ticket,
  type TransactionEnd,
  together,
} from '../runtime/state-machine.ts'
import { STEP_RECORDS_MAX } from '../runtime/step-records.ts'
import { NO_PARTITIONS, type TopicPartitions } from './assignors/topic-partitions.ts'
import { ClassicGroup } from './classic/classic-group.ts'
import { heartbeat } from './classic/classic-heartbeat.ts'
import {
  type HeartbeatCall,
  type JoinCall,
  joinRejection,
  type LeaveCall,
  type SyncCall,
  syncRejection,
} from './classic/classic-replies.ts'
import { topicsIn } from './classic/classic-subscriptions.ts'
import type { DescribedGroup } from './classic/describe-classic-group.ts'
import { whenReplaced } from './classic/group-conversion.ts'
import { createGroup, joinGroup } from './classic/join-group.ts'
import { leaveEach, leaveGroup } from './classic/leave-group.ts'
import { syncGroup } from './classic/sync-group.ts'
import { ConsumerGroup } from './consumer/consumer-group.ts'
import type { ConsumerHeartbeatCall } from './consumer/consumer-heartbeat.ts'
import type { DescribedConsumerGroup } from './consumer/describe-consumer-group.ts'
import { upgrade } from './consumer/upgrade-group.ts'
import type { BytesByDay } from './dormant-offsets.ts'
import { FirstSubscriptions, type Subscription } from './first-subscriptions.ts'
import type { GroupEnvironment, ListedGroup, MachineEnvironment } from './group.ts'
import {
  type DeletedGroup,
  deleteGroup,
  describeClassic,
  describeConsumer,
  describeShare,
  describeStreams,
  filterGroups,
  type ListFilters,
} from './group-admin.ts'
import { Cleanup, type Dormancy } from './group-cleanup.ts'
import { decodeGroupRecord } from './group-records.ts'
import { type AnyGroup, Groups, subscriptionOf } from './groups-by-id.ts'
import { withErrorResponse } from './member-checks.ts'
import {
  type CommitCall,
  commitInTransaction,
  commitOffsets,
  type DeleteReply,
  type DeleteRequest,
  deleteOffsets,
  type FetchGroupReply,
  type FetchGroupRequest,
  fetchOffsets,
  type TransactionalCommitCall,
} from './offset-requests.ts'
import { GroupOffsets } from './offsets-of-groups.ts'
import type { DescribedShareGroup } from './share/describe-share-group.ts'
import type { ShareGroup } from './share/share-group.ts'
import type { Initialization } from './share/share-group-context.ts'
import type { ShareHeartbeatCall } from './share/share-heartbeat.ts'
import { StaleRequests } from './stale-requests.ts'
import type { DescribedStreamsGroup } from './streams/describe-streams-group.ts'
import type { HandleHeartbeat, StreamsContext } from './streams/streams-group-context.ts'
import type { StreamsHeartbeatCall } from './streams/streams-heartbeat-request.ts'
import { readersOf, topologyOf } from './streams/topology.ts'
import { TopicWatch } from './topic-watch.ts'

type TopicOffsets = ReadonlyMap<number, { readonly offset: number }>

/** A group's offsets, as reported in metrics. */
export interface GroupProgress {
  readonly groupId: string
  readonly members: number
  /** The topics for which the members are expected to commit offsets. */
  readonly subscribed: Iterable<string>
  /** Keyed by topic and partition. */
  readonly offsets: ReadonlyMap<string, TopicOffsets>
}

export interface GroupMachineOptions {
  readonly environment: MachineEnvironment
  readonly expiryCheckIntervalMs: () => number
  /** See `CleanupOptions`. */
  readonly evidence?: () => AgeEvidence | undefined
  readonly dormancy?: Dormancy
  /** Asks the share coordinator to initialize share-partition states for a share group. */
  readonly initializeShares: (initialization: Initialization) => void
  /**
   * The stale request detector. All state machines on a broker share it, because a stale request can arrive after its
   * partition was reloaded. By default, the state machine creates its own.
   */
  readonly staleRequests?: StaleRequests
}

export class GroupMachine implements Machine {
  readonly #environment: GroupEnvironment
  readonly #watch: TopicWatch
  readonly #groups: Groups
  readonly #offsets = new GroupOffsets()
  readonly #subscriptions = new FirstSubscriptions(this.#offsets, () => this.#environment.image())
  readonly #cleanup: Cleanup
  readonly #staleRequests: StaleRequests

  constructor(options: GroupMachineOptions) {
    const { environment } = options
    this.#staleRequests = options.staleRequests ?? new StaleRequests()
    this.#environment = {
      image: () => environment.image(),
      settings: (groupId) => environment.settings(groupId),
      newUuid: () => environment.newUuid(),
      allPendingIds: environment.allPendingIds,
      requiredHighWatermark: (groupId) => this.#groups.uncommitted.endOf(groupId),
    }
    this.#watch = new TopicWatch(this.#environment.image())
    this.#groups = new Groups(this.#environment, this.#watch, options.initializeShares)
    this.#cleanup = new Cleanup({
      groups: this.#groups.all,
      offsets: this.#offsets,
      subscriptions: this.#subscriptions,
      removal,
      retentionMs: (groupId) => environment.settings(groupId).offsetsRetentionMs,
      checkIntervalMs: options.expiryCheckIntervalMs,
      evidence: options.evidence,
      dormancy: options.dormancy,
    })
  }

  /** The groups, keyed by id. */
  get groups(): ReadonlyMap<string, AnyGroup> {
    return this.#groups.all
  }

  get offsetCount(): number {
    return this.#offsets.count
  }

  /** The group's committed and implied offsets, by topic and partition. */
  offsetsOf(groupId: string): ReadonlyMap<string, TopicOffsets> {
    const group = this.#groups.get(groupId)
    const all = new Map<string, TopicOffsets>(this.#offsets.committedBy(groupId))
    for (const [topic, indexes] of group === undefined ? [] : this.#subscriptions.newPartitions(group))
      all.set(topic, new Map([...indexes.map((index) => [index, { offset: 0 }] as const), ...(all.get(topic) ?? [])]))
    return all
  }

  get dormantBytes(): BytesByDay {
    return this.#cleanup.dormantBytes
  }

  /** Omits dormant groups, so that an abandoned group stops firing alerts. */
  *progress(nowMs: number): Generator<GroupProgress> {
    for (const [groupId, group] of this.#groups.all) {
      if (this.#cleanup.isDormant(group, nowMs)) continue
      const subscribed = group.kind === 'share' || group.isEmpty() ? [] : (group.subscribedTopics() ?? [])
      yield {
        groupId,
        members: group.memberCount(),
        subscribed,
        offsets: this.offsetsOf(groupId),
      }
    }
  }

  apply(record: CoordinatorRecord, origin: RecordOrigin): void {
    const decoded = decodeGroupRecord(record)
    if (decoded === null) return
    if (decoded.type === 'firstSubscription') {
      this.#offsets.awaitRecord(decoded.key.group, origin.endOffset)
      return this.#subscriptions.apply(decoded)
    }
    if (decoded.type !== 'offsetCommit') return this.#groups.apply(decoded, origin)
    this.#offsets.apply(decoded, origin)
    if (decoded.value !== null) this.#groups.keepForOffsets(decoded.key.group, origin.endOffset)
  }

  markerAppended(end: TransactionEnd): void {
    this.#offsets.endTransaction(end)
  }

  highWatermarkMoved(offset: number): void {
    this.#groups.uncommitted.committed(offset)
    this.#offsets.uncommitted.committed(offset)
  }

  loaded(nowMs: number): Step {
    this.#groups.uncommitted.takeOver()
    this.#offsets.uncommitted.takeOver()
    const cleanup = this.#cleanup.loaded(this.#environment.image())
    return together([...this.#groups.all.values().map((group) => group.loaded(nowMs)), cleanup])
  }

  unloaded(): Step {
    return together(Array.from(this.#groups.all.values(), (group) => group.unloaded()))
  }

  verify(): void {
    for (const group of this.#groups.all.values()) group.verify()
  }

  imageChanged(change: ImageChange): Step {
    this.#watch.imageChanged(change)
    return this.#cleanup.imageChanged(change)
  }

  /**
   * Returns the high watermark that a response about the group must wait for. Such a response exposes only group
   * membership, so it waits only until the membership records are committed.
   */
  requiredHighWatermark(groupId: string): number {
    return this.#groups.uncommitted.endOf(groupId)
  }

  /**
   * Handles JoinGroup. A new member creates the group, replacing an empty consumer or streams group if there is one.
   */
  join(call: JoinCall, nowMs: number): Step {
    const { request, caller, ticket } = call
    const { groupId, memberId } = request
    const group = this.#groups.get(groupId)
    if (group?.kind === 'classic') return joinGroup(group, call, nowMs)
    if (group?.kind === 'consumer' && !group.isEmpty()) {
      const topics = topicsIn(request.protocols[0]?.metadata ?? null) ?? []
      return this.#withSubscription(group.join(call, nowMs), { groupId, topics }, nowMs)
    }
    if (group?.kind === 'share' || group?.isEmpty() === false) {
      return replied(ticket, joinRejection(caller.apiVersion, 'INCONSISTENT_GROUP_PROTOCOL'))
    }
    // The member id is unknown, because a group that does not exist cannot have issued it.
    if (memberId !== '') return replied(ticket, joinRejection(caller.apiVersion, 'UNKNOWN_MEMBER_ID', memberId))
    const created = new ClassicGroup(groupId, this.#environment)
    return this.#withNewGroup(created, createGroup(created, call, nowMs), group)
  }

  /**
   * Handles SyncGroup. SyncGroup, Heartbeat and LeaveGroup do not apply to share and streams groups, whose members use
   * other protocols.
   */
  sync(call: SyncCall, nowMs: number): Step {
    const { groupId } = call.request
    const group = this.#groups.get(groupId)
    if (group?.kind === 'classic')
      return this.#withSubscription(syncGroup(group, call, nowMs), { groupId, topics: [] }, nowMs)
    return group?.kind === 'consumer' ? group.sync(call) : replied(call.ticket, syncRejection('UNKNOWN_MEMBER_ID'))
  }

  heartbeat(call: HeartbeatCall, nowMs: number): Step {
    const group = this.#groups.get(call.request.groupId)
    if (group?.kind === 'classic') return heartbeat(group, call, nowMs)
    if (group?.kind === 'consumer') return group.classicHeartbeat(call)
    return replied(call.ticket, { errorCode: errorCode('UNKNOWN_MEMBER_ID') })
  }

  leave(call: LeaveCall, nowMs: number): Step {
    const group = this.#groups.get(call.request.groupId)
    if (group?.kind === 'classic') return leaveGroup(group, call, nowMs)
    if (group?.kind === 'consumer') return group.leave(call, nowMs)
    return replied(
      call.ticket,
      leaveEach(call, () => 'UNKNOWN_MEMBER_ID'),
    )
  }

  /**
   * Handles ConsumerGroupHeartbeat. The first member's heartbeat creates the group. A classic group with the same id is
   * replaced if it is empty, and upgraded if its members are consumers (KIP-848).
   */
  consumerHeartbeat(call: ConsumerHeartbeatCall, nowMs: number): Step {
    const { groupId, memberEpoch, subscribedTopicNames, subscribedTopicRegex } = call.request
    if (memberEpoch < 0) return this.#consumerHeartbeat(call, nowMs)
    const regexes = subscribedTopicRegex ? [[subscribedTopicRegex, new Set<string>()] as const] : []
    const requested = { groupId, topics: subscribedTopicNames ?? [], regexes }
    return this.#withSubscription(this.#consumerHeartbeat(call, nowMs), requested, nowMs)
  }

  #consumerHeartbeat(call: ConsumerHeartbeatCall, nowMs: number): Step {
    const { groupId, memberEpoch } = call.request
    const group = this.#groups.get(groupId)
    if (group?.kind === 'consumer') return group.heartbeat(call, nowMs)
    if (group !== undefined && (group.kind !== 'classic' || memberEpoch !== 0)) {
      return rejection(call.ticket, `Group ${groupId} is not a consumer group.`)
    }
    if (memberEpoch !== 0) return rejection(call.ticket, `Consumer group ${groupId} not found.`)
    const parts = this.#groups.partsOf(groupId)
    if (group?.isEmpty() === false) {
      return withErrorResponse(call.ticket, () => {
        const upgraded = upgrade(parts, { call, present: group }, nowMs)
        this.#groups.registerOnFirstRecord(upgraded.group)
        return upgraded.step
      })
    }
    const created = new ConsumerGroup(parts)
    return this.#withNewGroup(created, created.heartbeat(call, nowMs), group)
  }

  /** Handles ShareGroupHeartbeat. The first member's heartbeat creates the group. */
  shareHeartbeat(call: ShareHeartbeatCall): Step {
    const { groupId, memberEpoch } = call.request
    const group = this.#groups.get(groupId)
    if (group === undefined && memberEpoch === 0) {
      return this.#groups.registerOnFirstRecord(this.#groups.newShareGroup(groupId)).heartbeat(call)
    }
    return this.ofShareGroup(groupId, call.ticket, (known) => known.heartbeat(call))
  }

  /**
   * Handles StreamsGroupHeartbeat. The first member's heartbeat creates the group, replacing an empty classic group if
   * there is one.
   */
  streamsHeartbeat(call: StreamsHeartbeatCall, handle: HandleHeartbeat, nowMs: number): Step {
    const { groupId, topology } = call.request
    const topics = topology === null ? [] : readersOf(topologyOf(topology)).keys()
    return this.#withSubscription(this.#streamsHeartbeat(call, handle), { groupId, topics }, nowMs)
  }

  #streamsHeartbeat(call: StreamsHeartbeatCall, handle: HandleHeartbeat): Step {
    const { groupId, memberEpoch } = call.request
    const group = this.#groups.get(groupId)
    if (group?.kind === 'streams') return group.heartbeat(call, handle)
    if (group !== undefined && (group.kind !== 'classic' || !group.isEmpty())) {
      return rejection(call.ticket, `Group ${groupId} is not a streams group.`)
    }
    if (memberEpoch !== 0) return rejection(call.ticket, `Streams group ${groupId} not found.`)
    const created = this.#groups.newStreamsGroup(groupId)
    return this.#withNewGroup(created, created.heartbeat(call, handle), group)
  }

  /**
   * Handles an operator's request to alter the offsets of a share group. As in Kafka, this creates the group if it does
   * not exist.
   */
  alterShares(groupId: string, partitions: TopicPartitions, ticket: Ticket<Omit<Initialization, 'groupId'>>): Step {
    if (this.#groups.get(groupId) === undefined) {
      return this.#groups.registerOnFirstRecord(this.#groups.newShareGroup(groupId)).beginAlteration(partitions, ticket)
    }
    return this.ofShareGroup(groupId, ticket, (known) => known.beginAlteration(partitions, ticket))
  }

  /** Rejects the request with GROUP_ID_NOT_FOUND if there is no share group with this id. */
  ofShareGroup(groupId: string, ticket: Ticket<never>, act: (group: ShareGroup) => Step): Step {
    const group = this.#groups.get(groupId)
    if (group?.kind === 'share') return act(group)
    const reason = group === undefined ? `Share group ${groupId} not found.` : `Group ${groupId} is not a share group.`
    return rejection(ticket, reason)
  }

  commitInTransaction(call: TransactionalCommitCall, nowMs: number): Step {
    return commitInTransaction(this.#owner, call, nowMs)
  }

  commitOffsets(call: CommitCall, nowMs: number): Step {
    return commitOffsets(this.#owner, call, nowMs)
  }

  fetchOffsets(request: FetchGroupRequest): StateRead<FetchGroupReply> {
    return fetchOffsets(this.#owner, request)
  }

  deleteOffsets(request: DeleteRequest, ticket: Ticket<DeleteReply>, nowMs: number): Step {
    return deleteOffsets(this.#owner, { request, ticket }, nowMs)
  }

  list(filters: ListFilters, nowMs: number): StateRead<ListedGroup[]> {
    const { reply, requiredHighWatermark } = this.#groups.list()
    const isDormant = (groupId: string): boolean => {
      const group = this.#groups.get(groupId)
      return group !== undefined && this.#cleanup.isDormant(group, nowMs)
    }
    return { reply: filterGroups(reply, filters, isDormant), requiredHighWatermark }
  }

  describe(groupId: string, apiVersion: number): StateRead<DescribedGroup> {
    const reply = describeClassic(this.#groups.get(groupId), groupId, apiVersion)
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  describeConsumer(groupId: string): StateRead<DescribedConsumerGroup> {
    const reply = describeConsumer(this.#groups.get(groupId), groupId)
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  isShareGroup(groupId: string): StateRead<boolean> {
    const reply = this.#groups.get(groupId)?.kind === 'share'
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  /** The initialized partitions of a share group. The result is empty for other group types. */
  initializedShares(groupId: string): StateRead<TopicPartitions> {
    const group = this.#groups.get(groupId)
    const reply = group?.kind === 'share' ? group.initialized : NO_PARTITIONS
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  describeShare(groupId: string): StateRead<DescribedShareGroup> {
    const reply = describeShare(this.#groups.get(groupId), groupId)
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  describeStreams(
    groupId: string,
    describe: (context: StreamsContext) => DescribedStreamsGroup,
  ): StateRead<DescribedStreamsGroup> {
    const reply = describeStreams(this.#groups.get(groupId), groupId, describe)
    return { reply, requiredHighWatermark: this.#groups.uncommitted.endOf(groupId) }
  }

  delete(groupId: string, ticket: Ticket<DeletedGroup>): Step {
    return deleteGroup({ ...this.#owner, removal }, groupId, ticket)
  }

  /**
   * Creates the group as part of the step in which its first member joins (`joined`), unless the join was rejected.
   * `replaced` is the empty group that previously had the same id, if any.
   */
  #withNewGroup(group: AnyGroup, joined: Step, replaced: AnyGroup | undefined): Step {
    if (joined.records.length === 0) return joined
    this.#groups.registerOnFirstRecord(group)
    if (replaced === undefined) return joined
    const { records, cancelled } = removal(replaced)
    return { ...joined, records: [...records, ...joined.records], cancelled: [...cancelled, ...joined.cancelled] }
  }

  /**
   * Stores the group's first subscriptions in the batch that changes its members, and so before any of them gets a
   * partition. `requested` is the part of the subscription that this batch adds.
   */
  #withSubscription(changed: Step, requested: Subscription & { groupId: string }, nowMs: number): Step {
    if (changed.records.length === 0) return changed
    const group = this.#groups.get(requested.groupId)
    const { topics = [], regexes = [] } = group === undefined ? {} : subscriptionOf(group)
    const all = { topics: [...requested.topics, ...topics], regexes: [...(requested.regexes ?? []), ...regexes] }
    const lacking = this.#subscriptions.subscribe(requested.groupId, all, nowMs).take(STEP_RECORDS_MAX).toArray()
    const rest = lacking.length < STEP_RECORDS_MAX ? [] : this.#cleanup.reconcile().timers
    return { ...changed, records: [...changed.records, ...lacking], timers: [...changed.timers, ...rest] }
  }

  get #owner() {
    const groups = this.#groups.all
    const offsets = this.#offsets
    const subscriptions = this.#subscriptions
    return { groups, offsets, subscriptions, environment: this.#environment, staleRequests: this.#staleRequests }
  }
}

function replied<Reply>(ticket: Ticket<Reply>, reply: Reply): Step {
  return step({ responses: [respond(ticket, reply)] })
}

function rejection(ticket: Ticket<never>, message: string): Step {
  return step({ responses: [respondWithError(ticket, new ProtocolError('GROUP_ID_NOT_FOUND', message))] })
}

/** Returns the step that removes the group from the log, cancels its timers and completes its pending requests. */
function removal(group: AnyGroup): Step {
  const records = step({ records: group.tombstones() })
  return group.kind === 'classic' ? together([records, whenReplaced(group)]) : records
}
