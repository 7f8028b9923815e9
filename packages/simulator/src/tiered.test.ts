/**
 * Tiered topics on several brokers: new replicas whose older records are only in the object store, and leader changes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, deleteRecords, deleteTopics, electLeaders } from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { copyOf, restore } from './disk-copy.ts'
import { DATA_DIRECTORY } from './machine.ts'
import { numbers, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

test('a new replica fetches only the leader’s local log, and later serves the whole partition as leader', async () => {
  await using w = await tieredFixture({ replicas: [1] })
  const { cluster } = w
  await w.put(20)
  await cluster.time.run(10_000)
  assert.equal(w.held(1).log.logStartOffset, 19)
  await cluster.time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [2, 3] }]))
  await cluster.time.untilTrue(() => w.state().replicas.length === 2 && w.state().isr.length === 2)
  for (const id of [2, 3]) {
    const { log, logStartOffset } = w.held(id)
    assert.deepEqual([log.logStartOffset, logStartOffset], [19, 0])
    assert.deepEqual(log.leaderEpochs.entries[0], { epoch: 0, startOffset: 0 })
  }
  await cluster.time.run(3000)
  const batch = await cluster.time.until(w.held(3).reads.batchAt(0))
  assert.ok(w.state().leader === 2 && batch!.length > 600, 'consumers can read from a follower, too')
  await w.put(5)
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), numbers(25))
  assert.deepEqual(await w.objects(), numbers(24).map(Number))
})

test('each record is uploaded only once across leader changes', async () => {
  await using w = await tieredFixture({ replicas: [1, 2, 3] })
  const { cluster } = w
  for (const id of [1, 2, 3]) {
    await w.put(10)
    await cluster.time.run(3000)
    cluster.crashBroker(id, { power: id === 2 })
    await cluster.time.run(15_000)
    await cluster.startBroker(id)
    await cluster.time.untilTrue(() => w.state().isr.length === 3)
  }
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), numbers(30))
  assert.deepEqual(await w.objects(), numbers(29).map(Number))
  for (const id of [1, 2, 3]) assert.equal(w.held(id).log.logStartOffset, 29)
})

/**
 * Elects broker 2, which has 4 of the 10 records; the object store has 9. Broker 1 has deleted the records below
 * `beforeOffset`.
 */
async function electUncleanly(
  w: Awaited<ReturnType<typeof tieredFixture>>,
  { isStoreDown, beforeOffset = 0 }: { isStoreDown: boolean; beforeOffset?: number },
) {
  const { cluster } = w
  await w.put(4)
  await cluster.stopBroker(2)
  await w.put(6, 'old')
  await cluster.time.until(deleteRecords(w.client, [{ ...TOPIC_PARTITION, beforeOffset }]))
  await cluster.time.run(10_000)
  assert.equal(w.held(1).log.logStartOffset, 9)
  await cluster.stopBroker(1)
  cluster.objects.isDown = isStoreDown
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => w.state().leader === -1)
  // The controller's own metadata may not show the restarted broker yet.
  await cluster.time.run(500)
  await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await cluster.time.untilTrue(() => w.state().leader === 2)
}

const named = (name: string, from: number, to: number) =>
  numbers(to)
    .slice(from)
    .map((number) => name + number)

test('after an unclean election, new records are appended after the uploaded records', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  await electUncleanly(w, { isStoreDown: false })
  await w.put(2, 'new')
  await w.cluster.startBroker(1)
  await w.cluster.time.untilTrue(() => w.state().isr.length === 2)
  await w.cluster.stopBroker(2)
  assert.deepEqual(await w.read(), [...numbers(4), ...named('old', 4, 9), ...named('new', 10, 12)])
})

for (const beforeOffset of [0, 8]) {
  test(`an uncleanly elected leader waits for the end of an object store outage (deleted below ${beforeOffset})`, async () => {
    await using w = await tieredFixture({ replicas: [1, 2] })
    const { cluster } = w
    await electUncleanly(w, { isStoreDown: true, beforeOffset })
    await cluster.time.run(30_000)
    assert.equal(w.held(2).appendError, 'NOT_LEADER_OR_FOLLOWER')
    cluster.objects.isDown = false
    await w.put(2, 'new')
    const expected = [...numbers(4), ...named('old', 4, 9), ...named('new', 10, 12)].slice(beforeOffset)
    assert.deepEqual(await w.read(), expected)
    await cluster.startBroker(1)
    await cluster.time.untilTrue(() => w.state().isr.length === 2)
    await cluster.stopBroker(2)
    assert.deepEqual(await w.read(), expected)
  })
}

