/** Tests what a link copies from unusual source clusters, and what the comparison with the source reports. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { type Client, Coordinator } from '@ottla/client'
import {
  alterGroupOffsets,
  alterShareOffsets,
  createTopics,
  deleteRecords,
  deleteTopics,
  listGroupOffsets,
  listTaskFailures,
  totalLag,
  verifyLink,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { batchesIn, checkCrc, readBatchHeader } from '@ottla/protocol/records'
import { isCaughtUp, LinkedClusters, produce } from '../testing/linked-clusters.ts'

const TOPIC_PARTITION = { topic: 'orders', partition: 0 }

async function differences(clusters: LinkedClusters, records = false): Promise<string[]> {
  const comparison = await clusters.until(verifyLink(clusters.here, 'old', { records }))
  return comparison.differences.map(({ name, status }) => `${name} ${status}`)
}

async function promote(clusters: LinkedClusters, name = 'orders'): Promise<void> {
  await clusters.set({ type: 'topic', name }, { 'mirror.promote': 'caught-up' })
  await clusters.reach((mirrors) => mirrors.every(({ topic }) => topic !== name))
}

async function withOrders(values: readonly string[]): Promise<LinkedClusters> {
  const clusters = await LinkedClusters.start({ 'group.initial.rebalance.delay.ms': '0' })
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  await produce(clusters, clusters.there, values)
  return clusters
}

/** Simulates a source without topic IDs. */
async function linkWithoutIds(clusters: LinkedClusters): Promise<void> {
  await clusters.link('none', { 'bootstrap.servers': 'nowhere:9092' })
  const configs = { 'mirror.link': 'old', 'mirror.source.id': ZERO_UUID }
  await clusters.until(createTopics(clusters.here, [{ name: 'orders', configs }]))
  await clusters.link('orders')
}

async function recreateUnseen(clusters: LinkedClusters, values: readonly string[]): Promise<void> {
  await clusters.link('orders', { 'bootstrap.servers': 'nowhere:9092' })
  await clusters.time.run(2000)
  await clusters.until(deleteTopics(clusters.there, ['orders']))
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  await produce(clusters, clusters.there, values)
  await clusters.link('orders')
}

test('a mirror starts at the source’s log start offset, even if that offset is inside a batch', async () => {
  await using clusters = await withOrders(['a', 'b'])
  const { there, own, source } = clusters
  const producer = new Producer(there)
  await clusters.until(Promise.all([...'cdefghij'].map((value) => producer.send('orders', { value }))))
  await clusters.until(producer[Symbol.asyncDispose]())
  await clusters.until(deleteRecords(there, [{ ...TOPIC_PARTITION, beforeOffset: 5 }]))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(10))
  await clusters.time.run(1000)
  assert.equal(await clusters.bytesOf(own, 'orders'), await clusters.bytesOf(source, 'orders'))
  assert.deepEqual(await differences(clusters, true), [])
})

test('a mirror does not append records from a recreated source topic, even if the source has no topic ids', async () => {
  await using clusters = await withOrders(['a', 'b'])
  await linkWithoutIds(clusters)
  await clusters.reach(isCaughtUp(2))
  await produce(clusters, clusters.there, ['c'])
  await clusters.reach(isCaughtUp(3))
  await recreateUnseen(clusters, ['v', 'w', 'x', 'y', 'z'])
  const [mirror] = await clusters.reach(([one]) => /recreated/.test(one?.error ?? ''))
  assert.equal(mirror!.endOffset, 3)
})

test('verification detects a recreated source topic with the same end offset, and a full check finds the first differing batch', async () => {
  await using clusters = await withOrders(['a', 'b'])
  await linkWithoutIds(clusters)
  await clusters.reach(isCaughtUp(2))
  await recreateUnseen(clusters, ['x', 'y'])
  await clusters.time.run(3000)
  assert.deepEqual(await differences(clusters), ['records:orders different'])
  const { differences: all } = await clusters.until(verifyLink(clusters.here, 'old', { records: true }))
  assert.match(all.at(-1)!.reason, /^The batch at offset 0 of orders-0 differs/)
})

test('consumers receive the end-of-mirroring control record as an empty batch, and a fetch at its offset waits for new records', async () => {
  await using clusters = await withOrders(['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  await promote(clusters)
  const connection = await clusters.until(clusters.here.connections.any({}))
  const fetch = async (fetchOffset: number) => {
    const topics = [{ topic: 'orders', partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 10_000 }] }]
    const startMs = clusters.time.monotonicMs()
    const { responses } = await clusters.until(
      connection.request(Fetch, { maxWaitMs: 500, minBytes: 1, topics }, { versionMax: 12 }),
    )
    const batches = [...batchesIn(responses[0]!.partitions[0]!.records!)]
    assert.ok(batches.every((batch) => checkCrc(batch, 0) && readBatchHeader(batch, 0).attributes === 0))
    const counts = batches.map((batch) => readBatchHeader(batch, 0).recordCount)
    return { counts, hasWaited: clusters.time.monotonicMs() - startMs >= 500 }
  }
  assert.deepEqual(await fetch(0), { counts: [1, 0], hasWaited: false })
  assert.deepEqual(await fetch(1), { counts: [0], hasWaited: true })
  await produce(clusters, clusters.here, ['b'])
  assert.deepEqual(await fetch(0), { counts: [1, 0, 1], hasWaited: false })
})

