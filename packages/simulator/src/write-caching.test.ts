import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const RECORDS = 20

test('with write.caching, leader election after a power failure waits for the only replica that has all records', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'write caching' })
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '2', 'write.caching': 'true' }
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]], configs }]))
  const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  cluster.crashBroker(3, { power: false })
  await cluster.time.untilTrue(() => state().isr.length === 2)
  const producer = new Producer(client)
  for (let i = 0; i < RECORDS; i++) await cluster.time.until(producer.send(TOPIC, { partition: 0, value: `${i}` }))
  cluster.crashBroker(2, { power: true })
  await cluster.time.untilTrue(() => state().isr.length === 1)
  cluster.crashBroker(1, { power: false })
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => state().leader !== 1)
  assert.equal(state().leader, -1, 'broker 2 has lost records, so it waits for broker 1')
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => state().isr.length === 2)
  for (const id of [1, 2]) {
    const [held] = [...cluster.broker(id).partitions()].filter(({ topicName }) => topicName === TOPIC)
    assert.equal(held!.logEndOffset, RECORDS, `broker ${id}`)
  }
  await cluster.time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await cluster.time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})
