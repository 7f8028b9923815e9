/** Tests tiered storage from a client's point of view, on a whole broker with an in-memory object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { ObjectStoreError } from '@ottla/base/objects'
import { errorName, ZERO_UUID } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { DescribeRemoteLogs } from '@ottla/protocol/apis/10002-describe-remote-logs.ts'
import { batchBaseOffset, batchLastOffset, nextBatchAt } from '@ottla/protocol/records'
import { remoteMetrics } from '../metrics/remote-metrics.ts'
import { BrokerFixture, batchOf, fetchOne, NOW_MS, produceOne, type Settings } from '../testing/broker-fixture.ts'
import { httpGet } from '../testing/http-get.ts'
import type { RawClient } from '../testing/raw-client.ts'
import {
  alterBrokers,
  alterTopic,
  openTieredBroker,
  TIERED_BROKER,
  type TieredBroker,
  untilSegmentIsRemoved,
} from '../testing/tiered-broker.ts'

const TIERED: Settings = { 'internal.segment.bytes': '1000', 'local.retention.bytes': '1' }

function open(configs: Settings = {}, settings: Settings = {}): Promise<TieredBroker> {
  return openTieredBroker({ configs: { ...TIERED, ...configs }, settings })
}

/** Produces records that each fill more than half of a segment. */
async function produce(client: RawClient, count: number): Promise<void> {
  for (let index = 0; index < count; index++) {
    const reply = await produceOne(client, batchOf({ records: [{ value: `${index}`.padEnd(600, '.') }] }))
    assert.equal(reply.errorCode, 0)
  }
}

async function offsets(client: RawClient): Promise<Record<string, number>> {
  const found: Record<string, number> = {}
  for (const timestamp of [-1, -2, -3, -4, -5, -6]) {
    const partitions = [{ partitionIndex: 0, timestamp, currentLeaderEpoch: -1 }]
    const topics = [{ name: 't', partitions }]
    const reply = await client.request(ListOffsets, 11, { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 1000 })
    const [one] = reply.topics[0]!.partitions
    found[timestamp] = one!.errorCode === 0 ? one!.offset : -100 - one!.errorCode
  }
  return found
}

async function readAll(client: RawClient, from = 0): Promise<number[]> {
  const read: number[] = []
  for (let offset = from; ;) {
    const reply = await fetchOne(client, { offset })
    assert.equal(errorName(reply.errorCode), 'NONE')
    const { records } = reply
    if (records === null || records.length === 0) return read
    for (let at = 0; at < records.length; at = nextBatchAt(records, at)) {
      read.push(batchBaseOffset(records, at))
      offset = batchLastOffset(records, at) + 1
    }
  }
}

test('closed segments are uploaded, deleted locally, and read from the object store', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(20_000)
  assert.deepEqual(await offsets(client), { '-1': 6, '-2': 0, '-3': 0, '-4': 5, '-5': 4, '-6': 5 })
  assert.deepEqual(await readAll(client), [0, 1, 2, 3, 4, 5])
  assert.equal((await segments(fixture)).length, 5)
  const metricsText = remoteMetrics(fixture.broker.partitions())
  assert.match(metricsText, /^ottla_remote_log_segments\{topic="t"\} 5$/m)
  assert.match(metricsText, /^ottla_remote_requests_total\{topic="t",operation="copy"\} 5$/m)
  assert.match(metricsText, /^ottla_remote_copy_lag_segments\{topic="t"\} 0$/m)
})

