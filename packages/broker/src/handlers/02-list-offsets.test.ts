import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import type { Codec } from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { call } from '../testing/admin-fixture.ts'
import {
  BrokerFixture,
  batchOf,
  fetchRequest,
  NOW_MS,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import { PartitionsFixture } from '../testing/partitions-fixture.ts'
import { type RawClient, requestBytes } from '../testing/raw-client.ts'
import { listOffsets } from './02-list-offsets.ts'

const [LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD] = [-1, -2, -3, -4, -5, -6]

async function open(options: { configs?: Settings } = {}) {
  const fixture = await BrokerFixture.start({ settings: { 'unstable.api.versions.enable': 'true' } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2, configs: options.configs ?? {} })
  return { fixture, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

interface Options {
  readonly version?: number
  readonly partition?: number
  readonly topic?: string
  readonly replicaId?: number
  readonly isolationLevel?: number
  readonly currentLeaderEpoch?: number
}

/** `[offset, timestamp, leaderEpoch]`, or the error's name. */
async function list(client: RawClient, timestamp: number, options: Options = {}) {
  const {
    version = 10,
    partition = 0,
    topic = 't',
    replicaId = -1,
    isolationLevel = 0,
    currentLeaderEpoch = -1,
  } = options
  const partitions = [{ partitionIndex: partition, timestamp, currentLeaderEpoch }]
  const request = { replicaId, topics: [{ name: topic, partitions }], ...(version >= 2 ? { isolationLevel } : {}) }
  const reply = await client.request(ListOffsets, version, request)
  const found = reply.topics[0]!.partitions[0]!
  if (found.errorCode !== 0) return errorName(found.errorCode)
  return [found.offset, found.timestamp, found.leaderEpoch]
}

test('the latest offset is never lower than an offset that an earlier Fetch or Produce on the same connection returned', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: LATEST }] }]
  const latest = async () => (await client.receive(ListOffsets, 10))!.topics[0]!.partitions[0]!.offset
  client.send(Fetch, 12, fetchRequest({ maxWaitMs: 10_000 }))
  client.send(ListOffsets, 10, { replicaId: -1, topics })
  await fixture.time.settle()
  await produceOne(await fixture.connect(), batchOf())
  const { highWatermark } = (await client.receive(Fetch, 12))!.responses[0]!.partitions[0]!
  assert.deepEqual([highWatermark, await latest()], [1, 1])
  client.write(
    Buffer.concat([
      requestBytes(Produce, 9, produceRequest(batchOf(), { acks: -1 })),
      requestBytes(ListOffsets, 10, { replicaId: -1, topics }),
    ]),
  )
  const { baseOffset } = (await client.receive(Produce, 9))!.responses[0]!.partitionResponses[0]!
  assert.deepEqual([baseOffset, await latest()], [1, 2])
})

test('each special timestamp is supported from the request version that introduced it', async () => {
  await using opened = await open()
  await produceOne(opened.client, batchOf({ records: [{}, { timestampMs: NOW_MS + 5 }, {}] }))
  const rows: [timestamp: number, from: number, expected: [number, number, number]][] = [
    [LATEST, 1, [3, -1, 0]],
    [EARLIEST, 1, [0, -1, 0]],
    [MAX_TIMESTAMP, 7, [1, NOW_MS + 5, 0]],
    [EARLIEST_LOCAL, 8, [0, -1, 0]],
    [LATEST_TIERED, 9, [-1, -1, -1]],
    [PENDING_UPLOAD, 11, [-1, -1, -1]],
    [-7, Infinity, [0, 0, 0]],
  ]
  for (const [timestamp, from, [offset, time, epoch]] of rows) {
    for (let version = 1; version <= 11; version++) {
      const expected = version < from ? 'UNSUPPORTED_VERSION' : [offset, time, version >= 4 ? epoch : -1]
      assert.deepEqual(
        await list(opened.client, timestamp, { version }),
        expected,
        `${timestamp} at version ${version}`,
      )
    }
  }
})

test('an empty partition has a start and an end offset, and a lookup by timestamp finds nothing', async () => {
  await using opened = await open()
  assert.deepEqual(await list(opened.client, LATEST), [0, -1, 0])
  assert.deepEqual(await list(opened.client, EARLIEST), [0, -1, 0])
  assert.deepEqual(await list(opened.client, MAX_TIMESTAMP), [-1, -1, -1])
  assert.deepEqual(await list(opened.client, 0), [-1, -1, -1])
})

