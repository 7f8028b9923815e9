import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { BrokerFixture, batchOf, produceOne } from '../testing/broker-fixture.ts'
import { offsetForLeaderEpoch } from './23-offset-for-leader-epoch.ts'

async function open() {
  const fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await produceOne(client, batchOf({ records: [{}, {}, {}] }))
  const query = async (
    leaderEpoch: number,
    options: { version?: number; topic?: string; partition?: number; currentLeaderEpoch?: number } = {},
  ) => {
    const { version = 4, topic = 't', partition = 0, currentLeaderEpoch = -1 } = options
    const partitions = [{ partition, leaderEpoch, currentLeaderEpoch }]
    const reply = await client.request(OffsetForLeaderEpoch, version, { topics: [{ topic, partitions }] })
    const result = reply.topics[0]!.partitions[0]!
    return [errorName(result.errorCode), result.leaderEpoch, result.endOffset]
  }
  return { fixture, query, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

test('returns the log end offset for the current leader epoch, in every version', async () => {
  await using opened = await open()
  for (let version = 2; version <= 4; version++) assert.deepEqual(await opened.query(0, { version }), ['NONE', 0, 3])
})

test('an unknown leader epoch returns an undefined end offset without an error', async () => {
  await using opened = await open()
  assert.deepEqual(await opened.query(1), ['NONE', -1, -1])
  assert.deepEqual(await opened.query(-1), ['NONE', -1, -1])
})

test('returns an error for an unknown partition or an unknown current leader epoch', async () => {
  await using opened = await open()
  assert.deepEqual(await opened.query(0, { topic: 'none' }), ['UNKNOWN_TOPIC_OR_PARTITION', -1, -1])
  assert.deepEqual(await opened.query(0, { partition: 5 }), ['UNKNOWN_TOPIC_OR_PARTITION', -1, -1])
  assert.deepEqual(await opened.query(0, { currentLeaderEpoch: 1 }), ['UNKNOWN_LEADER_EPOCH', -1, -1])
  assert.deepEqual(await opened.query(0, { currentLeaderEpoch: 0 }), ['NONE', 0, 3])
})

test('an unauthorized topic returns an authorization error', async () => {
  const handler = offsetForLeaderEpoch({} as Parameters<typeof offsetForLeaderEpoch>[0])
  const request = { topics: [{ topic: 't', partitions: [{ partition: 0, leaderEpoch: 0 }] }] }
  const denied: Denied = [
    ['clusterAction', 'cluster', 'kafka-cluster'],
    ['describe', 'topic', 't'],
  ]
  const reply = await call(handler, { version: 4, request, denied })
  assert.equal(errorName(reply.topics[0]!.partitions[0]!.errorCode), 'TOPIC_AUTHORIZATION_FAILED')
})
