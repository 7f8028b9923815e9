/**
 * Tests share fetches of records that are costly to read: large compressed batches, and records in the object store.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventLoopThreads } from '@ottla/base/threads'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { BrokerFixture, batchOf, NOW_MS, produceError } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { openTieredBroker } from '../testing/tiered-broker.ts'

/**
 * Subscribes to `t` from its earliest offset. Returns a function that fetches from partition 0, and resolves to the
 * bytes received.
 */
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
  const headers = [{ key: 'ottla-deliver-at', value: `${time.wallMs() + 60_000}` }]
  const batch = batchOf({ codec: 'gzip', records: [{ value: 'v'.repeat(8 * 2 ** 20) }, { value: 'later', headers }] })
  assert.equal(await time.until(produceError(client, batch)), 'NONE')
  const fetch = await joinShareGroup(fixture, client, topicId)
  // A broker in memory passes the jobs of its worker threads to this class.
  const jobs = t.mock.method(EventLoopThreads.prototype, 'run').mock
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: NOW_MS }] }]
  await time.until(client.request(ListOffsets, 7, { replicaId: -1, isolationLevel: 0, topics }))
  assert.equal(jobs.callCount(), 1)
  jobs.resetCalls()
  assert.equal(await fetch(0), batch.length)
  assert.equal(jobs.callCount(), 1)
  assert.equal(await fetch(1), 0, 'The delayed record is withheld')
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
  const { topicId, log } = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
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
