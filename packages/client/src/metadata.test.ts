import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { openClient } from './client.ts'
import { Fetcher } from './consumer/fetcher.ts'
import { PartitionPosition } from './consumer/partition-position.ts'
import { BrokersUnreachableError } from './errors.ts'
import { listOffsets } from './offsets.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled } from './testing/fake-broker.ts'

test('skips a bootstrap broker that is down or unresponsive', async () => {
  const { time, network, ports } = await fakeCluster()
  const unresponsive = await FakeBroker.start(network.join('silent'), 9092)
  unresponsive.on(ApiVersions, () => null)
  for (const bootstrap of ['down:9092,broker:9092', 'silent:9092,broker:9092', 'down:1,silent:9092,broker:9092']) {
    const client = await settled(time, openClient({ bootstrap, ports }), 10_000)
    assert.equal(client.metadata.clusterId, 'c', bootstrap)
  }
})

test('if no broker responds, the error lists every address', async () => {
  const { time, ports } = await fakeCluster()
  const opening = openClient({ bootstrap: 'down:1,gone:2', ports })
  await assert.rejects(
    settled(time, opening, 10_000),
    (error) => error instanceof BrokersUnreachableError && /down:1.*gone:2|gone:2.*down:1/.test(error.message),
  )
})

test('concurrent refreshes share one request, and later ones are rate-limited', async () => {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  const before = broker.count(Metadata)
  const both = Promise.all([client.metadata.refresh(), client.metadata.refresh()])
  await time.run(99)
  assert.equal(broker.count(Metadata), before)
  await settled(time, both, 1)
  assert.equal(broker.count(Metadata), before + 1)
})

test('an older leader epoch is ignored, unless the topic id has changed', async () => {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  const withEpoch = (leaderEpoch: number, topicId?: string) => {
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    return {
      ...response,
      topics: response.topics.map((topic) => ({
        ...topic,
        ...(topicId === undefined ? {} : { topicId }),
        partitions: topic.partitions.map((row) => ({ ...row, leaderEpoch })),
      })),
    }
  }
  const learn = async (response: ReturnType<typeof withEpoch>): Promise<number | undefined> => {
    broker.on(Metadata, () => response)
    await settled(time, client.metadata.refresh(), 1000)
    return client.metadata.leader('t', 0)?.leaderEpoch
  }
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  assert.equal(await learn(withEpoch(5)), 5)
  assert.equal(await learn(withEpoch(4)), 5)
  assert.equal(await learn(withEpoch(0, 'bbbbbbbbbbbbbbbbbbbbbA')), 0)
})

test("a topic's metadata request is retried if the broker closes the connection", async () => {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  let requestCount = 0
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  broker.on(Metadata, () => (++requestCount === 1 ? 'hang-up' : response))
  const found = await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  assert.equal(found.partitions.length, 1)
  broker.on(Metadata, () => 'hang-up')
  await assert.rejects(settled(time, client.metadata.refresh(), 1000), /was lost/)
})

/** Creates a client that has used the topic `t`, and then deletes the topic. */
async function withGoneTopic() {
  const { time, broker, open } = await fakeCluster()
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const error = 'UNKNOWN_TOPIC_OR_PARTITION'
  broker.on(Metadata, ({ topics }) => {
    return metadataResponse({ names: topics!.map(({ name }) => name ?? ''), partitions: 0, error })
  })
  /** Returns the topics that the client requests when it refreshes its metadata. */
  const refreshed = async () => {
    await settled(time, client.metadata.refresh(), 1000)
    const { value } = broker.requests.findLast(({ name }) => name === 'Metadata')!
    return (value as RequestOf<typeof Metadata>).topics!.map(({ name }) => name)
  }
  return { time, client, refreshed }
}

const LONG_MS = 300_000

test('a deleted topic is evicted once it is no longer used', async () => {
  const { time, client, refreshed } = await withGoneTopic()
  assert.deepEqual(await refreshed(), ['t'])
  await time.run(LONG_MS / 2)
  assert.equal(client.metadata.leader('t', 0), undefined)
  await time.run(LONG_MS / 2)
  assert.deepEqual(await refreshed(), ['t'])
  await time.run(LONG_MS)
  assert.deepEqual(await refreshed(), [])
})

test('a reader that resumes after a long pause detects that its topic was deleted', async () => {
  const { time, client, refreshed } = await withGoneTopic()
  const fetcher = new Fetcher(client)
  fetcher.add([new PartitionPosition({ topic: 't', partition: 0, offset: 0, untilOffset: Infinity })])
  await refreshed()
  await time.run(LONG_MS)
  assert.deepEqual(await refreshed(), [])
  await assert.rejects(settled(time, fetcher.next({ ends: false }), 60_000), /"t" no longer exists/)
})

test('reconnects to lost brokers, no more often than the backoff allows', async () => {
  const { time, network, broker, open } = await fakeCluster()
  const client = await open()
  assert.ok(await settled(time, client.connections.to(1, 'main')))
  network.crash('broker')
  await time.settle()
  for (let attempt = 0; attempt < 3; attempt++) {
    const opening = client.connections.to(1, 'main')
    const failure = assert.rejects(opening)
    await time.run(2000)
    await failure
  }
  const again = await FakeBroker.start(network.join('broker'), 9092)
  assert.ok(await settled(time, client.connections.to(1, 'main'), 2000))
  assert.equal(again.requests[0]?.name, 'ApiVersions')
  assert.ok(broker.count(ApiVersions) >= 1)
})

test('sends two offset lookups for the same partition in separate requests, because brokers reject duplicates', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, timestamp }) => ({
        partitionIndex,
        errorCode: errorCode(partitions.length > 1 ? 'INVALID_REQUEST' : 'NONE'),
        offset: timestamp === -1 ? 9 : 2,
      })),
    })),
  }))
  const client = await open()
  const queries = (['beginning', 'end'] as const).map((at) => ({ topic: 't', partition: 0, at }))
  assert.deepEqual(
    (await settled(time, listOffsets(client, queries))).map(({ offset }) => offset),
    [2, 9],
  )
})

test('a nonexistent partition is rejected with an error that includes the partition number', async () => {
  const { time, open } = await fakeCluster()
  const client = await open()
  const lookup = listOffsets(client, [{ topic: 't', partition: 3, at: 'end' }])
  await assert.rejects(settled(time, lookup, 1000), /has no partition 3: it has 1/)
})
