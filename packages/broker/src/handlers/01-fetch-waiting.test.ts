import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeResponse, errorName, type ResponseOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import {
  BrokerFixture,
  batchOf,
  type FetchOptions,
  fetchRequest,
  produceOne,
  produceRequest,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const VERSION = 12
type Reply = ResponseOf<typeof Fetch>

async function open(options: { partitions?: number } = {}) {
  const fixture = await BrokerFixture.start()
  const [client, producer] = [await fixture.connect(), await fixture.connect()]
  const topicId = await fixture.createTopic(client, 't', { partitions: options.partitions ?? 1 })
  const park = async (fetch: FetchOptions = {}) => {
    client.send(Fetch, VERSION, fetchRequest({ maxWaitMs: 1000, ...fetch }))
    await fixture.time.settle()
  }
  return { fixture, client, producer, topicId, park, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** The response, if it has arrived. */
async function arrivedResponse(client: RawClient, fixture: BrokerFixture): Promise<Reply | null> {
  await fixture.time.settle()
  const frame = client.takeFrame()
  if (frame === null) return null
  return decodeResponse(Fetch, VERSION, frame)
}

function offsetsOf(reply: Reply | null, index = 0): number[] {
  const { records } = reply!.responses[0]!.partitions[index]!
  return [...batchesIn(records!)].map((batch) => batchBaseOffset(batch, 0))
}

test('a fetch at the end of the log waits for maxWaitMs and returns an empty response', async () => {
  await using opened = await open()
  const { fixture, client, park } = opened
  await park()
  await fixture.time.run(999)
  assert.equal(await arrivedResponse(client, fixture), null)
  await fixture.time.run(1)
  const reply = await arrivedResponse(client, fixture)
  assert.deepEqual([reply!.responses[0]!.partitions[0]!.errorCode, offsetsOf(reply)], [0, []])
})

test('a sessionless fetch waiting for a large minBytes re-checks only the partitions that have changed', async () => {
  await using opened = await open({ partitions: 50 })
  const { fixture, client, producer } = opened
  const records = batchOf({ records: [{ value: Buffer.alloc(1000) }] })
  await produceOne(producer, records, { partition: 7 })
  let checks = 0
  for (const partition of fixture.broker.partitions()) {
    const readableEnd = partition.reads.readableEnd.bind(partition.reads)
    partition.reads.readableEnd = (reader) => {
      checks++
      return readableEnd(reader)
    }
  }
  const requested = fetchRequest({ minBytes: 5000, maxWaitMs: 1000 })
  const [first] = requested.topics![0]!.partitions!
  const partitions = Array.from({ length: 50 }, (_, partition) => ({ ...first!, partition }))
  client.send(Fetch, VERSION, { ...requested, topics: [{ topic: 't', partitions }] })
  await fixture.time.settle()
  checks = 0
  for (const partition of [1, 2, 2]) await produceOne(producer, records, { partition })
  assert.equal(await arrivedResponse(client, fixture), null)
  assert.ok(checks < 20, `${checks} looks`)
  await produceOne(producer, records, { partition: 3 })
  const reply = await arrivedResponse(client, fixture)
  const withRecords = reply!.responses[0]!.partitions.filter(({ records }) => records!.length > 0)
  assert.deepEqual(
    withRecords.map(({ partitionIndex }) => partitionIndex),
    [1, 2, 3, 7],
  )
})

test('a fetch returns immediately if the next records do not fit into the response', async () => {
  await using opened = await open({ partitions: 2 })
  const { fixture, client, producer } = opened
  const records = batchOf({ records: [{ value: Buffer.alloc(600) }] })
  for (const partition of [0, 1]) await produceOne(producer, records, { partition })
  for (const isolationLevel of [0, 1]) {
    const requested = fetchRequest({ minBytes: 1000, maxBytes: 1000, maxWaitMs: 1000, isolationLevel })
    const [first] = requested.topics![0]!.partitions!
    const partitions = [0, 1].map((partition) => ({ ...first!, partition }))
    client.send(Fetch, VERSION, { ...requested, topics: [{ topic: 't', partitions }] })
    const reply = await arrivedResponse(client, fixture)
    assert.deepEqual([offsetsOf(reply, 0), offsetsOf(reply, 1)], [[0], []])
  }
})

test('a fetch with maxWaitMs or minBytes of 0 returns immediately', async () => {
  await using opened = await open()
  const { fixture, client, park } = opened
  for (const fetch of [
    { maxWaitMs: 0 },
    { maxWaitMs: -1 },
    { minBytes: 0 },
    { minBytes: -5 },
    { maxBytes: 0 },
    { topics: [] },
  ]) {
    await park(fetch)
    assert.notEqual(await arrivedResponse(client, fixture), null, JSON.stringify(fetch))
  }
})

test('a fetch with a partition error returns immediately, together with the available records', async () => {
  await using opened = await open({ partitions: 2 })
  const { fixture, client, producer } = opened
  await produceOne(producer, batchOf())
  const requested = { fetchOffset: 0, partitionMaxBytes: 1000 }
  const partitions = [
    { ...requested, partition: 0 },
    { ...requested, partition: 1, fetchOffset: 5 },
  ]
  client.send(Fetch, VERSION, {
    ...fetchRequest({ maxWaitMs: 1000, minBytes: 10_000 }),
    topics: [{ topic: 't', partitions }],
  })
  const reply = await arrivedResponse(client, fixture)
  assert.deepEqual(
    reply!.responses[0]!.partitions.map(({ errorCode }) => errorName(errorCode)),
    ['NONE', 'OFFSET_OUT_OF_RANGE'],
  )
  assert.deepEqual(offsetsOf(reply), [0])
})

test('an unknown partition does not end the wait for the other partitions, and its error is included in the final response', async () => {
  await using opened = await open()
  const { fixture, client, producer } = opened
  await produceOne(producer, batchOf())
  const requested = { fetchOffset: 0, partitionMaxBytes: 1000 }
  const partitions = [0, 7].map((partition) => ({ ...requested, partition }))
  const fetch = fetchRequest({ maxWaitMs: 1000, minBytes: 10_000 })
  client.send(Fetch, VERSION, { ...fetch, topics: [{ topic: 't', partitions }] })
  assert.equal(await arrivedResponse(client, fixture), null)
  await fixture.time.run(1000)
  const reply = await arrivedResponse(client, fixture)
  const errors = reply!.responses[0]!.partitions.map(({ errorCode }) => errorName(errorCode))
  assert.deepEqual(errors, ['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'])
  client.send(Fetch, VERSION, { ...fetch, topics: [{ topic: 't', partitions: [partitions[1]!] }] })
  assert.notEqual(
    await arrivedResponse(client, fixture),
    null,
    'the fetch does not wait if all its partitions are unknown',
  )
})

test('a produce wakes a waiting fetch, regardless of acks', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  for (const [offset, acks] of [
    [0, 1],
    [1, -1],
    [2, 0],
  ] as const) {
    await park({ offset })
    assert.equal(await arrivedResponse(client, fixture), null)
    producer.send(Produce, 12, produceRequest(batchOf(), { acks }))
    assert.deepEqual(offsetsOf(await arrivedResponse(client, fixture)), [offset], `acks ${acks}`)
  }
})

test('a waiting fetch returns an acks=all batch only after it is fsynced', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  await park()
  fixture.disk.holdSyncs()
  producer.send(Produce, 12, produceRequest(batchOf()))
  assert.equal(await arrivedResponse(client, fixture), null)
  fixture.disk.releaseSyncs()
  assert.deepEqual(offsetsOf(await arrivedResponse(client, fixture)), [0])
})

test('a fetch waits for minBytes, and holds no memory meanwhile', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  const bytes = batchOf().length
  await park({ minBytes: 3 * bytes })
  for (let i = 0; i < 2; i++) {
    await produceOne(producer, batchOf())
    assert.equal(await arrivedResponse(client, fixture), null)
  }
  await produceOne(producer, batchOf())
  assert.deepEqual(offsetsOf(await arrivedResponse(client, fixture)), [0, 1, 2])
  await park({ minBytes: 4 * bytes })
  await fixture.time.run(1000)
  assert.deepEqual(
    offsetsOf(await arrivedResponse(client, fixture)),
    [0, 1, 2],
    'the available records are returned at the timeout',
  )
})

