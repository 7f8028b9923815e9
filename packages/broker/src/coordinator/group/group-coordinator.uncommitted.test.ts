/**
 * Tests the group coordinator's responses while its log appends records but commits none, as happens below
 * min.insync.replicas.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import { BrokerFixture } from '../../testing/broker-fixture.ts'
import type { RawClient } from '../../testing/raw-client.ts'

const MEMBER = { memberId: 'm', rebalanceTimeoutMs: 60_000, topicPartitions: [] }

async function open(): Promise<{ fixture: BrokerFixture; client: RawClient }> {
  const fixture = await BrokerFixture.start({ settings: { 'offsets.topic.num.partitions': '1' } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await client.request(FindCoordinator, 4, { coordinatorKeys: ['g'] })
  await fixture.time.run(100)
  return { fixture, client }
}

function sendCommit(client: RawClient, groupId: string, committedOffset: number): void {
  const partitions = [{ partitionIndex: 0, committedOffset }]
  client.send(OffsetCommit, 8, { groupId, memberId: '', topics: [{ name: 't', partitions }] })
}

async function committed(client: RawClient): Promise<string> {
  const reply = await client.receive(OffsetCommit, 8)
  return errorName(reply!.topics[0]!.partitions[0]!.errorCode)
}

async function fetched(
  client: RawClient,
  groupId: string,
  { requireStable = false, ...member }: { requireStable?: boolean; memberId?: string; memberEpoch?: number } = {},
): Promise<number | string> {
  const topics = [{ name: 't', partitionIndexes: [0] }]
  const { groups } = await client.request(OffsetFetch, 9, { groups: [{ groupId, topics, ...member }], requireStable })
  const [group] = groups
  return group!.errorCode === 0 ? group!.topics[0]!.partitions[0]!.committedOffset : errorName(group!.errorCode)
}

test('while the high watermark stalls, clients see the last committed offsets and groups', async () => {
  const { fixture, client } = await open()
  await using _ = fixture
  for (const groupId of ['g', 'h']) {
    sendCommit(client, groupId, 1)
    assert.equal(await committed(client), 'NONE')
  }
  fixture.disk.holdSyncs()
  const consumer = await fixture.connect()
  sendCommit(consumer, 'g', 2)
  sendCommit(consumer, 'new', 2)
  await fixture.time.settle()
  assert.deepEqual([await fetched(client, 'g'), await fetched(client, 'h'), await fetched(client, 'new')], [1, 1, -1])
  assert.equal(await fetched(client, 'h', { requireStable: true }), 1, 'group h has no commit in flight')
  const { groups } = await client.request(ListGroups, 4, { statesFilter: [] })
  assert.deepEqual(groups.map(({ groupId }) => groupId).sort(), ['g', 'h'])
  const successor = await fixture.connect()
  const topics = [{ name: 't', partitionIndexes: [0] }]
  successor.send(OffsetFetch, 9, { groups: [{ groupId: 'g', topics }], requireStable: true })
  await fixture.time.run(1000)
  fixture.disk.releaseSyncs()
  const taken = await successor.receive(OffsetFetch, 9)
  assert.equal(taken!.groups[0]!.topics[0]!.partitions[0]!.committedOffset, 2, 'The fetch waited for the last commit')
  assert.deepEqual([await committed(consumer), await committed(consumer)], ['NONE', 'NONE'])
  assert.deepEqual([await fetched(client, 'g'), await fetched(client, 'new')], [2, 2])
})

test('a member of a consumer group may fetch and commit offsets before receiving its new member epoch', async () => {
  const { fixture, client } = await open()
  await using _ = fixture
  const join = { ...MEMBER, groupId: 'g', memberEpoch: 0, subscribedTopicNames: ['t'] }
  assert.equal((await client.request(ConsumerGroupHeartbeat, 1, join)).memberEpoch, 2)
  fixture.disk.holdSyncs()
  const heartbeats = await fixture.connect()
  heartbeats.send(ConsumerGroupHeartbeat, 1, { ...join, memberEpoch: 2, subscribedTopicNames: ['t', 'later'] })
  await fixture.time.settle()
  assert.equal(await fetched(client, 'g', { memberId: 'm', memberEpoch: 2 }), -1)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: 5 }] }]
  client.send(OffsetCommit, 9, { groupId: 'g', memberId: 'm', generationIdOrMemberEpoch: 2, topics })
  await fixture.time.settle()
  fixture.disk.releaseSyncs()
  const { topics: responseTopics } = (await client.receive(OffsetCommit, 9))!
  assert.equal(errorName(responseTopics[0]!.partitions[0]!.errorCode), 'NONE')
  assert.equal((await heartbeats.receive(ConsumerGroupHeartbeat, 1))!.memberEpoch, 3)
  assert.equal(await fetched(client, 'g', { memberId: 'm', memberEpoch: 3 }), 5)
  assert.equal(await fetched(client, 'g', { memberId: 'm', memberEpoch: 0 }), 'STALE_MEMBER_EPOCH')
})

test('a no-op heartbeat is not blocked by offset commits that are waiting for replication', async () => {
  const { fixture, client } = await open()
  await using _ = fixture
  const join = { ...MEMBER, groupId: 'g', memberEpoch: 0, subscribedTopicNames: ['t'] }
  await client.request(ConsumerGroupHeartbeat, 1, join)
  fixture.disk.holdSyncs()
  sendCommit(await fixture.connect(), 'h', 2)
  await fixture.time.settle()
  const reply = await client.request(ConsumerGroupHeartbeat, 1, { memberId: 'm', groupId: 'g', memberEpoch: 2 })
  assert.deepEqual([errorName(reply.errorCode), reply.memberEpoch], ['NONE', 2])
  fixture.disk.releaseSyncs()
})