test('a lookup by timestamp finds the first record at or after the timestamp, inside batches of every codec', async () => {
  for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] satisfies Codec[]) {
    await using opened = await open()
    const at = (...times: number[]) => times.map((ms) => ({ timestampMs: NOW_MS + ms }))
    await produceOne(opened.client, batchOf({ codec, records: at(0, 10, 5) }))
    await produceOne(opened.client, batchOf({ codec, records: at(7, 30, 30) }))
    const rows: [ms: number, expected: number[]][] = [
      [-1000, [0, 0]],
      [0, [0, 0]],
      [1, [1, 10]],
      [10, [1, 10]],
      [11, [4, 30]],
      [30, [4, 30]],
    ]
    for (const [ms, [offset, time]] of rows) {
      assert.deepEqual(await list(opened.client, NOW_MS + ms), [offset, NOW_MS + time!, 0], `${codec} ${ms}`)
    }
    assert.deepEqual(await list(opened.client, NOW_MS + 31), [-1, -1, -1])
    assert.deepEqual(
      await list(opened.client, MAX_TIMESTAMP),
      [4, NOW_MS + 30, 0],
      `${codec}: the first record with the maximum timestamp`,
    )
  }
})

test('a lookup by timestamp works across many segments, and after a restart', async () => {
  const opened = await open({ configs: { 'segment.bytes': '1048576' } })
  for (let i = 0; i < 5; i++) {
    const records = [{ timestampMs: NOW_MS + 10 * i, value: 'v'.repeat(600_000) }, { timestampMs: NOW_MS + 10 * i + 1 }]
    await produceOne(opened.client, batchOf({ records }))
  }
  const check = async (client: RawClient) => {
    for (let i = 0; i < 5; i++) {
      assert.deepEqual(await list(client, NOW_MS + 10 * i), [2 * i, NOW_MS + 10 * i, 0])
      assert.deepEqual(await list(client, NOW_MS + 10 * i + 1), [2 * i + 1, NOW_MS + 10 * i + 1, 0])
    }
    assert.deepEqual(await list(client, MAX_TIMESTAMP), [9, NOW_MS + 41, 0])
  }
  await check(opened.client)
  await using fixture = await opened.fixture.restart()
  await check(await fixture.connect())
})

test('consumers receive offsets up to the high watermark, and replicas up to the log end offset, regardless of the isolation level', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  await produceOne(client, batchOf())
  fixture.disk.holdSyncs()
  const producer = await fixture.connect()
  producer.send(
    Produce,
    12,
    produceRequest(batchOf({ records: [{ timestampMs: NOW_MS + 50 }] }), { timeoutMs: 60_000 }),
  )
  await fixture.time.settle()
  for (const isolationLevel of [0, 1]) {
    assert.deepEqual(await list(client, LATEST, { isolationLevel }), [1, -1, 0])
    assert.deepEqual(
      await list(client, NOW_MS + 50, { isolationLevel }),
      [-1, -1, -1],
      'nothing is found beyond the visible end',
    )
    assert.deepEqual(await list(client, MAX_TIMESTAMP, { isolationLevel }), [-1, -1, -1])
  }
  assert.deepEqual(await list(client, LATEST, { replicaId: 2 }), [2, -1, 0])
  assert.deepEqual(await list(client, NOW_MS + 50, { replicaId: -2 }), [1, NOW_MS + 50, 0])
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  assert.deepEqual(await list(client, LATEST), [2, -1, 0])
})

test('a lookup by timestamp finds nothing below the log start offset', async () => {
  await using opened = await open()
  const { client } = opened
  for (const ms of [1, 2, 3]) await produceOne(client, batchOf({ records: [{ timestampMs: NOW_MS + ms }] }))
  await client.request(DeleteRecords, 2, {
    timeoutMs: 1000,
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 2 }] }],
  })
  assert.deepEqual(await list(client, EARLIEST), [2, -1, 0])
  assert.deepEqual(await list(client, EARLIEST_LOCAL), [2, -1, 0])
  assert.deepEqual(await list(client, NOW_MS), [2, NOW_MS + 3, 0])
})

