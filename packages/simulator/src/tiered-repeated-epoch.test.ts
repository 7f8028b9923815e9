/**
 * Two restores from one backup use the same leader epochs for different records. The uploads after the first restore
 * must never replace the records written after the second restore.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { incrementalAlterConfigs } from '@ottla/client/admin'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { TOPIC, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const OLD_COUNT = 6

/** Backs up the cluster with two records, and returns the function that restores it. */
async function backUp({ cluster, put, claim }: Fixture): Promise<() => Promise<void>> {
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
    await claim()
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
  // The log after the second restore is either shorter or longer than the log after the first restore.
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
}

// A topic that was created with tiering has no `tierId`, like one for which it was enabled below level 5 of
// `ottla.metadata`.
for (const count of [3, 8]) {
  test(`without a tier id, a leader stops if it has appended ${count} records in an epoch that the manifest also has`, async () => {
    await using w = await tieredFixture({ replicas: [2] })
    const { cluster } = w
    const bucket = new Bucket(cluster)
    const { id } = cluster.image.topicsByName.get(TOPIC)!
    const prefix = bucket.prefixOf(id)
    const backup = await backUp(w)
    const before = await cluster.time.until(bucket.copy(prefix))
    const restoreAll = async (): Promise<void> => {
      for (const one of cluster.ids) cluster.pauseBroker(one)
      await cluster.time.until(bucket.delete(await cluster.time.until(bucket.keys(prefix))))
      await cluster.time.until(bucket.write(before))
      await backup()
    }
    await restoreAll()
    await w.put(OLD_COUNT, 'old')
    await cluster.time.run(20_000)
    const other = await cluster.time.until(bucket.copy(prefix))
    await restoreAll()
    cluster.objects.isDown = true
    await w.put(count, 'new')
    await cluster.stopBroker(2)
    await cluster.time.until(bucket.write(other))
    cluster.objects.isDown = false
    await cluster.startBroker(2)
    await cluster.time.run(20_000)
    const [, offset] = /--discard-from (\d+)/.exec(String(w.held(2).tiering.remote!.lastError))!
    await cluster.time.until(bucket.discard(id, Number(offset)))
    await assertNewRecords(w, count)
  })
}

test('a follower with a full disk deletes the records that are uploaded', async () => {
  await using w = await tieredFixture({ replicas: [2, 3], settings: { 'replica.lag.time.max.ms': '2000' } })
  const { cluster } = w
  cluster.objects.isDown = true
  await w.put(OLD_COUNT)
  const follower = w.held(3)
  cluster.fillDisk(3, 0)
  await w.put(1)
  assert.ok(follower.isOffline)
  cluster.objects.isDown = false
  await cluster.time.run(60_000)
  assert.ok(follower.log.logStartOffset > 2)
})