test('a broker reports a partition’s remote size, and the error that blocks further uploads', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  await fixture.createTopic(client, 'plain')
  await produce(client, 6)
  const describeRemote = async (topic = 't') => (await client.request(DescribeRemoteLogs, 0, { topic })).partitions[0]!
  for (const other of ['plain', 'missing']) assert.equal(await describeRemote(other), undefined)
  await fixture.time.run(20_000)
  const copied = await describeRemote()
  assert.deepEqual([copied.partition, copied.waitingBytes, copied.error], [0, 0, null])
  assert.ok(copied.remoteBytes > 3000 && copied.localBytes < 1000, JSON.stringify(copied))
  const put = fixture.objects.put
  fixture.objects.put = async () => {
    throw new ObjectStoreError('There is no room', 'full')
  }
  await produce(client, 3)
  await fixture.time.run(5000)
  const waiting = await describeRemote()
  assert.deepEqual([waiting.remoteBytes, waiting.error], [copied.remoteBytes, 'There is no room'])
  assert.ok(waiting.waitingBytes > 1500)
  fixture.objects.put = put
  await fixture.time.run(5000)
  const { waitingBytes, error } = await describeRemote()
  assert.deepEqual([waitingBytes, error], [0, null])
})

async function segments({ objects }: BrokerFixture): Promise<string[]> {
  const keys = (await objects.list('')).map(({ key }) => key)
  return keys.filter((key) => key.endsWith('.segment')).map((key) => key.slice(key.lastIndexOf('/') + 1))
}

async function deleteRecords(
  { fixture, client }: { fixture: BrokerFixture; client: RawClient },
  offset: number,
): Promise<number> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset }] }]
  const reply = await fixture.time.until(client.request(DeleteRecords, 2, { topics, timeoutMs: 1000 }))
  const [one] = reply.topics[0]!.partitions
  assert.equal(one!.errorCode, 0)
  return one!.lowWatermark
}

test('a tiered partition keeps its log start offset and resumes uploads after a restart', async () => {
  const opened = await open()
  await produce(opened.client, 4)
  await opened.fixture.time.run(10_000)
  await using again = await opened.fixture.restart()
  const client = await again.connect()
  assert.deepEqual(await readAll(client), [0, 1, 2, 3])
  await produce(client, 2)
  await again.time.run(10_000)
  assert.deepEqual(await offsets(client), { '-1': 6, '-2': 0, '-3': 0, '-4': 5, '-5': 4, '-6': 5 })
  assert.deepEqual(await readAll(client, 2), [2, 3, 4, 5])
})

test('deleted records are removed from the object store, and do not reappear after a restart', async () => {
  const opened = await open()
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(10_000)
  assert.equal(await deleteRecords(opened, 3), 3)
  assert.equal(errorName((await fetchOne(client, { offset: 2 })).errorCode), 'OFFSET_OUT_OF_RANGE')
  await fixture.time.run(5000)
  assert.deepEqual(
    (await segments(fixture)).map((name) => Number(name.slice(0, 20))),
    [3, 4],
  )
  await using again = await fixture.restart()
  assert.deepEqual(await readAll(await again.connect(), 3), [3, 4, 5])
  assert.equal((await offsets(await again.connect()))['-2'], 3)
})

test('retention.ms deletes both local and remote segments, until the partition is empty', async () => {
  await using opened = await open({ 'retention.ms': '100000' })
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(10_000)
  assert.equal((await segments(fixture)).length, 5)
  await fixture.time.run(100_000)
  assert.deepEqual(await offsets(client), { '-1': 6, '-2': 6, '-3': -1, '-4': 6, '-5': -1, '-6': 6 })
  assert.deepEqual(await segments(fixture), [])
})

test('retention.bytes applies to the combined size of local and remote segments', async () => {
  await using opened = await open({ 'retention.bytes': '2500' })
  const { fixture, client } = opened
  await produce(client, 8)
  await fixture.time.run(10_000)
  assert.deepEqual(await readAll(client, (await offsets(client))['-2']), [4, 5, 6, 7])
  assert.equal((await segments(fixture)).length, 3)
})

test('the records of an idle partition are deleted from the local disk after local.retention.ms', async () => {
  await using opened = await open({ 'local.retention.bytes': '-2', 'local.retention.ms': '5000' })
  const { fixture, client } = opened
  await produce(client, 3)
  await fixture.time.run(15_000)
  assert.deepEqual(await offsets(client), { '-1': 3, '-2': 0, '-3': 0, '-4': 3, '-5': 2, '-6': 3 })
  assert.deepEqual(await readAll(client), [0, 1, 2])
})

