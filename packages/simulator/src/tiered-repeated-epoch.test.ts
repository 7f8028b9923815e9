/**
 * Two restores from one backup use the same leader epochs for different records. The uploads after the first restore must never replace the
 * records written after the second restore.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import type { RemoteLog } from '@ottla/broker/testing/internals.ts'
import { deleteRecords, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { PLACE, TOPIC, tieredFixture } from './testing/tiered-fixture.ts'
import { Bucket } from './tiered/bucket.ts'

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

/** The start and end offsets of the record ranges that the broker saved to files before truncating them. */
function savedRanges({ cluster }: Fixture, id: number): number[][] {
  const directory = `${DATA_DIRECTORY}/.ottla_truncated/possibly-committed/${TOPIC}-0`
  const disk = cluster.disk(id)
  return disk.exists(directory) ? disk.list(directory).map(({ name }) => name.split('-', 2).map(Number)) : []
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

test('records written after a restore survive if the log ends within the offset range of a lost object', async () => {
  await using w = await tieredFixture({ replicas: [2], configs: { 'remote.storage.enable': 'false' } })
  const { time, image } = w.cluster
  const restoreCluster = await backUp(w)
  await restoreCluster()
  await w.put(OLD_COUNT, 'old')
  await enableTiering(w)
  await time.run(20_000)
  await restoreCluster()
  const bucket = new Bucket(w.cluster)
  const { id } = image.topicsByName.get(TOPIC)!
  const { segments } = (await time.until(bucket.manifest(id)))!
  await time.until(bucket.delete([bucket.prefixOf(id) + segments[4]!.name]))
  await time.until(bucket.rebuild(id))
  await w.put(3, 'new')
  await restartLeader(w)
  await enableTiering(w)
  await assertNewRecords(w, 3)
})

test('records written after a restore during an object store outage survive, even below the manifest’s start offset', async () => {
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
  test(`a local log that ends before the manifest’s start offset is backed up only if it has new records (${count} new)`, async () => {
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
    assert.deepEqual(savedRanges(w, 2), count === 0 ? [] : [[2, 5]])
  })
}

test('a leader backs up records appended after a restore, even if their timestamps are old', async () => {
  await using w = await tieredFixture({ replicas: [2], configs: { 'remote.storage.enable': 'false' } })
  const { time } = w.cluster
  const restoreCluster = await backUp(w)
  const timestampMs = time.wallMs()
  await restoreCluster()
  await w.put(10, 'old')
  await enableTiering(w)
  await time.run(20_000)
  await time.until(deleteRecords(w.client, [{ ...PLACE, beforeOffset: 8 }]))
  await time.run(5000)
  await restoreCluster()
  const producer = new Producer(w.client)
  await time.until(producer.send(TOPIC, { partition: 0, value: 'new', timestampMs }))
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
  await enableTiering(w)
  await time.run(30_000)
  assert.deepEqual(await w.read(), ['old8', 'old9', 'old10'])
  assert.deepEqual(savedRanges(w, 2), [[2, 3]])
})

for (const isDiskless of [false, true]) {
  test(`a ${isDiskless ? 'diskless ' : ''}leader backs up its records before discarding them because the manifest has a higher epoch`, async (t) => {
    const settings = { 'diskless.merge.interval.ms': '5000' }
    await using w = await tieredFixture({ replicas: [2, 3], configs: { 'diskless.enable': `${isDiskless}` }, settings })
    const { cluster } = w
    const restoreCluster = await backUp(w)
    await restoreCluster()
    for (let count = 0; count < 3; count++) {
      await restartLeader(w)
      await cluster.time.untilTrue(() => w.state().isr.length === 2)
    }
    await w.put(OLD_COUNT, 'old')
    await cluster.time.run(20_000)
    const get = cluster.objects.get.bind(cluster.objects)
    const failing: ObjectStore['get'] = (key, range) =>
      key.endsWith(MANIFEST_NAME) ? Promise.reject(new ObjectStoreError('Slow down', 'unavailable')) : get(key, range)
    const outage = t.mock.method(cluster.objects, 'get', failing)
    await restoreCluster()
    // The fixture's client ignores leaders whose epoch is lower than the highest epoch that it has seen.
    const client = await cluster.client()
    const producer = new Producer(client)
    await cluster.time.until(producer.send(TOPIC, { partition: 0, value: 'acknowledged' }))
    // The crash loses the high watermark, which is the only evidence that the new records were committed.
    for (const id of [2, 3]) cluster.crashBroker(id, { power: false })
    outage.mock.restore()
    await cluster.time.until(Promise.all([2, 3].map((id) => cluster.launchBroker(id))))
    await cluster.time.run(30_000)
    const values = await cluster.time.until(readValues(client, TOPIC))
    assert.equal(values.length, 2 + OLD_COUNT - (isDiskless ? 0 : 1), 'The log continues after the uploaded records')
    for (const one of [producer, client]) await cluster.time.until(Promise.resolve(one[Symbol.asyncDispose]()))
    const { leader } = w.state()
    assert.deepEqual(savedRanges(w, leader), [[2, 3]])
    const { level, fields } = cluster.logger(leader).lines.findLast(({ fields }) => 'savedTo' in fields)!
    assert.equal(level, 'error')
    assert.match(String(cluster.disk(leader).readFile(String(fields.savedTo))), /acknowledged/)
  })
}

test('a follower keeps its records if the manifest was written in the same leader epoch before a restore', async (t) => {
  await using w = await tieredFixture({ replicas: [2, 3] })
  const { cluster } = w
  const restoreCluster = await backUp(w)
  const produceDuringOutage = async (name: string): Promise<void> => {
    cluster.objects.isDown = true
    await restoreCluster()
    await w.put(OLD_COUNT, name)
    cluster.objects.isDown = false
  }
  await produceDuringOutage('old')
  await cluster.time.run(20_000)
  await produceDuringOutage('new')
  // The outage continues for the leader only, until an operator stops that broker.
  const { leader } = w.state()
  const { store } = (w.held(leader).remote as RemoteLog).parts
  t.mock.method(store, 'get', () => Promise.reject(new ObjectStoreError('The store is unreachable', 'unavailable')))
  await cluster.time.run(20_000)
  await cluster.stopBroker(leader)
  await assertNewRecords(w, OLD_COUNT)
})

for (const isRepeated of [true, false]) {
  test(`a follower with a full disk ${isRepeated ? 'keeps records that differ from' : 'deletes records that match'} the uploaded records`, async (t) => {
    await using w = await tieredFixture({ replicas: [2, 3], settings: { 'replica.lag.time.max.ms': '2000' } })
    const { cluster } = w
    const restoreCluster = await backUp(w)
    if (isRepeated) {
      cluster.objects.isDown = true
      await restoreCluster()
      await w.put(OLD_COUNT, 'old')
      cluster.objects.isDown = false
      await cluster.time.run(20_000)
    }
    cluster.objects.isDown = true
    await restoreCluster()
    await w.put(OLD_COUNT, 'new')
    const { leader } = w.state()
    const follower = w.held(5 - leader)
    cluster.fillDisk(5 - leader, 0)
    await w.put(1, 'new')
    assert.ok(follower.isOffline)
    if (isRepeated) {
      const { store } = (w.held(leader).remote as RemoteLog).parts
      t.mock.method(store, 'get', () => Promise.reject(new ObjectStoreError('The store is unreachable', 'unavailable')))
    }
    cluster.objects.isDown = false
    await cluster.time.run(60_000)
    assert.equal(follower.log.logStartOffset > 2, !isRepeated)
  })
}
