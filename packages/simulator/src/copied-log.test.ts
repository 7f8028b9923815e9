/** Logs whose files were copied from another cluster, with leader epochs that are higher than the new topic's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemoryDisk } from '@ottla/base/disk'
import { alterPartitionReassignments, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { difference, recordsIn, replicaLog } from './checkers/replica-logs.ts'
import { SimulatedCluster } from './cluster.ts'
import { copyIn } from './loads.ts'

const TOPIC_PARTITION = { topic: 't', partition: 0 }

/** Imports a log with one record for each of these leader epochs. */
function bringIn(disk: MemoryDisk, epochs: readonly number[]): void {
  const records = epochs.map((leaderEpoch) => ({ value: `old-${leaderEpoch}`, leaderEpoch }))
  copyIn(disk, TOPIC_PARTITION, records)
}

async function fixture(seed: string, replicas: readonly number[]) {
  const cluster = await SimulatedCluster.start({ seed })
  const client = await cluster.client()
  await cluster.time.until(createTopics(client, [{ name: 't', assignments: [replicas] }]))
  const producer = new Producer(client)
  const state = () => cluster.image.topicsByName.get('t')!.partitions[0]!
  return {
    cluster,
    client,
    state,
    send: (value: string) => cluster.time.until(producer.send('t', { partition: 0, value })),
    whole: () => cluster.time.untilTrue(() => state().isr.length === 3),
    async restart(change: (id: number) => void) {
      for (const id of cluster.ids) await cluster.stopBroker(id)
      for (const id of cluster.ids) change(id)
      await cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
    },
    /** Stops every broker and returns the contents of the replicas. */
    async contents() {
      for (const id of cluster.ids) if (cluster.isRunning(id)) await cluster.stopBroker(id)
      const logs = state().replicas.map((id) => replicaLog(cluster.disk(id), id, TOPIC_PARTITION))
      for (const log of logs) assert.equal(difference(logs[0]!, log), null)
      return recordsIn(logs[0]!, TOPIC_PARTITION).records.map(({ value }) => value)
    },
    async [Symbol.asyncDispose]() {
      await cluster.time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await cluster.time.until(Promise.resolve(client[Symbol.asyncDispose]()))
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('a former leader truncates its unreplicated records, even if they follow imported records', async () => {
  await using w = await fixture('failover', [1, 2, 3])
  const { cluster } = w
  await w.restart((id) => bringIn(cluster.disk(id), [3, 8, 14]))
  await w.send('a')
  await w.whole()
  const { leader } = w.state()
  const others = cluster.ids.filter((id) => id !== leader)
  for (const id of others) cluster.pauseBroker(id)
  const alone = new Producer(w.client, { acks: 1 })
  await cluster.time.until(alone.send('t', { partition: 0, value: 'lost' }))
  await cluster.time.until(Promise.resolve(alone[Symbol.asyncDispose]()))
  cluster.pauseBroker(leader)
  for (const id of others) cluster.continueBroker(id)
  await w.send('b')
  await w.send('c')
  cluster.continueBroker(leader)
  await w.whole()
  assert.deepEqual(await w.contents(), ['old-3', 'old-8', 'old-14', 'a', 'b', 'c'])
})

test('replicas converge after importing logs from brokers with different leader epoch histories', async () => {
  await using w = await fixture('several', [1, 2, 3])
  const copies = [
    [3, 8],
    [3, 8, 8],
    [3, 8, 14, 14, 15],
  ]
  await w.restart((id) => bringIn(w.cluster.disk(id), copies[id - 1]!))
  await w.send('a')
  await w.whole()
  const values = await w.contents()
  assert.deepEqual([values.slice(0, 2), values.at(-1)], [['old-3', 'old-8'], 'a'])
})

test('a log imported into a single-replica partition is replicated when replicas are added', async () => {
  await using w = await fixture('added', [2])
  await w.restart((id) => {
    if (id === 2) bringIn(w.cluster.disk(id), [3, 8, 14])
  })
  await w.send('a')
  const added = { topic: 't', partition: 0, replicas: [2, 1, 3] }
  const [outcome] = await w.cluster.time.until(alterPartitionReassignments(w.client, [added]))
  assert.equal(outcome!.error, null)
  await w.whole()
  assert.deepEqual(await w.contents(), ['old-3', 'old-8', 'old-14', 'a'])
})

test('a replica discards imported segments that its leader does not have', async () => {
  await using w = await fixture('one of three', [1, 2, 3])
  await w.send('a')
  await w.cluster.stopBroker(3)
  bringIn(w.cluster.disk(3), [0, 1, 14])
  await w.cluster.startBroker(3)
  await w.whole()
  await w.send('b')
  assert.deepEqual(await w.contents(), ['a', 'b'])
})