test('an empty cleanup.policy retains all records in the object store', async () => {
  await using opened = await open({ 'cleanup.policy': '', 'retention.ms': '1000', 'local.retention.ms': '1000' })
  const { fixture, client } = opened
  await produce(client, 3)
  await fixture.time.run(100_000)
  assert.deepEqual(await readAll(client), [0, 1, 2])
})

test('a broker restarted without an object store neither loses remote records nor reports them as deleted', async () => {
  const opened = await open()
  await produce(opened.client, 4)
  await opened.fixture.time.run(10_000)
  await opened.fixture[Symbol.asyncDispose]()
  const { disk, time, content, network, objects } = opened.fixture
  const same = { disk, time, content, network, objects }
  const without = await BrokerFixture.start({ ...same, settings: { 'log.retention.check.interval.ms': '1000' } })
  const client = await without.connect()
  assert.equal(errorName((await fetchOne(client, { offset: 1 })).errorCode), 'REPLICA_NOT_AVAILABLE')
  assert.equal((await offsets(client))['-2'], 0)
  await without.time.run(10_000)
  await without[Symbol.asyncDispose]()
  await using again = await BrokerFixture.start({ ...same, settings: TIERED_BROKER })
  assert.deepEqual(await readAll(await again.connect()), [0, 1, 2, 3])
})

test('a broker with neither an object store nor a checkpoint of the start offset does not report its local start offset', async () => {
  const opened = await open()
  await produce(opened.client, 4)
  await opened.fixture.time.run(10_000)
  const { directory } = [...opened.fixture.broker.partitions()].find(({ topicName }) => topicName === 't')!.log
  await opened.fixture[Symbol.asyncDispose]()
  const { disk, time, content, network, objects } = opened.fixture
  const same = { disk, time, content, network, objects }
  disk.remove(directory.replace(/t-0$/, 'remote-start-offset-checkpoint'))
  const without = await BrokerFixture.start({ ...same, settings: { 'log.retention.check.interval.ms': '1000' } })
  await time.run(60_000)
  assert.equal(errorName((await fetchOne(await without.connect())).errorCode), 'NOT_LEADER_OR_FOLLOWER')
  assert.ok(without.logger.lines.some(({ fields }) => fields?.['event'] === 'retention.object-store-missing'))
  await without[Symbol.asyncDispose]()
  await using again = await BrokerFixture.start({ ...same, settings: TIERED_BROKER })
  await time.run(10_000)
  assert.deepEqual(await readAll(await again.connect()), [0, 1, 2, 3])
})

test('disabling tiered storage deletes records that exist only remotely, and re-enabling tiered storage deletes nothing', async () => {
  await using opened = await open({ 'local.retention.bytes': '1500' })
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(10_000)
  const local = (await offsets(client))['-4']!
  assert.ok(local > 0 && local < 5)
  assert.match(await alterTopic(client, { 'remote.storage.enable': 'false' }), /without deleting remote data/)
  assert.equal(
    await alterTopic(client, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }),
    '',
  )
  await fixture.time.run(10_000)
  assert.deepEqual(await segments(fixture), [])
  const { '-2': start, '-5': copied } = await offsets(client)
  assert.deepEqual([start, copied], [local, -1])
  assert.equal(await alterTopic(client, { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' }), '')
  await fixture.time.run(10_000)
  assert.deepEqual(await readAll(client, local), [0, 1, 2, 3, 4, 5].slice(local))
  assert.equal((await offsets(client))['-4'], 5)
})

test('with remote.log.copy.disable, remote segments stay readable and no more are uploaded', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  await produce(client, 4)
  await fixture.time.run(10_000)
  assert.equal(await alterTopic(client, { 'remote.log.copy.disable': 'true', 'local.retention.bytes': null }), '')
  await produce(client, 4)
  await fixture.time.run(10_000)
  assert.deepEqual(await offsets(client), { '-1': 8, '-2': 0, '-3': 0, '-4': 3, '-5': 2, '-6': 3 })
  assert.deepEqual(await readAll(client), [0, 1, 2, 3, 4, 5, 6, 7])
})

test('deleting a tiered topic deletes its objects from the object store', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  await produce(client, 4)
  await fixture.time.run(10_000)
  const topics = [{ name: 't', topicId: ZERO_UUID }]
  assert.equal((await client.request(DeleteTopics, 6, { topics, timeoutMs: 1000 })).responses[0]!.errorCode, 0)
  await fixture.time.run(10_000)
  const folders = (await fixture.objects.list('')).map(({ key }) => key.split('/')[0])
  assert.deepEqual(folders, ['leases'])
})

