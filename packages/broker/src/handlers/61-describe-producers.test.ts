import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture, batchOf, NOW_MS, produceOne } from '../testing/broker-fixture.ts'
import { describeProducers } from './61-describe-producers.ts'

const IDEMPOTENT = { producerId: 7, producerEpoch: 2 }
/** The fields of a producer without an open transaction. */
const PRODUCER = { ...IDEMPOTENT, coordinatorEpoch: -1, currentTxnStartOffset: -1 }

async function send(fixture: BrokerFixture, name: string, partitionIndexes: number[]) {
  const client = await fixture.connect()
  const reply = await client.request(DescribeProducers, 0, { topics: [{ name, partitionIndexes }] })
  const [topic] = reply.topics
  assert.equal(topic!.name, name)
  return topic!.partitions.map(({ partitionIndex, errorCode, activeProducers }) => {
    return [partitionIndex, errorName(errorCode), activeProducers]
  })
}

test('the producers of a partition are returned with their last sequence numbers, even after a restart', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2 })
  await produceOne(client, batchOf())
  await produceOne(client, batchOf({ ...IDEMPOTENT, baseSequence: 0, records: [{}, {}] }))
  await produceOne(client, batchOf({ ...IDEMPOTENT, baseSequence: 2, records: [{ timestampMs: NOW_MS + 5 }] }))
  const reported = { ...PRODUCER, lastSequence: 2, lastTimestamp: NOW_MS + 5 }
  const expected = [
    [1, 'NONE', []],
    [0, 'NONE', [reported]],
  ]
  assert.deepEqual(await send(fixture, 't', [1, 0]), expected)
  await using next = await fixture.restart()
  assert.deepEqual(await send(next, 't', [1, 0]), expected)
})

test('returns an error for each unknown topic and partition', async () => {
  await using fixture = await BrokerFixture.start()
  await fixture.createTopic(await fixture.connect(), 't')
  assert.deepEqual(await send(fixture, 't', [5]), [[5, 'UNKNOWN_TOPIC_OR_PARTITION', []]])
  assert.deepEqual(await send(fixture, 'none', [0]), [[0, 'UNKNOWN_TOPIC_OR_PARTITION', []]])
  assert.deepEqual(await send(fixture, 'not a name', [0]), [[0, 'INVALID_TOPIC_EXCEPTION', []]])
})

test('a partition error includes an error message', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const names = ['none', 'not a name']
  const { topics } = await client.request(DescribeProducers, 0, {
    topics: names.map((name) => ({ name, partitionIndexes: [0] })),
  })
  for (const { partitions } of topics) assert.match(partitions[0]!.errorMessage ?? '', /topic/i)
})

test('DescribeProducers requires Read on the topic', async () => {
  const handler = describeProducers({} as Parameters<typeof describeProducers>[0])
  const request = { topics: [{ name: 't', partitionIndexes: [0] }] }
  const reply = await call(handler, { version: 0, request, denied: [['read', 'topic', 't']] })
  assert.equal(errorName(reply.topics[0]!.partitions[0]!.errorCode), 'TOPIC_AUTHORIZATION_FAILED')
})

test('ApiVersions advertises DescribeProducers', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const { apiKeys } = await client.request(ApiVersions, 0, {})
  assert.ok(apiKeys.some(({ apiKey }) => apiKey === DescribeProducers.key))
})
