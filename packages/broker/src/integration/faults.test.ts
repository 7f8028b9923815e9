/**
 * Tests a broker with a failing disk: the errors that clients receive during the failure, and recovery without operator
 * intervention.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { errorName } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { DescribeTopicPartitions } from '@ottla/protocol/apis/75-describe-topic-partitions.ts'
import { batchesIn } from '@ottla/protocol/records'
import { LOG_SUMMARIES_NAME } from '@ottla/storage'
import { RETRY_MS_MAX } from '../partition/storage/offline-logs.ts'
import { BrokerFixture, batchOf, fetchOne, fetchRequest, produceError, produceOne } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SEGMENT = '/data/t-0/00000000000000000000.log'
const SETTINGS = { 'log.dirs': '/data' }

/** The error names that each API returns for `t-0`. */
async function errorsByApi(client: RawClient): Promise<Record<string, string>> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: -2 }] }]
  const listed = await client.request(ListOffsets, 7, { replicaId: -1, topics })
  const epochs = await client.request(OffsetForLeaderEpoch, 4, {
    replicaId: -1,
    topics: [{ topic: 't', partitions: [{ partition: 0, leaderEpoch: 0 }] }],
  })
  const deleted = await client.request(DeleteRecords, 2, {
    topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 0 }] }],
    timeoutMs: 1000,
  })
  return {
    produce: await produceError(client, batchOf()),
    fetch: errorName((await fetchOne(client)).errorCode),
    'fetch of old clients': errorName((await fetchOne(client, { version: 4 })).errorCode),
    listOffsets: errorName(listed.topics[0]!.partitions[0]!.errorCode),
    offsetForLeaderEpoch: errorName(epochs.topics[0]!.partitions[0]!.errorCode),
    deleteRecords: errorName(deleted.topics[0]!.partitions[0]!.errorCode),
  }
}

const OFFLINE = {
  produce: 'KAFKA_STORAGE_ERROR',
  fetch: 'KAFKA_STORAGE_ERROR',
  'fetch of old clients': 'NOT_LEADER_OR_FOLLOWER',
  listOffsets: 'KAFKA_STORAGE_ERROR',
  offsetForLeaderEpoch: 'KAFKA_STORAGE_ERROR',
  deleteRecords: 'KAFKA_STORAGE_ERROR',
}

/** The state of `t-0` in a Metadata response. */
async function shown(client: RawClient) {
  const { topics } = await client.request(Metadata, 12, { topics: [{ name: 't' }] })
  const [partition] = topics[0]!.partitions
  const described = await client.request(DescribeTopicPartitions, 0, { topics: [{ name: 't' }] })
  const [same] = described.topics[0]!.partitions
  assert.deepEqual([same!.leaderId, same!.offlineReplicas], [partition!.leaderId, partition!.offlineReplicas])
  const { leaderId, offlineReplicas, isrNodes } = partition!
  return { error: errorName(partition!.errorCode), leaderId, offlineReplicas, isrNodes }
}

async function directoryError(client: RawClient): Promise<string> {
  const { results } = await client.request(DescribeLogDirs, 4, { topics: null })
  return errorName(results[0]!.errorCode)
}

test('a failed log goes offline with KAFKA_STORAGE_ERROR and recovers automatically, without affecting other logs', async () => {
  await using fixture = await BrokerFixture.start({ settings: SETTINGS })
  using client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2 })
  assert.equal((await produceOne(client, batchOf())).baseOffset, 0)
  client.send(Fetch, 12, fetchRequest({ offset: 1, maxWaitMs: 60_000 }))
  await fixture.time.settle()
  fixture.disk.failNext({ operation: 'write', path: SEGMENT, code: 'EIO' })
  using other = await fixture.connect()
  assert.equal(await produceError(other, batchOf()), 'KAFKA_STORAGE_ERROR')
  const parked = await client.receive(Fetch, 12)
  assert.equal(
    errorName(parked!.responses[0]!.partitions[0]!.errorCode),
    'KAFKA_STORAGE_ERROR',
    'a waiting fetch gets the error',
  )
  assert.deepEqual(await errorsByApi(other), OFFLINE)
  const broker = 1
  assert.deepEqual(await shown(other), {
    error: 'LEADER_NOT_AVAILABLE',
    leaderId: -1,
    offlineReplicas: [broker],
    isrNodes: [broker],
  })
  assert.equal(await produceError(other, batchOf(), { partition: 1 }), 'NONE')
  await fixture.time.run(RETRY_MS_MAX)
  assert.deepEqual(await shown(other), { error: 'NONE', leaderId: broker, offlineReplicas: [], isrNodes: [broker] })
  const { baseOffset } = await produceOne(other, batchOf())
  assert.equal((await fetchOne(other)).highWatermark, baseOffset + 1)
})

