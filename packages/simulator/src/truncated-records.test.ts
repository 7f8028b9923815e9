/** Tests when a replica backs up the records that it truncates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { savedRecords } from './checkers/replica-logs.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

async function fixture(seed: string) {
  const cluster = await SimulatedCluster.start({ seed })
  const { time } = cluster
  const client = await cluster.client()
  await time.until(
    createTopics(client, [{ name: 't', assignments: [[1, 2, 3]], configs: { 'min.insync.replicas': '1' } }]),
  )
  const state = () => cluster.image.topicsByName.get('t')!.partitions[0]!
  const send = async (value: string, acks: 1 | 'all') => {
    const producer = new Producer(client, { acks })
    await time.until(producer.send('t', { value }))
    await time.until(producer[Symbol.asyncDispose]())
  }
  const rejoin = async (id: number) => {
    await cluster.startBroker(id)
    await time.untilTrue(() => state().isr.includes(id))
  }
  const saved = (id: number) => savedRecords(cluster.disk(id), TOPIC_PARTITION).map(({ value }) => value)
  return { cluster, time, client, state, send, rejoin, saved }
}

test('a killed leader truncates its unreplicated records without backing them up, even after a rolling restart', async () => {
  const { cluster, time, state, send, rejoin, saved } = await fixture('failover')
  await using _ = cluster
  await send('committed', 'all')
  for (const id of [2, 3]) {
    await cluster.stopBroker(id)
    await rejoin(id)
  }
  await time.run(1000)
  for (const id of [2, 3]) cluster.network.cut('broker-1', `broker-${id}`)
  await send('unreplicated', 1)
  cluster.crashBroker(1, { power: false })
  await time.untilTrue(() => state().leader > 1)
  for (const id of [2, 3]) cluster.network.heal('broker-1', `broker-${id}`)
  await rejoin(1)
  assert.equal([...cluster.broker(1).partitions()][0]!.logEndOffset, 1)
  assert.deepEqual(cluster.ids.flatMap(saved), [])
})

test('a replica with a stale high watermark backs up committed records before truncating them, even after two leader changes', async () => {
  const { cluster, time, client, state, send, rejoin, saved } = await fixture('loss')
  await using _ = cluster
  await send('of all', 'all')
  for (const id of [2, 3]) await cluster.stopBroker(id)
  await send('of the last', 'all')
  cluster.crashBroker(1, { power: true })
  for (const id of [2, 3]) await cluster.startBroker(id)
  await time.untilTrue(() => state().leader < 0)
  await time.until(electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await time.untilTrue(() => state().isr.length === 2)
  await time.run(1000)
  await cluster.stopBroker(state().leader)
  await rejoin(1)
  assert.deepEqual(saved(1), ['of the last'])
})

test('a failover to a new replica that has not fetched yet creates no truncation backup', async () => {
  const { cluster, time, client, rejoin } = await fixture('new replica')
  await using _ = cluster
  for (const id of [2, 3]) cluster.network.cut('broker-1', `broker-${id}`)
  await time.until(createTopics(client, [{ name: 'new', assignments: [[1, 2, 3]] }]))
  const producer = new Producer(client, { acks: 1 })
  await time.until(producer.send('new', { value: 'unreplicated' }))
  await time.until(producer[Symbol.asyncDispose]())
  await cluster.stopBroker(1)
  for (const id of [2, 3]) cluster.network.heal('broker-1', `broker-${id}`)
  await rejoin(1)
  await time.untilTrue(() => cluster.image.topicsByName.get('new')!.partitions[0]!.isr.length === 3)
  assert.deepEqual(savedRecords(cluster.disk(1), { topic: 'new', partition: 0 }), [])
})

test('a clean restart of all brokers creates no truncation backup', async () => {
  const { cluster, time, state, send, rejoin, saved } = await fixture('clean restart')
  await using _ = cluster
  await send('committed', 'all')
  await time.run(1000)
  for (const id of [2, 3]) cluster.network.cut('broker-1', `broker-${id}`)
  await send('unreplicated', 1)
  for (const id of cluster.ids) await cluster.stopBroker(id)
  for (const id of [2, 3]) cluster.network.heal('broker-1', `broker-${id}`)
  for (const id of [2, 3]) await cluster.startBroker(id)
  await time.untilTrue(() => state().leader > 1 && state().isr.length === 2)
  await rejoin(1)
  assert.equal([...cluster.broker(1).partitions()][0]!.logEndOffset, 1)
  assert.deepEqual(cluster.ids.flatMap(saved), [])
})