test('returns the corresponding error for an unknown partition or a wrong leader epoch', async () => {
  await using opened = await open()
  const { client } = opened
  assert.equal(await list(client, LATEST, { topic: 'none' }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await list(client, LATEST, { partition: 9 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await list(client, LATEST, { partition: -1 }), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await list(client, LATEST, { currentLeaderEpoch: 1 }), 'UNKNOWN_LEADER_EPOCH')
  assert.deepEqual(await list(client, LATEST, { currentLeaderEpoch: 0 }), [0, -1, 0])
  assert.equal(
    await list(client, -7, { topic: 'none' }),
    'UNSUPPORTED_VERSION',
    'the timestamp is checked before the topic',
  )
})

test('rejects both entries of a partition that is listed twice, and serves the other partitions', async () => {
  await using opened = await open()
  const requested = (partitionIndex: number) => ({ partitionIndex, timestamp: LATEST })
  const topics = [
    { name: 't', partitions: [requested(0), requested(0), requested(1)] },
    { name: 'none', partitions: [requested(0)] },
  ]
  const errors = async (list: typeof topics) => {
    const reply = await opened.client.request(ListOffsets, 10, { replicaId: -1, topics: list })
    return reply.topics.map(({ partitions }) => partitions.map(({ errorCode }) => errorName(errorCode)))
  }
  assert.deepEqual(await errors(topics), [
    ['INVALID_REQUEST', 'INVALID_REQUEST', 'NONE'],
    ['UNKNOWN_TOPIC_OR_PARTITION'],
  ])
  const split = [1, 0, 1].map((index) => ({ name: 't', partitions: [requested(index)] }))
  assert.deepEqual(await errors(split), [['INVALID_REQUEST'], ['NONE'], ['INVALID_REQUEST']])
})

test('TOPIC_AUTHORIZATION_FAILED takes precedence over all other errors', async () => {
  const partitions = [
    { partitionIndex: 0, timestamp: -99 },
    { partitionIndex: 0, timestamp: LATEST },
  ]
  const reply = await call(listOffsets({ clock: systemClock } as Parameters<typeof listOffsets>[0]), {
    version: 10,
    request: { replicaId: -1, topics: [{ name: 't', partitions }] },
    denied: [['describe', 'topic', 't']],
  })
  const errors = reply.topics[0]!.partitions.map(({ errorCode }) => errorName(errorCode))
  assert.deepEqual(errors, Array(2).fill('TOPIC_AUTHORIZATION_FAILED'))
})

test('a failed log returns a storage error', async () => {
  await using opened = await open()
  const { client, fixture } = opened
  fixture.disk.failNext({ operation: 'sync', path: './data/t-0/00000000000000000000.log', code: 'EIO' })
  await produceOne(client, batchOf())
  assert.equal(await list(client, NOW_MS), 'KAFKA_STORAGE_ERROR')
})

test('a leader that was elected while truncating its log returns NOT_LEADER_OR_FOLLOWER', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', replicas: [2, 1], isr: [2] }])
  const partition = one.find('T')
  await one.until(
    partition.followerRole.appendFetched([testBatch({ count: 4 })], { highWatermark: 0, logStartOffset: 0 }),
  )
  one.disk.holdSyncs()
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 0 })
  one.publish([{ id: 'T', leaderEpoch: 1 }])
  const topic = { id: partition.topicId, partitions: [partition.image] }
  const image = () => ({ topicsByName: new Map([['t', topic]]) })
  const parts = { image, partitions: one.partitions, clock: systemClock } as unknown as Parameters<
    typeof listOffsets
  >[0]
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: NOW_MS }] }]
  const reply = await call(listOffsets(parts), { version: 7, request: { replicaId: -1, topics } })
  assert.equal(errorName(reply.topics[0]!.partitions[0]!.errorCode), 'NOT_LEADER_OR_FOLLOWER')
  one.disk.releaseSyncs()
  await one.until(cutting)
})

test('version 0 returns one exact offset, and the end offset for a time after the last record', async () => {
  await using opened = await open()
  await produceOne(opened.client, batchOf({ records: [{}, { timestampMs: NOW_MS + 5 }, {}] }))
  const found = []
  for (const timestamp of [EARLIEST, LATEST, NOW_MS + 5, NOW_MS + 6]) {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp }] }]
    found.push(
      (await opened.client.request(ListOffsets, 0, { replicaId: -1, topics })).topics[0]!.partitions[0]!
        .oldStyleOffsets,
    )
  }
  assert.deepEqual(found, [[0], [3], [1], [3]])
})