test('timestamp lookups find records in both local and remote segments', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  for (let index = 0; index < 6; index++) {
    const record = { value: 'x'.repeat(300), timestampMs: NOW_MS + index * 10 }
    await produceOne(client, batchOf({ records: [record, { ...record, timestampMs: record.timestampMs + 5 }] }))
  }
  await fixture.time.run(10_000)
  const find = async (timestampMs: number): Promise<number> => {
    const partitions = [{ partitionIndex: 0, timestamp: timestampMs, currentLeaderEpoch: -1 }]
    const topics = [{ name: 't', partitions }]
    const reply = await client.request(ListOffsets, 11, { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 1000 })
    return reply.topics[0]!.partitions[0]!.offset
  }
  const found: number[] = []
  for (const afterMs of [-5, 0, 1, 5, 6, 34, 55, 56]) found.push(await find(NOW_MS + afterMs))
  assert.deepEqual(found, [0, 0, 1, 1, 2, 7, 11, -1])
})

test('a read_committed fetch lists aborted transactions whose marker is in a later segment', async () => {
  await using opened = await open()
  const { fixture, client } = opened
  const partition = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
  const fields = { producerId: 7, producerEpoch: 0, transactional: true }
  const append = (records: Buffer) =>
    partition.append({ buffer: records, at: 0, end: records.length, acks: 1, timeoutMs: 1000, guard: 'none needed' })
  const value = 'x'.repeat(600)
  assert.equal(append(batchOf({ ...fields, baseSequence: 0, records: [{ value }] })).kind, 'appended')
  await produce(client, 3)
  await fixture.time.run(10_000)
  assert.equal((await offsets(client))['-5'], -1, 'an open transaction blocks the upload')
  const marker = { producerId: 7, epoch: 0, coordinatorEpoch: 0, outcome: 'abort', version: 1 } as const
  assert.equal(partition.transactions.end(marker, 'internal').kind, 'appended')
  await produce(client, 3)
  await fixture.time.run(10_000)
  assert.ok((await offsets(client))['-4']! > 3)
  const first = await fetchOne(client, { offset: 0, isolationLevel: 1 })
  assert.deepEqual(first.abortedTransactions, [{ producerId: 7, firstOffset: 0 }])
  const second = await fetchOne(client, { offset: 1, isolationLevel: 1 })
  assert.equal(batchBaseOffset(second.records!, 0), 1)
})

test('returns the end offset of a leader epoch whose records are only in the object store', async () => {
  const opened = await open()
  await produce(opened.client, 3)
  await using again = await opened.fixture.restart()
  const client = await again.connect()
  await produce(client, 4)
  await again.time.run(10_000)
  assert.ok((await offsets(client))['-4']! > 3)
  const partitions = [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 }]
  const { topics } = await client.request(OffsetForLeaderEpoch, 4, {
    replicaId: -1,
    topics: [{ topic: 't', partitions }],
  })
  const [{ leaderEpoch, endOffset } = {}] = topics[0]!.partitions
  assert.deepEqual([leaderEpoch, endOffset], [0, 3])
})

