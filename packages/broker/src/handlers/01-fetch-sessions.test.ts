import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { BrokerFixture, batchOf, type FetchInput, produceOne, type Settings } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const VERSION = 12
type Input = Partial<FetchInput>

async function open(options: { settings?: Settings } = {}) {
  const fixture = await BrokerFixture.start({ settings: options.settings ?? {} })
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't', { partitions: 3 })
  return { fixture, client, topicId, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** Partitions of `t`, each with the offset to read from. */
function topicsAt(...offsets: readonly (readonly [partition: number, fetchOffset: number])[]): FetchInput['topics'] {
  if (offsets.length === 0) return []
  const partitions = offsets.map(([partition, fetchOffset]) => ({
    partition,
    fetchOffset,
    partitionMaxBytes: 1_000_000,
  }))
  return [{ topic: 't', partitions }]
}

async function send(client: RawClient, sessionId: number, sessionEpoch: number, rest: Input = {}, version = VERSION) {
  const reply = await client.request(Fetch, version, {
    maxWaitMs: 0,
    minBytes: 1,
    topics: [],
    sessionId,
    sessionEpoch,
    ...rest,
  })
  const returned = reply.responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex))
  return { error: errorName(reply.errorCode), id: reply.sessionId, returned, responses: reply.responses }
}

test('the first response of a fetch session has the session id and all partitions, and later responses contain only changes', async () => {
  await using opened = await open()
  const { client } = opened
  const first = await send(client, 0, 0, { topics: topicsAt([0, 0], [1, 0], [2, 0]) })
  assert.ok(first.id > 0)
  assert.deepEqual([first.error, first.returned], ['NONE', [0, 1, 2]])
  const quiet = await send(client, first.id, 1)
  assert.deepEqual([quiet.id, quiet.returned], [first.id, []])
  await produceOne(client, batchOf(), { partition: 1 })
  assert.deepEqual((await send(client, first.id, 2)).returned, [1], 'there are records')
  assert.deepEqual(
    (await send(client, first.id, 3, { topics: topicsAt([1, 1]) })).returned,
    [],
    'the records have already been read',
  )
})

test('sends a changed high watermark or log start offset once, and repeats an error in every response until it clears', async () => {
  await using opened = await open()
  const { client } = opened
  await produceOne(client, batchOf())
  const { id } = await send(client, 0, 0, { topics: topicsAt([0, 1], [1, 0]) })
  await produceOne(client, batchOf())
  assert.deepEqual(
    (await send(client, id, 1, { topics: topicsAt([0, 2]) })).returned,
    [0],
    'the high watermark has changed',
  )
  assert.deepEqual((await send(client, id, 2)).returned, [])
  await client.request(DeleteRecords, 2, {
    timeoutMs: 1000,
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 2 }] }],
  })
  assert.deepEqual((await send(client, id, 3)).returned, [0], 'the start')
  assert.deepEqual((await send(client, id, 4)).returned, [])
  for (const epoch of [5, 6])
    assert.deepEqual((await send(client, id, epoch, { topics: topicsAt([0, 99]) })).returned, [0], 'an error')
  assert.deepEqual((await send(client, id, 7, { topics: topicsAt([0, 2]) })).returned, [0], 'the error has cleared')
  assert.deepEqual((await send(client, id, 8)).returned, [])
})

test('a request can add and remove partitions without listing the others', async () => {
  await using opened = await open()
  const { client } = opened
  const { id } = await send(client, 0, 0, { topics: topicsAt([0, 0]) })
  assert.deepEqual((await send(client, id, 1, { topics: topicsAt([2, 0]) })).returned, [2])
  const forgottenTopicsData = [{ topic: 't', partitions: [0] }]
  await send(client, id, 2, { forgottenTopicsData })
  for (const partition of [0, 2]) await produceOne(client, batchOf(), { partition })
  assert.deepEqual((await send(client, id, 3)).returned, [2])
})

test('a fetch session is closed when its last partition is removed', async () => {
  await using opened = await open()
  const { client } = opened
  const { id } = await send(client, 0, 0, { topics: topicsAt([0, 0]) })
  const last = await send(client, id, 1, { forgottenTopicsData: [{ topic: 't', partitions: [0] }] })
  assert.deepEqual([last.error, last.id, last.returned], ['NONE', 0, []])
  assert.equal((await send(client, id, 2)).error, 'FETCH_SESSION_ID_NOT_FOUND')
})

