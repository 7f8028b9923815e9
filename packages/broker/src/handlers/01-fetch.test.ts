import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import {
  BrokerFixture,
  batchOf,
  type FetchInput,
  type FetchReply,
  fetchOne,
  fetchRequest,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

async function open(options: { partitions?: number; settings?: Settings } = {}) {
  const fixture = await BrokerFixture.start({ settings: options.settings ?? {} })
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't', { partitions: options.partitions ?? 1 })
  return { fixture, client, topicId, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** Produces batches with the given record counts. */
async function fill(
  client: RawClient,
  counts: readonly number[],
  options: { valueBytes?: number; partition?: number } = {},
) {
  const { valueBytes = 10, partition = 0 } = options
  for (const count of counts) {
    const records = Array(count).fill({ value: 'v'.repeat(valueBytes) })
    const { errorCode } = await produceOne(client, batchOf({ records }), { partition })
    assert.equal(errorCode, 0)
  }
}

function offsetsOf({ records }: FetchReply): number[] {
  return [...batchesIn(records!)].map((batch) => batchBaseOffset(batch, 0))
}

type RequestedPartition = FetchInput['topics'][number]['partitions'][number]

/** A fetch of several partitions of `t` from the beginning, by name. */
async function fetchMany(
  client: RawClient,
  requested: readonly Partial<RequestedPartition>[],
  rest: Partial<FetchInput> = {},
): Promise<FetchReply[]> {
  const partitions = requested.map((one, partition) => ({
    partition,
    fetchOffset: 0,
    partitionMaxBytes: 1_000_000,
    ...one,
  }))
  const reply = await client.request(Fetch, 12, {
    maxWaitMs: 0,
    minBytes: 1,
    topics: [{ topic: 't', partitions }],
    ...rest,
  })
  assert.equal(reply.errorCode, 0)
  return reply.responses.flatMap(({ partitions }) => partitions)
}

test('a fetch at an offset inside a batch returns the whole batch and the following batches', async () => {
  await using opened = await open()
  await fill(opened.client, [3, 3, 3])
  const expected = [[0, 3, 6], [0, 3, 6], [0, 3, 6], [3, 6], [3, 6], [3, 6], [6], [6], [6], []]
  for (let offset = 0; offset <= 9; offset++) {
    const reply = await fetchOne(opened.client, { offset })
    assert.deepEqual([reply.errorCode, offsetsOf(reply)], [0, expected[offset]], `offset ${offset}`)
    assert.deepEqual([reply.highWatermark, reply.lastStableOffset, reply.logStartOffset], [9, 9, 0])
  }
})

test('a fetch at an offset outside the log returns OFFSET_OUT_OF_RANGE and no partition offsets', async () => {
  await using opened = await open()
  const { client } = opened
  await fill(client, [5])
  await client.request(DeleteRecords, 2, {
    timeoutMs: 1000,
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 2 }] }],
  })
  for (const offset of [-1, 0, 1, 6, 1_000_000]) {
    const reply = await fetchOne(client, { offset })
    assert.equal(errorName(reply.errorCode), 'OFFSET_OUT_OF_RANGE', `offset ${offset}`)
    assert.deepEqual([reply.highWatermark, reply.lastStableOffset, reply.logStartOffset], [-1, -1, -1])
    assert.equal(reply.records!.length, 0)
  }
  const reply = await fetchOne(client, { offset: 2 })
  assert.deepEqual([reply.errorCode, reply.logStartOffset, offsetsOf(reply)], [0, 2, [0]])
  assert.equal((await fetchOne(client, { offset: 5 })).errorCode, 0)
})

test('uncommitted records are not returned, and fetching their offsets is not an error', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  await fill(client, [1])
  fixture.disk.holdSyncs()
  const producer = await fixture.connect()
  for (let i = 0; i < 2; i++) producer.send(Produce, 12, produceRequest(batchOf(), { timeoutMs: 10_000 }))
  await fixture.time.settle()
  assert.deepEqual(offsetsOf(await fetchOne(client, { offset: 0 })), [0])
  for (const offset of [1, 2, 3]) {
    const reply = await fetchOne(client, { offset })
    assert.deepEqual([reply.errorCode, reply.highWatermark, offsetsOf(reply)], [0, 1, []], `offset ${offset}`)
  }
  assert.equal(errorName((await fetchOne(client, { offset: 4 })).errorCode), 'OFFSET_OUT_OF_RANGE')
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.deepEqual(offsetsOf(await fetchOne(client, { offset: 1 })), [1, 2])
})

