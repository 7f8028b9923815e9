/**
 * Tests replicas of compacted partitions that miss tombstones during an outage that is shorter or longer than the
 * tombstone retention.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { alterPartitionReassignments, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const COMPACTED = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
  'segment.ms': '1000',
  'delete.retention.ms': '1000',
}
const HOUR_MS = 60 * 60 * 1000

function startsFromScratch(cluster: SimulatedCluster, id: number): boolean {
  return cluster
    .logger(id)
    .lines.some(({ message }) => message.startsWith('A replica cannot resume replication at its log end offset'))
}

for (const [name, offlineDays] of [
  ['a replica that is offline for less than three days replicates the tombstone that it missed', 2],
  ['a replica that misses a tombstone for more than three days refetches the whole partition', 4],
] as const) {
  test(name, async () => {
    const settings = { 'log.cleaner.backoff.ms': '5000' }
    await using cluster = await SimulatedCluster.start({ seed: name, brokers: 2, settings })
    const client = await cluster.client()
    await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2]], configs: COMPACTED }]))
    const producer = new Producer(client)
    const put = (key: string, value: string | null) => cluster.time.until(producer.send(TOPIC, { key, value }))
    const compact = async () => {
      for (const value of ['1', '2', '3']) {
        await put('other', value)
        await cluster.time.run(6000)
      }
    }
    const partition = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
    await cluster.time.untilTrue(() => partition().isr.length === 2)
    await put('forgotten', 'personal')
    await cluster.stopBroker(2)
    await put('forgotten', null)
    await compact()
    // Let an hour pass, during which the replica may still be catching up.
    await cluster.time.run(HOUR_MS)
    cluster.time.jumpWall(offlineDays * DAY_MS)
    await compact()
    await cluster.startBroker(2)
    await cluster.time.untilTrue(() => partition().isr.length === 2)
    assert.equal(startsFromScratch(cluster, 2), offlineDays > 3)
    await cluster.stopBroker(1)
    await compact()
    assert.ok(!(await cluster.time.until(readValues(client, TOPIC))).includes('personal'))
    await cluster.time.until(producer[Symbol.asyncDispose]())
  })
}

test('replication continues after a leader change and after a restart of the new replica', async () => {
  const settings = { 'log.cleaner.backoff.ms': '5000' }
  const brokerSettings = [{}, {}, { 'replica.fetch.max.bytes': '100', 'replica.fetch.response.max.bytes': '100' }]
  await using cluster = await SimulatedCluster.start({ seed: 'copy', settings, brokerSettings })
  const client = await cluster.client()
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments: [[1, 2]], configs: COMPACTED }]))
  const producer = new Producer(client)
  const put = (key: string, value: string | null) => cluster.time.until(producer.send(TOPIC, { key, value }))
  for (let key = 0; key < 200; key++) await put(`${key}`, 'kept')
  await put('forgotten', 'personal')
  await put('forgotten', null)
  for (const value of ['1', '2', '3', '4', '5', '6', '7', '8']) {
    await cluster.time.run(6000)
    await put('other', value)
  }
  const removed = cluster.disk(1).readFile('/data/removed-deletions-offset-checkpoint')
  assert.match(String(removed), /^t 0 202$/m)
  const partition = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!
  const copied = { topic: TOPIC, partition: 0, replicas: [1, 2, 3] }
  cluster.slowSyncs(3, 200)
  await cluster.time.until(alterPartitionReassignments(client, [copied]))
  for (const id of [1, 3, 2]) {
    await cluster.time.run(3000)
    assert.ok(!partition().isr.includes(3), 'the new replica has not caught up yet')
    await cluster.stopBroker(id)
    await cluster.startBroker(id)
    await cluster.time.untilTrue(() => partition().isr.length === 2)
  }
  await cluster.time.untilTrue(() => partition().isr.length === 3)
  assert.ok(!startsFromScratch(cluster, 3))
  await cluster.time.until(producer[Symbol.asyncDispose]())
})

test('a new replica refetches the log if replication was interrupted mid-transaction and compaction removed the transaction marker', async () => {
  const settings = { 'log.cleaner.backoff.ms': '5000' }
  const brokerSettings = [{}, {}, { 'replica.fetch.max.bytes': '100', 'replica.fetch.response.max.bytes': '100' }]
  await using cluster = await SimulatedCluster.start({ seed: 'marker', settings, brokerSettings })
  const { time } = cluster
  const client = await cluster.client()
  const configs = { ...COMPACTED, 'delete.retention.ms': String(HOUR_MS) }
  await time.until(createTopics(client, [{ name: TOPIC, assignments: [[1]], configs }]))
  const [plain, transactional] = [new Producer(client), new Producer(client, { transactionalId: 'import' })]
  const compact = async () => {
    for (const value of ['1', '2', '3']) {
      await time.until(plain.send(TOPIC, { key: 'other', value }))
      await time.run(6000)
    }
  }
  const importing = transactional.transaction(async (transaction) => {
    await transaction.send(TOPIC, { key: 'k', value: 'imported' })
    for (let key = 0; key < 30; key++) await plain.send(TOPIC, { key: `${key}`, value: 'kept' })
  })
  await time.until(importing)
  await compact()
  const copy = () => [...cluster.broker(3).partitions()].find(({ topicName }) => topicName === TOPIC)
  cluster.slowSyncs(3, 100)
  await time.until(alterPartitionReassignments(client, [{ topic: TOPIC, partition: 0, replicas: [1, 3] }]))
  await time.untilTrue(() => (copy()?.logEndOffset ?? 0) > 5)
  await cluster.stopBroker(3)
  await time.until(plain.send(TOPIC, { key: 'k', value: 'newer' }))
  await compact()
  await compact()
  await time.run(HOUR_MS)
  time.jumpWall(5 * DAY_MS)
  // Compaction retains the last batch of a producer until the producer id expires.
  await time.run(HOUR_MS / 5)
  await compact()
  await cluster.startBroker(3)
  await time.untilTrue(() => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr.includes(3))
  assert.equal(copy()!.log.producers.firstUnstableOffset, Infinity)
  assert.ok(startsFromScratch(cluster, 3))
  for (const producer of [plain, transactional]) await time.until(producer[Symbol.asyncDispose]())
})

test('a restarted replica keeps its log if the new leader was rebuilt while the replica was offline', async () => {
  await using cluster = await SimulatedCluster.start({ seed: 'joined' })
  const client = await cluster.client()
  await cluster.time.until(
    createTopics(client, [
      { name: TOPIC, assignments: [[1, 2, 3]], configs: { ...COMPACTED, 'min.insync.replicas': '1' } },
    ]),
  )
  const producer = new Producer(client)
  const put = () => cluster.time.until(producer.send(TOPIC, { key: 'key', value: 'value' }))
  const isrOf = () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr
  await put()
  await cluster.stopBroker(2)
  cluster.replaceDisk(2)
  await cluster.stopBroker(3)
  await put()
  await cluster.startBroker(2)
  await cluster.time.untilTrue(() => isrOf().includes(2))
  await cluster.stopBroker(1)
  await cluster.startBroker(3)
  await cluster.time.untilTrue(() => isrOf().includes(3))
  assert.ok(!startsFromScratch(cluster, 3))
  await cluster.time.until(producer[Symbol.asyncDispose]())
})
