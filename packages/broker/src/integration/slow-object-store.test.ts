/**
 * Tests that consumers make progress while the object store is slow or unresponsive, on a broker with little memory.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ObjectStoreError } from '@ottla/base/objects'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  fetchRequest,
  produceError,
  type Settings,
} from '../testing/broker-fixture.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7]
const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '2000', 'local.retention.ms': '1000' }
const DISKLESS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true' }

/**
 * Starts a broker with empty caches. By default, it has 4 MiB for responses and room for two chunks. Each partition of
 * `t` and the untiered topic `local` have one batch. Each download of records waits for `delay`.
 */
async function open(
  configs: Settings,
  delay: (fixture: BrokerFixture) => Promise<void>,
  { partitions = PARTITIONS, memoryMiB = 48, more = {} } = {},
): Promise<BrokerFixture> {
  const settings = { ...TIERED_BROKER, ...more }
  const first = await BrokerFixture.start({ settings })
  const { disk, time, content, network, objects } = first
  await first.createTopic(await first.connect(), 't', { partitions: partitions.length, configs })
  await first.createTopic(await first.connect(), 'local')
  const client = await first.connect({ allowsDelay: true })
  const batch = batchOf({ records: [{ value: 'v'.repeat(600_000) }] })
  for (const topicPartition of [{ topic: 'local' }, ...partitions.map((partition) => ({ partition }))]) {
    assert.equal(await time.until(produceError(client, batch, topicPartition)), 'NONE')
  }
  await time.run(20_000)
  await first[Symbol.asyncDispose]()
  // A restarted leader would merge the diskless records immediately.
  const put = objects.put.bind(objects)
  objects.put = (key, ...rest) => (key.endsWith('segment') ? deferred<never>().promise : put(key, ...rest))
  const get = objects.get.bind(objects)
  objects.get = async (key, range) => {
    if (/^diskless|segment$/.test(key)) await delay(first)
    return await get(key, range)
  }
  const fixture = await BrokerFixture.start({
    disk,
    time,
    content,
    network,
    objects,
    settings,
    memoryBytes: memoryMiB * 2 ** 20,
  })
  await time.run(2000)
  return fixture
}

/** Starts a consumer that fetches until it receives records. */
async function consume(fixture: BrokerFixture, topicPartition: { topic?: string; partition?: number }) {
  const client = await fixture.connect({ allowsDelay: true })
  const consumer = { hasRecords: false }
  const poll = async () => {
    while (!(await fetchOne(client, topicPartition)).records?.length) await fixture.time.sleep(10)
    consumer.hasRecords = true
  }
  poll().catch(() => undefined)
  return consumer
}

test('an unresponsive object store does not block consumers of local logs, and diskless consumers resume afterwards', async () => {
  const recovered = deferred<void>()
  await using fixture = await open(DISKLESS, () => recovered.promise)
  const consumers = await Array.fromAsync(PARTITIONS, (partition) => consume(fixture, { partition }))
  await fixture.time.run(10_000)
  const local = await consume(fixture, { topic: 'local' })
  await fixture.time.run(1000)
  const duringOutage = local.hasRecords
  recovered.resolve()
  await fixture.time.run(5000)
  const stalled = consumers.filter(({ hasRecords }) => !hasRecords).length
  assert.deepEqual({ duringOutage, stalled }, { duringOutage: true, stalled: 0 })
})

test('a consumer makes progress even if its partitions compete for the memory of downloads', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(600))
  const client = await fixture.connect({ allowsDelay: true })
  const served = new Set<number>()
  for (let round = 0; round < 5; round++) {
    for (const partition of PARTITIONS.filter((one) => !served.has(one))) {
      if ((await fixture.time.until(fetchOne(client, { partition }))).records?.length) served.add(partition)
    }
  }
  assert.equal(served.size, PARTITIONS.length)
})

for (const [kind, configs] of Object.entries({ tiered: TIERED, diskless: DISKLESS })) {
  test(`clients that do not read their responses do not block other consumers of a ${kind} topic`, async () => {
    await using fixture = await open(configs, () => Promise.resolve())
    for (let clients = 0; clients < 4; clients++) {
      const client = await fixture.connect({ allowsDelay: true })
      client.pause()
      for (let requests = 0; requests < 3; requests++) client.send(Fetch, 12, fetchRequest())
      await fixture.time.run(100)
    }
    const consumer = await consume(fixture, { partition: 1 })
    await fixture.time.run(30_000)
    assert.equal(consumer.hasRecords, true)
  })
}

