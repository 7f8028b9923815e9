/** Tests the promotion of a mirror to a writable topic. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  alterGroupOffsets,
  createTopics,
  deleteRecords,
  deleteTopics,
  incrementalAlterConfigs,
  listGroupOffsets,
} from '@ottla/client/admin'
import { batchOf, produceError } from '../testing/broker-fixture.ts'
import { isCaughtUp, LinkedClusters, produce } from '../testing/linked-clusters.ts'

const TOPIC = { type: 'topic', name: 'orders' } as const

test('promoting a mirror whose records have all expired preserves its offsets', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here, own } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b', 'c', 'd'])
  await clusters.until(deleteRecords(there, [{ topic: 'orders', partition: 0, beforeOffset: 4 }]))
  const offsets = [{ topic: 'orders', partition: 0, offset: 4 }]
  await clusters.until(alterGroupOffsets(there, 'bills', { offsets }))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(4))
  await clusters.set(TOPIC, { 'mirror.promote': 'caught-up' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  const partition = own.broker.partitions().find(({ topicName }) => topicName === 'orders')!
  assert.equal(partition.logStartOffset, 4)
  assert.equal(await produceError(await own.connect(), batchOf(), { topic: 'orders' }), 'NONE')
  assert.equal((await clusters.until(listGroupOffsets(here, 'bills')))[0]?.offset, 4)
})

test('mirrors all records of a source topic that was itself promoted from a mirror', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here } = clusters
  await clusters.until(createTopics(here, [{ name: 'orders' }]))
  await produce(clusters, here, ['a', 'b'])
  const link = { type: 'link', name: 'back' } as const
  const set = async (resource: { type: 'link' | 'topic'; name: string }, values: Record<string, string>) => {
    const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
    await clusters.until(incrementalAlterConfigs(there, [{ resource, changes }]))
  }
  await set(link, { 'bootstrap.servers': 'own:9092', topics: 'orders', 'interval.ms': '500' })
  await clusters.time.run(5000)
  await set(TOPIC, { 'mirror.promote': 'caught-up' })
  await clusters.time.run(5000)
  await clusters.until(deleteTopics(here, ['orders']))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(3))
  clusters.own = await clusters.own.restart()
  await produce(clusters, there, ['c'])
  await clusters.reach(isCaughtUp(4))
})
