/**
 * For tests of the group handlers: a `BrokerFixture` whose groups are loaded, and helpers for the most common requests.
 */
import assert from 'node:assert/strict'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import type { BrokerParts } from '../handlers/request/broker-parts.ts'
import { BrokerFixture, type Settings } from './broker-fixture.ts'
import type { RawClient } from './raw-client.ts'

const ROUNDS_MAX = 10_000
/**
 * Client options that fire due timers, because the first rebalance of a group completes on a timer even without an
 * initial delay.
 */
const CLIENT = { host: '127.0.0.1', firesDueTimers: true }

/** A stub coordinator on which every call fails, for handlers that must not call the coordinator. */
export const NO_COORDINATOR = { groups: {} as BrokerParts['groups'] }

/** A group coordinator backed by a fake state machine, whose functions return the response directly. */
export function groupsIn(machine: object): BrokerParts['groups'] {
  const call = async (_groupId: string, operation: (machine: never) => unknown) => operation(machine as never)
  return { submit: call, read: call, readLatest: call } as never
}

export class GroupFixture implements AsyncDisposable {
  readonly base: BrokerFixture
  readonly client: RawClient
  /** The id of topic `t`, which has four partitions. */
  readonly topicId: string

  private constructor(parts: { base: BrokerFixture; client: RawClient; topicId: string }) {
    this.base = parts.base
    this.client = parts.client
    this.topicId = parts.topicId
  }

  static async open(settings: Settings = {}): Promise<GroupFixture> {
    const base = await BrokerFixture.start({ settings: { 'group.initial.rebalance.delay.ms': '0', ...settings } })
    const client = await base.connect(CLIENT)
    const fixture = new GroupFixture({ base, client, topicId: await base.createTopic(client, 't', { partitions: 4 }) })
    await client.request(FindCoordinator, 4, { coordinatorKeys: ['g'] })
    await fixture.loaded()
    return fixture
  }

  /** Waits until every partition of `__consumer_offsets` is loaded. */
  async loaded(): Promise<void> {
    for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
      const { errorCode } = await this.client.request(ListGroups, 4, { statesFilter: [] })
      if (errorName(errorCode) !== 'COORDINATOR_LOAD_IN_PROGRESS') return
    }
    assert.fail('Timed out waiting for the groups to load')
  }

  /** Returns `partition: error` for each partition. */
  async commit(version: number, offsets: Readonly<Record<number, number>>, member: Membership = {}): Promise<string[]> {
    const { group: groupId = 'g', memberId = '', generationId: generationIdOrMemberEpoch = -1 } = member
    const partitions = Object.entries(offsets).map(([index, offset]) => ({
      partitionIndex: Number(index),
      committedOffset: offset,
      committedMetadata: `at ${offset}`,
      ...(version >= 6 ? { committedLeaderEpoch: 0 } : {}),
    }))
    const topic = version >= 10 ? { topicId: this.topicId } : { name: 't' }
    const topics = [{ ...topic, partitions }]
    const { topics: replies } = await this.client.request(OffsetCommit, version, {
      groupId,
      memberId,
      generationIdOrMemberEpoch,
      topics,
    })
    return replies[0]!.partitions.map(({ partitionIndex, errorCode }) => `${partitionIndex}: ${errorName(errorCode)}`)
  }

  /** The committed offset of one partition. */
  async fetched(partition: number, groupId = 'g'): Promise<number> {
    const topics = [{ name: 't', partitionIndexes: [partition] }]
    const { groups } = await this.client.request(OffsetFetch, 8, { groups: [{ groupId, topics }] })
    return groups[0]!.topics[0]!.partitions[0]!.committedOffset
  }

  /** Joins a group as its only member, and returns the member in its first generation. */
  async member(groupId = 'g', protocolType = 'consumer'): Promise<{ memberId: string; generationId: number }> {
    const request = {
      groupId,
      protocolType,
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      protocols: [{ name: 'range', metadata: SUBSCRIPTION }],
    }
    const { memberId } = await this.client.request(JoinGroup, 5, { ...request, memberId: '' })
    const joined = await this.client.request(JoinGroup, 5, { ...request, memberId })
    assert.deepEqual([errorName(joined.errorCode), joined.leader], ['NONE', memberId])
    const { generationId } = joined
    const assignments = [{ memberId, assignment: Buffer.from('assigned') }]
    const synced = await this.client.request(SyncGroup, 3, { groupId, memberId, generationId, assignments })
    assert.deepEqual([errorName(synced.errorCode), String(synced.assignment)], ['NONE', 'assigned'])
    return { memberId, generationId }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client[Symbol.dispose]()
    await this.base[Symbol.asyncDispose]()
  }
}

export interface Membership {
  readonly group?: string
  readonly memberId?: string
  readonly generationId?: number
}

/** A consumer's subscription in version 0: topic `t`, no user data. */
export const SUBSCRIPTION = Buffer.from('0000' + '00000001' + '000174' + 'ffffffff', 'hex')
