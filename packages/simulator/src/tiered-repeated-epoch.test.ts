/**
 * Two restores from one backup use the same leader epochs for different records. The uploads after the first restore must never replace the
 * records written after the second.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords, incrementalAlterConfigs } from '@ottla/client/admin'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { PLACE, TOPIC, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const OLD_COUNT = 6

/** Backs up the cluster with two records, and returns the function that restores it. */
async function backUp({ cluster, put }: Fixture): Promise<() => Promise<void>> {
  await put(2)
  await cluster.time.run(3000)
  const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
  const restoreMetadata = cluster.snapshotMetadata()
  return async () => {
    for (const [id, copy] of disks) {
      cluster.crashBroker(id, { power: false })
      cluster.replaceDisk(id)
      restore(cluster.disk(id), copy)
    }
    restoreMetadata()
    await cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
    await cluster.time.run(15_000)
  }
}

async function enableTiering({ cluster, client }: Fixture): Promise<void> {
  const changes = [{ name: 'remote.storage.enable', operation: 'set', value: 'true' }] as const
  await cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
}

async function restartLeader({ cluster, state }: Fixture): Promise<void> {
  const { leader } = state()
  await cluster.stopBroker(leader)
  await cluster.startBroker(leader)
}

async function assertNewRecords(w: Fixture, count: number): Promise<void> {
  await w.cluster.time.run(120_000)
  assert.ok(w.held(w.state().leader).log.logStartOffset > 2, 'The new records are read from the object store')
  const produced = Array.from({ length: count }, (_, index) => `new${2 + OLD_COUNT + index}`)
  assert.deepEqual(await w.read(), ['0', '1', ...produced])
}

for (const replicas of [[2], [2, 3]]) {
  // The log after the second restore is either shorter or longer than the log after the first.
  for (const count of [3, 8]) {
    test(`${count} records written after restoring a pre-tiering backup survive a restart (replicas ${replicas})`, async () => {
      await using w = await tieredFixture({ replicas, configs: { 'remote.storage.enable': 'false' } })
      const restoreCluster = await backUp(w)
      await restoreCluster()
      await w.put(OLD_COUNT, 'old')
      await enableTiering(w)
      await w.cluster.time.run(120_000)
      await restoreCluster()
      await w.put(count, 'new')
      await restartLeader(w)
      await enableTiering(w)
      await assertNewRecords(w, count)
    })
  }

  test(`records written after a restore survive a leader restart during an object store outage (replicas ${replicas})`, async () => {
    await using w = await tieredFixture({ replicas })
    const restoreCluster = await backUp(w)
    const produceDuringOutage = async (count: number, name: string): Promise<void> => {
      w.cluster.objects.isDown = true
      await restoreCluster()
      await w.put(count, name)
      await restartLeader(w)
      w.cluster.objects.isDown = false
    }
    await produceDuringOutage(OLD_COUNT, 'old')
    await w.cluster.time.run(120_000)
    await produceDuringOutage(3, 'new')
    await assertNewRecords(w, 3)
  })
}

test('records written after a restore during an object store outage survive, although the manifest starts after them', async () => {
  await using w = await tieredFixture({ replicas: [2] })
  const { cluster, client } = w
  const restoreCluster = await backUp(w)
  await restoreCluster()
  await w.put(OLD_COUNT, 'old')
  await cluster.time.run(10_000)
  await cluster.time.until(deleteRecords(client, [{ ...PLACE, beforeOffset: 6 }]))
  await cluster.time.run(3000)
  assert.deepEqual(await w.objects(), [6])
  cluster.objects.isDown = true
  await restoreCluster()
  await w.put(3, 'new')
  cluster.objects.isDown = false
  await cluster.time.run(20_000)
  assert.deepEqual((await w.read()).slice(-3), ['new8', 'new9', 'new10'])
})

for (const count of [0, 3]) {
  test(`a copy of a log that ends before the manifest starts is saved only if it has newer records (${count} new)`, async () => {
    await using w = await tieredFixture({ replicas: [2], configs: { 'remote.storage.enable': 'false' } })
    const restoreCluster = await backUp(w)
    await restoreCluster()
    await w.put(10, 'old')
    await enableTiering(w)
    await w.cluster.time.run(20_000)
    await w.cluster.time.until(deleteRecords(w.client, [{ ...PLACE, beforeOffset: 8 }]))
    await w.cluster.time.run(5000)
    await restoreCluster()
    await w.put(count, 'new')
    await restartLeader(w)
    await enableTiering(w)
    await w.cluster.time.run(30_000)
    assert.deepEqual(await w.read(), ['old8', 'old9', 'old10'])
    const directory = `${DATA_DIRECTORY}/.ottla_truncated/possibly-committed/${TOPIC}-0`
    const disk = w.cluster.disk(2)
    const saved = disk.exists(directory) ? disk.list(directory).map(({ name }) => name.split('-', 2).map(Number)) : []
    assert.deepEqual(saved, count === 0 ? [] : [[2, 5]])
  })
}
