import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { FetchWaiters } from '../partition/leader/fetch-waiters.ts'
import { call } from '../testing/admin-fixture.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { deletedEverywhere, deleteRecords } from './21-delete-records.ts'

async function open(options: { configs?: Settings; settings?: Settings } = {}) {
  const fixture = await BrokerFixture.start({ settings: options.settings ?? {} })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2, configs: options.configs ?? {} })
  await produceOne(client, batchOf({ records: Array(10).fill({}) }))
  return { fixture, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** Sends DeleteRecords, and returns the new log start offset or the error name. */
async function remove(
  client: RawClient,
  offset: number,
  options: { topic?: string; partition?: number; version?: number } = {},
) {
  const { topic = 't', partition = 0, version = 2 } = options
  const topics = [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }]
  const reply = await client.request(DeleteRecords, version, { timeoutMs: 1000, topics })
  const { errorCode, lowWatermark } = reply.topics[0]!.partitions[0]!
  if (errorCode === 0) return lowWatermark
  assert.equal(lowWatermark, -1)
  return errorName(errorCode)
}

test('the log start offset advances to the requested offset, and no records below it are returned', async () => {
  await using opened = await open()
  const { client } = opened
  for (const version of [0, 1, 2]) assert.equal(await remove(client, 3 + version, { version }), 3 + version)
  assert.equal(errorName((await fetchOne(client, { offset: 4 })).errorCode), 'OFFSET_OUT_OF_RANGE')
  const { errorCode, logStartOffset } = await fetchOne(client, { offset: 5 })
  assert.deepEqual([errorCode, logStartOffset], [0, 5])
  const { logStartOffset: reported } = await produceOne(client, batchOf())
  assert.equal(reported, 5)
})

test('an offset at or below the log start offset is a successful no-op', async () => {
  await using opened = await open()
  assert.equal(await remove(opened.client, 0), 0)
  assert.equal(await remove(opened.client, 6), 6)
  assert.equal(await remove(opened.client, 6), 6)
  assert.equal(await remove(opened.client, 2), 6)
})

test('offset -1 means the high watermark, and offsets above the high watermark or below -1 are out of range', async () => {
  await using opened = await open()
  const { client } = opened
  assert.equal(await remove(client, 11), 'OFFSET_OUT_OF_RANGE')
  assert.equal(await remove(client, -2), 'OFFSET_OUT_OF_RANGE')
  assert.equal(await remove(client, -1), 10)
  assert.equal(await remove(client, 10), 10)
  assert.equal(await remove(client, -1, { partition: 1 }), 0)
})

test('records above the high watermark cannot be deleted', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  fixture.disk.holdSyncs()
  const producer = await fixture.connect()
  producer.send(Produce, 12, produceRequest(batchOf(), { timeoutMs: 60_000 }))
  await fixture.time.settle()
  assert.equal(await remove(client, 11), 'OFFSET_OUT_OF_RANGE')
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.equal(await remove(client, 11), 11)
})

