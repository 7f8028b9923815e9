import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'

const TOPIC = 't'
const PARTITIONS = 3
const RECORD_BYTES = 40_000
const RECORDS = 120
/** The throttle rate allows one record per 200 ms, which is far less than one fetch returns. */
const RATE = 200_000
const STEP_MS = 100
/** The value of `replica.fetch.max.bytes`, which bounds how far the last response can exceed the quota. */
const LAST_RESPONSE_BYTES = 1_048_576

type Entries = Readonly<Record<string, string>>
type Resource = Parameters<typeof incrementalAlterConfigs>[1][number]['resource']

async function alter(cluster: SimulatedCluster, resource: Resource, entries: Entries): Promise<void> {
  const client = await cluster.client()
  const changes = Object.entries(entries).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  const [outcome] = await cluster.time.until(incrementalAlterConfigs(client, [{ resource, changes }]))
  assert.equal(outcome!.error, null)
  await cluster.time.until(client[Symbol.asyncDispose]())
}

async function remove(cluster: SimulatedCluster, topic: string): Promise<void> {
  const client = await cluster.client()
  const [outcome] = await cluster.time.until(deleteTopics(client, [topic]))
  assert.equal(outcome!.error, null)
  await cluster.time.until(client[Symbol.asyncDispose]())
}

async function createAll(cluster: SimulatedCluster): Promise<void> {
  const client = await cluster.client()
  const assignments = Array.from({ length: PARTITIONS }, () => [1, 2])
  const topics = [
    { name: TOPIC, assignments },
    { name: 'other', assignments: [[1, 2]] },
  ]
  await cluster.time.until(createTopics(client, topics))
  await cluster.time.until(client[Symbol.asyncDispose]())
}

/** Starts two brokers. The second broker is offline while the first receives several megabytes. */
async function fixture(
  seed: string,
  configs: { readonly broker: number; readonly entries: Entries; readonly topic: Entries },
) {
  const cluster = await SimulatedCluster.start({ seed, brokers: 2 })
  await createAll(cluster)
  await alter(cluster, { type: 'broker', name: String(configs.broker) }, configs.entries)
  await alter(cluster, { type: 'topic', name: TOPIC }, configs.topic)
  cluster.crashBroker(2, { power: false })
  const client = await cluster.client()
  const producer = new Producer(client)
  const value = Buffer.alloc(RECORD_BYTES, 'x')
  for (let i = 0; i < RECORDS; i++) await cluster.time.until(producer.send(TOPIC, { partition: i % PARTITIONS, value }))
  await cluster.startBroker(2)
  return {
    cluster,
    producer,
    value,
    isInSync: (name: string) => cluster.image.topicsByName.get(name)!.partitions.every(({ isr }) => isr.length === 2),
    async [Symbol.asyncDispose]() {
      for (const part of [producer, client]) await cluster.time.until(part[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

type Fixture = Awaited<ReturnType<typeof fixture>>

/** Waits until the follower is in sync, and returns the elapsed simulated time in ms. */
async function untilInSync({ cluster, isInSync }: Fixture): Promise<number> {
  const startMs = cluster.time.monotonicMs()
  while (!isInSync(TOPIC) && cluster.time.monotonicMs() - startMs < 120_000) await cluster.time.run(STEP_MS)
  return cluster.time.monotonicMs() - startMs
}

function assertHeld(tookMs: number, owedBytes = 0): void {
  const rateOf = (bytes: number) => Math.round(bytes / (tookMs / 1000))
  const [rate, paid] = [rateOf(RECORDS * RECORD_BYTES), rateOf(RECORDS * RECORD_BYTES - owedBytes)]
  assert.ok(rate > RATE * 0.9 && paid < RATE * 1.1, `${rate} bytes a second in ${tookMs} ms`)
}

test('a lagging follower replicates within 10% of the leader throttle rate', async () => {
  await using w = await fixture('leader', {
    broker: 1,
    entries: { 'leader.replication.throttled.rate': String(RATE) },
    topic: { 'leader.replication.throttled.replicas': '*' },
  })
  assertHeld(await untilInSync(w))
})

test('a follower replicates at the follower throttle rate, within 10%, and is no longer throttled once it is in sync', async () => {
  await using w = await fixture('follower', {
    broker: 2,
    entries: { 'follower.replication.throttled.rate': String(RATE) },
    topic: { 'follower.replication.throttled.replicas': '0:2,1:2,2:2' },
  })
  // Allow a margin of one response, because the follower joins the ISR before its last response is fully charged to the
  // quota.
  assertHeld(await untilInSync(w), LAST_RESPONSE_BYTES)
  // Send a burst of many times the throttle rate, which both replicas must acknowledge.
  const startMs = w.cluster.time.monotonicMs()
  const { producer, value } = w
  const sends = Array.from({ length: 60 }, (_, i) => producer.send(TOPIC, { partition: i % PARTITIONS, value }))
  await w.cluster.time.until(Promise.all(sends))
  assert.ok(w.cluster.time.monotonicMs() - startMs < 2000)
})

test('throttled replicas do not delay unthrottled ones, and resume when the throttle rate is raised', async () => {
  await using w = await fixture('others', {
    broker: 1,
    entries: { 'leader.replication.throttled.rate': '100' },
    topic: { 'leader.replication.throttled.replicas': '0:1,1:1,2:1' },
  })
  await w.cluster.time.run(10_000)
  assert.deepEqual([w.isInSync('other'), w.isInSync(TOPIC)], [true, false])
  const startMs = w.cluster.time.monotonicMs()
  await w.cluster.time.until(w.producer.send('other', { partition: 0, value: w.value }))
  assert.ok(w.cluster.time.monotonicMs() - startMs < 1000)
  await alter(w.cluster, { type: 'broker', name: '1' }, { 'leader.replication.throttled.rate': '100000000' })
  assert.ok((await untilInSync(w)) < 5000)
})

test('a follower with only throttled partitions still fetches often enough to detect a leader failure', async () => {
  await using w = await fixture('asks', {
    broker: 2,
    entries: { 'follower.replication.throttled.rate': '100' },
    topic: { 'follower.replication.throttled.replicas': '*' },
  })
  // Remove this partition, because it would be in sync, and would therefore be fetched regardless of the throttle.
  await remove(w.cluster, 'other')
  for (let i = 0; i < 30; i++) {
    await w.cluster.time.run(1000)
    assert.equal(w.cluster.image.silentReports.size, 0)
  }
  assert.equal(w.isInSync(TOPIC), false)
})
