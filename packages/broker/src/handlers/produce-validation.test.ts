/**
 * Tests `produce.validation=checksum`: which topics may have it, what it accepts, and how the broker reads the batches
 * of a faulty producer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import {
  batchesIn,
  batchLastOffset,
  batchRecordCount,
  headerToRewrite,
  type NewBatchHeader,
  readRecords,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { BATCH_FAULTS, FAULTY_COUNT, faultyBatch, isReadable } from '@ottla/protocol/testing/faulty-batches.ts'
import { BrokerFixture, batchOf, fetchOne, NOW_MS, produceError, type Settings } from '../testing/broker-fixture.ts'
import { isCaughtUp, LinkedClusters } from '../testing/linked-clusters.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { REJECT, ShareFixture } from '../testing/share-fixture.ts'
import { alterBrokers, alterTopic, TIERED_BROKER } from '../testing/tiered-broker.ts'

const CHECKSUM = { 'produce.validation': 'checksum' }
const MAX_TIMESTAMP = -3
const garbage = () => faultyBatch('bytes that cannot be decompressed', { timestampMs: NOW_MS })

/** The topic settings for which the broker reads records, and their broker defaults. */
const CONFLICTS: readonly (readonly [name: string, value: string, brokerName?: string])[] = [
  ['cleanup.policy', 'compact,delete', 'log.cleanup.policy'],
  ['compression.type', 'lz4', 'compression.type'],
  ['max.decompressed.message.bytes', '1000', 'max.decompressed.message.bytes'],
  ['message.timestamp.before.max.ms', '1000', 'log.message.timestamp.before.max.ms'],
  ['share.delivery.delay.ms', '1'],
  ['confluent.key.schema.validation', 'true'],
  ['confluent.value.schema.validation', 'true'],
]

