import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

/** Starts three brokers. The first broker leads a partition with ten records. */
async function fixture(seed: string, settings: { readonly [name: string]: string } = {}, replicas = [1, 2, 3]) {
  const cluster = await SimulatedCluster.start({ seed, settings })
  const client = await cluster.client()
  const configs = { 'min.insync.replicas': '2' }
  await cluster.time.until(createTopics(client, [{ name: 't', assignments: [replicas], configs }]))
  const producer = new Producer(client)
  for (let i = 0; i < 10; i++) await cluster.time.until(producer.send('t', { partition: 0, value: `v${i}` }))
  return {
    cluster,
    send: (value: string) => cluster.time.until(producer.send('t', { partition: 0, value })),
    remove: async (beforeOffset: number, timeoutMs: number) => {
      const [done] = await cluster.time.until(
        deleteRecords(client, [{ ...TOPIC_PARTITION, beforeOffset }], { timeoutMs }),
      )
      return done!.error === null ? done!.logStartOffset : (done!.error as Error).message
    },
    startAt: (id: number) =>
      [...cluster.broker(id).partitions()].find(({ topicName }) => topicName === 't')!.logStartOffset,
    async [Symbol.asyncDispose]() {
      for (const part of [producer, client]) await cluster.time.until(part[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('records deleted by an acknowledged DeleteRecords request stay deleted after any leader change', async () => {
  await using w = await fixture('deleted everywhere')
  assert.equal(await w.remove(7, 5000), 7)
  assert.deepEqual([1, 2, 3].map(w.startAt), [7, 7, 7])
})

test('DeleteRecords waits for a partitioned replica until the request times out or the replica’s session expires', async () => {
  await using w = await fixture('not everywhere')
  w.cluster.network.cut('broker-3', 'broker-1')
  assert.match(String(await w.remove(4, 1000)), /REQUEST_TIMED_OUT/)
  assert.deepEqual([1, 2, 3].map(w.startAt), [4, 4, 0])
  w.cluster.crashBroker(3, { power: false })
  assert.equal(await w.remove(5, 20_000), 5)
})

test('DeleteRecords waits for an out-of-sync replica only while that replica is alive', async () => {
  await using w = await fixture('dies out of sync', {
    'replica.lag.time.max.ms': '2000',
    'broker.session.timeout.ms': '3000',
  })
  const { cluster } = w
  cluster.network.cut('broker-3', 'broker-1')
  const isr = () => cluster.image.topicsByName.get('t')!.partitions[0]!.isr
  assert.match(String(await w.remove(4, 1000)), /REQUEST_TIMED_OUT/)
  await w.send('late')
  await cluster.time.untilTrue(() => isr().length === 2)
  const removing = w.remove(5, 20_000)
  const startMs = cluster.time.monotonicMs()
  cluster.crashBroker(3, { power: false })
  assert.equal(await removing, 5)
  assert.ok(cluster.time.monotonicMs() - startMs < 10_000)
})

test('DeleteRecords waits for an offline ELR member, and the records stay deleted when that replica is elected', async () => {
  await using w = await fixture('away', {}, [1, 2])
  const { cluster } = w
  await cluster.stopBroker(2)
  assert.match(String(await w.remove(7, 1000)), /REQUEST_TIMED_OUT/)
  await cluster.startBroker(2)
  assert.equal(await w.remove(7, 20_000), 7)
  await cluster.stopBroker(1)
  await cluster.stopBroker(2)
  await cluster.startBroker(2)
  assert.equal(w.startAt(2), 7)
})
