/** Reproduces entries of docs/reference/known-issues.md on a whole broker. CONTRIBUTING.md explains the `todo` marks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { EventLoopThreads } from '@ottla/base/threads'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { QUARANTINE_MS } from '../partition/diskless/object-sweep.ts'
import { BrokerFixture, batchOf, NOW_MS, produceError } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { openTieredBroker } from '../testing/tiered-broker.ts'

const DISKLESS = { 'remote.storage.enable': 'true', 'diskless.enable': 'true', 'retention.ms': '-1' }
const SHORT_MERGES = { 'diskless.merge.interval.ms': '5000' }

async function sharedObjects({ objects }: BrokerFixture): Promise<number> {
  return (await objects.list('diskless/')).length
}

function partitionsOf({ broker }: BrokerFixture, topic: string) {
  return [...broker.partitions()].filter(({ topicName }) => topicName === topic)
}

/** Subscribes to `t` from its earliest offset. Returns a function that fetches from partition 0, and resolves to the bytes received. */
async function joinShareGroup({ time }: BrokerFixture, client: RawClient, topicId: string) {
  const configs = [{ name: 'share.auto.offset.reset', value: 'earliest', configOperation: 0 }]
  const resources = [{ resourceType: 32, resourceName: 'g', configs }]
  await time.until(client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false }))
  await time.until(client.request(FindCoordinator, 6, { coordinatorKeys: ['g'] }))
  const member = { groupId: 'g', memberId: 'm' }
  await time.until(client.request(ShareGroupHeartbeat, 1, { ...member, memberEpoch: 0, subscribedTopicNames: ['t'] }))
  await time.run(1000)
  const topics = [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
  const limits = { maxWaitMs: 500, minBytes: 1, maxBytes: 2 ** 20, maxRecords: 10, batchSize: 10 }
  return async (shareSessionEpoch: number): Promise<number> => {
    const request = { ...member, ...limits, shareSessionEpoch, topics, forgottenTopicsData: [] }
    const { responses } = await time.until(client.request(ShareFetch, 1, request))
    return responses[0]?.partitions[0]?.records?.length ?? 0
  }
}

test('a share fetch decompresses a large batch in a worker thread, as a timestamp lookup does', async (t) => {
  await using fixture = await BrokerFixture.start()
  const { time } = fixture
  const client = await fixture.connect({ allowsDelay: true })
  const topicId = await time.until(fixture.createTopic(client, 't'))
  const batch = batchOf({ codec: 'gzip', records: [{ value: 'v'.repeat(8 * 2 ** 20) }] })
  assert.equal(await time.until(produceError(client, batch)), 'NONE')
  const fetch = await joinShareGroup(fixture, client, topicId)
  // A broker in memory passes the jobs of its worker threads to this class.
  const jobs = t.mock.method(EventLoopThreads.prototype, 'run').mock
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: NOW_MS }] }]
  await time.until(client.request(ListOffsets, 7, { replicaId: -1, isolationLevel: 0, topics }))
  assert.equal(jobs.callCount(), 1)
  jobs.resetCalls()
  assert.equal(await fetch(0), batch.length)
  t.todo('A share fetch of a large compressed batch delays other requests')
  assert.ok(jobs.callCount() > 0)
})

test('a share consumer of remote records receives at least half of the fetch quota', async () => {
  const quota = 50_000
  await using opened = await openTieredBroker({
    configs: { 'segment.ms': '2000', 'local.retention.ms': '1000' },
    settings: { 'remote.log.manager.fetch.max.bytes.per.second': `${quota}` },
    allowsDelay: true,
  })
  const { fixture, client } = opened
  const { time } = fixture
  const batch = batchOf({ records: Array.from({ length: 10 }, () => ({ value: 'v'.repeat(1000) })) })
  for (let count = 0; count < 150; count++) await time.until(produceError(client, batch))
  await time.run(20_000)
  const [{ topicId, log }] = partitionsOf(fixture, 't') as [ReturnType<typeof partitionsOf>[number]]
  assert.equal(log.logStartOffset, 1500)
  const fetch = await joinShareGroup(fixture, client, topicId)
  let bytes = 0
  for (
    let shareSessionEpoch = 0, endMs = time.monotonicMs() + 25_000;
    time.monotonicMs() < endMs;
    shareSessionEpoch++
  ) {
    bytes += await fetch(shareSessionEpoch)
    await time.run(10)
  }
  assert.ok(bytes > 0)
  assert.ok(bytes / 25 >= quota / 2, `${bytes / 25} bytes per second`)
})

test('the unmerged records of diskless partitions stop growing if the cache is too small', async () => {
  const settings = { ...SHORT_MERGES, 'diskless.cache.bytes': '0', 'remote.log.reader.threads': '1' }
  await using opened = await openTieredBroker({ settings, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects } = fixture
  await time.until(fixture.createTopic(client, 'many', { partitions: 10, configs: DISKLESS }))
  const get = objects.get.bind(objects)
  objects.get = (key, range) => time.sleep(key.startsWith('diskless/') ? 2000 : 0).then(() => get(key, range))
  const partitionData = Array.from({ length: 10 }, (_, index) => ({ index, records: batchOf() }))
  const request = { acks: -1, timeoutMs: 5000, topicData: [{ name: 'many', partitionData }] }
  const backlogs: number[] = []
  for (let minute = 0; minute < 3; minute++) {
    for (const endMs = time.monotonicMs() + 60_000; time.monotonicMs() < endMs; await time.run(1000))
      await time.until(client.request(Produce, 12, request))
    backlogs.push(
      partitionsOf(fixture, 'many').reduce((sum, { log }) => sum + log.logEndOffset - log.logStartOffset, 0),
    )
  }
  assert.ok(
    partitionsOf(fixture, 'many').some(({ log }) => log.logStartOffset > 0),
    'Merges are running',
  )
  assert.ok(backlogs[2]! <= 1.5 * backlogs[0]!, `Unmerged records after each minute: ${backlogs}`)
})

test('a jump of the clock does not end the quarantine of diskless objects', async () => {
  const opened = await openTieredBroker({ configs: DISKLESS, settings: SHORT_MERGES, allowsDelay: true })
  const { time } = opened.fixture
  await time.until(produceError(opened.client, batchOf()))
  await using fixture = await opened.fixture.restart()
  await time.run(60_000)
  assert.ok(fixture.logger.lines.some(({ fields }) => fields['event'] === 'diskless.previous-objects-quarantined'))
  time.jumpWall(QUARANTINE_MS)
  await time.run(60_000)
  assert.equal(await sharedObjects(fixture), 1)
})

test('a partition that cannot be merged keeps only the shared objects that it references', async () => {
  await using opened = await openTieredBroker({ configs: DISKLESS, settings: SHORT_MERGES, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects } = fixture
  const blockedId = await time.until(fixture.createTopic(client, 'blocked', { configs: DISKLESS }))
  const put = objects.put.bind(objects)
  objects.put = (key, ...rest) =>
    key.includes(blockedId) && key.endsWith('segment')
      ? Promise.reject(new ObjectStoreError('Failed', 'unavailable'))
      : put(key, ...rest)
  for (const topic of ['blocked', 't', 't', 't']) await time.until(produceError(client, batchOf(), { topic }))
  await time.run(120_000)
  assert.deepEqual(
    ['blocked', 't'].map((topic) => partitionsOf(fixture, topic)[0]!.log.logStartOffset),
    [0, 3],
  )
  assert.equal(await sharedObjects(fixture), 1)
})
