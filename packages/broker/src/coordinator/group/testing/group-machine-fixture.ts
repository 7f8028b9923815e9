/** For tests: a group state machine, driven as the runtime drives it, and requests with default fields. */

import assert from 'node:assert/strict'
import { imageChange, type MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorName, ZERO_UUID } from '@ottla/protocol'
import type { JoinReply, SyncReply } from '../classic/classic-replies.ts'
import type { ConsumerHeartbeatReply, HeartbeatRequest } from '../consumer/consumer-heartbeat.ts'
import type { DeletedGroup } from '../group-admin.ts'
import type { GroupMachine, GroupMachineOptions } from '../group-machine.ts'
import type { GroupRecord } from '../group-records.ts'
import type { DeleteReply } from '../offset-requests.ts'
import type { CommitReply } from '../offsets-of-groups.ts'
import { joinRequest, syncRequest } from './classic-fixture.ts'
import { imageWith, newGroupMachine, TestEnvironment, type TestTicket, Transcript, testCaller } from './transcript.ts'

export const CHECK_INTERVAL_MS = 600_000
export const WEEK_MS = 604_800_000

export interface CommitText {
  readonly group?: string
  readonly topic?: string
  readonly topicId?: string
  readonly partition?: number
  readonly offset?: number
  readonly leaderEpoch?: number
  readonly metadata?: string | null
  readonly memberId?: string
  readonly generation?: number
  readonly retentionTimeMs?: number
  readonly apiVersion?: number
  readonly connectionId?: number
}

export class GroupMachineFixture {
  readonly environment = new TestEnvironment()
  /** Takes effect at the next `restart`. */
  options: Partial<GroupMachineOptions> = {}
  readonly transcript = new Transcript(() =>
    newGroupMachine(this.environment, { expiryCheckIntervalMs: () => CHECK_INTERVAL_MS, ...this.options }),
  )

  constructor(image: MetadataImage = imageWith({ t: 4, u: 4 })) {
    this.environment.currentImage = image
    this.transcript.run(this.machine.loaded(this.transcript.nowMs))
  }

  get machine(): GroupMachine {
    return this.transcript.subject
  }

  /** Simulates a failover. */
  restart(): void {
    this.transcript.restart()
    this.transcript.run(this.machine.loaded(this.transcript.nowMs))
  }

  change(image: MetadataImage): void {
    const before = this.environment.currentImage
    this.environment.currentImage = image
    this.transcript.run(this.machine.imageChanged(imageChange(before, image)))
    this.transcript.advance(0)
  }

  /** Runs the event, and returns the records that it wrote. */
  written(event: () => unknown): GroupRecord[] {
    const from = this.transcript.log.length
    event()
    return this.transcript.records(from)
  }

  commitTicket(text: CommitText = {}): TestTicket<CommitReply> {
    const { group = 'g', topic = 't', topicId = ZERO_UUID, partition = 0, offset = 5, leaderEpoch = -1 } = text
    const {
      metadata = '',
      memberId = '',
      generation = -1,
      retentionTimeMs = -1,
      apiVersion = 9,
      connectionId = 1,
    } = text
    const partitions = [
      {
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: leaderEpoch,
        committedMetadata: metadata,
      },
    ]
    const request = {
      groupId: group,
      memberId,
      generationIdOrMemberEpoch: generation,
      groupInstanceId: null,
      retentionTimeMs,
      topics: [{ name: topic, topicId, partitions }],
    }
    return this.transcript.submit<CommitReply>((machine, ticket, nowMs) =>
      machine.commitOffsets({ request, caller: testCaller({ apiVersion, connectionId }), ticket }, nowMs),
    )
  }

  /** Commits an offset for one partition, and returns that partition's error. */
  commit(text: CommitText = {}): ErrorName {
    return errorName(this.commitTicket(text).reply.topics[0]!.partitions[0]!.errorCode)
  }

  commitInTransaction(producerId: number, text: CommitText = {}): void {
    const { reply } = this.transactionalTicket(producerId, text)
    assert.equal(reply.topics[0]!.partitions[0]!.errorCode, 0)
  }