const MANY = Array.from({ length: 24 }, (_, index) => index)
const LOOKUPS = {
  replicaId: -1,
  topics: [{ name: 't', partitions: MANY.map((partitionIndex) => ({ partitionIndex, timestamp: 1 })) }],
}

test('ListOffsets searches the remote segments of several partitions concurrently', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(1000), { partitions: MANY, memoryMiB: 512 })
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const startMs = time.monotonicMs()
  const { topics } = await time.until(client.request(ListOffsets, 7, LOOKUPS))
  assert.deepEqual(
    topics[0]!.partitions.map(({ partitionIndex, offset }) => [partitionIndex, offset]),
    MANY.map((index) => [index, 0]),
  )
  assert.equal(time.monotonicMs() - startMs, 3000)
})

test('ListOffsets starts no further lookups after its client has disconnected', async () => {
  let downloads = 0
  const delay = ({ time }: BrokerFixture) => {
    downloads++
    return time.sleep(1000)
  }
  await using fixture = await open(TIERED, delay, { partitions: MANY, memoryMiB: 512 })
  const client = await fixture.connect({ allowsDelay: true })
  await fixture.time.run(10_000)
  downloads = 0
  client.send(ListOffsets, 7, LOOKUPS)
  await fixture.time.run(100)
  client[Symbol.dispose]()
  await fixture.time.run(30_000)
  assert.equal(downloads, 8)
})

/** Starts a broker whose first remote records are cached, while their aborted transactions take 5 s to download. */
async function openWithAborted(): Promise<BrokerFixture> {
  const fixture = await BrokerFixture.start({ settings: TIERED_BROKER, memoryBytes: 48 * 2 ** 20 })
  const { time, objects } = fixture
  await fixture.createTopic(await fixture.connect(), 't', { configs: TIERED })
  const client = await fixture.connect({ allowsDelay: true })
  const partition = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
  const buffer = batchOf({ producerId: 7, producerEpoch: 0, transactional: true, baseSequence: 0 })
  partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000, guard: 'none needed' })
  partition.transactions.end({ producerId: 7, epoch: 0, coordinatorEpoch: 0, outcome: 'abort', version: 1 }, 'internal')
  const large = batchOf({ records: [{ value: 'v'.repeat(600_000) }] })
  for (let count = 0; count < 8; count++) await time.until(produceError(client, large))
  await time.run(20_000)
  // These reads evict the last chunk, which has the aborted transactions, and leave the first chunk in the cache.
  for (const offset of [4, 0]) await time.until(fetchOne(client, { offset }))
  const get = objects.get.bind(objects)
  objects.get = (key, range) => time.sleep(key.endsWith('segment') ? 5000 : 0).then(() => get(key, range))
  return fixture
}

test('a read_committed fetch waits for the aborted transactions no longer than for records', async () => {
  await using fixture = await openWithAborted()
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const fetch = () => time.until(fetchOne(client, { isolationLevel: 1, partitionMaxBytes: 1000 }))
  const startMs = time.monotonicMs()
  const { errorCode, records } = await fetch()
  assert.deepEqual([time.monotonicMs() - startMs, errorCode, records?.length ?? 0], [500, 0, 0])
  await time.run(5000)
  assert.deepEqual(
    (await fetch()).abortedTransactions?.map(({ producerId }) => Number(producerId)),
    [7],
  )
})

const fromStart = (partition: number) => ({ partition, fetchOffset: 0, partitionMaxBytes: 2 ** 20 })