test('uploads stay within the copy quota on average, and the quota can be raised at runtime', async () => {
  const quota = 'remote.log.manager.copy.max.bytes.per.second'
  await using opened = await open({}, { [quota]: '100' })
  const { fixture, client } = opened
  await produce(client, 11)
  await fixture.time.run(20_000)
  const copied = (await offsets(client))['-6']!
  assert.ok(copied >= 2 && copied <= 4, `${copied} segments of 700 bytes in 20 s`)
  const configs = [{ name: quota, configOperation: 0, value: '100000' }]
  const resources = [{ resourceType: 4, resourceName: '', configs }]
  const { responses } = await client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  assert.equal(responses[0]!.errorCode, 0)
  await fixture.time.run(10_000)
  assert.equal((await offsets(client))['-6'], 10)
})

test('a partition with a backlog does not use up the copy quota of other partitions', async () => {
  const settings = {
    'remote.log.manager.copy.max.bytes.per.second': '100',
    'remote.log.manager.copier.thread.pool.size': '1',
  }
  await using opened = await open({}, settings)
  const { fixture, client } = opened
  await fixture.createTopic(client, 'u', { configs: { ...TIERED, 'remote.storage.enable': 'true' } })
  const batch = batchOf({ records: [{ value: '.'.repeat(600) }] })
  for (const topic of ['t', 'u']) for (let count = 0; count < 10; count++) await produceOne(client, batch, { topic })
  await fixture.time.run(25_000)
  const localStarts = Array.from(fixture.broker.partitions(), ({ log }) => log.logStartOffset)
  assert.deepEqual(localStarts, [2, 2])
})

test('a closed segment is uploaded once it is older than remote.copy.lag.ms', async () => {
  const lag = { 'remote.copy.lag.ms': '60000', 'remote.copy.lag.bytes': '100000', 'local.retention.bytes': '200000' }
  await using opened = await open(lag)
  const { fixture, client } = opened
  await produce(client, 3)
  await fixture.time.run(50_000)
  assert.equal((await offsets(client))['-5'], -1)
  await fixture.time.run(15_000)
  assert.equal((await offsets(client))['-5'], 1)
})

test('a future timestamp does not block uploads under remote.copy.lag.ms', async () => {
  const lag = { 'remote.copy.lag.ms': '60000', 'remote.copy.lag.bytes': '100000', 'local.retention.bytes': '200000' }
  await using opened = await open(lag)
  const { fixture, client } = opened
  const timestampMs = NOW_MS + 3_600_000
  await produceOne(client, batchOf({ records: [{ value: 'x'.repeat(600), timestampMs }] }))
  await produce(client, 2)
  await fixture.time.run(50_000)
  assert.equal((await offsets(client))['-5'], -1)
  await fixture.time.run(15_000)
  assert.equal((await offsets(client))['-5'], 1)
})

test('a broker restarted without an object store applies retention.bytes to tiered topics locally, and logs the missing store', async () => {
  const opened = await open({ 'retention.bytes': '3500' })
  await produce(opened.client, 4)
  await opened.fixture.time.run(10_000)
  await opened.fixture[Symbol.asyncDispose]()
  const { disk, time, content, network, objects } = opened.fixture
  const same = { disk, time, content, network, objects }
  const without = await BrokerFixture.start({ ...same, settings: { 'log.retention.check.interval.ms': '1000' } })
  const client = await without.connect()
  await produce(client, 2)
  await without.time.run(60_000)
  assert.deepEqual(await offsets(client), { '-1': 6, '-2': 0, '-3': -109, '-4': 3, '-5': -1, '-6': -1 })
  await produce(client, 6)
  await without.time.run(10_000)
  assert.equal((await offsets(client))['-2'], 6)
  assert.deepEqual(await readAll(client, 6), [6, 7, 8, 9, 10, 11])
  const logged = without.logger.lines.filter(({ message }) =>
    message.startsWith('This broker hosts partitions of tiered topics'),
  )
  assert.deepEqual(
    logged.map(({ fields }) => fields),
    [{ event: 'retention.object-store-missing', partitions: 1, topic: 't' }],
  )
  await without[Symbol.asyncDispose]()
  await using again = await BrokerFixture.start({ ...same, settings: TIERED_BROKER })
  await again.time.run(10_000)
  assert.deepEqual(await readAll(await again.connect(), 6), [6, 7, 8, 9, 10, 11])
  assert.deepEqual(
    (await segments(again)).map((name) => Number(name.slice(0, 20))),
    [6, 7, 8, 9, 10],
  )
})

