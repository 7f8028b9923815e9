/** Tests enabling tiering on a non-empty topic, together with other changes or after a restore. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, electLeaders, incrementalAlterConfigs, updateFeatures } from '@ottla/client/admin'
import type { PartitionImage } from '@ottla/metadata'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const UNTIERED = { 'remote.storage.enable': 'false' }
const TIERED = { 'remote.storage.enable': 'true' }

async function configure({ cluster, client }: Fixture, configs: Record<string, string>): Promise<void> {
  const changes = Object.entries(configs).map(([name, value]) => ({ name, operation: 'set' as const, value }))
  await cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
}

// A broker whose watch was compacted receives many changes in one metadata image. The mocks simulate this by dropping
// the images in between.
test('a deposed leader commits no unreplicated records when a config change enables tiering and lowers min.insync.replicas', async (t) => {
  await using w = await tieredFixture({ replicas: [2, 3], configs: { ...UNTIERED, 'min.insync.replicas': '2' } })
  const { cluster, client } = w
  const { time } = cluster
  const noElr = { name: 'eligible.leader.replicas.version', level: 0, direction: 'safe downgrade' } as const
  await time.until(updateFeatures(client, [noElr]))
  await w.put(2)
  await cluster.stopBroker(3)
  await time.run(1000)
  const partition = w.held(2)
  const buffer = testBatch()
  assert.equal(partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 }).kind, 'appended')
  await time.until(partition.log.whenSynced())
  const mocks = [t.mock.method(partition, 'update', () => {}), t.mock.method(partition, 'configure', () => {})]
  cluster.pauseBroker(2)
  await time.untilTrue(() => w.state().leader === -1)
  await cluster.startBroker(3)
  // The controller's own metadata may not show the restarted broker yet.
  await time.run(500)
  await time.until(electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  cluster.continueBroker(2)
  await time.run(10_000)
  for (const { mock } of mocks) mock.restore()
  const update = partition.update.bind(partition)
  const highWatermarks: number[] = []
  t.mock.method(partition, 'update', (image: PartitionImage) => {
    update(image)
    highWatermarks.push(partition.highWatermark)
  })
  await configure(w, { ...TIERED, 'min.insync.replicas': '1' })
  await time.run(5000)
  assert.deepEqual(new Set(highWatermarks), new Set([2]))
})

test('a leader that is re-elected while tiering is being enabled preserves the segments uploaded by the interim leader', async (t) => {
  await using w = await tieredFixture({ replicas: [2, 3], configs: UNTIERED })
  const { cluster, client } = w
  const { time } = cluster
  const elect = async (replicas: number[]): Promise<void> => {
    await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas }]))
    await time.until(electLeaders(client, 'preferred', { partitions: [TOPIC_PARTITION] }))
  }
  await w.put(8)
  await time.run(2000)
  const partition = w.held(2)
  const mocks = [t.mock.method(partition, 'update', () => {}), t.mock.method(partition, 'configure', () => {})]
  await elect([3, 2])
  await configure(w, TIERED)
  await time.run(8000)
  await elect([2, 3])
  await time.run(100)
  for (const { mock } of mocks) mock.restore()
  await configure(w, { 'retention.ms': '99999999' })
  await time.run(10_000)
  assert.deepEqual(await w.objects(), [0, 1, 2, 3, 4, 5, 6])
  assert.deepEqual(await w.read(), numbers(8))
})

for (const replicas of [[2], [2, 3]]) {
  test(`a leader restored from a pre-tiering backup uploads to a new folder when tiering is enabled (replicas ${replicas})`, async () => {
    await using w = await tieredFixture({ replicas, configs: UNTIERED })
    const { cluster } = w
    const { time } = cluster
    await w.put(2)
    await time.run(3000)
    const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
    const restoreMetadata = cluster.snapshotMetadata()
    // Both restores from the backup use the same leader epoch.
    const restoreAndEnable = async (): Promise<void> => {
      for (const [id, copy] of disks) {
        cluster.crashBroker(id, { power: false })
        cluster.replaceDisk(id)
        restore(cluster.disk(id), copy)
      }
      restoreMetadata()
      await time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
      await time.run(15_000)
      await w.claim()
      await configure(w, TIERED)
    }
    await restoreAndEnable()
    await w.put(4, 'old')
    await time.run(10_000)
    await restoreAndEnable()
    await w.put(2, 'new')
    const { leader } = w.state()
    await cluster.stopBroker(leader)
    await cluster.startBroker(leader)
    await time.run(10_000)
    assert.deepEqual(await w.read(), ['0', '1', 'new6', 'new7'])
  })
}
