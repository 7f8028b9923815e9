import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import { createTopics, deleteRecords, describeTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'

interface Fixture extends AsyncDisposable {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly producer: Producer
  produce(...values: readonly string[]): Promise<void>
  state(): Promise<{ leader: number; isr: number[]; leaderEpoch: number }>
  contents(): Promise<string[]>
}

/**
 * Starts three brokers and creates a topic with one partition, which is replicated to all of them and led by broker 1.
 */
async function fixture(options: { seed: string; configs?: { [key: string]: string } }): Promise<Fixture> {
  const cluster = await SimulatedCluster.start({ seed: options.seed })
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '2', ...options.configs }
  const [created] = await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2, 3]], configs }]))
  assert.equal(created?.error, null)
  const producer = new Producer(client)
  return {
    cluster,
    client,
    producer,
    async produce(...values) {
      for (const value of values) await cluster.time.until(producer.send(TOPIC, { partition: 0, value }))
    },
    async state() {
      const [topic] = await cluster.time.until(describeTopics(client, [TOPIC]))
      const { leader, isr, leaderEpoch } = topic!.partitions[0]!
      return { leader, isr: [...isr], leaderEpoch }
    },
    contents: () => cluster.time.until(readValues(client, TOPIC)),
    async [Symbol.asyncDispose]() {
      await cluster.time.until(producer[Symbol.asyncDispose]())
      await cluster.time.until(client[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('records acknowledged with acks=all are stored on every replica, regardless of which broker is the leader', async () => {
  await using w = await fixture({ seed: 'any leader', configs: { 'min.insync.replicas': '1' } })
  await w.produce('a', 'b')
  assert.deepEqual(await w.state(), { leader: 1, isr: [1, 2, 3], leaderEpoch: 0 })
  await w.cluster.stopBroker(1)
  await w.produce('c')
  await w.cluster.stopBroker(2)
  assert.deepEqual(await w.contents(), ['a', 'b', 'c'])
})

test('after the leader loses power, an in-sync replica takes over without data loss, and the old leader rejoins', async () => {
  await using w = await fixture({ seed: 'power' })
  await w.produce('a', 'b')
  w.cluster.crashBroker(1, { power: true })
  await w.produce('c')
  const after = await w.state()
  assert.notEqual(after.leader, 1)
  assert.deepEqual(after.isr.toSorted(), [2, 3])
  await w.cluster.startBroker(1)
  await w.cluster.time.untilTrue(() => isrOf(w).length === 3)
  await w.produce('d')
  for (const id of [2, 3]) w.cluster.crashBroker(id, { power: true })
  await w.cluster.startBroker(2)
  assert.deepEqual(await w.contents(), ['a', 'b', 'c', 'd'])
})

test('producers resume within three seconds after the leader is killed, even if it was the controller', async () => {
  await using w = await fixture({ seed: 'quick' })
  await w.produce('a')
  const startMs = w.cluster.time.monotonicMs()
  w.cluster.crashBroker(1, { power: false })
  await w.produce('b')
  assert.ok(w.cluster.time.monotonicMs() - startMs <= 3000, `${w.cluster.time.monotonicMs() - startMs} ms`)
})

test('a former leader truncates its unreplicated records when it returns', async () => {
  await using w = await fixture({ seed: 'divergence' })
  await w.produce('a')
  w.cluster.network.cut('broker-1', 'broker-2')
  w.cluster.network.cut('broker-1', 'broker-3')
  const early = new Producer(w.client, { acks: 1 })
  await w.cluster.time.until(early.send(TOPIC, { partition: 0, value: 'lost 1' }))
  await w.cluster.time.until(early.send(TOPIC, { partition: 0, value: 'lost 2' }))
  w.cluster.crashBroker(1, { power: false })
  w.cluster.network.heal('broker-1', 'broker-2')
  w.cluster.network.heal('broker-1', 'broker-3')
  await w.produce('b', 'c')
  await w.cluster.startBroker(1)
  await w.cluster.time.untilTrue(() => isrOf(w).length === 3)
  await w.produce('d')
  for (const id of [2, 3]) await w.cluster.stopBroker(id)
  await w.cluster.time.untilTrue(() => isrOf(w).length === 1)
  await w.cluster.startBroker(2)
  await w.cluster.time.untilTrue(() => isrOf(w).length === 2)
  assert.deepEqual(await w.contents(), ['a', 'b', 'c', 'd'])
  await w.cluster.time.until(early[Symbol.asyncDispose]())
})

test('a partitioned follower is removed from the ISR, and produce requests with acks=all succeed without it', async () => {
  await using w = await fixture({ seed: 'late' })
  await w.produce('a')
  w.cluster.network.cut('broker-3', 'broker-1')
  await w.produce('b')
  assert.deepEqual((await w.state()).isr.toSorted(), [1, 2])
  w.cluster.network.heal('broker-3', 'broker-1')
  await w.cluster.time.untilTrue(() => isrOf(w).length === 3)
  assert.deepEqual(await w.contents(), ['a', 'b'])
})

/** The current ISR in the metadata store. */
function isrOf({ cluster }: Fixture): readonly number[] {
  return cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr
}

test('DeleteRecords on the leader also deletes the records on an idle follower', async () => {
  await using w = await fixture({ seed: 'deleted' })
  await w.produce('a', 'b', 'c')
  const starts = () =>
    w.cluster.ids.map(
      (id) => [...w.cluster.broker(id).partitions()].find((one) => one.topicName === TOPIC)!.logStartOffset,
    )
  await w.cluster.time.until(deleteRecords(w.client, [{ topic: TOPIC, partition: 0, beforeOffset: 2 }]))
  await w.cluster.time.run(2000)
  assert.deepEqual(starts(), [2, 2, 2])
})
