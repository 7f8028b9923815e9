/**
 * Tests the first batches that a new leader of a tiered partition receives. The leader must never reject one batch and
 * accept the next one in flight.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ObjectStore, ObjectStoreError } from '@ottla/base/objects'
import { batchOf } from '@ottla/broker/testing/broker-fixture.ts'
import { createTopics, electLeaders } from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { numbers, TIERED, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

/**
 * Connects to the broker. The returned function sends a batch without retries, and resolves with its offset, or −1 if
 * it is rejected.
 */
async function sender({ cluster, client }: Fixture, brokerId: number): Promise<(name?: string) => Promise<number>> {
  const leader = await cluster.time.until(client.connections.to(brokerId, 'main'))
  return async (name = TOPIC) => {
    const builder = new BatchBuilder({ bytesMax: 1000 })
    builder.append({ timestampMs: cluster.time.wallMs(), key: null, value: Buffer.from('value') })
    const topicData = [{ name, partitionData: [{ index: 0, records: Buffer.from(builder.build()) }] }]
    const { responses } = await leader.request(Produce, { acks: 1, timeoutMs: 1000, topicData }, { versionMax: 12 })
    return responses[0]!.partitionResponses[0]!.baseOffset
  }
}

/** Stops the leader, and restarts broker 2, which is then the only candidate, and has to recover. */
async function restartSuccessor({ cluster, held }: Fixture): Promise<void> {
  for (const id of [1, 2]) await cluster.stopBroker(id)
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => held(2)?.isLeader === true)
}

test('a new leader delays produce requests while it is recovering', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  await w.put(3)
  cluster.objects.isDown = true
  await cluster.stopBroker(2)
  await cluster.stopBroker(1)
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => w.held(1)?.isLeader === true)
  const send = await sender(w, 1)
  const first = send()
  await cluster.time.run(1500)
  cluster.objects.isDown = false
  await cluster.time.run(1500)
  assert.deepEqual(await cluster.time.until(Promise.all([first, send()])), [3, 4])
})

test('a new leader compares its log with the manifest without waiting for the uploads of other partitions', async () => {
  const settings = { 'remote.log.manager.copier.thread.pool.size': '1' }
  await using w = await tieredFixture({ replicas: [2], settings })
  const { cluster } = w
  await cluster.time.until(createTopics(w.client, [{ name: 'idle', assignments: [[1, 2]], configs: TIERED }]))
  await cluster.time.run(3000)
  cluster.objects.latencyMs.get = 50
  cluster.objects.segmentUploadMs = 10_000
  await w.put(10)
  await cluster.time.run(2000)
  await cluster.stopBroker(1)
  await cluster.time.run(8000)
  const send = await sender(w, 2)
  const first = send('idle')
  await cluster.time.run(200)
  assert.deepEqual(await cluster.time.until(Promise.all([first, send('idle')])), [0, 1])
})

test('during an object store outage, only the first write to a recovering leader delays other topics on the same connection', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  const { time } = cluster
  await time.until(createTopics(w.client, [{ name: 'plain', assignments: [[2]] }]))
  await time.run(10_000)
  cluster.objects.isDown = true
  await restartSuccessor(w)
  const send = await sender(w, 2)
  for (const [offset, delayMsMax] of [6100, 100].entries()) {
    const beganMs = time.monotonicMs()
    assert.deepEqual(await time.until(Promise.all([send(), send('plain')])), [-1, offset])
    assert.ok(time.monotonicMs() - beganMs < delayMsMax)
  }
})

