import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'
import { NO_PACE } from './pace.ts'

/**
 * This value is deliberately not a multiple of 5 ms, which is the delay after which a follower that cannot extend its
 * fetch sends a new fetch request.
 */
const SYNC_MS = 53

for (const syncMs of [SYNC_MS, 1.5]) {
  test(`a record is acknowledged after fsyncs of ${syncMs} ms, even if the replica fetch also includes idle partitions`, async () => {
    const cluster = await SimulatedCluster.start({ seed: 'slow syncs', pace: { ...NO_PACE, syncMs: () => syncMs } })
    for (const id of cluster.ids) cluster.slowSyncs(id, 0)
    const { time } = cluster
    const client = await cluster.client()
    const assignments = Array.from({ length: 3 }, () => [1, 2, 3])
    await time.until(createTopics(client, [{ name: 't', assignments }]))
    const producer = new Producer(client)
    const send = (partition: number) => producer.send('t', { partition, value: Buffer.from('record') })
    // Warm up each partition, because the first fsync of a segment also syncs its directory.
    for (const partition of assignments.keys()) await time.until(send(partition))
    await time.run(1000)
    const tookMs: number[] = []
    const sendInTurn = async (): Promise<void> => {
      for (const partition of [0, 1, 2, 2, 2]) {
        const beganMs = time.monotonicMs()
        await send(partition)
        tookMs.push(time.monotonicMs() - beganMs)
      }
    }
    await time.until(sendInTurn())
    assert.deepEqual(
      tookMs,
      tookMs.map(() => syncMs),
    )
    for (const part of [producer, client]) await time.until(part[Symbol.asyncDispose]())
    await cluster[Symbol.asyncDispose]()
  })
}

test('a steady stream to the partitions of three leaders waits for two fsyncs, and keeps every ISR', async () => {
  const pace = { ...NO_PACE, distanceMs: () => 0.2, syncMs: () => SYNC_MS }
  const cluster = await SimulatedCluster.start({
    seed: 'stream',
    hasJournal: () => true,
    pace,
    settings: { 'replica.lag.time.max.ms': '1000' },
  })
  for (const id of cluster.ids) cluster.slowSyncs(id, 0)
  const { time } = cluster
  const client = await cluster.client()
  await time.until(createTopics(client, [{ name: 't', partitions: 3, replicationFactor: 3 }]))
  // A producer would hold a record back while its previous one is in flight.
  const producers = Array.from({ length: 30 }, () => new Producer(client))
  const send = async (index: number): Promise<number> => {
    const beganMs = time.monotonicMs()
    await producers[index % producers.length]!.send('t', { partition: index % 3, value: Buffer.from('record') })
    return time.monotonicMs() - beganMs
  }
  await time.until(Promise.all(producers.keys().map(send)))
  await time.run(1000)
  const { revision } = cluster
  const sends: Promise<number>[] = []
  for (let index = 0; index < 250; index++) {
    sends.push(send(index))
    await time.run(11)
  }
  assert.equal(cluster.revision, revision)
  const fsyncs = (await time.until(Promise.all(sends))).map((ms) => ms / SYNC_MS)
  assert.ok(Math.min(...fsyncs) >= 1 && Math.max(...fsyncs) <= 2.1, `${Math.min(...fsyncs)} to ${Math.max(...fsyncs)}`)
  for (const part of [...producers, client]) await time.until(part[Symbol.asyncDispose]())
  await cluster[Symbol.asyncDispose]()
})