for (const [kind, configs] of Object.entries({ tiered: TIERED, diskless: DISKLESS })) {
  test(`during an outage, a fetch of many ${kind} partitions returns the records of its local partition at once`, async () => {
    await using fixture = await open(configs, () => deferred<void>().promise, { partitions: MANY })
    const { time } = fixture
    const client = await fixture.connect({ allowsDelay: true })
    for (const partition of PARTITIONS) await time.until(fetchOne(client, { partition }))
    const topics = [
      { topic: 't', partitions: MANY.toReversed().map(fromStart) },
      { topic: 'local', partitions: [fromStart(0)] },
    ]
    for (let fetches = 0; fetches < 3; fetches++) {
      const startMs = time.monotonicMs()
      const { responses } = await time.until(client.request(Fetch, 12, { maxWaitMs: 0, minBytes: 1, topics }))
      assert.equal(time.monotonicMs() - startMs, 0)
      assert.ok(responses[1]!.partitions[0]!.records?.length)
    }
  })
}

test('a consumer of many partitions makes progress even if each download takes 12 s', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(12_000), { partitions: MANY })
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const waiting = new Set(MANY)
  for (const endMs = time.monotonicMs() + 600_000; waiting.size > 0 && time.monotonicMs() < endMs; await time.run(10)) {
    const topics = [{ topic: 't', partitions: [...waiting].map(fromStart) }]
    const { responses } = await time.until(client.request(Fetch, 12, { maxWaitMs: 500, minBytes: 1, topics }))
    for (const one of responses[0]!.partitions) if (one.records?.length) waiting.delete(one.partitionIndex)
  }
  assert.deepEqual([...waiting], [])
})

test('partitions with lost objects do not starve the other remote partitions of a fetch session', async () => {
  await using fixture = await open(TIERED, () => Promise.resolve())
  const { time, objects } = fixture
  await objects.delete((await objects.list('')).map(({ key }) => key).filter((key) => /\/[0-6]\/.*segment$/.test(key)))
  const client = await fixture.connect({ allowsDelay: true })
  const served = new Set<number>()
  for (let sessionId = 0, sessionEpoch = 0; sessionEpoch < PARTITIONS.length; sessionEpoch++) {
    const topics = sessionEpoch === 0 ? [{ topic: 't', partitions: PARTITIONS.map(fromStart) }] : []
    const reply = await time.until(
      client.request(Fetch, 12, { maxWaitMs: 0, minBytes: 1, sessionId, sessionEpoch, topics }),
    )
    sessionId = reply.sessionId
    for (const one of reply.responses[0]?.partitions ?? []) if (one.records?.length) served.add(one.partitionIndex)
  }
  assert.deepEqual([...served], [7])
})

test('failing partitions do not starve the other remote partitions of a client without a fetch session', async () => {
  await using fixture = await open(TIERED, () => Promise.resolve(), { memoryMiB: 512 })
  const { time, objects } = fixture
  const { get } = objects
  objects.get = async (key, range) => {
    if (!/\/[0-6]\/.*segment$/.test(key)) return await get(key, range)
    await time.sleep(700)
    throw new ObjectStoreError('The request failed', 'unavailable')
  }
  const client = await fixture.connect({ allowsDelay: true })
  const request = {
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 2 ** 20,
    topics: [{ topic: 't', partitions: PARTITIONS.map(fromStart) }],
  }
  for (const _ of PARTITIONS) await time.until(client.request(Fetch, 12, request))
  const { responses } = await time.until(client.request(Fetch, 12, request))
  assert.ok(responses[0]!.partitions[7]!.records?.length)
})

test('a corrupt download does not stay in the cache while a consumer retries it', async () => {
  await using fixture = await open(TIERED, () => Promise.resolve(), { partitions: [0] })
  const { time, objects } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const { get } = objects
  objects.get = async (key, range) => {
    const part = await get(key, range)
    return key.endsWith('segment') ? { ...part, content: Buffer.from(part.content).fill('x', 1000, 1010) } : part
  }
  const fetchByte = async () => (await time.until(fetchOne(client))).records?.toString('latin1', 1000, 1001) ?? ''
  assert.equal(await fetchByte(), '')
  objects.get = get
  for (let minutes = 0; minutes < 5; minutes++) {
    await fetchByte()
    await time.run(60_000)
  }
  assert.equal(await fetchByte(), 'v')
})

/**
 * Joins a share group that reads committed records from the start of `t`, and returns the first offset of its first
 * fetch.
 */
