import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const SEGMENT = `/data/${TOPIC}-0/00000000000000000000.log`
const [LEADER, FOLLOWER] = [3, 2]
const SOON_MS = 300
/** A delay that is long enough for a broker to detect missing files and recreate the log. */
const NOTICED_MS = 2500

test('a replica with a missing log file is not elected instead of an intact replica, even if it restarts first', async () => {
  const settings = { 'log.flush.offset.checkpoint.interval.ms': '1000' }
  await using cluster = await SimulatedCluster.start({ seed: 'lost segment', settings })
  const { time } = cluster
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '2' }
  await time.until(createTopics(client, [{ name: TOPIC, assignments: [[FOLLOWER, LEADER]], configs }]))
  const producer = new Producer(client)
  await time.until(producer.send(TOPIC, { partition: 0, value: 'a' }))
  await time.run(NOTICED_MS)
  for (const id of [LEADER, FOLLOWER]) cluster.crashBroker(id, { power: false })
  cluster.disk(LEADER).remove(SEGMENT)
  await cluster.startBroker(LEADER)
  await time.run(NOTICED_MS)
  await cluster.startBroker(FOLLOWER)
  await time.untilTrue(() => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr.length === 2)
  const replicas = [LEADER, FOLLOWER].map((id) =>
    cluster
      .serving(id)!
      .partitions()
      .find(({ topicName }) => topicName === TOPIC),
  )
  assert.deepEqual(
    replicas.map((replica) => replica?.logEndOffset),
    [1, 1],
  )
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})

test('a replica that loses its files during an ISR expansion is not elected', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'lost files' })
  const { time, network } = cluster
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '1' }
  await time.until(createTopics(client, [{ name: TOPIC, assignments: [[LEADER, FOLLOWER]], configs }]))
  const producer = new Producer(client)
  const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  const follower = () =>
    cluster
      .serving(FOLLOWER)!
      .partitions()
      .find(({ topicName }) => topicName === TOPIC)
  const connection = [`broker-${LEADER}`, `broker-${FOLLOWER}`] as const
  assert.notEqual(cluster.image.controllerId, LEADER)

  cluster.crashBroker(FOLLOWER, { power: false })
  await time.untilTrue(() => state().isr.length === 1)
  await time.until(producer.send(TOPIC, { partition: 0, value: 'a' }))
  network.cut(...connection)
  await cluster.startBroker(FOLLOWER)
  await time.run(SOON_MS)
  // The leader's ISR expansion request is now waiting for the metadata store.
  cluster.storeIsDown(true)
  network.heal(...connection)
  await time.untilTrue(() => follower()?.logEndOffset === 1)
  await time.run(SOON_MS)
  network.cut(...connection)
  await cluster.disk(FOLLOWER).removeTree(`/data/${TOPIC}-0`)
  await time.run(NOTICED_MS)
  cluster.storeIsDown(false)
  await time.run(2 * NOTICED_MS)
  assert.deepEqual([follower()?.logEndOffset, state().isr], [0, [LEADER]])

  cluster.crashBroker(LEADER, { power: false })
  await time.run(NOTICED_MS)
  assert.notEqual(state().leader, FOLLOWER)
  network.heal(...connection)
  await cluster.startBroker(LEADER)
  await time.untilTrue(() => state().isr.length === 2)
  assert.equal(follower()?.logEndOffset, 1)
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})

test('a replica whose oldest segment was removed during a restart fetches it again, and its followers keep it', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'oldest segment' })
  const { time } = cluster
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '1' }
  await time.until(createTopics(client, [{ name: TOPIC, assignments: [[LEADER, FOLLOWER]], configs }]))
  const state = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  const replica = (id: number) =>
    cluster
      .broker(id)
      .partitions()
      .find(({ topicName }) => topicName === TOPIC)!
  const producer = new Producer(client)
  await time.until(producer.send(TOPIC, { partition: 0, value: 'a' }))
  replica(LEADER).log.roll()
  await time.until(producer.send(TOPIC, { partition: 0, value: 'b' }))
  await time.until(producer.close())
  await cluster.stopBroker(LEADER)
  const paths = cluster
    .disk(LEADER)
    .list(`/data/${TOPIC}-0`)
    .map(({ name }) => `/data/${TOPIC}-0/${name}`)
  for (const path of paths) if (path.startsWith(SEGMENT.replace(/log$/, ''))) cluster.disk(LEADER).remove(path)
  await cluster.startBroker(LEADER)
  await time.untilTrue(() => state().isr.length === 2)
  await time.until(electLeaders(client, 'preferred'))
  await time.run(NOTICED_MS)
  assert.deepEqual([state().leader, replica(LEADER).logStartOffset, replica(FOLLOWER).logStartOffset], [LEADER, 0, 0])
  assert.deepEqual(await time.until(readValues(client, TOPIC)), ['a', 'b'])
  await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
})