test('local.retention.ms is measured from the segment roll time if records have future timestamps', async () => {
  await using opened = await open({
    'retention.time.basis': 'timestamp',
    'local.retention.bytes': '-2',
    'local.retention.ms': '20000',
  })
  const { fixture, client } = opened
  const timestampMs = NOW_MS + 1_800_000
  for (let index = 0; index < 3; index++) {
    await produceOne(client, batchOf({ records: [{ value: 'x'.repeat(600), timestampMs }] }))
  }
  await fixture.time.run(15_000)
  assert.equal((await offsets(client))['-4'], 0)
  await fixture.time.run(15_000)
  const { '-2': start, '-4': local, '-5': copied } = await offsets(client)
  assert.deepEqual([start, local, copied], [0, 2, 1])
  assert.deepEqual(await readAll(client), [0, 1, 2])
})

test('disabling and enabling tiering during an object store outage loses no records that should be retained', async () => {
  await using opened = await open({ 'local.retention.bytes': '1500' })
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(10_000)
  const local = (await offsets(client))['-4']!
  const { get, put, list, delete: remove } = fixture.objects
  const fail = async (): Promise<never> => {
    throw new ObjectStoreError('The store is down', 'unavailable')
  }
  Object.assign(fixture.objects, { get: fail, put: fail, list: fail, delete: fail })
  assert.equal(
    await alterTopic(client, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }),
    '',
  )
  await produce(client, 2)
  await fixture.time.run(5000)
  assert.equal((await offsets(client))['-2'], local)
  assert.equal(await alterTopic(client, { 'remote.storage.enable': 'true', 'remote.log.delete.on.disable': null }), '')
  await produce(client, 2)
  await fixture.time.run(5000)
  assert.deepEqual(await readAll(client, local), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].slice(local))
  Object.assign(fixture.objects, { get, put, list, delete: remove })
  await fixture.time.run(60_000)
  const { '-2': start, '-6': copied } = await offsets(client)
  assert.deepEqual([start, copied], [local, 9])
  assert.deepEqual(await readAll(client, local), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].slice(local))
  assert.deepEqual(
    (await segments(fixture)).map((name) => Number(name.slice(0, 20))),
    [0, 1, 2, 3, 4, 5, 6, 7, 8].slice(local),
  )
  await using again = await fixture.restart()
  assert.deepEqual(await readAll(await again.connect(), local), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].slice(local))
})

test('a tiered topic without its own cleanup.policy loses no records when log.cleanup.policy is compact', async () => {
  await using opened = await open({ 'retention.ms': '20000' }, { 'log.cleaner.backoff.ms': '1000' })
  const { fixture, client } = opened
  await produce(client, 6)
  await fixture.time.run(10_000)
  assert.equal(await alterBrokers(client, { 'log.cleanup.policy': 'compact' }), '')
  await produce(client, 2)
  await fixture.time.run(60_000)
  assert.deepEqual(await readAll(client), [0, 1, 2, 3, 4, 5, 6, 7])
  assert.equal(await alterTopic(client, { 'cleanup.policy': 'delete', 'retention.ms': '-1' }), '')
  await fixture.time.run(10_000)
  assert.deepEqual(await readAll(client), [0, 1, 2, 3, 4, 5, 6, 7])
})