async function shareFetch(
  fixture: BrokerFixture,
  indexes = [0],
  bytes = { minBytes: 1, maxBytes: 1000 },
): Promise<number | undefined> {
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const settings = { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' }
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value, configOperation: 0 }))
  const resources = [{ resourceType: 32, resourceName: 'g', configs }]
  await time.until(client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false }))
  await time.until(client.request(FindCoordinator, 6, { coordinatorKeys: ['g'] }))
  const member = { groupId: 'g', memberId: 'm' }
  await time.until(client.request(ShareGroupHeartbeat, 1, { ...member, memberEpoch: 0, subscribedTopicNames: ['t'] }))
  await time.run(1000)
  const { topicId } = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
  const topics = [
    { topicId, partitions: indexes.map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] })) },
  ]
  const limits = { maxWaitMs: 30_000, ...bytes, maxRecords: 10, batchSize: 10 }
  const request = { ...member, ...limits, shareSessionEpoch: 0, topics, forgottenTopicsData: [] }
  const { responses } = await time.until(client.request(ShareFetch, 1, request))
  return responses[0]?.partitions[0]?.acquiredRecords[0]?.firstOffset
}

test('a waiting share fetch returns records as soon as their slow download completes', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(1200), { partitions: [0] })
  const startMs = fixture.time.monotonicMs()
  assert.deepEqual([await shareFetch(fixture), fixture.time.monotonicMs() - startMs], [0, 2200])
})

test('a slow download of aborted transactions does not fail a share fetch', async () => {
  await using fixture = await openWithAborted()
  assert.equal(await shareFetch(fixture), 2)
})

test('a share fetch of many remote partitions returns after the first download', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(3000), { partitions: MANY })
  await fixture.time.run(60_000)
  const startMs = fixture.time.monotonicMs()
  assert.deepEqual([await shareFetch(fixture, MANY), fixture.time.monotonicMs() - startMs], [0, 4000])
})

/** More than a partition holds. If a fetch waited for it, other downloads could evict its records each time. */
const LARGE_MINIMUM = { minBytes: 700_000, maxBytes: 2 ** 20 }

for (const [kind, configs] of Object.entries({ tiered: TIERED, diskless: DISKLESS })) {
  const start = () => open(configs, ({ time }) => time.sleep(700), { partitions: [0], memoryMiB: 512 })

  test(`a fetch of downloaded ${kind} records does not wait for its minimum size`, async () => {
    await using fixture = await start()
    const { time } = fixture
    const client = await fixture.connect({ allowsDelay: true })
    const request = { ...LARGE_MINIMUM, maxWaitMs: 30_000, topics: [{ topic: 't', partitions: [fromStart(0)] }] }
    const fetch = async () => (await time.until(client.request(Fetch, 12, request))).responses[0]!.partitions[0]!
    const startMs = time.monotonicMs()
    assert.ok((await fetch()).records?.length)
    assert.equal(time.monotonicMs() - startMs, 700)
  })

  test(`a share fetch of downloaded ${kind} records does not wait for its minimum size`, async () => {
    await using fixture = await start()
    const startMs = fixture.time.monotonicMs()
    assert.equal(await shareFetch(fixture, [0], LARGE_MINIMUM), 0)
    assert.equal(fixture.time.monotonicMs() - startMs, 1700)
  })
}

test('a consumer of several partitions gets records within a minute if a download takes 25 s', async () => {
  await using fixture = await open(TIERED, ({ time }) => time.sleep(25_000))
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const request = { maxWaitMs: 500, minBytes: 1, topics: [{ topic: 't', partitions: PARTITIONS.map(fromStart) }] }
  let hasRecords = false
  for (const endMs = time.monotonicMs() + 60_000; !hasRecords && time.monotonicMs() < endMs; await time.run(100)) {
    const { responses } = await time.until(client.request(Fetch, 12, request))
    hasRecords = responses[0]!.partitions.some(({ records }) => records?.length)
  }
  assert.equal(hasRecords, true)
})

test('a consumer of uncached diskless records gets them within a minute if a download takes 12 s', async () => {
  const more = { 'diskless.cache.bytes': '0' }
  await using fixture = await open(DISKLESS, ({ time }) => time.sleep(12_000), { more })
  const consumers = await Array.fromAsync(PARTITIONS, (partition) => consume(fixture, { partition }))
  await fixture.time.run(60_000)
  assert.notEqual(consumers.filter(({ hasRecords }) => hasRecords).length, 0)
})