async function start(configs: Settings = CHECKSUM, settings: Settings = {}) {
  const fixture = await BrokerFixture.start({ settings: { 'connections.max.idle.ms': '-1', ...settings } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { configs })
  return { fixture, client, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

test('a setting that needs the records is rejected in either order, also as a broker default', async () => {
  await using broker = await start()
  const { client } = broker
  for (const [name, value, brokerName] of CONFLICTS) {
    const conflict = `produce.validation=checksum is not possible with ${name}=${value}, for which the broker must read each record`
    assert.equal(await alterTopic(client, { [name]: value }), conflict)
    assert.equal(await alterTopic(client, { [name]: value, 'produce.validation': null }), '')
    assert.equal(await alterTopic(client, CHECKSUM), conflict)
    assert.equal(await alterTopic(client, { ...CHECKSUM, [name]: null }), '')
    if (brokerName === undefined) continue
    assert.equal(
      await alterBrokers(client, { [brokerName]: value }),
      `Cannot change the default for the topic "t": ${conflict}`,
    )
    assert.equal(await alterTopic(client, { 'produce.validation': 'full' }), '')
    assert.equal(await alterBrokers(client, { [brokerName]: value }), '')
    assert.equal(await alterTopic(client, CHECKSUM), conflict)
    assert.equal(await alterBrokers(client, { [brokerName]: null }), '')
    assert.equal(await alterTopic(client, CHECKSUM), '')
  }
  const ignoresTimestamps = { 'message.timestamp.type': 'LogAppendTime', 'message.timestamp.before.max.ms': '1' }
  assert.equal(await alterTopic(client, ignoresTimestamps), '')
  assert.equal(await produceError(client, garbage()), 'NONE')
})

test('a broker whose own file conflicts with the setting validates every record, and other defaults can still change', async () => {
  const { fixture } = await start()
  await fixture[Symbol.asyncDispose]()
  const { disk, time, content } = fixture
  await using restarted = await BrokerFixture.start({ disk, time, content, settings: { 'compression.type': 'gzip' } })
  const client = await restarted.connect()
  assert.equal(await produceError(client, garbage()), 'INVALID_RECORD')
  assert.equal(await alterBrokers(client, { 'log.retention.ms': '5000' }), '')
})

test('a batch is not decompressed, unless its header is unusual', async () => {
  await using broker = await start()
  const { client } = broker
  const changed = (fields: Partial<NewBatchHeader>): Buffer => {
    const batch = garbage()
    writeBatchHeader(batch, 0, { ...headerToRewrite(batch, 0), ...fields })
    return batch
  }
  const counted = (recordCount: number) => changed({ recordCount, lastOffsetDelta: recordCount - 1 })
  // biome-ignore format: a table
  const rows: [name: string, batch: Buffer, error: string][] = [
    ['garbage', garbage(), 'NONE'],
    ['a wrong checksum', garbage().fill(0, 70, 71), 'CORRUPT_MESSAGE'],
    ['a count that differs from the offsets', changed({ recordCount: 2 }), 'INVALID_RECORD'],
    ['one offset for each byte', counted(100), 'NONE'],
    ['more offsets than bytes', counted(101), 'INVALID_RECORD'],
    ['no compression', changed({ attributes: 0 }), 'INVALID_RECORD'],
    ['an unknown codec', changed({ attributes: 7 }), 'INVALID_RECORD'],
    ...[0x08, 0x20, 0x40, 0x100].map((flag): [string, Buffer, string] => [`the flag ${flag}`, changed({ attributes: 3 | flag }), 'INVALID_RECORD']),
    ['the latest allowed timestamp', changed({ maxTimestampMs: NOW_MS + 3_600_000 }), 'NONE'],
    ['a later timestamp', changed({ maxTimestampMs: NOW_MS + 3_600_001 }), 'INVALID_RECORD'],
    ['no largest timestamp', changed({ maxTimestampMs: -1 }), 'INVALID_RECORD'],
    ['no timestamps', changed({ baseTimestampMs: -1, maxTimestampMs: -1 }), 'INVALID_RECORD'],
    ['valid records in the future', batchOf({ codec: 'lz4', records: [{ timestampMs: NOW_MS + 3_600_001 }] }), 'INVALID_TIMESTAMP'],
    ['valid records without timestamps', batchOf({ codec: 'lz4', records: [{ timestampMs: -1 }] }), 'NONE'],
  ]
  for (const [name, batch, error] of rows) assert.equal(await produceError(client, batch), error, name)
  assert.equal(await alterTopic(client, { 'produce.validation': null }), '')
  assert.equal(await produceError(client, garbage()), 'INVALID_RECORD')
})

/** One batch for each fault, a second apart, and a valid one at the end. */
function batches(): Buffer[] {
  const faulty = BATCH_FAULTS.map((fault, at) => faultyBatch(fault, { timestampMs: NOW_MS + at * 1000 }))
  return [...faulty, batchOf({ records: [{ timestampMs: NOW_MS + 60_000 }] })]
}

async function produceAll(fixture: BrokerFixture, all: readonly Buffer[]): Promise<RawClient> {
  const client = await fixture.connect({ allowsDelay: true })
  for (const batch of all) assert.equal(await fixture.time.until(produceError(client, batch)), 'NONE')
  return client
}

async function fetchAll({ time }: BrokerFixture, client: RawClient): Promise<Buffer[]> {
  const fetched: Buffer[] = []
  for (let offset = 0; ;) {
    const { records, highWatermark } = await time.until(fetchOne(client, { offset, maxWaitMs: 1000 }))
    fetched.push(...batchesIn(records!))
    offset = batchLastOffset(fetched.at(-1)!, 0) + 1
    if (offset >= highWatermark) return fetched
  }
}

async function lookUp({ time }: BrokerFixture, client: RawClient, timestamp: number): Promise<string> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp }] }]
  const response = await time.until(client.request(ListOffsets, 9, { replicaId: -1, isolationLevel: 0, topics }))
  const found = response.topics[0]!.partitions[0]!
  return `${errorName(found.errorCode)} ${found.offset} ${found.timestamp - NOW_MS}`
}

const TIERED = {
  'remote.storage.enable': 'true',
  'retention.time.basis': 'timestamp',
  'segment.ms': '2000',
  'local.retention.bytes': '1',
}
const KINDS = { local: {}, tiered: TIERED, diskless: { 'remote.storage.enable': 'true', 'diskless.enable': 'true' } }