test('if tiering is enabled while retention deletes the oldest segment, uploads start after that segment', async () => {
  await using opened = await open({ 'remote.storage.enable': 'false', 'retention.bytes': '2000' })
  const { fixture, client } = opened
  const { disk } = fixture
  const { syncNames } = disk
  const synced = deferred<void>()
  const isHeld = deferred<void>()
  await produce(client, 6)
  disk.syncNames = async (path) => {
    if (path.endsWith('/t-0')) {
      isHeld.resolve()
      await synced.promise
    }
    return syncNames.call(disk, path)
  }
  await fixture.time.until(isHeld.promise)
  assert.equal(await alterTopic(client, { 'remote.storage.enable': 'true', 'retention.bytes': '-1' }), '')
  synced.resolve()
  await fixture.time.run(10_000)
  const { '-2': start, '-5': copied } = await offsets(client)
  assert.deepEqual([start, copied], [1, 4])
  assert.deepEqual(await readAll(client, start), [1, 2, 3, 4, 5])
})

test('an upload that was in flight when tiering was disabled is ignored after tiering is re-enabled', async () => {
  await using opened = await open({ 'local.retention.bytes': '-2' })
  const { fixture, client } = opened
  await produce(client, 5)
  await fixture.time.run(3000)
  const put = fixture.objects.put.bind(fixture.objects)
  fixture.objects.put = async (key, source, options) => {
    if (key.endsWith('.segment')) await fixture.time.sleep(6000)
    return await put(key, source, options)
  }
  await produce(client, 1)
  await fixture.time.run(2000)
  await alterTopic(client, { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
  await fixture.time.run(10_000)
  assert.deepEqual(await segments(fixture), [])
  fixture.objects.put = put
  await alterTopic(client, { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' })
  await fixture.time.run(10_000)
  assert.equal((await offsets(client))['-4'], 5)
  assert.deepEqual(await readAll(client), [0, 1, 2, 3, 4, 5])
})

for (const [name, timestamp] of [
  ['a timestamp', NOW_MS],
  ['the largest timestamp', -3],
] as const) {
  test(`a search for ${name} finds a record whose local segment is being deleted`, async () => {
    await using opened = await open()
    const { fixture } = opened
    await produce(opened.client, 3)
    const client = await fixture.connect({ allowsDelay: true })
    await untilSegmentIsRemoved(fixture)
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp, currentLeaderEpoch: -1 }] }]
    const pending = client.request(ListOffsets, 11, { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 5000 })
    const { errorCode, offset } = (await fixture.time.until(pending)).topics[0]!.partitions[0]!
    assert.deepEqual([errorName(errorCode), offset], ['NONE', 0])
  })
}

test('a timestamp search fails instead of skipping a segment whose deletion has failed', async () => {
  await using opened = await open()
  const { fixture } = opened
  await produce(opened.client, 3)
  const client = await fixture.connect({ allowsDelay: true })
  const { disk } = fixture
  const { syncNames } = disk
  let isFailing = false
  disk.syncNames = (path) =>
    isFailing && path.endsWith('/t-0') ? Promise.reject(new DiskError('I/O error', 'EIO')) : syncNames.call(disk, path)
  await untilSegmentIsRemoved(fixture)
  isFailing = true
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: NOW_MS, currentLeaderEpoch: -1 }] }]
  const pending = client.request(ListOffsets, 11, { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 5000 })
  const { errorCode, offset } = (await fixture.time.until(pending)).topics[0]!.partitions[0]!
  assert.deepEqual([errorName(errorCode), offset], ['KAFKA_STORAGE_ERROR', -1])
})

test('a broker that hosts a tiered topic without an object store is not in sync', async () => {
  const { fixture } = await open()
  await fixture[Symbol.asyncDispose]()
  const { disk, time, content } = fixture
  await using without = await BrokerFixture.start({ disk, time, content, hasHttp: true })
  await time.run(10_000)
  const get = (path: string) => httpGet(without.broker.httpPort!, path)
  assert.equal((await get('/ready')).status, 200)
  const { status, body } = await get('/in-sync')
  assert.equal(status, 503)
  assert.match(`${body}`, /tiered topic "t", but has no object store/)
})