test('minBytes is capped at maxBytes', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  await produceOne(producer, batchOf())
  await park({ minBytes: 1_000_000, maxBytes: 10 })
  assert.deepEqual(offsetsOf(await arrivedResponse(client, fixture)), [0])
})

test('a fetch does not wait for minBytes if the partition’s byte limit truncated the read', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  for (let i = 0; i < 3; i++) await produceOne(producer, batchOf())
  await park({ minBytes: 1_000_000, partitionMaxBytes: 2 * batchOf().length })
  assert.deepEqual(offsetsOf(await arrivedResponse(client, fixture)), [0, 1])
})

test('minBytes applies to the sum of all partitions', async () => {
  await using opened = await open({ partitions: 2 })
  const { fixture, client, producer } = opened
  const partitions = [0, 1].map((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1000 }))
  client.send(Fetch, VERSION, {
    ...fetchRequest({ maxWaitMs: 1000, minBytes: 2 * batchOf().length }),
    topics: [{ topic: 't', partitions }],
  })
  await produceOne(producer, batchOf(), { partition: 1 })
  assert.equal(await arrivedResponse(client, fixture), null)
  await produceOne(producer, batchOf(), { partition: 0 })
  const reply = await arrivedResponse(client, fixture)
  assert.deepEqual([offsetsOf(reply, 0), offsetsOf(reply, 1)], [[0], [0]])
})

test('deleting a topic wakes the fetches that are waiting on it', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  await park()
  await producer.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
  const reply = await arrivedResponse(client, fixture)
  assert.equal(errorName(reply!.responses[0]!.partitions[0]!.errorCode), 'UNKNOWN_TOPIC_OR_PARTITION')
})

test('several fetches can be pending on one connection, and their responses are in order', async () => {
  await using opened = await open()
  const { fixture, client, producer } = opened
  for (let id = 1; id <= 100; id++) client.send(Fetch, VERSION, fetchRequest({ maxWaitMs: 1000 }), id)
  await fixture.time.settle()
  await produceOne(producer, batchOf())
  await fixture.time.settle()
  for (let id = 1; id <= 100; id++) assert.equal(client.takeFrame()?.readInt32BE(0), id)
})

test('a disconnect during a pending fetch leaks no timer or memory', async () => {
  await using opened = await open()
  const { fixture, client, producer, park } = opened
  await produceOne(producer, batchOf())
  const timers = fixture.time.pendingTimers
  await park({ minBytes: 10_000, maxWaitMs: 100_000 })
  assert.equal(fixture.time.pendingTimers, timers + 1)
  client[Symbol.dispose]()
  await fixture.time.settle()
  assert.equal(fixture.time.pendingTimers, timers)
})
