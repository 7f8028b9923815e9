/**
 * Tests the log start offset of a tiered partition after restarts: no data in the object store may be hidden or
 * deleted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  alterPartitionReassignments,
  createTopics,
  deleteRecords,
  deleteTopics,
  electLeaders,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { manifestIn, numbers, TIERED, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

test('a checkpoint written before a new replica knows the log start offset does not make remote records unreadable', async () => {
  await using w = await tieredFixture({ replicas: [1], settings: { 'log.flush.offset.checkpoint.interval.ms': '1' } })
  const { cluster } = w
  await w.put(5)
  await cluster.time.run(3000)
  await cluster.time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [2, 1] }]))
  await cluster.time.untilTrue(() => w.state().isr.length === 2)
  await cluster.stopBroker(2)
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => w.state().isr.length === 2)
  await cluster.time.until(electLeaders(w.client, 'preferred', { partitions: [TOPIC_PARTITION] }))
  await cluster.time.untilTrue(() => w.state().leader === 2)
  await cluster.time.run(2000)
  assert.equal(w.held(2).logStartOffset, 0)
  assert.deepEqual(await w.read(), numbers(5))
})

test('a leader that lost its disk recovers the log start offset, even if the object store then fails', async () => {
  await using w = await tieredFixture({ replicas: [1], configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster } = w
  await w.put(10)
  await cluster.time.run(10_000)
  cluster.crashBroker(1, { power: true })
  cluster.replaceDisk(1)
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => (w.held(1)?.log.logStartOffset ?? 0) > 0)
  cluster.objects.isDown = true
  await cluster.time.run(5000)
  await cluster.stopBroker(1)
  cluster.objects.isDown = false
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => w.state().leader === 1)
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), numbers(9))
})

test('after a disk loss, a rebuild skips the deleted segments that a full object store has left in the manifest', async () => {
  await using w = await tieredFixture({ replicas: [1], configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster } = w
  await w.put(10)
  await cluster.time.run(10_000)
  cluster.objects.isFull = true
  await cluster.time.until(deleteRecords(w.client, [{ ...TOPIC_PARTITION, beforeOffset: 5 }]))
  await cluster.time.run(3000)
  assert.deepEqual(await w.objects(), [5, 6, 7, 8])
  cluster.crashBroker(1, { power: true })
  cluster.replaceDisk(1)
  cluster.objects.isFull = false
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => w.state().leader === 1)
  await w.rebuild()
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), ['5', '6', '7', '8'])
})

test('a leader without a start offset checkpoint does not report its local start offset as the log start offset', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  await w.put(10)
  await cluster.time.run(10_000)
  await cluster.stopBroker(2)
  await cluster.stopBroker(1)
  cluster.disk(1).remove('/data/remote-start-offset-checkpoint')
  await cluster.startBroker(1)
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => w.state().isr.length === 2)
  await cluster.time.run(10_000)
  assert.deepEqual([w.held(1).logStartOffset, w.held(2).logStartOffset], [0, 0])
  assert.deepEqual(await w.read(), numbers(10))
})

test('if restored metadata reuses leader epochs, the partition’s epoch is bumped above every epoch in the object store', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  const { time } = cluster
  await w.put(5)
  await time.run(3000)
  await cluster.stopBroker(1)
  const { manifests, stored } = (await manifestIn(cluster))!
  await time.until(manifests.write({ ...stored.manifest, leaderEpoch: 50 }, { ifMatch: stored.version }))
  await cluster.startBroker(1)
  await time.untilTrue(() => w.state().isr.length === 2)
  await cluster.stopBroker(2)
  await time.run(20_000)
  await w.put(5)
  await time.run(5000)
  assert.ok(w.state().leaderEpoch > 50, `${w.state().leaderEpoch}`)
  assert.deepEqual(await w.read(), numbers(10))
  assert.deepEqual(await w.objects(), numbers(9).map(Number))
})

test('a topic recreated while a broker is down does not inherit the old log start offset on that broker', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(10)
  await time.run(3000)
  await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 8 }]))
  await time.run(3000)
  await cluster.stopBroker(2)
  await time.until(deleteTopics(client, [TOPIC]))
  await time.run(3000)
  await time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2]], configs: TIERED }]))
  await w.put(10)
  await cluster.startBroker(2)
  await time.untilTrue(() => w.state().isr.length === 2)
  await time.run(10_000)
  await cluster.stopBroker(1)
  await time.run(10_000)
  assert.equal(w.held(2).logStartOffset, 0)
  assert.deepEqual(
    await w.read(),
    Array.from({ length: 10 }, (_, index) => `${index + 10}`),
  )
})

test('a leader that missed a record deletion adopts the remote start offset after deleting its older local segments', async () => {
  await using w = await tieredFixture({ replicas: [1, 2], configs: { 'local.retention.bytes': '100000' } })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(10)
  await time.run(3000)
  cluster.network.cut('broker-1', 'broker-2')
  await time.until(
    deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 5 }], { timeoutMs: 2000 }).catch(() => []),
  )
  await time.untilTrue(() => w.held(1).logStartOffset === 5)
  await time.run(1500)
  assert.deepEqual(await w.objects(), [5, 6, 7, 8])
  cluster.crashBroker(1, { power: false })
  await time.untilTrue(() => w.state().leader === 2)
  const changes = [{ name: 'local.retention.bytes', operation: 'set', value: '1' } as const]
  await time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await time.run(5000)
  assert.equal(w.held(2).log.logStartOffset, 9)
  assert.equal(w.held(2).logStartOffset, 5)
})

test('a new leader that is still reading the manifest when tiering is disabled logs no error', async () => {
  const configs = { 'remote.log.copy.disable': 'true', 'local.retention.bytes': '-2' }
  await using w = await tieredFixture({ replicas: [1, 2], configs })
  const { cluster, client } = w
  await w.put(3)
  cluster.objects.latencyMs.get = 8000
  await cluster.stopBroker(1)
  await cluster.time.run(1500)
  const values = { 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }
  const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  await cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await cluster.time.run(10_000)
  const errors = cluster.logger(2).lines.filter(({ level }) => level === 'error')
  assert.deepEqual(errors, [])
})

test('a leader is elected after a crash even if the replicas do not know the log start offset', async () => {
  const settings = { 'log.flush.offset.checkpoint.interval.ms': '3600000' }
  await using w = await tieredFixture({ replicas: [1, 2, 3], settings })
  const { cluster } = w
  await w.put(10)
  await cluster.time.run(10_000)
  for (const id of cluster.ids) cluster.crashBroker(id, { power: true })
  for (const id of cluster.ids) {
    const checkpoints = cluster
      .disk(id)
      .list('/data')
      .filter(({ name }) => /remote.*checkpoint$/.test(name))
    cluster.loseFiles(
      id,
      checkpoints.map(({ name }) => `/data/${name}`),
    )
  }
  await cluster.time.run(15_000)
  await cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
  await cluster.time.run(2_000)
  assert.equal(w.state().isr.length, 3)
  assert.deepEqual(await w.read(), numbers(10))
})

test('a replica that crashes right after tiering was enabled still recovers the log start offset', async () => {
  const configs = { 'remote.storage.enable': 'false', 'retention.bytes': '2000' }
  await using w = await tieredFixture({ replicas: [1, 2], configs })
  const { cluster, client } = w
  await w.put(10)
  await cluster.time.run(5000)
  const changes = [{ name: 'remote.storage.enable', operation: 'set', value: 'true' } as const]
  await cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
  await cluster.time.run(100)
  const { logStartOffset } = w.held(2)
  for (const id of [1, 2]) cluster.crashBroker(id, { power: true })
  assert.match(
    String(cluster.disk(2).readFile('/data/remote-start-offset-checkpoint')),
    RegExp(`t 0 ${logStartOffset}`),
  )
  await cluster.startBroker(1)
  await cluster.startBroker(2)
})

const UNTIERED = { 'remote.storage.enable': 'false', 'local.retention.bytes': '-2' }
const TIERED_LATER = { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' }
const LONG_SESSIONS = { 'broker.session.timeout.ms': '60000' }
const NO_PERIODIC_CHECKPOINT = { 'log.flush.offset.checkpoint.interval.ms': '3600000' }

function alter({ cluster, client }: Awaited<ReturnType<typeof tieredFixture>>, values: Record<string, string>) {
  const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  return cluster.time.until(incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: TOPIC }, changes }]))
}

test('a crash leaves no gap in the log if retention was deleting a segment at the moment tiering was enabled', async () => {
  await using w = await tieredFixture({ replicas: [1], configs: UNTIERED, settings: NO_PERIODIC_CHECKPOINT })
  const { cluster } = w
  await w.put(10)
  cluster.disk(1).holdSyncs('/data/t-0')
  await alter(w, { 'retention.bytes': '2000' })
  await cluster.time.untilTrue(() => cluster.disk(1).exists('/data/t-0/.ottla_start_1'))
  await alter(w, { 'remote.storage.enable': 'true', 'retention.bytes': '-1', 'remote.copy.lag.ms': '-1' })
  await cluster.time.untilTrue(() => w.held(1).tiering.isEnabled)
  assert.equal(w.held(1).log.logStartOffset, 0)
  cluster.disk(1).releaseSyncs()
  await cluster.time.run(100)
  cluster.crashBroker(1, { power: true })
  await cluster.startBroker(1)
  await alter(w, { 'remote.copy.lag.ms': '0' })
  await cluster.time.run(20_000)
  assert.equal(w.held(1).logStartOffset, 1)
  assert.deepEqual(await w.objects(), [1, 2, 3, 4, 5, 6, 7, 8])
  assert.deepEqual(await w.read(), numbers(10).slice(1))
})

test('a replica that was offline when tiering was enabled has no offset gap, even if retention deleted more of its log than the leader’s', async () => {
  await using w = await tieredFixture({ replicas: [1, 2], configs: UNTIERED, settings: NO_PERIODIC_CHECKPOINT })
  const { cluster } = w
  const { time } = cluster
  await w.put(10)
  await time.run(1000)
  cluster.disk(1).holdSyncs('/data/t-0')
  await alter(w, { 'retention.bytes': '2000' })
  await time.run(1500)
  const start = w.held(2).logStartOffset
  cluster.crashBroker(2, { power: true })
  await alter(w, { 'remote.storage.enable': 'true', 'retention.bytes': '-1', 'remote.copy.lag.ms': '-1' })
  cluster.disk(1).releaseSyncs()
  await cluster.startBroker(2)
  await time.run(20_000)
  assert.equal(w.state().isr.length, 2)
  assert.ok(w.held(1).logStartOffset < start)
  cluster.crashBroker(1, { power: true })
  await time.untilTrue(() => w.state().leader === 2)
  await alter(w, { 'remote.copy.lag.ms': '0' })
  await time.run(5000)
  assert.equal(w.held(2).logStartOffset, start)
  assert.deepEqual(await w.objects(), numbers(9).slice(start).map(Number))
  assert.deepEqual(await w.read(), numbers(10).slice(start))
  await cluster.startBroker(1)
})

test('a new replica that crashes immediately has the correct log start offset after tiering is enabled', async () => {
  await using w = await tieredFixture({ replicas: [1, 2], configs: UNTIERED, settings: NO_PERIODIC_CHECKPOINT })
  const { cluster } = w
  await w.put(2)
  await cluster.stopBroker(2)
  await w.put(8)
  cluster.network.cut('broker-2', 'broker-1')
  await cluster.startBroker(2)
  await alter(w, { 'retention.bytes': '2000' })
  await cluster.time.run(3000)
  await alter(w, { 'retention.bytes': '-1' })
  const start = w.held(1).logStartOffset
  assert.ok(start > 2)
  cluster.network.heal('broker-2', 'broker-1')
  await cluster.time.untilTrue(() => w.state().isr.length === 2)
  cluster.crashBroker(2, { power: true })
  await alter(w, { 'remote.storage.enable': 'true', 'remote.copy.lag.ms': '-1' })
  cluster.network.cut('broker-2', 'broker-1')
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => w.held(2) !== undefined)
  assert.equal(w.held(2).tiering.knownStartOffset, start)
})

test('a follower unaware of tiering does not mistake its leader’s local start offset for the log start offset', async () => {
  await using w = await tieredFixture({ replicas: [1], configs: UNTIERED, settings: LONG_SESSIONS })
  const { cluster } = w
  await w.put(10)
  cluster.network.cut('broker-2', 'broker-1')
  await cluster.time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [1, 2] }]))
  await cluster.time.untilTrue(() => w.held(2) !== undefined)
  cluster.partitionFromStore(2)
  await alter(w, TIERED_LATER)
  await cluster.time.untilTrue(() => w.held(1).log.logStartOffset === 9)
  cluster.network.heal('broker-2', 'broker-1')
  await cluster.time.run(15_000)
  cluster.healToStore(2)
  await cluster.time.untilTrue(() => w.held(2).tiering.isEnabled && w.state().isr.length === 2)
  await cluster.stopBroker(1)
  await cluster.time.run(5000)
  assert.deepEqual(await w.read(), numbers(10))
})

for (const isTiered of [true, false]) {
  for (const count of [6, 10]) {
    test(`an emptied ${isTiered ? 'tiered' : 'untiered'} replica fetches the ${count} records at the offsets that an unclean leader has reused`, async () => {
      const configs = { 'remote.storage.enable': String(isTiered), 'unclean.leader.election.enable': 'true' }
      await using w = await tieredFixture({ replicas: [1, 2], configs })
      const { cluster, client } = w
      const { time } = cluster
      await w.put(2)
      await cluster.stopBroker(2)
      await w.put(6)
      await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 8 }]))
      await time.run(4000)
      await cluster.stopBroker(1)
      await cluster.startBroker(2)
      await time.run(20_000)
      await w.put(count, 'new')
      const expected = await w.read()
      assert.equal(expected.length, 2 + count)
      await cluster.startBroker(1)
      await time.untilTrue(() => w.state().isr.length === 2)
      await cluster.stopBroker(2)
      await time.untilTrue(() => w.state().leader === 1)
      await time.run(5000)
      assert.deepEqual(await w.read(), expected)
    })
  }
}

/**
 * Broker 1 deletes offsets 0 to 7 and keeps `kept` more. Broker 2 is then elected uncleanly, and writes offsets 2
 * to 11.
 */
