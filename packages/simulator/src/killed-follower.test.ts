import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
/** The allowed write latency: a third of the broker session timeout. */
const WRITE_MS_MAX = 3000

test('producers do not wait for a killed broker’s session to expire, even if it was only a follower', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'killed follower', brokers: 3 })
  const client = await cluster.client()
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]] }]))
  const producer = new Producer(client)
  const write = () => cluster.time.until(producer.send(TOPIC, { value: Buffer.alloc(10) }))
  await write()
  const isr = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr
  assert.deepEqual(isr(), [1, 2, 3])
  cluster.crashBroker(3, { power: false })
  const startMs = cluster.time.monotonicMs()
  await write()
  const tookMs = cluster.time.monotonicMs() - startMs
  assert.ok(tookMs < WRITE_MS_MAX, `${tookMs} ms`)
  assert.deepEqual(isr(), [1, 2])
  await cluster.time.until(cluster.launchBroker(3))
  await cluster.time.untilTrue(() => isr().length === 3)
  await cluster.time.until(producer[Symbol.asyncDispose]())
})

test('after a broker is killed and restarts immediately, neither the broker nor producers wait for its old session to expire', async () => {
  for (const killed of [1, 3]) {
    await using cluster = await SimulatedCluster.start({ seed: 'started again', brokers: 3 })
    const client = await cluster.client()
    await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]] }]))
    const producer = new Producer(client)
    await cluster.time.until(producer.send(TOPIC, { value: Buffer.alloc(10) }))
    const startMs = cluster.time.monotonicMs()
    cluster.crashBroker(killed, { power: false })
    const launching = cluster.launchBroker(killed)
    await cluster.time.until(Promise.all([launching, producer.send(TOPIC, { value: Buffer.alloc(10) })]))
    const tookMs = cluster.time.monotonicMs() - startMs
    assert.ok(tookMs < WRITE_MS_MAX, `${tookMs} ms with broker ${killed}`)
    await cluster.time.until(producer[Symbol.asyncDispose]())
  }
})