for (const [kind, configs] of Object.entries(KINDS)) {
  test(`a ${kind} topic serves faulty batches unchanged, and finds them by the timestamps of their headers`, async () => {
    const { fixture: first } = await start({ ...CHECKSUM, ...configs }, TIERED_BROKER)
    await produceAll(first, batches())
    if (kind === 'tiered') await first.time.run(80_000)
    await using fixture = await first.restart()
    const client = await fixture.connect({ allowsDelay: true })
    const { log } = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
    assert.equal(log.logStartOffset > 0, kind === 'tiered')
    const checked = (batch: Buffer) => batch.toString('hex', 16)
    assert.deepEqual((await fetchAll(fixture, client)).map(checked), batches().map(checked))
    for (const [at, fault] of BATCH_FAULTS.entries()) {
      assert.equal(await lookUp(fixture, client, NOW_MS + at * 1000), `NONE ${at * FAULTY_COUNT} ${at * 1000}`, fault)
    }
    const end = BATCH_FAULTS.length * FAULTY_COUNT
    assert.equal(await lookUp(fixture, client, MAX_TIMESTAMP), `NONE ${end} 60000`)
    await produceAll(fixture, [faultyBatch('too few records', { timestampMs: NOW_MS + 70_000 })])
    assert.equal(await lookUp(fixture, client, MAX_TIMESTAMP), `NONE ${end + 1} 70000`)
  })
}

test('compaction that is enabled later retains the unreadable batches, reports them, and compacts all others', async () => {
  await using broker = await start({ ...CHECKSUM, 'segment.ms': '100000' })
  const { fixture } = broker
  const valued = (value: string, afterMs = 0) => batchOf({ records: [{ value, timestampMs: NOW_MS + afterMs }] })
  const client = await produceAll(fixture, [valued('old'), ...batches(), valued('new')])
  assert.equal(await alterTopic(broker.client, { 'produce.validation': null, 'cleanup.policy': 'compact' }), '')
  await produceAll(fixture, [valued('active', 200_000)])
  await fixture.time.run(60_000)
  const fetched = (await fetchAll(fixture, client)).filter((batch) => batchRecordCount(batch, 0) > 0)
  const unreadable = batches().filter((_, at) => at < BATCH_FAULTS.length && !isReadable(BATCH_FAULTS[at]!))
  const checked = (batch: Buffer) => batch.toString('hex', 16)
  assert.deepEqual(fetched.slice(0, -2).map(checked), unreadable.map(checked))
  assert.deepEqual(
    fetched.slice(-2).map((batch) => String(readRecords(batch)[0]!.value)),
    ['new', 'active'],
  )
  assert.match(
    JSON.stringify(fixture.logger.lines),
    new RegExp(`cleaner.batches-unreadable[^}]*"batches":${unreadable.length}`),
  )
})

test('a link mirrors faulty batches', async () => {
  await using clusters = await LinkedClusters.start()
  const { source, own } = clusters
  await source.createTopic(await source.connect(), 't', { configs: CHECKSUM })
  await produceAll(source, batches())
  await clusters.link('t')
  await clusters.reach(isCaughtUp(BATCH_FAULTS.length * FAULTY_COUNT + 1))
  assert.equal(await clusters.bytesOf(own, 't'), await clusters.bytesOf(source, 't'))
})

for (const fault of BATCH_FAULTS.filter((each) => !isReadable(each))) {
  test(`a share group delivers the offsets of a batch with ${fault} at once, and writes their dead letters`, async (t) => {
    const fixture = await ShareFixture.open({
      group: {
        'share.auto.offset.reset': 'earliest',
        'errors.deadletterqueue.topic.name': 'dlq.t',
        'errors.deadletterqueue.copy.record.enable': 'true',
      },
    })
    await fixture.addLetters({ 'errors.deadletterqueue.group.enable': 'true' })
    const { partition } = fixture.source
    const excerpts = t.mock.method(partition.log.decoder, 'recordsFrom')
    const buffer = faultyBatch(fault, { timestampMs: NOW_MS })
    const inspection = { kind: 'inspected', rewritten: null, maxTimestamp: NOW_MS } as const
    partition.append({ buffer, at: 0, end: buffer.length, acks: 0, timeoutMs: 0, inspection })
    await fixture.produce({ count: 1 })
    const consumer = fixture.consumer('a')
    assert.deepEqual((await consumer.fetch({ maxRecords: FAULTY_COUNT })).acquired, ['0-2 x1'])
    assert.deepEqual((await consumer.fetch({}, [[0, 2, REJECT]])).acquired, ['3-3 x1'])
    await fixture.time.run(1000)
    assert.deepEqual([fixture.letters!.partition.logEndOffset, excerpts.mock.callCount()], [FAULTY_COUNT, 1])
  })
}