test('a new leader retries a failed manifest read without waiting for a producer or for the next periodic task', async (t) => {
  await using w = await tieredFixture({
    replicas: [1, 2],
    settings: { 'remote.log.manager.task.interval.ms': '30000' },
  })
  const { cluster } = w
  const { time, objects } = cluster
  await time.run(10_000)
  objects.latencyMs.get = 50
  const get = objects.get.bind(objects)
  const failing: ObjectStore['get'] = (key, range) =>
    key.endsWith(MANIFEST_NAME) ? Promise.reject(new ObjectStoreError('Slow down', 'unavailable')) : get(key, range)
  const mocked = t.mock.method(objects, 'get', failing)
  await restartSuccessor(w)
  await time.run(2000)
  assert.ok(mocked.mock.calls.some(({ arguments: [key] }) => key.endsWith(MANIFEST_NAME)))
  mocked.mock.restore()
  await time.run(10_000)
  assert.equal(w.held(2).recovery.isActive, false)
  const send = await sender(w, 2)
  const first = send()
  await time.run(200)
  assert.deepEqual(await time.until(Promise.all([first, send()])), [0, 1])
})

/**
 * Like `sender`, but for an idempotent producer that is unknown to the log. The returned function resolves with the
 * error.
 */
async function idempotentSender(
  { cluster, client }: Fixture,
  brokerId: number,
  { transactionalId = null as string | null, producerId = 77, producerEpoch = 0 } = {},
) {
  const leader = await cluster.time.until(client.connections.to(brokerId, 'main'))
  return async (baseSequence: number): Promise<string> => {
    const record = { value: `${baseSequence}`, timestampMs: cluster.time.wallMs() }
    const records = batchOf({
      producerId,
      producerEpoch,
      baseSequence,
      transactional: transactionalId !== null,
      records: [record],
    })
    const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records }] }]
    const pending = leader.request(
      Produce,
      { transactionalId, acks: -1, timeoutMs: 5000, topicData },
      { versionMax: 11 },
    )
    return errorName((await cluster.time.until(pending)).responses[0]!.partitionResponses[0]!.errorCode)
  }
}

/**
 * The last rejection of the first batch comes so shortly before broker 2 recovers that the second batch can still be in
 * flight.
 */
async function retryUntilRecovered(w: Fixture, send: (sequence: number) => Promise<string>): Promise<void> {
  while (w.held(2).appendError !== null) {
    assert.equal(await send(0), 'NOT_LEADER_OR_FOLLOWER')
    await w.cluster.time.run(2_000)
  }
}

test('preserves batch order if a new producer’s first batch is rejected during an outage', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  await cluster.time.run(10_000)
  cluster.objects.isDown = true
  await restartSuccessor(w)
  const send = await idempotentSender(w, 2)
  assert.equal(await send(0), 'NOT_LEADER_OR_FOLLOWER')
  cluster.objects.isDown = false
  await retryUntilRecovered(w, send)
  assert.deepEqual([await send(1), await send(0), await send(1)], ['NOT_LEADER_OR_FOLLOWER', 'NONE', 'NONE'])
  assert.deepEqual(await w.read(), ['0', '1'])
})

test('preserves batch order if a diskless batch is rejected after its upload', async () => {
  await using w = await tieredFixture({
    replicas: [2, 1],
    configs: { 'diskless.enable': 'true', 'min.insync.replicas': '2' },
    settings: { 'diskless.upload.interval.ms': '5000' },
  })
  const { cluster } = w
  await cluster.time.run(10_000)
  const send = await idempotentSender(w, 2)
  const stopped = cluster.time.sleep(100).then(() => cluster.endBroker(1))
  assert.equal(await send(0), 'NOT_ENOUGH_REPLICAS')
  await cluster.time.until(stopped)
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => w.held(2).image.isr.length === 2)
  assert.deepEqual([await send(1), await send(0), await send(1)], ['NOT_LEADER_OR_FOLLOWER', 'NONE', 'NONE'])
})

