import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'
import { NO_PACE } from './pace.ts'

/**
 * This value is deliberately not a multiple of 5 ms, which is the delay after which a follower that cannot extend its fetch sends a new
 * fetch request.
 */
const SYNC_MS = 53

test('a record is acknowledged as soon as all replicas have fsynced it, even if the replica fetch also includes idle partitions', async () => {
  const cluster = await SimulatedCluster.start({ seed: 'slow syncs', pace: { ...NO_PACE, syncMs: () => SYNC_MS } })
  for (const id of cluster.ids) cluster.slowSyncs(id, 0)
  const { time } = cluster
  const client = await cluster.client()
  const assignments = Array.from({ length: 3 }, () => [1, 2, 3])
  await time.until(createTopics(client, [{ name: 't', assignments }]))
  const producer = new Producer(client)
  const send = (partition: number) => time.until(producer.send('t', { partition, value: Buffer.from('record') }))
  // Warm up each partition, because the first fsync of a segment also syncs its directory.
  for (const partition of assignments.keys()) await send(partition)
  await time.run(1000)
  const tookMs: number[] = []
  for (const partition of [0, 1, 2, 2, 2]) {
    const beganMs = time.monotonicMs()
    await send(partition)
    tookMs.push(time.monotonicMs() - beganMs)
  }
  assert.deepEqual(
    tookMs,
    tookMs.map(() => SYNC_MS),
  )
  for (const part of [producer, client]) await time.until(part[Symbol.asyncDispose]())
  await cluster[Symbol.asyncDispose]()
})