test('a cluster restored from a backup appends after the uploaded records, even if a producer is already waiting', async () => {
  await using w = await tieredFixture({ replicas: [1, 2, 3], configs: { 'min.insync.replicas': '1' } })
  const { cluster } = w
  await w.put(4)
  await cluster.time.run(3000)
  const disks = new Map(cluster.ids.map((id) => [id, copyOf(cluster.disk(id), DATA_DIRECTORY)]))
  const restoreMetadata = cluster.snapshotMetadata()
  await w.put(6)
  await cluster.time.run(3000)
  for (const [id, copy] of disks) {
    cluster.crashBroker(id, { power: false })
    cluster.replaceDisk(id)
    restore(cluster.disk(id), copy)
    cluster.disk(id).syncAll()
  }
  restoreMetadata()
  cluster.objects.latencyMs.get = 1000
  for (const id of cluster.ids) await cluster.startBroker(id)
  await w.put(1)
  cluster.objects.latencyMs.get = 0
  await w.claim()
  await cluster.time.untilTrue(() => w.state().isr.length === 3)
  assert.deepEqual(await w.read(), [...numbers(9), '10'])
})

test('if all disks of a partition are lost, the uploaded records survive and new records are appended after them', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  await w.put(10)
  await cluster.time.run(10_000)
  for (const id of [1, 2]) {
    cluster.crashBroker(id, { power: true })
    cluster.replaceDisk(id)
  }
  for (const id of [1, 2]) await cluster.startBroker(id)
  await cluster.time.run(10_000)
  await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await cluster.time.untilTrue(() => w.state().isr.length === 2)
  await w.put(5)
  await cluster.time.run(10_000)
  assert.deepEqual(await w.read(), ['0', '1', '2', '3', '4', '5', '6', '7', '8', '10', '11', '12', '13', '14'])
})

test('the objects of a topic deleted during an object store outage are removed later, regardless of which broker is the controller', async () => {
  await using w = await tieredFixture({ replicas: [1, 2, 3] })
  const { cluster } = w
  await w.put(5)
  await cluster.time.run(10_000)
  cluster.objects.isDown = true
  await cluster.time.until(deleteTopics(w.client, [TOPIC]))
  await cluster.time.run(40_000)
  const { controllerId } = cluster.image
  cluster.crashBroker(controllerId, { power: false })
  cluster.objects.isDown = false
  assert.equal((await w.objects()).length, 4)
  await cluster.time.run(60_000)
  assert.deepEqual(await cluster.time.until(cluster.objects.list(`${cluster.image.clusterId}/`)), [])
  await cluster.startBroker(controllerId)
})

test('all replicas of a diskless partition delete uploaded segments while records keep arriving', async () => {
  const configs = { 'diskless.enable': 'true', 'internal.segment.bytes': '1000000' }
  const settings = { 'diskless.merge.interval.ms': '5000' }
  await using fixture = await tieredFixture({ replicas: [1, 2, 3], configs, settings })
  for (let count = 0; count < 20; count++) {
    await fixture.put(1)
    await fixture.cluster.time.run(1000)
  }
  for (const id of [1, 2, 3]) {
    const { log } = fixture.held(id)
    assert.ok(log.logStartOffset > 5, `the log of broker ${id} begins at ${log.logStartOffset}`)
  }
  assert.deepEqual(await fixture.read(), numbers(20))
})

test('batches that are being uploaded when their broker stops are acknowledged before it hands over', async () => {
  assert.deepEqual(await outcomesAtStop(), ['NONE'])
})

test('producers whose uploads outlast the handover of a stopping broker are redirected to a new leader', async () => {
  assert.deepEqual(await outcomesAtStop({ put: 3000 }), ['NONE'])
  assert.deepEqual(await outcomesAtStop({ put: 20_000 }), ['NOT_LEADER_OR_FOLLOWER'])
})

async function outcomesAtStop(latencyMs = {}): Promise<string[]> {
  await using fixture = await tieredFixture({ replicas: [1, 2, 3], configs: { 'diskless.enable': 'true' } })
  const { cluster, client, state } = fixture
  Object.assign(cluster.objects.latencyMs, latencyMs)
  const { leader } = state()
  const connection = await cluster.time.until(client.connections.to(leader, 'producer 1000'))
  const outcomes: Promise<string>[] = []
  for (let count = 0; count < 10; count++) {
    const builder = new BatchBuilder({ bytesMax: 1000 })
    builder.append({ timestampMs: cluster.time.wallMs(), key: null, value: Buffer.from('v') })
    const partitionData = [{ index: 0, records: Buffer.from(builder.build()) }]
    const request = { acks: -1, timeoutMs: 5000, topicData: [{ name: TOPIC, partitionData }] }
    const pending = connection.request(Produce, request, { versionMax: 12 })
    outcomes.push(pending.then(({ responses }) => errorName(responses[0]!.partitionResponses[0]!.errorCode)))
    await cluster.time.run(20)
  }
  await cluster.stopBroker(leader)
  return [...new Set(await cluster.time.until(Promise.all(outcomes)))]
}

test('an object whose upload completes after its deleted topic was garbage-collected is removed by the next sweep', async () => {
  await using w = await tieredFixture({ replicas: [1] })
  const { cluster } = w
  await w.put(2)
  await cluster.time.run(5000)
  cluster.objects.segmentUploadMs = 20_000
  await w.put(1)
  await cluster.time.run(2000)
  await cluster.time.until(deleteTopics(w.client, [TOPIC]))
  await cluster.time.run(660_000)
  assert.deepEqual(await w.objects(), [])
})
