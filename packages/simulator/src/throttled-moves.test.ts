import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterPartitionReassignments, createTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
/** The total throttle rate for all partitions. Concurrent writes use at most half of it. */
const RATE = 90_000
const MOVE_MS_MAX = 120_000
const WRITE_MS_MAX = 200

type Resource = Parameters<typeof incrementalAlterConfigs>[1][number]['resource']

interface Load {
  readonly partitions: number
  readonly partitionBytes: number
  readonly recordBytes: number
  readonly pauseMs: number
}

test('throttled replicas that are catching up do not delay producers', () =>
  moveUnder({ partitions: 8, partitionBytes: 80_000, recordBytes: 500, pauseMs: 100 }))

// A single response exceeds the quota, so the follower catches up briefly and is then throttled for several seconds.
test('throttled replicas that lag far behind do not delay continuous writes', () =>
  moveUnder({ partitions: 2, partitionBytes: 100_000, recordBytes: 1, pauseMs: 0 }))

async function moveUnder({ partitions, partitionBytes, recordBytes, pauseMs }: Load): Promise<void> {
  await using cluster = await SimulatedCluster.start({ seed: 'throttled', brokers: 2 })
  const client = await cluster.client()
  const assignments = Array.from({ length: partitions }, () => [1])
  await cluster.time.until(createTopics(client, [{ name: TOPIC, assignments }]))
  const producer = new Producer(client)
  for (let partition = 0; partition < partitions; partition++) {
    await cluster.time.until(producer.send(TOPIC, { partition, value: Buffer.alloc(partitionBytes, 'x') }))
  }
  const set = async (resource: Resource, name: string, value: string) => {
    const changes = ['leader', 'follower'].map(
      (role) => ({ name: `${role}.${name}`, operation: 'set', value }) as const,
    )
    const [outcome] = await cluster.time.until(incrementalAlterConfigs(client, [{ resource, changes }]))
    assert.equal(outcome!.error, null)
  }
  await set({ type: 'topic', name: TOPIC }, 'replication.throttled.replicas', '*')
  for (const name of ['1', '2']) await set({ type: 'broker', name }, 'replication.throttled.rate', String(RATE))
  const wanted = assignments.map((_, partition) => ({ topic: TOPIC, partition, replicas: [1, 2] }))
  await cluster.time.until(alterPartitionReassignments(client, wanted))

  const { time } = cluster
  let [slowestMs, isOver] = [0, false]
  const write = async (partition: number): Promise<void> => {
    const startMs = time.monotonicMs()
    await producer.send(TOPIC, { partition, value: Buffer.alloc(recordBytes) })
    slowestMs = Math.max(slowestMs, time.monotonicMs() - startMs)
  }
  const writing = Array.from({ length: partitions }, async (_, partition) => {
    while (!isOver) await Promise.all([write(partition), time.sleep(pauseMs)])
  })
  const endMs = time.monotonicMs() + MOVE_MS_MAX
  const isMoved = () => cluster.image.topicsByName.get(TOPIC)!.partitions.every(({ isr }) => isr.length === 2)
  while (!isMoved() && time.monotonicMs() < endMs) await time.run(200)
  assert.ok(isMoved(), 'the new replicas get in sync despite the load')
  assert.ok(slowestMs < WRITE_MS_MAX, `a write took ${slowestMs} ms`)
  isOver = true
  await cluster.time.until(Promise.all(writing))
  await cluster.time.until(producer[Symbol.asyncDispose]())
}
