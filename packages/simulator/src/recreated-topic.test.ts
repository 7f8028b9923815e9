import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, createTopics, deleteTopics, listGroupOffsets } from '@ottla/client/admin'
import { AssignedConsumer, GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { recordsIn, replicaLog } from './checkers/replica-logs.ts'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const GROUP = 'g'
const IDS = [1, 2, 3]
const TOPIC_PARTITION = { topic: TOPIC, partition: 0 }

/**
 * Starts three brokers with a topic replicated to all of them, and an admin client. Clients stay connected while the
 * topic is recreated.
 */
async function fixture(seed: string) {
  const cluster = await SimulatedCluster.start({ seed })
  const stack = new AsyncDisposableStack()
  const owned = <T extends AsyncDisposable>(part: T): T => {
    stack.defer(() => cluster.time.until(Promise.resolve(part[Symbol.asyncDispose]())))
    return part
  }
  const create = async (by: Client) => {
    const configs = { 'min.insync.replicas': '2' }
    const [created] = await cluster.time.until(createTopics(by, [{ name: TOPIC, assignments: [IDS], configs }]))
    assert.equal(created?.error, null)
  }
  const admin = owned(await cluster.client())
  await create(admin)
  const producer = owned(new Producer(owned(await cluster.client())))
  return {
    cluster,
    admin,
    owned,
    client: async () => owned(await cluster.client()),
    /** Deletes and recreates the topic, using a new client that connects to a live broker. */
    recreate: async () => {
      const by = owned(await cluster.client())
      await cluster.time.until(deleteTopics(by, [TOPIC]))
      await create(by)
    },
    send: (value: string) => cluster.time.until(producer.send(TOPIC, { partition: 0, value })),
    isr: () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!.isr.length,
    async [Symbol.asyncDispose]() {
      await stack.disposeAsync()
      await cluster[Symbol.asyncDispose]()
    },
  }
}

async function assigned(w: Awaited<ReturnType<typeof fixture>>, onOutOfRange: 'error' | 'beginning') {
  const assignments = [{ ...TOPIC_PARTITION, from: 'beginning' } as const]
  const consumer = w.owned(
    await w.cluster.time.until(AssignedConsumer.open(await w.client(), { assignments, onOutOfRange })),
  )
  const records = consumer.records()
  return async () => String((await w.cluster.time.until(records.next())).value!.value)
}

test('clients that identify a topic by name skip no records after the topic is recreated', async () => {
  await using w = await fixture('goes over')
  const next = await assigned(w, 'beginning')
  for (const value of ['a', 'b', 'c']) await w.send(value)
  assert.deepEqual([await next(), await next(), await next()], ['a', 'b', 'c'])
  await w.recreate()
  // Send more records than the old topic had, so that the old position is a valid offset in the new topic.
  for (const value of ['u', 'v', 'w', 'x', 'y']) await w.send(value)
  assert.deepEqual([await next(), await next(), await next(), await next(), await next()], ['u', 'v', 'w', 'x', 'y'])
})

test('a consumer can be configured to fail when its topic is recreated', async () => {
  await using w = await fixture('is told')
  const next = await assigned(w, 'error')
  await w.send('a')
  assert.equal(await next(), 'a')
  await w.recreate()
  for (const value of ['u', 'v', 'w']) await w.send(value)
  await assert.rejects(next(), /"t-0" at offset 1: the topic was deleted and recreated with the same name/)
})

test('a broker that was down while a topic was recreated keeps only the new topic’s records', async () => {
  await using w = await fixture('down')
  for (const value of ['a', 'b', 'c']) await w.send(value)
  w.cluster.crashBroker(3, { power: true })
  await w.recreate()
  for (const value of ['x', 'y']) await w.send(value)
  await w.cluster.startBroker(3)
  await w.cluster.time.untilTrue(() => w.isr() === 3)
  await w.send('z')
  for (const id of IDS) await w.cluster.stopBroker(id)
  for (const id of IDS) {
    const log = replicaLog(w.cluster.disk(id), id, TOPIC_PARTITION)
    assert.deepEqual(
      recordsIn(log, TOPIC_PARTITION).records.map(({ value }) => value),
      ['x', 'y', 'z'],
      `broker ${id}`,
    )
  }
})

test('a follower that was partitioned while a topic was recreated replicates the new topic from its beginning', async () => {
  await using w = await fixture('cut')
  for (const value of ['a', 'b', 'c']) await w.send(value)
  w.cluster.partitionFromStore(3)
  w.cluster.network.cut('broker-3')
  await w.cluster.time.untilTrue(() => w.isr() === 2)
  await w.recreate()
  await w.send('x')
  w.cluster.network.heal('broker-3')
  w.cluster.healToStore(3)
  await w.cluster.time.untilTrue(() => w.isr() === 3)
  for (const id of IDS) {
    const [partition] = [...w.cluster.broker(id).partitions()].filter(({ topicName }) => topicName === TOPIC)
    assert.equal(partition!.logEndOffset, 1, `broker ${id}`)
  }
})

test('a group loses its offsets for a deleted topic, and reads the recreated topic from its beginning', async () => {
  await using w = await fixture('offsets')
  for (const value of ['a', 'b', 'c']) await w.send(value)
  await w.cluster.time.until(alterGroupOffsets(w.admin, GROUP, { offsets: [{ ...TOPIC_PARTITION, offset: 3 }] }))
  assert.deepEqual(
    (await w.cluster.time.until(listGroupOffsets(w.admin, GROUP))).map(({ offset }) => offset),
    [3],
  )
  await w.recreate()
  for (const value of ['u', 'v', 'w', 'x']) await w.send(value)
  assert.deepEqual(await w.cluster.time.until(listGroupOffsets(w.admin, GROUP)), [])
})

for (const protocol of ['classic', 'consumer'] as const) {
  test(`a member of a ${protocol} group commits no offsets of the old topic after the topic is recreated`, async () => {
    await using w = await fixture(`member ${protocol}`)
    const options = { group: GROUP, topics: [TOPIC], from: 'beginning', protocol, autoCommit: false } as const
    const consumer = w.owned(await w.cluster.time.until(GroupConsumer.join(await w.client(), options)))
    const records = consumer.records()
    const next = async () => String((await w.cluster.time.until(records.next())).value!.value)
    const committed = async () => {
      await w.cluster.time.until(consumer.commit())
      return (await w.cluster.time.until(listGroupOffsets(w.admin, GROUP))).map(({ offset }) => offset)
    }
    for (const value of ['a', 'b', 'c']) await w.send(value)
    assert.deepEqual([await next(), await next(), await next()], ['a', 'b', 'c'])
    await w.recreate()
    for (const value of ['u', 'v', 'w', 'x', 'y']) await w.send(value)
    // The member is processing `c`, and detects the recreated topic on its own.
    await w.cluster.time.run(2000)
    assert.ok(
      (await committed()).every((offset) => offset === 0),
      'none, or the beginning of the new topic',
    )
    assert.deepEqual([await next(), await next(), await next()], ['u', 'v', 'w'])
    assert.deepEqual(await committed(), [2])
    assert.deepEqual([await next(), await next()], ['x', 'y'])
  })
}

for (const protocol of ['classic', 'consumer'] as const) {
  test(`a member of a ${protocol} group skips no records if the topic is recreated before its first fetch`, async () => {
    await using w = await fixture(`unread ${protocol}`)
    const { time } = w.cluster
    for (const value of ['a', 'b', 'c']) await w.send(value)
    const options = { group: GROUP, topics: [TOPIC], protocol, autoCommit: { everyMs: 20_000 } }
    const consumer = w.owned(await time.until(GroupConsumer.join(await w.client(), options)))
    await time.until(consumer.ready())
    await w.recreate()
    for (const value of ['u', 'v', 'w', 'x']) await w.send(value)
    await time.run(25_000)
    const committed = await time.until(listGroupOffsets(w.admin, GROUP))
    assert.ok(committed.every(({ offset }) => offset === 0))
    assert.equal(String((await time.until(consumer.records().next())).value!.value), 'u')
  })
}

test('a member that seeks immediately after joining skips no records of the recreated topic', async () => {
  await using w = await fixture('sought')
  const { time } = w.cluster
  for (const value of ['a', 'b', 'c']) await w.send(value)
  const options = { group: GROUP, topics: [TOPIC], autoCommit: { everyMs: 20_000 } }
  const consumer = w.owned(await time.until(GroupConsumer.join(await w.client(), options)))
  await time.until(consumer.seek(3))
  await time.run(1000)
  await w.recreate()
  for (const value of ['u', 'v', 'w', 'x']) await w.send(value)
  await time.run(25_000)
  assert.equal(String((await time.until(consumer.records().next())).value!.value), 'u')
})

test('a consumer without committed offsets or a reset policy does not fail if it seeks immediately after joining', async () => {
  await using w = await fixture('sought without offsets')
  const { time } = w.cluster
  for (const value of ['a', 'b']) await w.send(value)
  const options = { group: GROUP, topics: [TOPIC], from: 'error' } as const
  const consumer = w.owned(await time.until(GroupConsumer.join(await w.client(), options)))
  await time.until(consumer.seek(1))
  await time.run(1000)
  assert.equal(String((await time.until(consumer.records().next())).value!.value), 'b')
})

test('a transactional offset commit for a deleted topic is rejected, even if another offset in the request has no topic id', async () => {
  await using w = await fixture('transaction')
  const { time } = w.cluster
  await time.until(createTopics(w.admin, [{ name: 'other', assignments: [IDS] }]))
  const topicId = w.cluster.image.topicsByName.get(TOPIC)!.id
  const offsets = [
    { topic: 'other', partition: 0, offset: 0 },
    { ...TOPIC_PARTITION, offset: 3, topicId },
  ]
  const producer = w.owned(new Producer(await w.client(), { transactionalId: 'copy', deliveryTimeoutMs: 30_000 }))
  await w.recreate()
  const committing = producer.transaction((transaction) => transaction.sendOffsets({ group: GROUP, offsets }))
  await assert.rejects(time.until(committing), /UNKNOWN_TOPIC_ID/)
  assert.deepEqual(await time.until(listGroupOffsets(w.admin, GROUP)), [])
})
