import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode, type RequestOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { openClient } from '../client.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Fetcher } from './fetcher.ts'
import { PartitionPosition } from './partition-position.ts'

const LEADER = 1
const NEAR = 2
const FETCH_WAIT_MS = 500
const AGE_MS_MAX = 10_000

function record(offset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1000, key: null, value: `v${offset}` })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

/**
 * The leader redirects consumers in rack `b` to broker 2, whose log the test controls. Broker 1 serves the fetches that
 * broker 2 rejects.
 */
async function fixture() {
  const cluster = await fakeCluster()
  const near = await FakeBroker.start(cluster.network.join('near'), 9092)
  const state = {
    end: 0,
    nearError: 'NONE' as ErrorName,
    sends: true,
    sentTo: NEAR,
    nearIsKnown: true,
    nearEnd: Infinity,
    led: {},
  }
  cluster.broker.on(Metadata, () => {
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    const second = { nodeId: NEAR, host: 'near', port: 9092 }
    const topics = response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((row) => ({ ...row, ...state.led })),
    }))
    return { ...response, brokers: state.nearIsKnown ? [...response.brokers, second] : response.brokers, topics }
  })
  const fetches: string[] = []
  const serve = (broker: FakeBroker, id: number) =>
    broker.on(Fetch, async (request) => {
      const { fetchOffset } = request.topics[0]!.partitions[0]!
      fetches.push(`${id}@${fetchOffset}`)
      const isSent = id === LEADER && state.sends && request.rackId === 'b'
      const error = id === NEAR ? state.nearError : 'NONE'
      const isShort = id === NEAR && fetchOffset > state.nearEnd
      const hasRecords = fetchOffset < state.end && !isSent && !isShort && error === 'NONE'
      if (!hasRecords && !isSent && !isShort && error === 'NONE') await cluster.time.sleep(request.maxWaitMs)
      const records = hasRecords ? record(fetchOffset) : null
      const base = { partitionIndex: 0, errorCode: errorCode(error), highWatermark: state.end, records }
      const partition = { ...base, abortedTransactions: null, preferredReadReplica: isSent ? state.sentTo : -1 }
      if (isShort) Object.assign(partition, { divergingEpoch: { epoch: 0, endOffset: state.nearEnd } })
      return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions: [partition] }] }
    })
  serve(cluster.broker, LEADER)
  serve(near, NEAR)
  const opening = openClient({ bootstrap: 'broker:9092', ports: cluster.ports, metadataAgeMsMax: AGE_MS_MAX })
  const client = await settled(cluster.time, opening)
  await settled(cluster.time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const read = (rack: string | undefined, { lastEpoch = -1 } = {}) => {
    const fetcher = new Fetcher(client, { fetchWaitMs: FETCH_WAIT_MS, ...(rack === undefined ? {} : { rack }) })
    const position = new PartitionPosition({ topic: 't', partition: 0, offset: 0, untilOffset: Infinity })
    position.lastEpoch = lastEpoch
    fetcher.add([position])
    const nextOffset = async () => {
      const batch = (await fetcher.next({ ends: false }))!
      fetcher.release(batch)
      return batch.nextOffset - 1
    }
    return { next: (forMs = 0) => settled(cluster.time, nextOffset(), forMs) }
  }
  return { ...cluster, near, client, state, fetches, read }
}

test('a consumer with a rack fetches from the preferred read replica', async () => {
  const w = await fixture()
  w.state.end = 3
  const reader = w.read('b')
  for (let i = 0; i < 3; i++) assert.equal(await reader.next(), i)
  assert.deepEqual(w.fetches.slice(0, 4), ['1@0', '2@0', '2@1', '2@2'])
})

test('a consumer without a rack reads from the leader', async () => {
  const w = await fixture()
  w.state.end = 1
  await w.read(undefined).next()
  assert.equal(w.fetches[0], '1@0')
  assert.equal((w.broker.requests.at(-1)!.value as RequestOf<typeof Fetch>).rackId, '')
  assert.equal(w.near.count(Fetch), 0)
})

test('the preferred read replica expires with the metadata', async () => {
  const w = await fixture()
  const reader = w.read('b')
  const next = reader.next(2 * AGE_MS_MAX)
  await next.catch(() => undefined)
  const leaderFetches = w.fetches.filter((one) => one.startsWith('1@')).length
  assert.equal(leaderFetches, 3, `${w.fetches}`)
})

for (const error of [
  'OFFSET_OUT_OF_RANGE',
  'NOT_LEADER_OR_FOLLOWER',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_TOPIC_ID',
] as const) {
  test(`falls back to the leader if the replica returns ${error}`, async () => {
    const w = await fixture()
    Object.assign(w.state, { end: 2, nearError: error })
    const reader = w.read('b')
    const next = reader.next(300)
    await w.time.settle()
    assert.deepEqual(w.fetches, ['1@0', '2@0'], 'the consumer does not alternate between the brokers without a backoff')
    w.state.sends = false
    assert.equal(await next, 0)
    assert.deepEqual(w.fetches.slice(0, 3), ['1@0', '2@0', '1@0'])
  })
}

test("a replica that has lost records does not rewind the consumer's position", async () => {
  const w = await fixture()
  w.state.end = 2
  const reader = w.read('b')
  for (let i = 0; i < 2; i++) assert.equal(await reader.next(), i)
  Object.assign(w.state, { end: 3, nearEnd: 1, sends: false })
  assert.equal(await reader.next(1000), 2)
})

test('falls back to the leader if the replica is down or missing from the metadata', async () => {
  const w = await fixture()
  Object.assign(w.state, { end: 2, sentTo: 7 })
  const reader = w.read('b')
  const next = reader.next(1000)
  await w.time.settle()
  assert.deepEqual(w.fetches, ['1@0'])
  w.state.sends = false
  assert.equal(await next, 0)
  Object.assign(w.state, { sends: true, sentTo: NEAR })
  await reader.next(1000)
  w.network.crash('near')
  Object.assign(w.state, { end: 4, sends: false })
  assert.equal(await reader.next(3000), 2)
})

test('does not fetch from a broker that lost leadership while the reader was connecting', async () => {
  const w = await fixture()
  w.state.end = 1
  w.network.cut('client', 'broker')
  const next = w.read(undefined).next(500)
  await w.time.settle()
  const topicPartition = { topic: 't', partition: 0, topicId: TOPIC_ID }
  assert.ok(
    w.client.metadata.learnLeader(topicPartition, {
      leader: { leaderId: NEAR, leaderEpoch: 1 },
      endpoints: [],
      by: LEADER,
    }),
  )
  w.network.heal('client', 'broker')
  assert.equal(await next, 0)
  assert.deepEqual(w.fetches.slice(0, 1), ['2@0'])
})

test('does not fetch from a leader whose epoch is older than the last consumed or committed epoch', async () => {
  const w = await fixture()
  w.state.end = 1
  const next = w.read(undefined, { lastEpoch: 1 }).next(3000)
  w.state.led = { leaderId: NEAR, leaderEpoch: 1 }
  assert.equal(await next, 0)
  assert.deepEqual(w.fetches.slice(0, 1), ['2@0'])
})

test('falls back to the last known leader if no newer leader is discovered', async () => {
  const w = await fixture()
  w.state.end = 1
  assert.equal(await w.read(undefined, { lastEpoch: 1 }).next(40_000), 0)
  assert.deepEqual(w.fetches.slice(0, 1), ['1@0'])
})
