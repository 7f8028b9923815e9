import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemoryDisk } from '@ottla/base/disk'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { batchAttributes, batchMaxTimestamp, checkCrc, compressionOf, sealCrc } from '@ottla/protocol/records'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  NOW_MS,
  produceError,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

/** A broker with the topic `t` and a client. */
async function open(options: { settings?: Settings; configs?: Settings; partitions?: number; disk?: MemoryDisk } = {}) {
  const { settings = {}, configs = {}, partitions = 1, disk } = options
  const fixture = await BrokerFixture.start({ settings, ...(disk ? { disk } : {}) })
  const client = await fixture.connect()
  const topicId = await fixture.createTopic(client, 't', { configs, partitions })
  return { fixture, client, topicId, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** Creates an internal topic by sending the client request that triggers its creation. */
async function openInternal(fixture: BrokerFixture): Promise<{ plain: RawClient; admin: RawClient }> {
  const plain = await fixture.connect()
  await plain.request(Metadata, 12, { topics: [{ name: '__consumer_offsets' }] })
  await fixture.time.settle()
  return { plain, admin: await fixture.connect({ clientId: '__admin_client' }) }
}

const TRANSACTIONAL = { transactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 }

test('Produce appends a batch and returns its offset, for every version and acks value', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  let next = 0
  for (let version = 3; version <= 13; version++) {
    for (const acks of [1, -1]) {
      const request = produceRequest(batchOf(), { acks })
      const topicData = version >= 13 ? [{ ...request.topicData[0]!, name: '', topicId }] : request.topicData
      const reply = await client.request(Produce, version, { ...request, topicData })
      const partition = reply.responses[0]!.partitionResponses[0]!
      assert.deepEqual([partition.errorCode, partition.baseOffset, partition.logAppendTimeMs], [0, next++, -1])
      assert.equal(partition.logStartOffset, version >= 5 ? 0 : -1)
    }
  }
  client.send(Produce, 12, produceRequest(batchOf(), { acks: 0 }))
  await opened.fixture.time.settle()
  assert.equal((await fetchOne(client)).highWatermark, next + 1)
})

test('an invalid Produce request returns the same error as in Kafka', async () => {
  await using opened = await open()
  const { client } = opened
  const [damaged, marked, offset] = [batchOf({ records: [{}, {}] }), batchOf(), batchOf()]
  damaged.writeUInt8(0xff, damaged.length - 1)
  marked.writeUInt16BE(0x20, 21)
  sealCrc(marked, 0)
  offset.writeInt32BE(9, 4)
  assert.equal(await produceError(client, batchOf(), { topic: 'none' }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await produceError(client, batchOf(), { partition: 1 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await produceError(client, batchOf(), { partition: -1 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await produceError(client, Buffer.alloc(0)), 'INVALID_RECORD')
  assert.equal(await produceError(client, Buffer.concat([batchOf(), batchOf()])), 'INVALID_RECORD')
  assert.equal(await produceError(client, damaged), 'CORRUPT_MESSAGE')
  assert.equal(await produceError(client, marked), 'INVALID_RECORD')
  assert.equal(await produceError(client, offset), 'INVALID_RECORD')
  assert.equal(
    await produceError(client, batchOf({ records: [{ value: 'v'.repeat(1_100_000) }] })),
    'MESSAGE_TOO_LARGE',
  )
  assert.equal(await produceError(client, batchOf(), { acks: 2 }), 'INVALID_REQUIRED_ACKS')
  assert.equal(await produceError(client, batchOf(), { acks: -2 }), 'INVALID_REQUIRED_ACKS')
  assert.equal((await fetchOne(client)).highWatermark, 0, 'nothing was written')
})

test('from version 13, a topic is resolved by id, and is never auto-created', async () => {
  await using opened = await open()
  const { client, topicId } = opened
  const send = (id: string, name = '') =>
    client.request(Produce, 13, {
      ...produceRequest(batchOf()),
      topicData: [{ name, topicId: id, partitionData: [{ index: 0, records: batchOf() }] }],
    })
  const known = (await send(topicId)).responses[0]!
  assert.deepEqual([known.topicId, known.partitionResponses[0]!.errorCode], [topicId, 0])
  const unknown = (await send('AAAAAAAAAAAAAAAAAAAAAQ')).responses[0]!
  assert.equal(errorName(unknown.partitionResponses[0]!.errorCode), 'UNKNOWN_TOPIC_ID')
  await produceError(client, batchOf(), { topic: 'fresh' })
  const { topics } = await client.request(Metadata, 12, { topics: null })
  assert.deepEqual(
    topics.map(({ name }) => name),
    ['t'],
  )
})

test('zstd batches require Produce version 7 or later', async () => {
  await using opened = await open()
  const batch = batchOf({ codec: 'zstd' })
  assert.equal(await produceError(opened.client, batch, { version: 6 }), 'UNSUPPORTED_COMPRESSION_TYPE')
  assert.equal(await produceError(opened.client, batch, { version: 7 }), 'NONE')
})

test('a Produce request that fails several checks returns the error that Kafka checks first', async () => {
  await using opened = await open({ settings: { 'offsets.topic.num.partitions': '1' } })
  const { fixture } = opened
  const { plain } = await openInternal(fixture)
  const [zstd, tooLarge] = [batchOf({ codec: 'zstd' }), batchOf({ records: [{ value: 'v'.repeat(1_100_000) }] })]
  const internal = '__consumer_offsets'
  // The checks run in this order: existence, record format, acks, internal topic, and then the contents of the batch.
  assert.equal(await produceError(plain, Buffer.alloc(0), { topic: 'none', acks: 5 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await produceError(plain, Buffer.alloc(0), { acks: 5 }), 'INVALID_RECORD')
  assert.equal(await produceError(plain, zstd, { acks: 5, version: 6 }), 'UNSUPPORTED_COMPRESSION_TYPE')
  assert.equal(await produceError(plain, zstd, { topic: internal, version: 6 }), 'UNSUPPORTED_COMPRESSION_TYPE')
  assert.equal(await produceError(plain, batchOf(), { topic: internal, acks: 5 }), 'INVALID_REQUIRED_ACKS')
  assert.equal(await produceError(plain, tooLarge, { topic: internal }), 'INVALID_TOPIC_EXCEPTION')
  assert.equal(await produceError(plain, tooLarge, { acks: 5 }), 'INVALID_REQUIRED_ACKS')
})

test('only Kafka’s admin client may produce to internal topics', async () => {
  await using opened = await open({ settings: { 'offsets.topic.num.partitions': '1' } })
  const { plain, admin } = await openInternal(opened.fixture)
  const topic = '__consumer_offsets'
  assert.equal(await produceError(plain, batchOf(), { topic }), 'INVALID_TOPIC_EXCEPTION')
  assert.equal(await produceError(admin, batchOf(), { topic }), 'NONE')
})

test('a Produce request without a transactional id fails entirely if it contains a transactional batch', async () => {
  await using opened = await open({ partitions: 2 })
  const { client } = opened
  const partitionData = [
    { index: 0, records: batchOf() },
    { index: 1, records: batchOf(TRANSACTIONAL) },
  ]
  const topicData = [
    { name: 't', partitionData },
    { name: 'none', partitionData },
  ]
  const reply = await client.request(Produce, 12, { acks: -1, timeoutMs: 1000, topicData })
  const errors = reply.responses.flatMap(({ partitionResponses }) =>
    partitionResponses.map(({ errorCode }) => errorName(errorCode)),
  )
  assert.deepEqual(errors, Array(4).fill('TRANSACTIONAL_ID_AUTHORIZATION_FAILED'))
  assert.equal((await fetchOne(client)).highWatermark, 0)
})

test('rejects a batch of an unknown transaction with INVALID_PRODUCER_ID_MAPPING', async () => {
  await using opened = await open()
  const request = { ...produceRequest(batchOf(TRANSACTIONAL)), transactionalId: 'x' }
  await opened.client.request(FindCoordinator, 4, { keyType: 1, coordinatorKeys: ['x'] })
  const reply = await opened.client.request(Produce, 12, request)
  const [rejected] = reply.responses[0]!.partitionResponses
  assert.equal(errorName(rejected!.errorCode), 'INVALID_PRODUCER_ID_MAPPING')
})

test('transactional batches of two producers in one request are rejected', async () => {
  await using opened = await open()
  const partitionData = [7, 8].map((producerId, index) => ({
    index,
    records: batchOf({ ...TRANSACTIONAL, producerId }),
  }))
  const request = { acks: -1, timeoutMs: 1000, transactionalId: 'x', topicData: [{ name: 't', partitionData }] }
  const reply = await opened.client.request(Produce, 12, request)
  const errors = reply.responses[0]!.partitionResponses.map(({ errorCode }) => errorName(errorCode))
  assert.deepEqual(errors, ['INVALID_PRODUCER_ID_MAPPING', 'INVALID_PRODUCER_ID_MAPPING'])
})

test('a partition with null records fails the whole request', async () => {
  await using opened = await open({ partitions: 2 })
  const { client, fixture } = opened
  const partitionData = [
    { index: 0, records: batchOf() },
    { index: 1, records: null },
  ]
  const reply = await client.request(Produce, 12, {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name: 't', partitionData }],
  })
  assert.deepEqual(
    reply.responses[0]!.partitionResponses.map(({ errorCode }) => errorCode),
    [-1, -1],
  )
  assert.equal((await fetchOne(client)).highWatermark, 0)
  assert.equal(fixture.logger.lines.filter(({ level }) => level === 'error').length, 1)
})

test('an error in one partition of a Produce request does not affect the other partitions', async () => {
  await using opened = await open({ partitions: 3 })
  const partitionData = [
    { index: 0, records: batchOf() },
    { index: 9, records: batchOf() },
    { index: 2, records: Buffer.alloc(3) },
    { index: 1, records: batchOf({ records: [{}, {}] }) },
  ]
  const reply = await opened.client.request(Produce, 12, {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name: 't', partitionData }],
  })
  const reported = reply.responses[0]!.partitionResponses.map(({ index, errorCode, baseOffset }) => [
    index,
    errorName(errorCode),
    baseOffset,
  ])
  assert.deepEqual(reported, [
    [0, 'NONE', 0],
    [9, 'UNKNOWN_TOPIC_OR_PARTITION', -1],
    [2, 'INVALID_RECORD', -1],
    [1, 'NONE', 0],
  ])
})

test('both batches are appended in order if a Produce request lists a partition twice', async () => {
  await using opened = await open()
  const partitionData = [1, 2].map((count) => ({ index: 0, records: batchOf({ records: Array(count).fill({}) }) }))
  const reply = await opened.client.request(Produce, 12, {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name: 't', partitionData }],
  })
  assert.deepEqual(
    reply.responses[0]!.partitionResponses.map(({ baseOffset }) => baseOffset),
    [0, 1],
  )
})

test('with acks=0 there is no response on success, and an error closes the connection', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  client.send(Produce, 12, produceRequest(batchOf(), { acks: 0 }))
  await fixture.time.settle()
  assert.equal(client.takeFrame(), null)
  assert.equal((await fetchOne(client)).highWatermark, 1)
  client.send(Produce, 12, produceRequest(batchOf(), { acks: 0, topic: 'none' }))
  assert.equal(await client.frame(), null)
  assert.match(fixture.logger.lines.at(-1)!.message, /acks=0 failed with error 3/)
})

test('from version 8, the response identifies invalid records', async () => {
  await using opened = await open({ configs: { 'cleanup.policy': 'compact' } })
  const batch = batchOf({ records: [{}, { key: null }, { key: null }] })
  for (let version = 3; version <= 12; version++) {
    const { errorCode, recordErrors, errorMessage, baseOffset } = await produceOne(opened.client, batch, { version })
    assert.deepEqual([errorName(errorCode), baseOffset], ['INVALID_RECORD', -1])
    assert.deepEqual(
      recordErrors.map(({ batchIndex }) => batchIndex),
      version >= 8 ? [1, 2] : [],
    )
    assert.equal(errorMessage !== null, version >= 8)
  }
})

test('timestamps far from the broker’s clock are rejected', async () => {
  const configs = { 'message.timestamp.before.max.ms': '1000', 'message.timestamp.after.max.ms': '500' }
  await using opened = await open({ configs })
  const at = (timestampMs: number) => produceError(opened.client, batchOf({ records: [{ timestampMs }] }))
  assert.equal(await at(NOW_MS - 1000), 'NONE')
  assert.equal(await at(NOW_MS - 1001), 'INVALID_TIMESTAMP')
  assert.equal(await at(NOW_MS + 501), 'INVALID_TIMESTAMP')
  opened.fixture.time.jumpWall(1)
  assert.equal(await at(NOW_MS + 501), 'NONE')
})

test('a LogAppendTime topic stores the append time and returns it in the response', async () => {
  await using opened = await open({ configs: { 'message.timestamp.type': 'LogAppendTime' } })
  const { client, fixture } = opened
  const wallMs = fixture.time.wallMs()
  const { logAppendTimeMs } = await produceOne(client, batchOf({ records: [{ timestampMs: 1 }] }))
  assert.equal(logAppendTimeMs, wallMs)
  assert.equal(batchMaxTimestamp((await fetchOne(client)).records!, 0), wallMs)
})

test('batches are stored with the topic’s compression type', async () => {
  await using opened = await open({ configs: { 'compression.type': 'zstd' } })
  await produceOne(opened.client, batchOf({ codec: 'gzip' }))
  const { records } = await fetchOne(opened.client)
  assert.equal(compressionOf(batchAttributes(records!, 0)), 4)
})

test('min.insync.replicas is capped at the number of replicas', async () => {
  await using opened = await open({ configs: { 'min.insync.replicas': '2' } })
  assert.equal(await produceError(opened.client, batchOf()), 'NONE')
})

test('acks=all waits for the fsync, acks=1 does not, and responses are in request order', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  fixture.disk.holdSyncs()
  client.send(Produce, 12, produceRequest(batchOf(), { acks: 1 }), 1)
  await fixture.time.settle()
  assert.equal(client.takeFrame()?.readInt32BE(0), 1)
  client.send(Produce, 12, produceRequest(batchOf(), { acks: -1 }), 2)
  client.send(Produce, 12, produceRequest(batchOf(), { acks: 1 }), 3)
  await fixture.time.settle()
  assert.equal(client.takeFrame(), null)
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.deepEqual([client.takeFrame()?.readInt32BE(0), client.takeFrame()?.readInt32BE(0)], [2, 3])
})

