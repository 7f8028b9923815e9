import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const SELECTOR = { 'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector' }
const RACKS = ['a', 'b', 'c']

/**
 * Starts three brokers in three racks, a topic led by the first broker, and a consumer on its own host in the third
 * broker's rack.
 */
async function fixture(seed: string) {
  const cluster = await SimulatedCluster.start({
    seed,
    settings: SELECTOR,
    brokerSettings: RACKS.map((rack) => ({ 'broker.rack': rack })),
  })
  const [writing, reading] = [await cluster.client(), await cluster.client()]
  const configs = { 'min.insync.replicas': '2' }
  await cluster.time.until(createTopics(writing, [{ name: TOPIC, assignments: [[1, 2, 3]], configs }]))
  // The consumer may ask a broker that does not know the topic yet.
  await cluster.time.run(500)
  const producer = new Producer(writing)
  const assignments = [{ topic: TOPIC, partition: 0, from: 'beginning' } as const]
  const consumer = await cluster.time.until(AssignedConsumer.open(reading, { assignments, rack: 'c' }))
  const records = consumer.records()
  return {
    cluster,
    readingHost: 'client-2',
    send: (value: string) => cluster.time.until(producer.send(TOPIC, { partition: 0, value })),
    next: async () => String((await cluster.time.until(records.next())).value!.value),
    async [Symbol.asyncDispose]() {
      for (const part of [consumer, producer, writing, reading]) await cluster.time.until(part[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('a consumer keeps fetching from the replica in its rack while it cannot reach the leader', async () => {
  await using w = await fixture('own rack')
  await w.send('a')
  assert.equal(await w.next(), 'a')
  w.cluster.network.cut(w.readingHost, 'broker-1')
  await w.send('b')
  assert.equal(await w.next(), 'b')
})

test('a consumer that fetches from a follower receives new records without waiting for the fetch timeout', async () => {
  await using w = await fixture('prompt')
  await w.send('first')
  await w.next()
  for (let i = 0; i < 5; i++) {
    await w.send(`v${i}`)
    const acknowledgedMs = w.cluster.time.monotonicMs()
    assert.equal(await w.next(), `v${i}`)
    const tookMs = w.cluster.time.monotonicMs() - acknowledgedMs
    assert.ok(tookMs <= 50, `${tookMs} ms`)
    // Let both fetches start long-polling: the follower's at the leader, and the consumer's at the follower.
    await w.cluster.time.run(100)
  }
})

test('a consumer falls back to the leader without missing records when its preferred replica dies', async () => {
  await using w = await fixture('dies')
  await w.send('a')
  assert.equal(await w.next(), 'a')
  w.cluster.crashBroker(3, { power: false })
  await w.send('b')
  assert.equal(await w.next(), 'b')
  await w.cluster.startBroker(3)
  await w.send('c')
  assert.equal(await w.next(), 'c')
})

test('a consumer that fetches from a follower keeps receiving records in order after a leader failover', async () => {
  await using w = await fixture('leader dies')
  for (const value of ['a', 'b']) await w.send(value)
  assert.deepEqual([await w.next(), await w.next()], ['a', 'b'])
  w.cluster.crashBroker(1, { power: true })
  for (const value of ['c', 'd']) await w.send(value)
  assert.deepEqual([await w.next(), await w.next()], ['c', 'd'])
})
