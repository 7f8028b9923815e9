import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { Fetcher } from './consumer/fetcher.ts'
import { PartitionPosition } from './consumer/partition-position.ts'
import { Producer } from './producer/producer.ts'
import { FakeBroker, FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from './testing/fake-broker.ts'

const NEXT = { nodeId: 2, host: 'next', port: 9092 }

/**
 * The metadata lists broker 1 as the leader. The actual leader is broker 2, which only broker 1's error responses
 * reveal. Requests are logged as `<broker> <api>`.
 */
async function fixture(hint: { leaderId: number; leaderEpoch: number } = { leaderId: 2, leaderEpoch: 1 }) {
  const cluster = await fakeCluster()
  const next = await FakeBroker.start(cluster.network.join('next'), 9092)
  const [log, requests] = [new FakeLog(), [] as string[]]
  const state = { error: 'NOT_LEADER_OR_FOLLOWER' as 'NOT_LEADER_OR_FOLLOWER' | 'FENCED_LEADER_EPOCH', hint }
  const rejection = () => ({ errorCode: errorCode(state.error), currentLeader: state.hint })
  // The broker returns metadata that is older than the leader hint, as a lagging broker would.
  cluster.broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
  const on = (broker: FakeBroker, id: number): void => {
    const nodeEndpoints = [NEXT]
    broker.on(Produce, (request) => {
      requests.push(`${id} Produce`)
      const { records } = request.topicData[0]!.partitionData[0]!
      const row = id === 1 ? { baseOffset: -1, ...rejection() } : stored(log, records!)
      const partitionResponses = [{ index: 0, ...row }]
      return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }], nodeEndpoints }
    })
    broker.on(Fetch, () => {
      requests.push(`${id} Fetch`)
      const row = id === 1 ? { records: null, ...rejection() } : { errorCode: 0, records: record() }
      const partitions = [{ partitionIndex: 0, highWatermark: 1, abortedTransactions: null, ...row }]
      return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions }], nodeEndpoints }
    })
  }
  on(cluster.broker, 1)
  on(next, 2)
  const client = await cluster.open()
  await settled(cluster.time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  return { ...cluster, client, requests, state, log }
}

function stored(log: FakeLog, records: Buffer) {
  const { error, baseOffset } = log.append(records)
  return { errorCode: errorCode(error), baseOffset }
}

function record(): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1000, key: null, value: 'v' })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, 0, 0)
  return bytes
}

test('a producer retries immediately on the hinted leader', async () => {
  const w = await fixture()
  const producer = new Producer(w.client)
  await settled(w.time, producer.send('t', { value: 'v' }))
  assert.deepEqual(w.requests, ['1 Produce', '2 Produce'])
})

test('batches that were rejected together are all resent to the new leader immediately and in order', async () => {
  const w = await fixture()
  const producer = new Producer(w.client, { batchBytesMax: 100, lingerMs: 1 })
  const sends = Array.from({ length: 4 }, (_, i) => producer.send('t', { value: `${i}`.repeat(60) }))
  await settled(w.time, Promise.all(sends), 2)
  assert.deepEqual(
    w.log.values.map((value) => value[0]),
    ['0', '1', '2', '3'],
  )
})

test('a consumer fetches immediately from the hinted leader, for both errors that carry a leader hint', async () => {
  for (const error of ['NOT_LEADER_OR_FOLLOWER', 'FENCED_LEADER_EPOCH'] as const) {
    const w = await fixture()
    w.state.error = error
    const fetcher = new Fetcher(w.client, {})
    fetcher.add([new PartitionPosition({ topic: 't', partition: 0, offset: 0, untilOffset: 1 })])
    await settled(w.time, fetcher.next({ ends: true }))
    assert.deepEqual(w.requests, ['1 Fetch', '2 Fetch'], error)
  }
})

test('a stale or empty leader hint does not cause an endless retry loop', async () => {
  for (const hint of [
    { leaderId: 1, leaderEpoch: 0 },
    { leaderId: 2, leaderEpoch: -1 },
    { leaderId: -1, leaderEpoch: 7 },
  ]) {
    const w = await fixture(hint)
    const producer = new Producer(w.client)
    const sending = producer.send('t', { value: 'v' })
    sending.catch(() => undefined)
    await w.time.run(50)
    assert.deepEqual(w.requests, ['1 Produce'])
    w.state.hint = { leaderId: 2, leaderEpoch: 1 }
    await settled(w.time, sending, 2000)
  }
})