test('a fetch returns whole batches up to the partition’s byte limit, and at least one batch', async () => {
  await using opened = await open()
  const { client } = opened
  await fill(client, [1, 1, 1, 1])
  const size = [...batchesIn((await fetchOne(client)).records!)][0]!.length
  const rows: [partitionMaxBytes: number, batches: number][] = [
    [0, 1],
    [1, 1],
    [size, 1],
    [2 * size - 1, 1],
    [2 * size, 2],
    [4 * size, 4],
    [1_000_000, 4],
  ]
  for (const [partitionMaxBytes, batches] of rows) {
    assert.equal(offsetsOf(await fetchOne(client, { partitionMaxBytes })).length, batches, `${partitionMaxBytes} bytes`)
    assert.equal(
      offsetsOf(await fetchOne(client, { maxBytes: partitionMaxBytes })).length,
      batches,
      `${partitionMaxBytes} in all`,
    )
  }
})

test('only the first partition with records may return a batch that exceeds the byte limits', async () => {
  await using opened = await open({ partitions: 4 })
  const { client } = opened
  for (const partition of [1, 2, 3]) await fill(client, [1, 1], { valueBytes: 1000, partition })
  const size = [...batchesIn((await fetchOne(client, { partition: 1 })).records!)][0]!.length
  const counts = async (maxBytes: number, partitionMaxBytes = 1_000_000) => {
    const replies = await fetchMany(client, Array(4).fill({ partitionMaxBytes }), { maxBytes })
    assert.deepEqual(
      replies.map(({ errorCode, highWatermark }) => [errorCode, highWatermark]),
      [
        [0, 0],
        [0, 2],
        [0, 2],
        [0, 2],
      ],
    )
    return replies.map((reply) => offsetsOf(reply).length)
  }
  assert.deepEqual(await counts(0), [0, 1, 0, 0])
  assert.deepEqual(await counts(size), [0, 1, 0, 0])
  assert.deepEqual(await counts(3 * size), [0, 2, 1, 0])
  assert.deepEqual(await counts(4 * size - 1), [0, 2, 1, 0])
  assert.deepEqual(await counts(1_000_000), [0, 2, 2, 2])
  assert.deepEqual(await counts(1_000_000, size - 1), [0, 1, 0, 0])
})

test('fetch.max.bytes limits the size of every response', async () => {
  await using opened = await open({ settings: { 'fetch.max.bytes': '1024' } })
  await fill(opened.client, [1, 1, 1], { valueBytes: 400 })
  assert.equal(offsetsOf(await fetchOne(opened.client, { maxBytes: 1_000_000 })).length, 2)
})

test('each unknown topic and partition gets its own error', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  const named = async (topic: string, partition: number) =>
    errorName((await fetchOne(client, { topic, partition })).errorCode)
  assert.equal(await named('none', 0), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await named('t', 1), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await named('t', -1), 'UNKNOWN_TOPIC_OR_PARTITION')
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }]
  const topics = [{ topicId: 'AAAAAAAAAAAAAAAAAAAAAQ', partitions }, { topicId, partitions }, { partitions }]
  const reply = await client.request(Fetch, 13, { maxWaitMs: 0, minBytes: 1, topics })
  const reported = reply.responses.map((one) => [one.topicId, errorName(one.partitions[0]!.errorCode)])
  assert.deepEqual(reported, [
    ['AAAAAAAAAAAAAAAAAAAAAQ', 'UNKNOWN_TOPIC_ID'],
    [topicId, 'NONE'],
    ['AAAAAAAAAAAAAAAAAAAAAA', 'UNKNOWN_TOPIC_ID'],
  ])
})

test('an older leader epoch returns FENCED_LEADER_EPOCH, and a newer leader epoch returns UNKNOWN_LEADER_EPOCH', async () => {
  await using opened = await open()
  await fill(opened.client, [1])
  const send = async (currentLeaderEpoch: number, offset = 0) => fetchOne(opened.client, { currentLeaderEpoch, offset })
  assert.equal((await send(-1)).errorCode, 0)
  assert.equal((await send(0)).errorCode, 0)
  assert.equal(errorName((await send(1)).errorCode), 'UNKNOWN_LEADER_EPOCH')
  assert.equal(
    errorName((await send(1, 99)).errorCode),
    'UNKNOWN_LEADER_EPOCH',
    'the epoch is checked before the offset',
  )
  assert.equal((await send(0)).currentLeader.leaderId, -1, 'the leader hint is sent only when needed')
})

test('returns the diverging epoch for a diverged log, and OFFSET_OUT_OF_RANGE for an unknown last fetched epoch', async () => {
  await using opened = await open()
  await fill(opened.client, [5])
  const same = await fetchOne(opened.client, { offset: 3, lastFetchedEpoch: 0 })
  assert.deepEqual([same.errorCode, same.divergingEpoch.epoch, offsetsOf(same)], [0, -1, [0]])
  const ahead = await fetchOne(opened.client, { offset: 9, lastFetchedEpoch: 0 })
  assert.deepEqual([ahead.errorCode, ahead.divergingEpoch, offsetsOf(ahead)], [0, { epoch: 0, endOffset: 5 }, []])
  assert.equal(ahead.highWatermark, 5)
  const unknown = await fetchOne(opened.client, { offset: 3, lastFetchedEpoch: 1 })
  assert.equal(errorName(unknown.errorCode), 'OFFSET_OUT_OF_RANGE')
})

