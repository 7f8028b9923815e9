/**
 * Tests the ways in which a replica that lacks uploaded records can become leader. In each case it must take over the
 * manifest before it serves clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  alterPartitionReassignments,
  deleteRecords,
  electLeaders,
  incrementalAlterConfigs,
  listOffsets,
} from '@ottla/client/admin'
import type { PartitionImage } from '@ottla/metadata'
import { RemoteLogError } from '@ottla/storage'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { manifestIn, numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const SETTINGS = { 'replica.lag.time.max.ms': '2000' }

/** Broker 3 uploads the records below offset 9, and stops. Broker 2, which has two records, is then elected leader. */
async function electStaleReplica(w: Fixture, meanwhile?: () => Promise<unknown>): Promise<void> {
  const { cluster, client } = w
  const { time } = cluster
  await w.put(8)
  await time.run(5000)
  await cluster.stopBroker(3)
  await meanwhile?.()
  void electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] }).catch(() => undefined)
  await time.untilTrue(() => w.state().leader === 2)
  await time.run(5000)
}

// A broker whose watch was compacted receives many changes in one metadata image. The mocks simulate this by dropping
// the images in between.
for (const hasRead of [false, true]) {
  test(`a re-elected leader serves the records uploaded during a leader epoch that it missed${hasRead ? ' (after rereading the manifest)' : ''}`, async (t) => {
    await using w = await tieredFixture({ replicas: [3, 2], settings: SETTINGS })
    const { cluster } = w
    await cluster.stopBroker(3)
    await cluster.startBroker(3)
    await w.put(2)
    await cluster.time.untilTrue(() => w.state().isr.length === 2)
    await cluster.time.run(3000)
    const partition = w.held(2)
    const update = partition.update.bind(partition)
    t.mock.method(partition, 'update', (image: PartitionImage) => image.leader === 2 && update(image))
    await cluster.time.until(electLeaders(w.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
    await electStaleReplica(w, async () => {
      // A leader verifies its manifest every ten minutes.
      if (hasRead) await cluster.time.run(610_000)
      assert.equal(partition.epochs.isBelowCopied, hasRead)
    })
    assert.deepEqual(await w.read(), numbers(9))
  })
}

test('a stale replica serves all uploaded records if it is elected in the metadata update that enables tiering', async (t) => {
  await using w = await tieredFixture({ replicas: [3, 2], configs: { 'remote.storage.enable': 'false' } })
  const { cluster } = w
  await w.put(2)
  await cluster.time.run(1000)
  const partition = w.held(2)
  const configure = partition.configure.bind(partition)
  t.mock.method(
    partition,
    'configure',
    (...args: Parameters<typeof configure>) => partition.isLeader && configure(...args),
  )
  cluster.pauseBroker(2)
  await cluster.time.untilTrue(() => w.state().isr.length === 1)
  const changes = [{ name: 'remote.storage.enable', operation: 'set', value: 'true' }] as const
  await cluster.time.until(incrementalAlterConfigs(w.client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await electStaleReplica(w, () => {
    cluster.continueBroker(2)
    return cluster.time.run(5000)
  })
  assert.deepEqual(await w.read(), numbers(9))
})

test('a former leader with uncommitted records serves all uploaded records if it is elected while tiering is being enabled', async (t) => {
  await using w = await tieredFixture({
    replicas: [3, 2],
    settings: SETTINGS,
    configs: { 'remote.storage.enable': 'false' },
  })
  const { cluster } = w
  const { time } = cluster
  await w.put(2)
  await cluster.stopBroker(3)
  await cluster.startBroker(3)
  await time.untilTrue(() => w.state().isr.length === 2)
  await time.run(1000)
  const partition = w.held(2)
  const mocks = [t.mock.method(partition, 'update', () => {}), t.mock.method(partition, 'configure', () => {})]
  await time.until(electLeaders(w.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
  await time.run(1000)
  const buffer = testBatch()
  assert.equal(partition.append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 }).kind, 'appended')
  await time.until(partition.log.whenSynced())
  const changes = [{ name: 'remote.storage.enable', operation: 'set', value: 'true' }] as const
  await time.until(incrementalAlterConfigs(w.client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await electStaleReplica(w, async () => {
    await time.run(5000)
    for (const { mock } of mocks) mock.restore()
  })
  assert.deepEqual(await w.read(), numbers(9))
})

test('a sole replica restored from an empty backup reports the end offset of the uploaded records', async () => {
  await using w = await tieredFixture({ replicas: [2] })
  const { cluster } = w
  const { time } = cluster
  await time.run(3000)
  const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
  const restoreMetadata = cluster.snapshotMetadata()
  await w.put(10)
  await time.run(5000)
  for (const [id, copy] of disks) {
    cluster.crashBroker(id, { power: false })
    cluster.replaceDisk(id)
    restore(cluster.disk(id), copy)
  }
  restoreMetadata()
  cluster.objects.latencyMs.get = 2000
  await time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
  assert.equal((await time.until(listOffsets(w.client, [{ ...TOPIC_PARTITION, at: 'end' }])))[0]!.offset, 9)
})

test('a re-elected leader reports the remote end offset even if it had cached another leader’s manifest', async (t) => {
  await using w = await tieredFixture({
    replicas: [3, 2],
    settings: SETTINGS,
    configs: { 'local.retention.bytes': '1000000' },
  })
  const { cluster } = w
  const { time, objects } = cluster
  await w.put(2)
  await time.run(3000)
  const partition = w.held(2)
  const remote = partition.tiering.remote as unknown as { segments(): Promise<unknown> }
  const failReads = () => t.mock.method(remote, 'segments', () => Promise.reject(new RemoteLogError('Unavailable')))
  let reads = failReads()
  await cluster.stopBroker(3)
  await cluster.startBroker(3)
  await time.untilTrue(() => w.state().isr.length === 2)
  const update = partition.update.bind(partition)
  t.mock.method(partition, 'update', (image: PartitionImage) => image.leader === 2 && update(image))
  await time.until(electLeaders(w.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
  await time.run(10_000)
  reads.mock.restore()
  await time.untilTrue(() => partition.epochs.isBelowCopied)
  reads = failReads()
  await w.put(8)
  await time.run(5000)
  await cluster.stopBroker(3)
  const { leaderEpoch } = partition
  void electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }).catch(() => undefined)
  await time.untilTrue(() => partition.leaderEpoch > leaderEpoch)
  objects.latencyMs.get = 1000
  reads.mock.restore()
  assert.equal(partition.recovery.isActive, true)
  assert.equal((await time.until(listOffsets(w.client, [{ ...TOPIC_PARTITION, at: 'end' }])))[0]!.offset, 9)
})

test('a stale replica appends after the remote log if one metadata update makes it both leader and sole replica', async (t) => {
  await using w = await tieredFixture({ replicas: [3, 2], settings: SETTINGS })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(2)
  await time.run(1000)
  const partition = w.held(2)
  const update = partition.update.bind(partition)
  t.mock.method(partition, 'update', (image: PartitionImage) => image.replicas.length === 1 && update(image))
  t.mock.method(partition.followerRole, 'appendAhead', () => null)
  t.mock.method(partition.followerRole, 'appendFetched', () => new Promise(() => {}))
  await electStaleReplica(w)
  cluster.objects.latencyMs.get = 1000
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await time.untilTrue(() => partition.isLeader)
  await w.put(1)
  await time.run(5000)
  assert.deepEqual(await w.read(), [...numbers(9), '10'])
})

test('a leader restored from a pre-tiering backup keeps its new records when tiering is enabled again', async () => {
  await using w = await tieredFixture({ replicas: [2], configs: { 'remote.storage.enable': 'false' } })
  const { cluster } = w
  const { time } = cluster
  await w.put(2)
  await time.run(3000)
  const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
  const restoreMetadata = cluster.snapshotMetadata()
  const changes = [{ name: 'remote.storage.enable', operation: 'set', value: 'true' }] as const
  // Both restores from the backup use the same leader epoch.
  for (const name of ['old', 'new']) {
    for (const [id, copy] of disks) {
      cluster.crashBroker(id, { power: false })
      cluster.replaceDisk(id)
      restore(cluster.disk(id), copy)
    }
    restoreMetadata()
    await time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
    await w.claim()
    await w.put(3, name)
    await time.until(incrementalAlterConfigs(w.client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
    await time.run(120_000)
  }
  assert.deepEqual(await w.read(), ['0', '1', 'new5', 'new6', 'new7'])
})

test('a new replica stays out of the ISR until it can read the remote leader epochs from the manifest', async () => {
  await using w = await tieredFixture({ replicas: [3], settings: SETTINGS })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(9)
  await time.untilTrue(() => w.held(3).log.logStartOffset > 0)
  await time.run(5000)
  const { keyOf } = (await manifestIn(cluster))!
  await time.until(cluster.objects.delete([keyOf(MANIFEST_NAME)]))
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await time.run(10_000)
  assert.deepEqual(w.state().isr, [3])
  await w.rebuild()
  // A leader verifies its manifest every ten minutes.
  await time.run(610_000)
  assert.equal(w.state().leader, 2)
  assert.deepEqual(await w.read(), numbers(9))
})

test('a new replica elected before its first fetch response preserves the log start offset set by DeleteRecords', async () => {
  await using w = await tieredFixture({ replicas: [3], configs: { 'local.retention.ms': '100' } })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(7)
  // The new replica has nothing to fetch, so its first fetch is parked at the leader.
  w.held(3).log.roll()
  await time.untilTrue(() => w.held(3).log.logStartOffset === 7)
  // The manifest lists the deleted records until the leader's periodic task runs again.
  await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 2 }]))
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await time.run(6000)
  assert.equal(w.state().leader, 2)
  assert.deepEqual(await w.read(), numbers(7).slice(2))
})

test('a replica that lost its log start offset in a crash refetches the offset before joining the ISR', async () => {
  await using w = await tieredFixture({
    replicas: [3],
    configs: { 'local.retention.ms': '100' },
    // The manifest lists the deleted records until the leader's periodic task runs again.
    settings: { 'remote.log.manager.task.interval.ms': '30000' },
  })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(7)
  w.held(3).log.roll()
  await time.run(35_000)
  assert.equal(w.held(3).log.logStartOffset, 7)
  await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 2 }]))
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [3, 2] }]))
  await time.untilTrue(() => w.held(2)?.tiering.knownStartOffset === 2)
  cluster.crashBroker(2, { power: false })
  await time.untilTrue(() => !w.state().isr.includes(2))
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  // The replica's first fetch reaches the leader only after the replica has become eligible for the ISR.
  cluster.pauseBroker(3)
  await cluster.startBroker(2)
  await time.run(300)
  assert.equal(w.held(2).tiering.knownStartOffset, null)
  cluster.continueBroker(3)
  await time.run(6000)
  assert.equal(w.state().leader, 2)
  assert.deepEqual(await w.read(), numbers(7).slice(2))
})

test('a new replica refetches the log start offset after its log is reopened, even on an idle partition', async () => {
  await using w = await tieredFixture({ replicas: [3], configs: { 'local.retention.ms': '100' } })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(7)
  await time.untilTrue(() => w.held(3).log.logStartOffset === 6)
  await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 2 }]))
  await time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [3, 2] }]))
  await time.untilTrue(() => w.held(2)?.logEndOffset === 7)
  await time.untilTrue(() => w.state().isr.length === 2)
  await w.put(1)
  // The follower sends no fetch while its only partition is offline, so the partition stays in the leader's fetch
  // session.
  const failed = w.held(2)
  cluster.disk(2).failNext({ operation: 'open', code: 'EMFILE' })
  assert.throws(() => failed.log.roll())
  await time.run(5000)
  assert.notEqual(w.held(2), failed)
  assert.deepEqual(
    [w.state().isr, w.held(2).tiering.knownStartOffset, w.held(3).leaderRole!.lowWatermark],
    [[3, 2], 2, 2],
  )
})