test('fingerprints follow the offsets of the source in the mirrored topics, and are computed only on request', async () => {
  await using clusters = await withOrders(['a', 'b'])
  const { here, there } = clusters
  const commit = (offset: number) =>
    clusters.until(alterGroupOffsets(there, 'g', { offsets: [{ ...TOPIC_PARTITION, offset }] }))
  const fingerprints = async () => (await clusters.until(verifyLink(here, 'old', { fingerprints: true }))).fingerprints!
  await commit(1)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  const changedBy = async (change: () => Promise<unknown>) => {
    const before = await fingerprints()
    await change()
    return [...(await fingerprints())].filter(([name, checksum]) => before.get(name) !== checksum).map(([name]) => name)
  }
  assert.deepEqual(await changedBy(() => produce(clusters, there, ['c'])), ['records:orders'])
  assert.deepEqual(await changedBy(() => commit(2)), ['group:g'])
  assert.equal((await clusters.until(verifyLink(here, 'old'))).fingerprints, undefined)
  await promote(clusters)
  assert.deepEqual(await fingerprints(), new Map())
})

test('a promoted topic is reported as equal to its source until another record is produced to the source', async () => {
  await using clusters = await withOrders(['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  await promote(clusters)
  await produce(clusters, clusters.here, ['own 1', 'own 2'])
  assert.deepEqual(await differences(clusters), [])
  await produce(clusters, clusters.there, ['late'])
  assert.deepEqual(await differences(clusters), ['records:orders different'])
})

test('for a group that is active in the destination cluster, offsets are synced only for topics that it does not consume there', async () => {
  await using clusters = await withOrders(['a', 'b', 'c'])
  const { there, here, time } = clusters
  await clusters.until(createTopics(there, [{ name: 'bills' }]))
  const commit = (client: Client, topic: string, offset: number) =>
    clusters.until(alterGroupOffsets(client, 'both', { offsets: [{ topic, partition: 0, offset }] }))
  await commit(there, 'orders', 1)
  await clusters.link('*')
  await time.run(3000)
  // An encoded version 0 consumer subscription to the topic "bills", without user data.
  const metadata = Buffer.from(`0000000000010005${Buffer.from('bills').toString('hex')}ffffffff`, 'hex')
  const join = { groupId: 'both', memberId: '', sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000 }
  const protocols = [{ name: 'range', metadata }]
  const member = await clusters.until(here.connections.any({}))
  await clusters.until(member.request(JoinGroup, { ...join, protocolType: 'consumer', protocols }, { versionMax: 3 }))
  for (const offset of [3, 2]) {
    await commit(there, 'orders', offset)
    await time.run(2000)
    assert.equal((await clusters.until(listGroupOffsets(here, 'both')))[0]?.offset, offset)
  }
  await commit(there, 'bills', 0)
  await time.run(2000)
  assert.deepEqual(await differences(clusters), ['group:both pending'])
})

test('a local topic with the same name as a source topic is reported as a difference and a link failure until the local topic is deleted', async () => {
  await using clusters = await withOrders(['a'])
  const { here, time } = clusters
  await clusters.until(createTopics(here, [{ name: 'orders' }]))
  await clusters.link('orders')
  await time.run(3000)
  const failing = async () => (await clusters.until(listTaskFailures(here))).map(({ subject }) => subject)
  assert.deepEqual([await differences(clusters), await failing()], [['topic:orders different'], ['old topic:orders']])
  await clusters.until(deleteTopics(here, ['orders']))
  await time.run(3000)
  assert.deepEqual([await differences(clusters), await failing()], [[], []])
})

test('an open transaction is reported by link verification, but does not prevent mirror promotion', async () => {
  await using clusters = await withOrders([])
  const producer = new Producer(clusters.there, { transactionalId: 'slow' })
  const ending = deferred<void>()
  const transacting = producer.transaction(async (transaction) => {
    await transaction.send('orders', { value: 'a' })
    await ending.promise
  })
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  assert.deepEqual(await differences(clusters), ['records:orders note'])
  ending.resolve()
  await clusters.until(transacting)
  await clusters.until(producer[Symbol.asyncDispose]())
})

test('link verification reports an unknown result if the source cluster is unavailable', async () => {
  await using clusters = await withOrders(['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  clusters.network.cut('source')
  assert.deepEqual(await differences(clusters), ['source unknown'])
  clusters.network.heal('source')
})

test('a mirror retains the same records as its source, and applies its own retention only after promotion', async () => {
  const settings = { 'log.retention.check.interval.ms': '1000', 'log.initial.task.delay.ms': '0' }
  await using clusters = await LinkedClusters.start({}, settings)
  const { there, own, time } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders', configs: { 'retention.ms': '5000' } }]))
  await produce(clusters, there, ['a', 'b'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  await time.run(10_000)
  assert.deepEqual(await differences(clusters), [])
  await promote(clusters)
  await time.run(10_000)
  assert.equal(own.broker.partitions().find(({ topicName }) => topicName === 'orders')!.logStartOffset, 3)
  assert.deepEqual(await differences(clusters), ['records:orders note'])
})

test('a local topic with a source topic’s name is not mistaken for a promoted mirror after its old records are deleted', async () => {
  await using clusters = await withOrders(['a', 'b'])
  const { here } = clusters
  await clusters.until(createTopics(here, [{ name: 'orders' }]))
  await produce(clusters, here, ['v', 'w', 'x', 'y'])
  await clusters.until(deleteRecords(here, [{ ...TOPIC_PARTITION, beforeOffset: 3 }]))
  await clusters.link('orders')
  assert.deepEqual(await differences(clusters), ['records:orders unknown'])
})

test('reports a difference if a record is produced to the source after a compacted topic was promoted', async () => {
  await using clusters = await LinkedClusters.start()
  await clusters.until(createTopics(clusters.there, [{ name: 'orders', configs: { 'cleanup.policy': 'compact' } }]))
  await produce(clusters, clusters.there, ['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  await promote(clusters)
  await produce(clusters, clusters.here, ['own 1', 'own 2'])
  assert.deepEqual(await differences(clusters), [])
  await produce(clusters, clusters.there, ['late'])
  assert.deepEqual(await differences(clusters), ['records:orders different'])
})

test('reports a difference if a topic that is requested by name does not exist in the source', async () => {
  await using clusters = await withOrders(['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  const comparison = await clusters.until(verifyLink(clusters.here, 'old', { topics: ['ordres'] }))
  assert.deepEqual(
    comparison.differences.map(({ name, status }) => `${name} ${status}`),
    ['topic:ordres different'],
  )
})

test('reports a share group as a difference only if it has offsets for the link’s topics', async () => {
  await using clusters = await withOrders(['a'])
  const { there } = clusters
  await clusters.until(createTopics(there, [{ name: 'jobs' }]))
  for (const topic of ['jobs', 'orders']) {
    const offsets = [{ topic, partition: 0, offset: 0 }]
    await clusters.until(alterShareOffsets(new Coordinator(there, `of-${topic}`), offsets, {}))
  }
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  assert.deepEqual(await differences(clusters), ['group:of-orders different'])
})

test('reports that a mirror is lagging even if some of its records were deleted locally', async () => {
  await using clusters = await withOrders(['a', 'b'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  await clusters.until(deleteRecords(clusters.here, [{ ...TOPIC_PARTITION, beforeOffset: 1 }]))
  clusters.own.disk.holdSyncs()
  await produce(clusters, clusters.there, ['c'])
  const whileLagging = await differences(clusters)
  clusters.own.disk.releaseSyncs()
  await clusters.reach(isCaughtUp(3))
  assert.deepEqual(
    [whileLagging, await differences(clusters)],
    [['records:orders pending'], ['records:orders different']],
  )
})

for (const [ending, expected] of [
  ['aborts', []],
  ['commits', ['records:orders different']],
] as const) {
  test(`a transaction that the source ${ending} after the promotion is ${expected.length > 0 ? 'a' : 'no'} difference`, async () => {
    await using clusters = await withOrders(['a'])
    const producer = new Producer(clusters.there, { transactionalId: 'till' })
    const [sent, promoted] = [deferred<void>(), deferred<void>()]
    const transacting = producer.transaction(async (transaction) => {
      await transaction.send('orders', { value: 'b' })
      sent.resolve()
      await promoted.promise
      if (ending === 'aborts') throw new Error('aborts')
    })
    await clusters.until(sent.promise)
    await clusters.link('orders')
    await clusters.reach(isCaughtUp(2))
    await promote(clusters)
    promoted.resolve()
    await clusters.until(Promise.allSettled([transacting]))
    await clusters.until(producer[Symbol.asyncDispose]())
    await clusters.time.run(1000)
    assert.deepEqual(await differences(clusters), expected)
  })
}

test('a mirror that was caught up when it failed reports a growing lag in time, and no lag in records', async () => {
  await using clusters = await withOrders(['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  await clusters.until(deleteTopics(clusters.there, ['orders']))
  await clusters.until(createTopics(clusters.there, [{ name: 'orders' }]))
  await clusters.reach(([mirror]) => mirror?.state === 'failed')
  await clusters.time.run(10_000)
  const mirrors = await clusters.mirrors()
  assert.ok(mirrors[0]!.behindMs >= 10_000, JSON.stringify(mirrors))
  assert.equal(totalLag(mirrors), null)
})
