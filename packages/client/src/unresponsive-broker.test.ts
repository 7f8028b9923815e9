/**
 * Tests how a client handles a broker that accepts requests but never responds, because it is stalled or partitioned.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { openClient } from './client.ts'
import { Fetcher } from './consumer/fetcher.ts'
import { PartitionPosition } from './consumer/partition-position.ts'
import { Producer } from './producer/producer.ts'
import type { ProducerOptions } from './producer/producer-options.ts'
import { FakeBroker, FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from './testing/fake-broker.ts'

const REQUEST_MS = 30_000
/**
 * The time to detect an unresponsive broker: a two-second threshold that is checked every second, plus a margin for
 * in-flight data.
 */
const NOTICED_MS = 5_000

/**
 * Creates two brokers that share one log, to simulate replication. `state` is the cluster metadata that both report.
 */
async function fixture(bootstrap: string, options: ProducerOptions = {}) {
  const { time, network, broker: first, ports } = await fakeCluster()
  const second = await FakeBroker.start(network.join('second'), 9092)
  const log = new FakeLog()
  const state = { leaderId: 1, listed: [1, 2] }
  const hosts = new Map([
    [1, 'broker'],
    [2, 'second'],
  ])
  for (const broker of [first, second]) {
    broker.on(InitProducerId, () => ({ errorCode: 0, producerId: 7, producerEpoch: 0 }))
    broker.on(Metadata, () => responseOf(state, hosts))
    broker.on(Produce, (request) => {
      const { error, baseOffset } = log.append(request.topicData[0]!.partitionData[0]!.records!)
      if (request.acks === 0) return null
      const partitionResponses = [{ index: 0, errorCode: errorCode(error), baseOffset }]
      return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
    })
  }
  const client = await settled(time, openClient({ bootstrap, ports }))
  return { time, network, first, second, log, state, client, producer: new Producer(client, options) }
}

function responseOf({ leaderId, listed }: { leaderId: number; listed: readonly number[] }, hosts: Map<number, string>) {
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  return {
    ...response,
    brokers: listed.map((nodeId) => ({ nodeId, host: hosts.get(nodeId)!, port: 9092 })),
    topics: response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((row) => ({ ...row, leaderId, leaderEpoch: leaderId })),
    })),
  }
}

for (const bootstrap of ['second:9092', 'broker:9092,second:9092', 'broker:9092']) {
  test(`a batch sent to a stalled leader is resent to the newly elected leader (bootstrap ${bootstrap})`, async () => {
    const { time, first, log, state, producer } = await fixture(bootstrap)
    await settled(time, producer.send('t', { value: 'before' }))
    first.hang()
    const sending = producer.send('t', { value: 'in flight' })
    await time.run(2 * NOTICED_MS)
    assert.deepEqual(log.values, ['before', 'in flight'], 'the stalled leader had stored the batch')
    Object.assign(state, { leaderId: 2, listed: [2] })
    await settled(time, sending, NOTICED_MS)
    await settled(time, producer.send('t', { value: 'after' }))
    assert.deepEqual(log.values, ['before', 'in flight', 'after'])
  })
}

test('with acks 0, a batch that the leader never reads is resent to the next leader', async () => {
  const { time, network, log, state, producer } = await fixture('second:9092', { acks: 0 })
  await settled(time, producer.send('t', { value: 'before' }))
  network.cut('client', 'broker')
  const sending = producer.send('t', { value: 'in flight' })
  await time.run(NOTICED_MS)
  Object.assign(state, { leaderId: 2, listed: [2] })
  await settled(time, sending, NOTICED_MS)
  await time.settle()
  assert.deepEqual(log.values, ['before', 'in flight'])
})

test('a pending connection attempt is aborted when its broker leaves the cluster', async () => {
  const { time, first, log, state, producer } = await fixture('second:9092')
  first.hang()
  const sending = producer.send('t', { value: 'x' })
  await time.run(NOTICED_MS)
  Object.assign(state, { leaderId: 2, listed: [2] })
  await settled(time, sending, NOTICED_MS)
  assert.deepEqual(log.values, ['x'])
})

test('waits for a slow broker that is still in the cluster', async () => {
  const { time, first, log, producer } = await fixture('second:9092')
  await settled(time, producer.send('t', { value: 'before' }))
  const produceCount = first.count(Produce)
  const release = Promise.withResolvers<void>()
  first.on(Produce, async (request) => {
    const { baseOffset } = log.append(request.topicData[0]!.partitionData[0]!.records!)
    await release.promise
    return {
      responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, errorCode: 0, baseOffset }] }],
    }
  })
  const sending = producer.send('t', { value: 'slow' })
  await time.run(REQUEST_MS / 2)
  release.resolve()
  await settled(time, sending)
  assert.equal(first.count(Produce) - produceCount, 1)
})

test('fetches metadata from another broker if the first does not respond', async () => {
  const { time, first, second, client } = await fixture('broker:9092')
  await settled(time, client.metadata.refresh(), 1_000)
  first.hang()
  const before = second.count(Metadata)
  await settled(time, client.metadata.refresh(), NOTICED_MS)
  assert.ok(second.count(Metadata) > before)
})

test('an unresponsive broker is not retried if a timer fires slightly early', async () => {
  const { time, first, second, client } = await fixture('broker:9092')
  await settled(time, client.metadata.refresh(), 1_000)
  first.hang()
  const before = second.count(Metadata)
  const after = time.after.bind(time)
  time.after = (delayMs, callback) => after(Math.max(0, delayMs - 1), callback)
  await settled(time, client.metadata.refresh(), NOTICED_MS)
  assert.ok(second.count(Metadata) > before)
})

test('a long-polling fetch does not mark the broker as unresponsive', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(Fetch, async ({ maxWaitMs }) => {
    await time.sleep(maxWaitMs)
    const partitions = [{ partitionIndex: 0, errorCode: 0, highWatermark: 0, abortedTransactions: null, records: null }]
    return { errorCode: 0, responses: [{ topic: 't', topicId: TOPIC_ID, partitions }] }
  })
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const fetcher = new Fetcher(client, { fetchWaitMs: 10_000 })
  fetcher.add([new PartitionPosition({ topic: 't', partition: 0, offset: 0, untilOffset: Infinity })])
  const reading = assert.rejects(fetcher.next({ ends: false }), /disposed/)
  const before = broker.count(Metadata)
  await time.run(60_000)
  assert.ok(broker.count(Fetch) > 5)
  assert.equal(broker.count(Metadata), before)
  await fetcher[Symbol.asyncDispose]()
  await reading
})

test('does not refresh metadata repeatedly if every broker is unresponsive', async () => {
  const { time, first, second, producer } = await fixture('broker:9092,second:9092')
  await settled(time, producer.send('t', { value: 'before' }))
  first.hang()
  second.hang()
  producer.send('t', { value: 'lost' }).catch(() => undefined)
  await time.run(REQUEST_MS / 2)
  const metadataCount = first.count(Metadata) + second.count(Metadata)
  await time.run(REQUEST_MS / 3)
  assert.ok(first.count(Metadata) + second.count(Metadata) - metadataCount <= 2)
})