test('a produce returns REQUEST_TIMED_OUT if the fsync exceeds the request timeout, and the batch stays in the log', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  fixture.disk.holdSyncs()
  client.send(Produce, 12, produceRequest(batchOf(), { timeoutMs: 1500 }))
  await fixture.time.run(1499)
  assert.equal(client.takeFrame(), null)
  await fixture.time.run(1)
  const reply = await client.receive(Produce, 12)
  const { errorCode, baseOffset } = reply!.responses[0]!.partitionResponses[0]!
  assert.deepEqual([errorName(errorCode), baseOffset], ['REQUEST_TIMED_OUT', -1])
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.equal((await fetchOne(client)).highWatermark, 1)
})

test('a produce with a timeout of 0 succeeds if the fsync takes less than a second', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  fixture.disk.holdSyncs()
  client.send(Produce, 12, produceRequest(batchOf(), { timeoutMs: 0 }))
  await fixture.time.run(999)
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  const reply = await client.receive(Produce, 12)
  assert.equal(errorName(reply!.responses[0]!.partitionResponses[0]!.errorCode), 'NONE')
})

test('on a full disk, only the partition whose write failed returns KAFKA_STORAGE_ERROR', async () => {
  await using opened = await open({ partitions: 2 })
  const { client, fixture } = opened
  fixture.disk.failNext({ operation: 'write', path: './data/t-0/00000000000000000000.log', code: 'ENOSPC' })
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  assert.equal(await produceError(client, batchOf(), { partition: 1 }), 'NONE')
})