test('DeleteRecords is rejected for unknown partitions, internal topics and compacted topics', async () => {
  await using opened = await open({ settings: { 'offsets.topic.num.partitions': '1' } })
  const { client, fixture } = opened
  assert.equal(await remove(client, 0, { topic: 'none' }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await remove(client, 0, { partition: 2 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  await client.request(Metadata, 12, { topics: [{ name: '__consumer_offsets' }] })
  await fixture.time.settle()
  assert.equal(
    await remove(client, 0, { topic: '__consumer_offsets' }),
    'INVALID_TOPIC_EXCEPTION',
    'this is checked before the cleanup policy',
  )
  await fixture.createTopic(client, 'compacted', { configs: { 'cleanup.policy': 'compact' } })
  assert.equal(
    await remove(client, 99, { topic: 'compacted' }),
    'POLICY_VIOLATION',
    'the cleanup policy is checked before the offset',
  )
  await fixture.createTopic(client, 'both', { configs: { 'cleanup.policy': 'compact,delete' } })
  assert.equal(await remove(client, -1, { topic: 'both' }), 0)
  await fixture.createTopic(client, 'protected', { configs: { 'deletion.protection': 'true' } })
  assert.equal(await remove(client, -1, { topic: 'protected' }), 'POLICY_VIOLATION')
})

test('an error in one partition does not affect the other partitions', async () => {
  await using opened = await open()
  const partitions = [5, 99, -2].map((offset, i) => ({ partitionIndex: i === 2 ? 1 : 0, offset }))
  const topics = [
    { name: 't', partitions },
    { name: 'none', partitions: [{ partitionIndex: 0, offset: 0 }] },
  ]
  const reply = await opened.client.request(DeleteRecords, 2, { timeoutMs: 1000, topics })
  const reported = reply.topics.map((topic) =>
    topic.partitions.map(({ errorCode, lowWatermark }) => [errorName(errorCode), lowWatermark]),
  )
  assert.deepEqual(reported, [
    [
      ['NONE', 5],
      ['OFFSET_OUT_OF_RANGE', -1],
      ['OFFSET_OUT_OF_RANGE', -1],
    ],
    [['UNKNOWN_TOPIC_OR_PARTITION', -1]],
  ])
})

test('the log start offset survives a restart', async () => {
  const opened = await open()
  assert.equal(await remove(opened.client, 7), 7)
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect()
  assert.equal(errorName((await fetchOne(client, { offset: 6 })).errorCode), 'OFFSET_OUT_OF_RANGE')
  assert.equal((await fetchOne(client, { offset: 7 })).logStartOffset, 7)
  const partitions = [{ partitionIndex: 0, timestamp: -2 }]
  const earliest = await client.request(ListOffsets, 10, { replicaId: -1, topics: [{ name: 't', partitions }] })
  assert.equal(earliest.topics[0]!.partitions[0]!.offset, 7)
})

test('segments entirely below the log start offset are removed from disk', async () => {
  await using opened = await open({ configs: { 'segment.bytes': '1048576' } })
  const { client, fixture } = opened
  for (let i = 0; i < 4; i++) await produceOne(client, batchOf({ records: [{ value: 'v'.repeat(700_000) }] }))
  const logs = () => fixture.disk.list('./data/t-0').filter(({ name }) => name.endsWith('.log')).length
  const before = logs()
  assert.ok(before >= 4)
  assert.equal(await remove(client, -1), 14)
  await fixture.time.run(60_000)
  assert.equal(logs(), 1)
})

const TIMEOUT_MS = 30_000

/** A leader with log start offset 100, and a live follower with log start offset 50. */
class Leader {
  isLeader = true
  isOffline = false
  logStartOffset = 100
  leaderRole = { lowWatermark: 50 }
  readonly waiters = new FetchWaiters()

  change(change: Partial<Leader>): void {
    Object.assign(this, change)
    this.waiters.wake()
  }
}

test('DeleteRecords completes when followers reach the requested offset, even if the leader’s log start offset is higher', async () => {
  const timers = new FakeTime()
  assert.equal(await deletedEverywhere(new Leader(), { offset: 40, timeoutMs: TIMEOUT_MS, timers }), 50)
  const leader = new Leader()
  const all = deletedEverywhere(leader, { offset: -1, timeoutMs: TIMEOUT_MS, timers })
  leader.change({ leaderRole: { lowWatermark: 99 } })
  await timers.settle()
  leader.change({ leaderRole: { lowWatermark: 100 } })
  assert.equal(await all, 100)
  assert.equal(timers.pendingTimers, 0)
})

test('a waiting DeleteRecords fails immediately if the log fails or the leader changes', async () => {
  for (const [change, error] of [
    [{ isOffline: true }, 'KAFKA_STORAGE_ERROR'],
    [{ isLeader: false }, 'NOT_LEADER_OR_FOLLOWER'],
  ] as const) {
    const timers = new FakeTime()
    const leader = new Leader()
    const deletion = deletedEverywhere(leader, { offset: 90, timeoutMs: TIMEOUT_MS, timers })
    leader.change(change)
    await assert.rejects(deletion, { error })
    assert.equal(timers.monotonicMs(), new FakeTime().monotonicMs())
  }
})

test('a partition whose followers time out does not hide that the records of another are deleted', async () => {
  const timers = new FakeTime()
  const leaders = [50, 100].map((lowWatermark) =>
    Object.assign(new Leader(), { leaderRole: { lowWatermark }, rules: { deletable: true } }),
  )
  const parts = {
    timers,
    image: () => ({ topicsByName: new Map([['t', { configs: new Map() }]]) }),
    partitions: { find: (_: string, index: number) => leaders[index], deleteRecords: async () => {} },
  }
  const handler = deleteRecords(parts as unknown as Parameters<typeof deleteRecords>[0])
  const partitions = [0, 1].map((partitionIndex) => ({ partitionIndex, offset: 100 }))
  const request = { timeoutMs: 1000, topics: [{ name: 't', partitions }] }
  const { topics } = await timers.until(call(handler, { version: 2, request }))
  assert.deepEqual(
    topics[0]!.partitions.map(({ errorCode }) => errorName(errorCode)),
    ['REQUEST_TIMED_OUT', 'NONE'],
  )
})