test('a wrong session id, epoch or topic identifier type returns a top-level error', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  const { id } = await send(client, 0, 0, { topics: topicsAt([0, 0]) })
  await send(client, id, 1)
  assert.equal((await send(client, id === 9 ? 10 : 9, 1)).error, 'FETCH_SESSION_ID_NOT_FOUND')
  assert.equal((await send(client, id, 1)).error, 'INVALID_FETCH_SESSION_EPOCH')
  const withIds = [{ topicId, partitions: topicsAt([0, 0])[0]!.partitions }]
  const mixed = await send(client, id, 2, { topics: withIds }, 13)
  assert.deepEqual([mixed.error, mixed.id, mixed.returned], ['FETCH_SESSION_TOPIC_ID_ERROR', 0, []])
  assert.equal((await send(client, id, 2)).error, 'NONE', 'the session continues')
})

test('a fetch session can be continued on another connection', async () => {
  await using opened = await open()
  const { id } = await send(opened.client, 0, 0, { topics: topicsAt([0, 0]) })
  assert.equal((await send(await opened.fixture.connect(), id, 1)).error, 'NONE')
})

test('a partition that returned data moves to the end of the fetch order, so that other partitions are not starved', async () => {
  await using opened = await open()
  const { client } = opened
  for (const partition of [0, 1, 2])
    await produceOne(client, batchOf({ records: [{ value: 'v'.repeat(500) }] }), { partition })
  const first = await send(client, 0, 0, { maxBytes: 1, topics: topicsAt([0, 0], [1, 0], [2, 0]) })
  const served = (reply: typeof first) =>
    reply.responses.flatMap(({ partitions }) => partitions).find(({ records }) => records!.length > 0)?.partitionIndex
  assert.equal(served(first), 0)
  for (const [epoch, expected] of [
    [1, 1],
    [2, 2],
    [3, 0],
    [4, 1],
  ] as const) {
    assert.equal(served(await send(client, first.id, epoch, { maxBytes: 1 })), expected, `epoch ${epoch}`)
  }
})

test('an incremental fetch waits for records like a full fetch, and its response contains only changes', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  const { id } = await send(client, 0, 0, { topics: topicsAt([0, 0], [1, 0]) })
  client.send(Fetch, VERSION, { maxWaitMs: 1000, minBytes: 1, topics: [], sessionId: id, sessionEpoch: 1 })
  await fixture.time.settle()
  assert.equal(client.takeFrame(), null)
  await produceOne(await fixture.connect(), batchOf(), { partition: 1 })
  const reply = await client.receive(Fetch, VERSION)
  assert.deepEqual(
    reply!.responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex)),
    [1],
  )
})

test('a fetch session that uses topic ids survives the deletion of a topic, and returns an error for that topic', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  const topics = [{ topicId, partitions: topicsAt([0, 0])[0]!.partitions }]
  const { id } = await send(client, 0, 0, { topics }, 13)
  await client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
  const reply = await send(client, id, 1, {}, 13)
  assert.deepEqual([reply.error, reply.id], ['NONE', id])
  assert.equal(errorName(reply.responses[0]!.partitions[0]!.errorCode), 'UNKNOWN_TOPIC_ID')
})

test('a fetch is served without a session if the session cache is full', async () => {
  await using opened = await open({ settings: { 'max.incremental.fetch.session.cache.slots': '1' } })
  const { client } = opened
  assert.ok((await send(client, 0, 0, { topics: topicsAt([0, 0]) })).id > 0)
  const second = await send(client, 0, 0, { topics: topicsAt([0, 0], [1, 0]) })
  assert.deepEqual([second.error, second.id, second.returned], ['NONE', 0, [0, 1]])
})

test('a request version without session support creates no session', async () => {
  await using opened = await open()
  const reply = await opened.client.request(Fetch, 6, { maxWaitMs: 0, minBytes: 1, topics: topicsAt([0, 0]) })
  assert.equal(reply.sessionId, 0)
})