test('fetches from brokers that are not replicas are rejected in every version', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  for (let version = 4; version <= 18; version++) {
    const request = fetchRequest(version >= 15 ? { replicaState: { replicaId: 3, replicaEpoch: 1 } } : { replicaId: 3 })
    const topics = version >= 13 ? [{ ...request.topics[0]!, topic: '', topicId }] : request.topics
    const reply = await client.request(Fetch, version, { ...request, topics })
    const partition = reply.responses[0]!.partitions[0]!
    assert.equal(errorName(partition.errorCode), 'NOT_LEADER_OR_FOLLOWER', `version ${version}`)
    assert.equal(partition.currentLeader.leaderId, version >= 16 ? 1 : -1, `version ${version}`)
    assert.deepEqual(
      reply.nodeEndpoints.map(({ port }) => port),
      version >= 16 ? [9092] : [],
    )
  }
})

test('the list of aborted transactions is empty for read_committed, and null for read_uncommitted', async () => {
  await using opened = await open()
  await fill(opened.client, [1])
  for (const offset of [0, 1]) {
    assert.deepEqual((await fetchOne(opened.client, { offset, isolationLevel: 1 })).abortedTransactions, [])
    assert.equal((await fetchOne(opened.client, { offset, isolationLevel: 0 })).abortedTransactions, null)
  }
})

test('a failed log returns a storage error, or NOT_LEADER_OR_FOLLOWER before version 6', async () => {
  await using opened = await open({ settings: { 'log.journal': 'false' } })
  const { client, fixture } = opened
  await fill(client, [1])
  fixture.disk.failNext({ operation: 'sync', path: './data/t-0/00000000000000000000.log', code: 'EIO' })
  await produceOne(client, batchOf())
  const errorAt = async (version: number) => errorName((await fetchOne(client, { version })).errorCode)
  assert.equal(await errorAt(5), 'NOT_LEADER_OR_FOLLOWER')
  assert.equal(await errorAt(6), 'KAFKA_STORAGE_ERROR')
})

test('records that are no longer cached in memory are read from the segment file, even by many concurrent readers', async () => {
  const opened = await open()
  await fill(opened.client, [2, 2, 2], { valueBytes: 1000 })
  await using fixture = await opened.fixture.restart()
  const clients = await Promise.all([fixture.connect(), fixture.connect()])
  for (const client of clients) client.send(Fetch, 12, fetchRequest({ offset: 3 }))
  for (const client of clients) {
    const reply = await client.receive(Fetch, 12)
    assert.deepEqual(offsetsOf(reply!.responses[0]!.partitions[0]!), [2, 4])
  }
})

test('concurrent reads of several partitions return the same records from disk as from memory', async () => {
  const opened = await open({ partitions: 4 })
  for (const partition of [1, 2, 3]) await fill(opened.client, [1, 1], { valueBytes: 1000, partition })
  const size = [...batchesIn((await fetchOne(opened.client, { partition: 1 })).records!)][0]!.length
  for (const [maxBytes, partitionMaxBytes, expected] of [
    [0, 1_000_000, [0, 1, 0, 0]],
    [3 * size, 1_000_000, [0, 2, 1, 0]],
    [1_000_000, 1_000_000, [0, 2, 2, 2]],
    [1_000_000, size - 1, [0, 1, 0, 0]],
    [1_000_000, 0, [0, 1, 0, 0]],
    [2 * size, size, [0, 1, 1, 0]],
  ] as const) {
    // Restart the broker for each case, because records are cached in memory after the first read.
    opened.fixture = await opened.fixture.restart()
    const replies = await fetchMany(await opened.fixture.connect(), Array(4).fill({ partitionMaxBytes }), { maxBytes })
    assert.deepEqual(
      replies.map((reply) => offsetsOf(reply).length),
      expected,
    )
  }
  await opened.fixture[Symbol.asyncDispose]()
})

test('a corrupt log does not starve a later partition whose batch exceeds the partition byte limit', async () => {
  const opened = await open({ partitions: 2 })
  for (const partition of [0, 1]) await fill(opened.client, [1], { partition, valueBytes: 1000 })
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect()
  const requested = [{ partitionMaxBytes: 100 }, { partitionMaxBytes: 100 }]
  assert.deepEqual((await fetchMany(client, requested)).map(offsetsOf), [[0], []])
  const file = fixture.disk.open('./data/t-0/00000000000000000000.log')
  file.write(Buffer.alloc(20), 0)
  file.close()
  const [damaged, large] = await fetchMany(client, requested)
  assert.equal(errorName(damaged!.errorCode), 'CORRUPT_MESSAGE')
  assert.deepEqual(offsetsOf(large!), [0])
})

