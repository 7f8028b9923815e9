import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QUARANTINE_MS } from '@ottla/broker/testing/internals.ts'
import { electLeaders } from '@ottla/client/admin'
import { PLACE, tieredWorld } from './testing/tiered-fixture.ts'

test('a diskless partition goes on after two leaders in a row that were not in sync, without the records between', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000', 'retention.ms': '-1' }
  const settings = { 'diskless.merge.interval.ms': '5000' }
  await using world = await tieredWorld({ replicas: [3, 1, 2], configs, settings })
  const { cluster } = world
  const leadAlone = async (id: number): Promise<void> => {
    await cluster.startBroker(id)
    await cluster.time.run(15_000)
    await cluster.time.until(electLeaders(world.client, 'unclean', { partitions: [PLACE] }))
    await cluster.time.untilTrue(() => world.state().leader === id)
  }
  const passQuarantine = async (): Promise<void> => {
    await cluster.time.run(40_000)
    cluster.time.jumpWall(QUARANTINE_MS)
    await cluster.time.run(20_000)
  }
  await world.put(4)
  await cluster.stopBroker(2)
  await world.put(6, 'lost')
  for (const id of [1, 3]) await cluster.stopBroker(id)
  await leadAlone(2)
  await world.put(3, 'second')
  // Deletes the objects of all records that it has stored as the first leader.
  await cluster.startBroker(3)
  await passQuarantine()
  for (const id of [3, 2]) await cluster.stopBroker(id)
  await leadAlone(1)
  assert.deepEqual([world.held(1).log.logStartOffset, world.held(1).logEndOffset], [0, 10])
  await world.put(2, 'third')
  await cluster.time.run(30_000)
  assert.deepEqual(await world.read(), ['0', '1', '2', '3', 'third13', 'third14'])
  const told = cluster.logger(1).lines.filter(({ message }) => message.startsWith('Records of a partition are lost'))
  assert.deepEqual(
    told.map(({ fields }) => fields),
    [{ topic: 't', partition: 0, firstOffset: 4, lastOffset: 9 }],
  )
  for (const id of [2, 3]) await cluster.startBroker(id)
  await cluster.time.untilTrue(() => world.state().isr.length === 3)
  await passQuarantine()
  assert.deepEqual(await cluster.time.until(cluster.objects.list('diskless/')), [])
})

test('a new leader merges the records of its predecessor without waiting for the merge interval', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000' }
  await using world = await tieredWorld({ replicas: [1, 2], configs })
  await world.put(2)
  await world.cluster.time.run(10_000)
  assert.deepEqual(await world.objects(), [])
  await world.cluster.stopBroker(1)
  await world.cluster.time.run(10_000)
  assert.deepEqual(await world.objects(), [0])
})