test('a segment roll failure affects only its own partition', async () => {
  await using opened = await open({ partitions: 2, configs: { 'segment.bytes': '1048576' } })
  const { client, fixture } = opened
  const large = batchOf({ records: [{ value: 'v'.repeat(700_000) }] })
  assert.equal(await produceError(client, large), 'NONE')
  fixture.disk.failNext({ operation: 'create', code: 'ENOSPC' })
  const partitionData = [0, 1].map((index) => ({ index, records: large }))
  const reply = await client.request(Produce, 12, {
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name: 't', partitionData }],
  })
  const errors = reply.responses[0]!.partitionResponses.map(({ errorCode }) => errorName(errorCode))
  assert.deepEqual(errors, ['KAFKA_STORAGE_ERROR', 'NONE'])
})

test('requests stay in order while a batch is validated in the worker thread', async () => {
  await using opened = await open({ partitions: 2 })
  const { client } = opened
  const large = batchOf({ codec: 'zstd', records: [{ value: Buffer.alloc(5_000_000) }] })
  const partitionData = [large, batchOf(), batchOf()].map((records, at) => ({ index: at === 2 ? 1 : 0, records }))
  client.send(Produce, 12, { acks: -1, timeoutMs: 1000, topicData: [{ name: 't', partitionData }] })
  client.send(Produce, 12, produceRequest(batchOf()))
  const offsets = async () =>
    (await client.receive(Produce, 12))!.responses[0]!.partitionResponses.map(({ baseOffset }) => baseOffset)
  assert.deepEqual([await offsets(), await offsets()], [[0, 1, 0], [2]])
})

test('a batch that is validated in a worker thread is stored with the log append time and a valid checksum', async () => {
  await using opened = await open({ configs: { 'message.timestamp.type': 'LogAppendTime' } })
  const { client, fixture } = opened
  await fixture.time.run(5000)
  const { logAppendTimeMs } = await produceOne(
    client,
    batchOf({ codec: 'lz4', records: [{ value: Buffer.alloc(5_000_000) }] }),
  )
  const stored = (await fetchOne(client)).records!
  assert.deepEqual(
    [logAppendTimeMs, batchMaxTimestamp(stored, 0), checkCrc(stored, 0)],
    [NOW_MS + 5000, NOW_MS + 5000, true],
  )
})