test('a log that cannot be opened at startup returns KAFKA_STORAGE_ERROR until it opens, while other logs keep serving', async () => {
  const before = await BrokerFixture.start({ settings: SETTINGS })
  {
    using client = await before.connect()
    await before.createTopic(client, 't', { partitions: 2 })
    await produceOne(client, batchOf())
    await produceOne(client, batchOf(), { partition: 1 })
  }
  const open = before.disk.open.bind(before.disk)
  before.disk.open = (path, options) => {
    if (path === SEGMENT) throw new DiskError(`Cannot open "${path}"`, 'EIO')
    return open(path, options)
  }
  // Remove the clean shutdown summary file, so that the log's files are checked at startup instead of on first use.
  const exists = before.disk.exists.bind(before.disk)
  before.disk.exists = (path) => !path.endsWith(LOG_SUMMARIES_NAME) && exists(path)
  await using fixture = await before.restart()
  using client = await fixture.connect()
  assert.deepEqual(await errorsByApi(client), OFFLINE)
  assert.equal((await shown(client)).leaderId, -1)
  assert.equal((await fetchOne(client, { partition: 1 })).highWatermark, 1)
  before.disk.open = open
  await fixture.time.run(RETRY_MS_MAX)
  assert.equal((await fetchOne(client)).highWatermark, 1)
  assert.equal((await shown(client)).error, 'NONE')
})

test('reports which log directory is on a full disk, and uses freed space without a restart', async () => {
  await using fixture = await BrokerFixture.start({ settings: SETTINGS })
  using client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await fixture.createTopic(client, 'u')
  await produceOne(client, batchOf())
  assert.equal(await directoryError(client), 'NONE')
  fixture.disk.capacityBytes = 0
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  await fixture.time.run(RETRY_MS_MAX)
  assert.equal(await directoryError(client), 'KAFKA_STORAGE_ERROR')
  assert.equal(errorName((await fetchOne(client, { topic: 'u' })).errorCode), 'NONE', 'unaffected logs are readable')
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  fixture.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  await fixture.time.run(2 * RETRY_MS_MAX)
  assert.equal(await directoryError(client), 'NONE')
  assert.equal(await produceError(client, batchOf()), 'NONE')
  const { records, highWatermark } = await fetchOne(client)
  assert.equal([...batchesIn(records!)].length, highWatermark, 'all acknowledged records are present')
})

test('a broker keeps serving reads while its disk is temporarily read-only, and accepts writes again afterwards', async () => {
  await using fixture = await BrokerFixture.start({ settings: SETTINGS })
  using client = await fixture.connect()
  await fixture.createTopic(client, 't', { partitions: 2 })
  await produceOne(client, batchOf())
  await produceOne(client, batchOf(), { partition: 1 })
  fixture.disk.readOnly = true
  assert.equal(await produceError(client, batchOf()), 'KAFKA_STORAGE_ERROR')
  await fixture.time.run(5 * RETRY_MS_MAX)
  assert.equal((await fetchOne(client, { partition: 1 })).highWatermark, 1)
  fixture.disk.readOnly = false
  await fixture.time.run(2 * RETRY_MS_MAX)
  assert.equal(await produceError(client, batchOf()), 'NONE')
})

test('a coordinator whose log fails unloads its groups, and reloads them when the log recovers', async () => {
  await using fixture = await BrokerFixture.start({ settings: { ...SETTINGS, 'offsets.topic.num.partitions': '1' } })
  using client = await fixture.connect()
  const find = async () => {
    const reply = await client.request(FindCoordinator, 3, { key: 'g', keyType: 0 })
    return errorName(reply.errorCode)
  }
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: 7, committedMetadata: '' }] }]
  const commit = async () => {
    const reply = await client.request(OffsetCommit, 8, { groupId: 'g', memberId: '', topics })
    return errorName(reply.topics[0]!.partitions[0]!.errorCode)
  }
  await fixture.createTopic(client, 't')
  assert.deepEqual([await find(), await commit()], ['NONE', 'NONE'])
  const path = '/data/__consumer_offsets-0/00000000000000000000.log'
  fixture.disk.failNext({ operation: 'write', path, code: 'EIO' })
  assert.equal(await commit(), 'NOT_COORDINATOR')
  assert.equal(await find(), 'COORDINATOR_NOT_AVAILABLE')
  await fixture.time.run(RETRY_MS_MAX)
  assert.equal(await find(), 'NONE')
  const requested = [{ groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] }]
  const { groups } = await client.request(OffsetFetch, 8, { groups: requested })
  assert.equal(groups[0]!.topics[0]!.partitions[0]!.committedOffset, 7, 'the earlier commit is preserved')
  assert.equal(await commit(), 'NONE')
})