test('corrupt logs do not starve a partition with an oversized batch, even if a later partition has records', async () => {
  const opened = await open({ partitions: 4 })
  for (const partition of [0, 1, 2, 3]) await fill(opened.client, [1], { partition, valueBytes: 1000 })
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect()
  const requested = [{ partitionMaxBytes: 100 }, { partitionMaxBytes: 100 }, { partitionMaxBytes: 100 }, {}]
  assert.deepEqual((await fetchMany(client, requested)).map(offsetsOf), [[0], [], [], [0]])
  for (const partition of [0, 1]) {
    const file = fixture.disk.open(`./data/t-${partition}/00000000000000000000.log`)
    file.write(Buffer.alloc(20), 0)
    file.close()
  }
  assert.deepEqual((await fetchMany(client, requested)).map(offsetsOf), [[], [], [0], [0]])
})

test('a first batch that exceeds the partition’s byte limit counts toward the byte limit of the request', async () => {
  const opened = await open({ partitions: 3 })
  for (const partition of [0, 1, 2]) await fill(opened.client, [1], { partition, valueBytes: 1000 })
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect()
  const small = { partitionMaxBytes: 100 }
  assert.deepEqual((await fetchMany(client, [small, {}], { maxBytes: 1500 })).map(offsetsOf), [[0], []])
  const file = fixture.disk.open('./data/t-0/00000000000000000000.log')
  file.write(Buffer.alloc(20), 0)
  file.close()
  assert.deepEqual((await fetchMany(client, [small, small, {}], { maxBytes: 1500 })).map(offsetsOf), [[], [0], []])
})

/** In every partition except the last, the first batch exists only in the object store. */
async function openTiered(partitions: number, settings: Settings = {}) {
  const fixture = await BrokerFixture.start({ settings: { ...TIERED_BROKER, ...settings } })
  const client = await fixture.connect()
  const configs = { 'remote.storage.enable': 'true', 'internal.segment.bytes': '1000', 'local.retention.bytes': '1' }
  await fixture.createTopic(client, 't', { partitions, configs })
  const slowClient = await fixture.connect({ allowsDelay: true })
  for (let partition = 0; partition < partitions; partition++) {
    await fixture.time.until(
      fill(slowClient, partition < partitions - 1 ? [1, 1] : [1], { partition, valueBytes: 600 }),
    )
  }
  await fixture.time.run(15_000)
  const small = Array(partitions).fill({ partitionMaxBytes: 100 })
  const fetch = async (requested = small) => (await fixture.time.until(fetchMany(slowClient, requested))).map(offsetsOf)
  return { fixture, fetch, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

test('a fetch reads each throttled tiered partition at most twice', async (t) => {
  const partitions = 12
  await using opened = await openTiered(partitions, { 'remote.log.manager.fetch.max.bytes.per.second': '1' })
  assert.deepEqual(await opened.fetch([{}]), [[0]])
  const requested = [{ fetchOffset: 2 }, ...Array(partitions - 1).fill({ partitionMaxBytes: 100 })]
  const reads = [...opened.fixture.broker.partitions()].map((partition) => t.mock.method(partition.reads, 'read').mock)
  assert.deepEqual(await opened.fetch(requested), [...Array(partitions - 1).fill([]), [0]])
  assert.ok(reads.every((read) => read.callCount() <= 2))
})

test('an unresponsive object store does not starve a local partition whose batch exceeds the partition’s byte limit', async (t) => {
  await using opened = await openTiered(2)
  const store = deferred<void>()
  const { objects } = opened.fixture
  const get = objects.get.bind(objects)
  t.mock.method(objects, 'get', (...args: Parameters<typeof get>) => store.promise.then(() => get(...args)))
  try {
    assert.deepEqual(await opened.fetch(), [[], [0]])
  } finally {
    store.resolve()
  }
})

test('a consumer of an idle topic stays in the list of clients, although its responses omit the topic', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  const { sessionId } = await client.request(Fetch, 12, fetchRequest({ sessionEpoch: 0 }))
  await fixture.time.run(30_000)
  const { responses } = await client.request(Fetch, 12, { ...fetchRequest({ sessionId, sessionEpoch: 1 }), topics: [] })
  const { entries } = await client.request(DescribeClients, 0, {})
  assert.deepEqual(responses, [])
  assert.partialDeepStrictEqual(entries, [{ kind: 'read', topic: 't', firstAgeMs: 30_000, lastAgeMs: 0 }])
})