async function reusedOffsets({ kept, segmentBytes }: { readonly kept: number; readonly segmentBytes: number }) {
  const configs = { 'internal.segment.bytes': String(segmentBytes), 'unclean.leader.election.enable': 'true' }
  const w = await tieredFixture({ replicas: [1, 2], configs })
  const { cluster, client } = w
  const { time } = cluster
  await w.put(2)
  await cluster.stopBroker(2)
  await w.put(6 + kept)
  await time.until(deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset: 8 }]))
  await time.run(4000)
  await cluster.stopBroker(1)
  await cluster.startBroker(2)
  await time.run(20_000)
  await w.put(10, 'new')
  await time.run(5000)
  return w
}

for (const [localStartOffset, segmentBytes] of [
  [0, 100_000],
  [8, 5500],
  [10, 7000],
] as const) {
  for (const kept of [0, 1]) {
    test(`${kept === 0 ? 'an emptied' : 'a diverged'} replica durably discards its start offset for an unclean leader whose local log starts at ${localStartOffset}`, async () => {
      await using w = await reusedOffsets({ kept, segmentBytes })
      const { cluster } = w
      const expected = await w.read()
      assert.deepEqual([expected.length, w.held(2).log.logStartOffset], [12, localStartOffset])
      await cluster.startBroker(1)
      await cluster.time.run(1000)
      assert.deepEqual([w.held(1).logStartOffset, w.held(1).log.logStartOffset], [0, localStartOffset])
      cluster.crashBroker(1, { power: true })
      await cluster.startBroker(1)
      await cluster.time.run(5000)
      await cluster.stopBroker(2)
      await cluster.time.run(5000)
      assert.deepEqual(await w.read(), expected)
    })
  }
}
