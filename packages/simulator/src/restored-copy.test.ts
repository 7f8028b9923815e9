import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'

const TOPIC = 't'
const RECORDS = 20

test('after a power failure, a broker restored from a stale online or offline backup is not elected leader', async () => {
  for (const isCopiedRunning of [false, true]) {
    await using cluster = await SimulatedCluster.start({ seed: 'restored copy', brokers: 3 })
    const client = await cluster.client()
    await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]] }]))
    const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
    const producer = new Producer(client)
    if (!isCopiedRunning) await cluster.stopBroker(1)
    const copy = copyOf(cluster.disk(1), DATA_DIRECTORY)
    if (!isCopiedRunning) await cluster.startBroker(1)
    else await cluster.time.run(70_000)
    await cluster.time.untilTrue(() => state().isr.length === 3)
    for (let i = 0; i < RECORDS; i++) await cluster.time.until(producer.send(TOPIC, { partition: 0, value: `${i}` }))
    for (const id of [1, 2, 3]) cluster.crashBroker(id, { power: true })
    cluster.replaceDisk(1)
    restore(cluster.disk(1), copy)
    const starting = cluster.launchBroker(1)
    await cluster.time.run(15_000)
    assert.equal(state().leader, -1, 'the restored broker waits for the other replicas')
    assert.ok(cluster.logger(1).lines.some(({ message }) => /data is stale/.test(message)))
    for (const start of [starting, cluster.launchBroker(2), cluster.launchBroker(3)]) await cluster.time.until(start)
    await cluster.time.untilTrue(() => state().isr.length === 3)
    for (const id of [1, 2, 3]) {
      const [held] = [...cluster.broker(id).partitions()].filter(({ topicName }) => topicName === TOPIC)
      assert.equal(held!.logEndOffset, RECORDS, `broker ${id}`)
    }
    await cluster.time.until(producer[Symbol.asyncDispose]())
    await cluster.time.until(client[Symbol.asyncDispose]())
  }
})