  transactionalTicket(producerId: number, text: CommitText = {}): TestTicket<CommitReply> {
    const { group = 'g', topic = 't', topicId = ZERO_UUID, partition = 0, offset = 5, connectionId = 1 } = text
    const partitions = [
      { partitionIndex: partition, committedOffset: offset, committedLeaderEpoch: -1, committedMetadata: '' },
    ]
    const request = {
      transactionalId: 'app',
      groupId: group,
      producerId,
      producerEpoch: 0,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      topics: [{ name: topic, topicId, partitions }],
      guard: undefined,
    }
    return this.transcript.submit<CommitReply>((machine, ticket, nowMs) =>
      machine.commitInTransaction({ request, caller: testCaller({ connectionId }), ticket }, nowMs),
    )
  }

  /**
   * Fetches the offsets of the given partitions, or of all partitions. Returns `topic-partition=offset` strings, with
   * errors in place of offsets.
   */
  fetch(options: { group?: string; partitions?: readonly number[]; topicId?: string; requireStable?: boolean } = {}) {
    const { group = 'g', partitions, topicId = ZERO_UUID, requireStable = false } = options
    const topics = partitions === undefined ? null : [{ name: 't', topicId, partitionIndexes: [...partitions] }]
    const request = { groupId: group, memberId: null, memberEpoch: -1, topics, requireStable }
    const { reply } = this.machine.fetchOffsets(request)
    assert.equal(reply.errorCode, 0)
    return reply.topics.flatMap((topic) =>
      topic.partitions.map(({ partitionIndex, committedOffset, errorCode }) => {
        const shown = errorCode === 0 ? committedOffset : errorName(errorCode)
        return `${topic.name}-${partitionIndex}=${shown}`
      }),
    )
  }

  deleteOffsets(partitions: readonly number[], { group = 'g', topic = 't' } = {}): DeleteReply {
    const topics = [{ name: topic, partitions: partitions.map((partitionIndex) => ({ partitionIndex })) }]
    return this.transcript.submit<DeleteReply>((machine, ticket, nowMs) =>
      machine.deleteOffsets({ groupId: group, topics }, ticket, nowMs),
    ).reply
  }

  deleteGroups(...groupIds: readonly string[]): string[] {
    return groupIds.map((groupId) => {
      const { reply } = this.transcript.submit<DeletedGroup>((machine, ticket) => machine.delete(groupId, ticket))
      return `${groupId}: ${errorName(reply.errorCode)}`
    })
  }

  list(filters: { states?: string[]; types?: string[] } = {}): string[] {
    const { states = [], types = [] } = filters
    return this.machine
      .list({ statesFilter: states, typesFilter: types }, this.transcript.nowMs)
      .reply.map(
        ({ groupId, groupType, groupState, protocolType }) => `${groupId} ${groupType} ${groupState} "${protocolType}"`,
      )
  }

  join(
    memberId = '',
    parts: { group?: string; apiVersion?: number; protocolType?: string } = {},
  ): TestTicket<JoinReply> {
    const { group = 'g', apiVersion = 9, protocolType = 'consumer' } = parts
    const request = { ...joinRequest({ memberId, protocolType, metadata: 'no subscription' }), groupId: group }
    return this.transcript.submit<JoinReply>((machine, ticket, nowMs) =>
      machine.join({ request, caller: testCaller({ apiVersion }), ticket }, nowMs),
    )
  }

  /** Joins a member, and completes the group's first join phase. */
  joined(parts: { group?: string; protocolType?: string } = {}): JoinReply {
    const { memberId } = this.join('', parts).reply
    const ticket = this.join(memberId, parts)
    this.transcript.advance(3000)
    return ticket.reply
  }

  /** Sends the group leader's SyncGroup, with an assignment for the leader itself. */
  sync(memberId: string, generationId: number): TestTicket<SyncReply> {
    const request = syncRequest({ memberId, generation: generationId, assignments: { [memberId]: 'something' } })
    return this.transcript.submit<SyncReply>((machine, ticket, nowMs) =>
      machine.sync({ request, caller: testCaller({ apiVersion: 5 }), ticket }, nowMs),
    )
  }

  consumerHeartbeat(parts: Partial<HeartbeatRequest> = {}): TestTicket<ConsumerHeartbeatReply> {
    const request: HeartbeatRequest = {
      groupId: 'g',
      memberId: 'member',
      memberEpoch: 0,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: ['t'],
      subscribedTopicRegex: null,
      serverAssignor: null,
      topicPartitions: [],
      wantsSessionTimeout: false,
      reason: null,
      ...parts,
    }
    return this.transcript.submit<ConsumerHeartbeatReply>((machine, ticket, nowMs) =>
      machine.consumerHeartbeat({ request, caller: testCaller({ apiVersion: 1 }), ticket }, nowMs),
    )
  }
}
