/** Tests diskless topics from a client's point of view, on a whole broker with an in-memory object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { errorName } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { batchAttributes, batchBaseOffset, batchesIn, checkCrc, recordsOf, sealCrc } from '@ottla/protocol/records'
import { CACHE_PREFIX } from '@ottla/storage/diskless'
import { verifyPath } from '@ottla/storage/inspection'
import { QUARANTINE_MS } from '../partition/diskless/object-sweep.ts'
import type { Partition } from '../partition/partition.ts'
import { BrokerFixture, batchOf, fetchOne, NOW_MS, produceOne, type Settings } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { alterBrokers, alterTopic, openTieredBroker, type TieredBroker } from '../testing/tiered-broker.ts'

function open(configs: Settings = {}, settings: Settings = {}): Promise<TieredBroker> {
  return openTieredBroker({ configs: { 'diskless.enable': 'true', ...configs }, settings, allowsDelay: true })
}

async function produce(
  { fixture, client }: { fixture: BrokerFixture; client: RawClient },
  values: string[],
): Promise<void> {
  const records = values.map((value, at) => ({ value, timestampMs: NOW_MS + at }))
  const reply = await fixture.time.until(produceOne(client, batchOf({ records })))
  assert.equal(errorName(reply.errorCode), 'NONE')
}

async function readAll({ fixture, client }: { fixture: BrokerFixture; client: RawClient }): Promise<string[]> {
  const read: string[] = []
  for (let offset = 0; ;) {
    const reply = await fixture.time.until(fetchOne(client, { offset }))
    assert.equal(errorName(reply.errorCode), 'NONE')
    const batches = [...batchesIn(reply.records ?? Buffer.alloc(0))]
    if (batches.length === 0) return read
    for (const batch of batches) {
      assert.ok(checkCrc(batch, 0))
      assert.equal(batchBaseOffset(batch, 0), offset)
      for (const record of recordsOf(batch)) {
        read.push(record.value!.toString())
        offset = record.offset + 1
      }
    }
  }
}

async function offsetAt({ fixture, client }: { fixture: BrokerFixture; client: RawClient }, timestamp: number) {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp, currentLeaderEpoch: -1 }] }]
  const pending = client.request(ListOffsets, 11, { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 1000 })
  const { errorCode, offset } = (await fixture.time.until(pending)).topics[0]!.partitions[0]!
  return [errorName(errorCode), offset]
}

async function deleteShared({ objects }: BrokerFixture): Promise<void> {
  await objects.delete((await objects.list('diskless/')).map(({ key }) => key))
}

test('a diskless topic stores its records in the object store and only references in the log, and clients read them normally', async () => {
  await using opened = await open()
  const { fixture } = opened
  await produce(opened, ['a'.repeat(5000), 'b'])
  await produce(opened, ['c'])
  const [partition] = [...fixture.broker.partitions()].filter(({ topicName }) => topicName === 't')
  assert.ok(partition!.log.bytes < 300, `the log has ${partition!.log.bytes} bytes`)
  const keys = (await fixture.objects.list('diskless/')).length
  assert.equal(keys, 2)
  assert.deepEqual(await readAll(opened), ['a'.repeat(5000), 'b', 'c'])
  assert.deepEqual(await offsetAt(opened, NOW_MS + 1), ['NONE', 1])
})

test('all diskless records are readable after a restart', async () => {
  const opened = await open()
  await produce(opened, ['a', 'b'])
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect({ allowsDelay: true })
  await produce({ fixture, client }, ['c'])
  assert.deepEqual(await readAll({ fixture, client }), ['a', 'b', 'c'])
})

test('diskless records are eventually merged into ordinary tiered segments, and their references are deleted', async () => {
  await using opened = await open({ 'internal.segment.bytes': '2000' })
  const { fixture } = opened
  const values = Array.from({ length: 30 }, (_, at) => `${at}`.padEnd(300, '.'))
  for (const value of values) await produce(opened, [value])
  const [partition] = [...fixture.broker.partitions()].filter(({ topicName }) => topicName === 't')
  await fixture.time.run(700_000)
  assert.equal(partition!.log.logStartOffset, 30)
  assert.deepEqual(await readAll(opened), values)
  const copied = (await fixture.objects.list('')).filter(({ key }) => key.endsWith('.segment'))
  assert.ok(copied.length > 3 && copied.every(({ size }) => size < 2500), JSON.stringify(copied))
  await produce(opened, ['last'])
  assert.deepEqual(await readAll(opened), [...values, 'last'])
})

test('diskless records are read correctly even if the broker’s disk cache is corrupt', async () => {
  await using opened = await open()
  const { disk, time, broker } = opened.fixture
  await produce(opened, ['a'.repeat(5000)])
  const [{ log }] = [...broker.partitions()].filter(({ topicName }) => topicName === 't') as [Partition]
  const directory = log.directory.slice(0, log.directory.lastIndexOf('/'))
  const cached = disk.list(directory).filter(({ name }) => name.startsWith(CACHE_PREFIX))
  assert.equal(cached.length, 1)
  disk.open(`${directory}/${cached[0]!.name}`).write(Buffer.from('b'), 3000)
  await time.run(700_000)
  assert.equal(log.logStartOffset, 1)
  assert.deepEqual(await readAll(opened), ['a'.repeat(5000)])
})

test('unreferenced diskless objects are deleted, but only after a grace period if they were written before a restart', async () => {
  const opened = await open({ 'retention.ms': '-1' })
  await produce(opened, ['a'])
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect({ allowsDelay: true })
  await produce({ fixture, client }, ['b'])
  const count = async () => (await fixture.objects.list('diskless/')).length
  await fixture.time.run(500_000)
  assert.equal(await count(), 2)
  await fixture.time.run(2_000_000)
  assert.equal(await count(), 1)
  fixture.time.jumpWall(QUARANTINE_MS)
  await fixture.time.run(700_000)
  assert.equal(await count(), 0)
  assert.deepEqual(await readAll({ fixture, client }), ['a', 'b'])
})

test('records are read from tiered storage if the log references deleted diskless objects', async () => {
  // Simulate a follower that becomes leader after the previous leader has uploaded all records.
  const opened = await open({}, { 'log.retention.check.interval.ms': '100000000' })
  await produce(opened, ['a', 'b'])
  await produce(opened, ['c'])
  await opened.fixture.time.run(700_000)
  const [partition] = [...opened.fixture.broker.partitions()].filter(({ topicName }) => topicName === 't')
  assert.equal(partition!.log.logStartOffset, 0)
  await deleteShared(opened.fixture)
  await using fixture = await opened.fixture.restart()
  const again = { fixture, client: await fixture.connect({ allowsDelay: true }) }
  assert.deepEqual(await readAll(again), ['a', 'b', 'c'])
  assert.deepEqual(await offsetAt(again, NOW_MS + 1), ['NONE', 1])
})

test('a lookup by timestamp reads the merged copy of a deleted diskless object while consumers exhaust the fetch quota', async () => {
  const opened = await open(
    {},
    { 'log.retention.check.interval.ms': '100000000', 'remote.log.manager.fetch.max.bytes.per.second': '1' },
  )
  await produce(opened, ['a', 'b'])
  await opened.fixture.time.run(700_000)
  await deleteShared(opened.fixture)
  await using fixture = await opened.fixture.restart()
  const again = { fixture, client: await fixture.connect({ allowsDelay: true }) }
  assert.deepEqual(await readAll(again), ['a', 'b'])
  assert.deepEqual(await offsetAt(again, NOW_MS + 1), ['NONE', 1])
})

test('reading records that are missing from the object store returns an error instead of retrying endlessly', async () => {
  const opened = await open()
  await produce(opened, ['a'])
  await deleteShared(opened.fixture)
  await using fixture = await opened.fixture.restart()
  const client = await fixture.connect({ allowsDelay: true })
  const reply = await fixture.time.until(fetchOne(client, { offset: 0 }))
  assert.equal(errorName(reply.errorCode), 'REPLICA_NOT_AVAILABLE')
})

test('a consumer makes progress without a cache even if loading all objects takes longer than one fetch', async () => {
  const opened = await open({}, { 'diskless.cache.bytes': '0' })
  const values = Array.from({ length: 100 }, (_, at) => `${at}`)
  for (const value of values) await produce(opened, [value])
  await using fixture = await opened.fixture.restart()
  const get = fixture.objects.get.bind(fixture.objects)
  fixture.objects.get = async (...args) => {
    await fixture.time.sleep(30)
    return await get(...args)
  }
  const client = await fixture.connect({ allowsDelay: true })
  const read: string[] = []
  for (let fetches = 0; read.length < values.length; fetches++) {
    assert.ok(fetches < 50, `${read.length} records after ${fetches} fetches`)
    const reply = await fixture.time.until(fetchOne(client, { offset: read.length }))
    for (const batch of batchesIn(reply.records ?? Buffer.alloc(0))) {
      for (const record of recordsOf(batch)) read.push(record.value!.toString())
    }
  }
  assert.deepEqual(read, values)
})

test('diskless records spread over many objects are merged into segments after a restart, even if reads are slow', async () => {
  const opened = await open()
  const values = Array.from({ length: 100 }, (_, at) => `${at}`)
  for (const value of values) await produce(opened, [value])
  await using fixture = await opened.fixture.restart()
  const get = fixture.objects.get.bind(fixture.objects)
  fixture.objects.get = async (...args) => {
    if (args[0].startsWith('diskless/')) await fixture.time.sleep(6000)
    return await get(...args)
  }
  await fixture.time.run(700_000)
  assert.equal((await fixture.objects.list('')).filter(({ key }) => key.endsWith('.segment')).length, 1)
  await deleteShared(fixture)
  await fixture.time.run(10_000)
  assert.deepEqual(await readAll({ fixture, client: await fixture.connect({ allowsDelay: true }) }), values)
})

test('a broker shuts down promptly and without warnings while the object store is unresponsive', async () => {
  const opened = await open()
  await produce(opened, ['a'])
  const fixture = await opened.fixture.restart()
  const never = () => new Promise(() => {})
  Object.assign(fixture.objects, { put: never, get: never, list: never })
  const client = await fixture.connect({ allowsDelay: true })
  produceOne(client, batchOf()).catch(() => undefined)
  await fixture.time.run(1000)
  const beganMs = fixture.time.monotonicMs()
  await fixture[Symbol.asyncDispose]()
  assert.ok(fixture.time.monotonicMs() - beganMs < 10_000, `it took ${fixture.time.monotonicMs() - beganMs} ms`)
  const messages = fixture.logger.lines.map(({ message }) => message)
  assert.deepEqual(
    messages.filter((message) => message.includes('retrying')),
    [],
  )
})

test('the log of a diskless partition passes `ottla log verify`', async () => {
  const opened = await open()
  await produce(opened, ['a', 'b'])
  await produce(opened, ['c'])
  const { disk, broker } = opened.fixture
  const [partition] = [...broker.partitions()].filter(({ topicName }) => topicName === 't')
  const { directory } = partition!.log
  await opened.fixture[Symbol.asyncDispose]()
  const found: unknown[] = []
  const verified = await verifyPath(directory, { disk, deep: true, report: (finding) => void found.push(finding) })
  assert.deepEqual([found, verified.batches], [[], 2])
})

test('a client batch with the diskless reference flag set is treated as an ordinary batch', async () => {
  for (const isDiskless of ['true', 'false']) {
    await using opened = await open({ 'diskless.enable': isDiskless })
    const { fixture, client } = opened
    const batch = batchOf()
    batch.writeUInt16BE(batchAttributes(batch, 0) | 0x100, 21)
    sealCrc(batch, 0)
    assert.equal(errorName((await fixture.time.until(produceOne(client, batch))).errorCode), 'NONE')
    assert.deepEqual(await readAll(opened), ['v'])
    assert.deepEqual(await offsetAt(opened, NOW_MS), ['NONE', 0])
  }
})

test('a new producer’s second batch is not appended if the upload of its first batch failed', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  const put = fixture.objects.put.bind(fixture.objects)
  const batches = ['a', 'b'].map((value, baseSequence) =>
    batchOf({ records: [{ value }], producerId: 5, producerEpoch: 0, baseSequence }),
  )
  let uploads = 0
  fixture.objects.put = (...asked) =>
    uploads++ === 0 ? Promise.reject(new ObjectStoreError('busy', 'unavailable')) : put(...asked)
  const first = produceOne(client, batches[0]!)
  await fixture.time.run(249)
  const other = await fixture.connect({ allowsDelay: true })
  await fixture.time.run(2)
  const second = produceOne(other, batches[1]!)
  const errors = (await fixture.time.until(Promise.all([first, second]))).map(({ errorCode }) => errorName(errorCode))
  assert.deepEqual(errors, ['KAFKA_STORAGE_ERROR', 'NOT_LEADER_OR_FOLLOWER'])
  for (const batch of batches) {
    assert.equal(errorName((await fixture.time.until(produceOne(client, batch))).errorCode), 'NONE')
  }
  assert.deepEqual(await readAll(opened), ['a', 'b'])
})

test('the tiered storage copy quota is charged for the size of the records, not the size of their references', async () => {
  const limit = { 'remote.log.manager.copy.max.bytes.per.second': '1000' }
  await using opened = await open({ 'internal.segment.bytes': '6000' }, limit)
  const { time, objects } = opened.fixture
  for (const value of ['a', 'b', 'c', 'd']) await produce(opened, [value.repeat(5000)])
  await time.run(700_000)
  const copied = (await objects.list('')).filter(({ key }) => key.endsWith('.segment'))
  const timesMs = copied.map(({ modifiedMs }) => modifiedMs).toSorted((one, other) => one - other)
  assert.equal(timesMs.length, 4)
  assert.ok(timesMs.at(-1)! - timesMs[0]! > 10_000, `they were copied within ${timesMs.at(-1)! - timesMs[0]!} ms`)
})

test('a broker logs the cause if its startup check of the object store fails', async () => {
  const opened = await open()
  const error = new ObjectStoreError('the object store ignores If-Match', 'denied')
  opened.fixture.objects.probe = () => Promise.reject(error)
  await using fixture = await opened.fixture.restart()
  const errors = fixture.logger.lines.filter(({ level }) => level === 'error')
  assert.deepEqual(
    errors.map(({ fields }) => fields['error']),
    [error],
  )
})

test('a broker without an object store rejects records for a diskless topic with an explanatory error', async () => {
  const opened = await open()
  await produce(opened, ['a'])
  await opened.fixture[Symbol.asyncDispose]()
  const { disk, time, content, network } = opened.fixture
  await using fixture = await BrokerFixture.start({ disk, time, content, network })
  const client = await fixture.connect({ allowsDelay: true })
  const { errorCode, errorMessage } = await fixture.time.until(produceOne(client, batchOf()))
  assert.equal(errorName(errorCode), 'KAFKA_STORAGE_ERROR')
  assert.match(errorMessage!, /remote\.log\.storage\.system\.enable=true/)
  assert.ok(fixture.logger.lines.some(({ message }) => message.includes(errorMessage!)))
})

test('a topic cannot be switched to or from diskless after it is created', async () => {
  for (const [first, other] of [
    ['true', 'false'],
    ['false', 'true'],
  ] as const) {
    await using opened = await open({ 'diskless.enable': first })
    const { client, fixture } = opened
    const rejection =
      /^diskless\.enable cannot be changed after topic creation: create another topic, and copy the records$/
    assert.match(await fixture.time.until(alterTopic(client, { 'diskless.enable': other })), rejection)
    const removed = await fixture.time.until(alterTopic(client, { 'diskless.enable': null }))
    if (first === 'true') assert.match(removed, rejection)
    else assert.equal(removed, '')
    await produce(opened, ['a'])
    assert.equal((await fixture.objects.list('diskless/')).length, first === 'true' ? 1 : 0)
  }
})

test('a diskless topic without its own cleanup.policy stays diskless when log.cleanup.policy is compact', async () => {
  await using opened = await open()
  await produce(opened, ['first'])
  assert.equal(await opened.fixture.time.until(alterBrokers(opened.client, { 'log.cleanup.policy': 'compact' })), '')
  await produce(opened, ['second'])
  assert.deepEqual(await readAll(opened), ['first', 'second'])
})