test('preserves batch order if the first batch is rejected before transaction verification', async () => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster, client } = w
  const { time } = cluster
  const transactionalId = 'orders'
  await time.until(client.metadata.refresh())
  const any = await time.until(client.connections.to(3, 'main'))
  const find = () => time.until(any.request(FindCoordinator, { key: transactionalId, keyType: 1 }, { versionMax: 3 }))
  await find()
  await time.run(10_000)
  cluster.objects.isDown = true
  await restartSuccessor(w)
  await cluster.startBroker(1)
  await time.run(5000)
  const coordinator = await time.until(client.connections.to((await find()).nodeId, 'main'))
  const { producerId, producerEpoch } = await time.until(
    coordinator.request(InitProducerId, { transactionalId, transactionTimeoutMs: 600_000 }),
  )
  const added = {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
    v3AndBelowTopics: [{ name: TOPIC, partitions: [0] }],
  }
  await time.until(coordinator.request(AddPartitionsToTxn, added, { versionMax: 3 }))
  const send = await idempotentSender(w, 2, { transactionalId, producerId, producerEpoch })
  assert.equal(await send(0), 'NOT_LEADER_OR_FOLLOWER')
  cluster.objects.isDown = false
  await retryUntilRecovered(w, send)
  assert.deepEqual([await send(1), await send(0), await send(1)], ['NOT_LEADER_OR_FOLLOWER', 'NONE', 'NONE'])
})

test('preserves batch order if the first batch is rejected while the leader has no broker session', async (t) => {
  await using w = await tieredFixture({ replicas: [1, 2] })
  await w.put(1)
  const send = await idempotentSender(w, 1)
  const abandoned = t.mock.getter(w.held(1).leaderRole!, 'isAbandoned', () => true)
  assert.equal(await send(0), 'NOT_LEADER_OR_FOLLOWER')
  abandoned.mock.restore()
  assert.deepEqual([await send(1), await send(0), await send(1)], ['NOT_LEADER_OR_FOLLOWER', 'NONE', 'NONE'])
})

test('a rejected retry does not block a producer after its producer state has expired', async () => {
  await using w = await tieredFixture({
    replicas: [2, 1],
    configs: { 'min.insync.replicas': '2' },
    settings: { 'producer.id.expiration.ms': '60000', 'producer.id.expiration.check.interval.ms': '10000' },
  })
  const { cluster } = w
  const send = await idempotentSender(w, 2)
  assert.equal(await send(0), 'NONE')
  await cluster.stopBroker(1)
  assert.equal(await send(0), 'NOT_ENOUGH_REPLICAS')
  await cluster.startBroker(1)
  await cluster.time.untilTrue(() => w.held(2).image.isr.length === 2)
  assert.equal(await send(0), 'NONE')
  await cluster.time.run(310_000)
  assert.equal(await send(1), 'NONE')
})

test('no replica joins the ISR of a recovering leader', async () => {
  await using w = await tieredFixture({
    replicas: [2, 3, 1],
    configs: { 'min.insync.replicas': '1', 'local.retention.bytes': '1000000' },
  })
  const { cluster } = w
  const { time } = cluster
  await w.put(2)
  await time.run(1000)
  await cluster.stopBroker(2)
  cluster.pauseBroker(3)
  await time.untilTrue(() => w.state().isr.length === 1)
  await w.put(8)
  await time.run(5000)
  cluster.crashBroker(1, { power: false })
  cluster.replaceDisk(1)
  cluster.continueBroker(3)
  for (const id of [2, 1]) await cluster.startBroker(id)
  await time.run(20_000)
  cluster.objects.isDown = true
  void electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }).catch(() => undefined)
  await time.untilTrue(() => w.held(2)?.isLeader === true)
  await time.run(20_000)
  assert.deepEqual(w.state().isr, [2])
  cluster.objects.isDown = false
  await time.untilTrue(() => w.state().isr.length === 3)
  const send = await sender(w, 3)
  await cluster.stopBroker(2)
  assert.equal(await time.until(send()), 9)
  await time.untilTrue(() => w.held(3).highWatermark === 10)
  assert.deepEqual(await w.read(), [...numbers(9), 'value'])
})
