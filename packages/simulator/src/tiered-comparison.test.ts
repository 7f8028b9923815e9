/** Tests the cost of a takeover: downloads, disk space and availability. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RemoteLog } from '@ottla/broker/testing/internals.ts'
import { alterPartitionReassignments, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

const REPLICAS = { replicas: [2, 3], settings: { 'replica.lag.time.max.ms': '2000' } }
const UNCLEAN = { 'unclean.leader.election.enable': 'true' }

/**
 * Broker 2 crashes with an uncommitted record at offset 2. Broker 3 uploads the records below offset 9, and stops.
 * Broker 2 is elected.
 */
async function electWithUncommittedTail({ cluster, client, put, held, state }: Fixture): Promise<void> {
  const { time } = cluster
  await put(2)
  await time.run(3000)
  cluster.pauseBroker(3)
  await time.run(600)
  const buffer = testBatch()
  held(2).append({ buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 1000 })
  await time.until(held(2).log.whenSynced())
  cluster.crashBroker(2, { power: false })
  cluster.continueBroker(3)
  await time.untilTrue(() => state().leader === 3)
  await put(8)
  await time.run(5000)
  await cluster.stopBroker(3)
  await cluster.startBroker(2)
  await time.run(3000)
  electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] }).catch(() => undefined)
  await time.untilTrue(() => state().leader === 2)
  await time.run(10_000)
}

function hasLogged({ cluster }: Fixture, event: string): boolean {
  return cluster.logger(2).lines.some(({ fields }) => fields.event === event)
}

function savedReasons({ cluster }: Fixture): string[] {
  const directory = `${DATA_DIRECTORY}/.ottla_truncated`
  const disk = cluster.disk(2)
  return disk.exists(directory) ? disk.list(directory).map(({ name }) => name) : []
}

test('with unclean elections enabled, a leader backs up its uncommitted records with the reason "unclean-election"', async () => {
  await using w = await tieredFixture({ ...REPLICAS, configs: UNCLEAN })
  await electWithUncommittedTail(w)
  assert.deepEqual(await w.read(), numbers(9))
  assert.deepEqual(savedReasons(w), ['unclean-election'])
})

test('with unclean elections enabled, a leader serves clients even without disk space to back up its uncommitted records', async () => {
  await using w = await tieredFixture({ ...REPLICAS, configs: UNCLEAN })
  w.cluster.fillDisk(2, 8_000_000)
  await electWithUncommittedTail(w)
  assert.equal(w.held(2).log.logEndOffset, 9)
  assert.deepEqual(await w.read(), numbers(9))
  assert.ok(hasLogged(w, 'tiering.tail-not-saved'))
})

test('with unclean elections disabled, a leader without disk space for a backup keeps its uncommitted records, and logs how to fix it', async () => {
  await using w = await tieredFixture(REPLICAS)
  const freeSpace = w.cluster.fillDisk(2, 8_000_000)!
  await electWithUncommittedTail(w)
  assert.match(String((w.held(2).tiering.remote as RemoteLog).lastError), /"t-0" is unavailable .* free bytes/)
  assert.ok(hasLogged(w, 'tiering.log-restart-blocked'))
  freeSpace()
  await w.cluster.time.run(5000)
  assert.deepEqual(await w.read(), numbers(9))
  assert.deepEqual(savedReasons(w), ['possibly-committed'])
})

for (const how of ['restart', 'crash']) {
  test(`a leader does not commit a log tail that it cannot back up, so uploaded records survive a ${how}`, async () => {
    await using w = await tieredFixture(REPLICAS)
    const { cluster } = w
    const freeSpace = cluster.fillDisk(2, 8_000_000)!
    await electWithUncommittedTail(w)
    if (how === 'restart') await cluster.stopBroker(2)
    else cluster.crashBroker(2, { power: false })
    freeSpace()
    await cluster.startBroker(2)
    await cluster.time.run(10_000)
    assert.deepEqual(await w.read(), numbers(9))
  })
}

test('a leader restarted as the sole replica does not commit a log tail that it cannot back up', async () => {
  await using w = await tieredFixture(REPLICAS)
  const { cluster, client } = w
  const freeSpace = cluster.fillDisk(2, 8_000_000)!
  await electWithUncommittedTail(w)
  await cluster.time.until(alterPartitionReassignments(client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await cluster.time.untilTrue(() => w.state().replicas.length === 1)
  await cluster.stopBroker(2)
  freeSpace()
  await cluster.startBroker(2)
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), numbers(9))
})

test('a follower does not read remote segments while the manifest ends within its oldest local segment', async (t) => {
  await using w = await tieredFixture({ replicas: [2, 3], configs: { 'internal.segment.bytes': '100000' } })
  const { time } = w.cluster
  const producer = new Producer(w.client)
  const nowMs = time.wallMs()
  const sendAndRoll = async (count: number, id: number): Promise<void> => {
    for (let age = 0; age < count; age++)
      await time.until(producer.send(TOPIC, { partition: 0, value: 'x', timestampMs: nowMs - age }))
    w.held(id).log.roll()
  }
  await time.run(1000)
  const open = t.mock.method((w.held(3).tiering.remote as RemoteLog).parts.opened, 'open')
  await sendAndRoll(2, 2)
  await sendAndRoll(2, 3)
  await w.put(1)
  await time.run(30_000)
  assert.equal(open.mock.callCount(), 0)
  w.held(2).log.roll()
  await time.run(30_000)
  assert.equal(w.held(3).log.logStartOffset, 4)
  await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
})

for (const how of ['restart', 'crash']) {
  test(`after a ${how}, a sole replica waits for the end of an object store outage`, async () => {
    await using w = await tieredFixture({
      replicas: [2],
      configs: { 'local.retention.bytes': '-2' },
      settings: { 'remote.log.manager.task.interval.ms': '30000' },
    })
    const { cluster } = w
    await w.put(4)
    await cluster.time.run(3000)
    cluster.objects.isDown = true
    await w.put(2)
    if (how === 'restart') await cluster.stopBroker(2)
    else for (const id of cluster.ids) cluster.crashBroker(id, { power: false })
    await cluster.time.until(
      Promise.all(cluster.ids.flatMap((id) => (cluster.isRunning(id) ? [] : [cluster.launchBroker(id)]))),
    )
    await cluster.time.untilTrue(() => w.held(2)?.isLeader === true)
    await cluster.time.run(20_000)
    assert.equal(w.held(2).appendError, 'NOT_LEADER_OR_FOLLOWER')
    cluster.objects.isDown = false
    // A request that the outage has swallowed ends with its timeout.
    await cluster.time.run(31_000)
    assert.equal(w.held(2).highWatermark, 6)
    assert.deepEqual(await w.read(), numbers(6))
    await w.put(1)
  })
}

test('rolling restarts and failovers do not wait for the object store', async () => {
  await using w = await tieredFixture({ replicas: [2, 3], configs: { 'local.retention.bytes': '-2' } })
  const { cluster } = w
  await w.put(3)
  cluster.objects.isDown = true
  for (const how of ['restart', 'restart', 'crash', 'crash']) {
    const { leader } = w.state()
    if (how === 'restart') await cluster.stopBroker(leader)
    else cluster.crashBroker(leader, { power: false })
    await w.put(1)
    await cluster.startBroker(leader)
    await cluster.time.untilTrue(() => w.state().isr.length === 2)
  }
  assert.deepEqual(await w.read(), numbers(7))
  cluster.objects.isDown = false
})
