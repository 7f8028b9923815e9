/** Partitions that lost all in-sync replicas: which records survive an unclean election. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import {
  alterPartitionReassignments,
  createTopics,
  deleteTopics,
  electLeaders,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'
import { copyOf, type DiskCopy, restore } from './disk-copy.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from './machine.ts'

const TOPIC = 't'
const TOPIC_PARTITION = { topic: TOPIC, partition: 0 }

interface Options {
  readonly brokers?: number
  readonly replicas: number[]
  readonly twoDirectories?: readonly number[]
  readonly configs?: { readonly [name: string]: string }
  readonly settings?: { readonly [name: string]: string }
}

async function fixture({ brokers = 3, replicas, twoDirectories = [], configs = {}, settings = {} }: Options) {
  const cluster = await SimulatedCluster.start({ seed: 'unclean elections', brokers, twoDirectories, settings })
  const client = await cluster.client()
  await cluster.time.until(
    createTopics(client, [
      { name: TOPIC, assignments: [replicas], configs: { 'min.insync.replicas': '1', ...configs } },
    ]),
  )
  const producer = new Producer(client)
  const held = (id: number): Partition | undefined =>
    [...(cluster.serving(id)?.partitions() ?? [])].find(({ topicName }) => topicName === TOPIC)
  return {
    cluster,
    client,
    state: () => cluster.image.topicsByName.get(TOPIC)!.partitions[0]!,
    ends: (...ids: number[]) => ids.map((id) => held(id)?.logEndOffset),
    async put(count: number, value = 'value'): Promise<void> {
      for (let i = 0; i < count; i++) await cluster.time.until(producer.send(TOPIC, { partition: 0, value }))
    },
    async [Symbol.asyncDispose]() {
      await cluster.time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await cluster.time.until(client[Symbol.asyncDispose]())
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('an unclean election preserves the other replicas’ records if the last in-sync replica returns with an empty disk', async () => {
  await using w = await fixture({ replicas: [1, 2, 3] })
  const { cluster } = w
  await w.put(10)
  for (const id of [2, 3]) await cluster.stopBroker(id)
  await w.put(1)
  cluster.crashBroker(1, { power: true })
  cluster.replaceDisk(1)
  for (const id of [2, 3, 1]) await cluster.startBroker(id)
  await cluster.time.run(1000)
  assert.equal(w.state().leader, -1)
  const [outcome] = await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  const nine = 'has offsets 0 to 9, the last in leader epoch 0'
  assert.equal(outcome!.replicas, `broker 1 has an offline log; broker 2 (elected) ${nine}; broker 3 ${nine}`)
  await cluster.time.untilTrue(() => w.state().isr.length === 3)
  assert.deepEqual(w.ends(1, 2, 3), [10, 10, 10])
})

test('a share group delivers new records that reuse the offsets of lost records, including to consumers that join later', async () => {
  await using w = await fixture({ replicas: [1, 2] })
  const { cluster, client } = w
  const { time } = cluster
  const resource = { type: 'group', name: 'queue' } as const
  const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
  await time.until(incrementalAlterConfigs(client, [{ resource, changes }]))
  const consume = async (count: number): Promise<readonly string[]> => {
    const values: string[] = []
    const consumer = ShareConsumer.join(client, { group: 'queue', topics: [TOPIC] })
    const stop = new AbortController()
    const { signal } = stop
    const ended = consumer.forEach(({ value }) => void values.push(String(value)), { signal }).catch(() => undefined)
    try {
      await time.untilTrue(() => values.length === count)
      return values
    } finally {
      stop.abort()
      await time.until(ended)
      await time.until(consumer.leave())
    }
  }
  await w.put(2, 'kept')
  await cluster.stopBroker(2)
  await w.put(8, 'lost')
  await consume(10)
  cluster.crashBroker(1, { power: false })
  cluster.replaceDisk(1)
  for (const id of [2, 1]) await cluster.startBroker(id)
  await time.run(1000)
  await time.until(electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await time.untilTrue(() => w.state().leader === 2)
  await w.put(12, 'new')
  assert.deepEqual(await consume(12), Array(12).fill('new'))
})

test('if the only replica loses its disk during a reassignment, replicated records survive and the reassignment cannot be cancelled', async () => {
  const small = { 'replica.fetch.max.bytes': '2000', 'replica.fetch.response.max.bytes': '4000' }
  await using w = await fixture({ replicas: [1], settings: small })
  const { cluster } = w
  await w.put(30, 'x'.repeat(500))
  cluster.slowSyncs(2, 400)
  await cluster.time.until(alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: [2] }]))
  await cluster.time.run(1000)
  cluster.crashBroker(1, { power: false })
  cluster.replaceDisk(1)
  await cluster.startBroker(1)
  await cluster.time.run(1000)
  const [copied] = w.ends(2)
  assert.ok(copied! > 0 && copied! < 30)
  const [rejected] = await cluster.time.until(
    alterPartitionReassignments(w.client, [{ ...TOPIC_PARTITION, replicas: null }]),
  )
  assert.equal(rejected!.error?.error, 'INVALID_REPLICA_ASSIGNMENT')
  await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await cluster.time.untilTrue(() => w.state().replicas.length === 1)
  assert.deepEqual([w.state().leader, w.ends(2)], [2, [copied]])
})

test('after a full cluster restart, no unclean election happens before the other replicas return', async () => {
  await using w = await fixture({ replicas: [1, 2, 3], configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster } = w
  await w.put(5)
  await cluster.stopBroker(3)
  await w.put(5)
  for (const id of [2, 1]) await cluster.stopBroker(id)
  await cluster.startBroker(3)
  await cluster.time.run(500)
  for (const id of [1, 2]) await cluster.startBroker(id)
  await cluster.time.untilTrue(() => w.state().isr.length === 3)
  assert.deepEqual(w.ends(1, 2, 3), [10, 10, 10])
})

test('if the other replicas do not return, the unclean election happens after a session timeout', async () => {
  await using w = await fixture({ replicas: [1, 2], configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster } = w
  await w.put(5)
  await cluster.stopBroker(2)
  await w.put(5)
  for (const id of [3, 1]) await cluster.stopBroker(id)
  await cluster.startBroker(2)
  await cluster.time.run(10_000)
  assert.deepEqual([w.state().leader, w.ends(2)], [2, [5]])
})

for (const [promise, isDead, leader, end] of [
  ['a leader whose log failed is re-elected if the log reopens quickly, because it has the most records', false, 1, 30],
  ['a leader whose disk stays broken is replaced after a session timeout', true, 2, 6],
] as const) {
  test(promise, async () => {
    const configs = { 'unclean.leader.election.enable': 'true' }
    // The journal would defer the fsyncs of the log's segment files.
    await using w = await fixture({ replicas: [1, 2], configs, settings: { 'log.journal': 'false' } })
    const { cluster } = w
    await w.put(5)
    await cluster.stopBroker(2)
    await w.put(24)
    cluster.network.cut('broker-1', 'broker-2')
    await cluster.startBroker(2)
    const path = `/data/${TOPIC}-0/00000000000000000000.log`
    cluster.disk(1).failNext({ operation: 'sync', path, code: 'EIO' })
    if (isDead) for (let i = 0; i < 100; i++) cluster.disk(1).failNext({ operation: 'open', path, code: 'EIO' })
    const sending = w.put(1)
    await cluster.time.untilTrue(() => w.state().leader === -1)
    cluster.network.heal('broker-1', 'broker-2')
    await cluster.time.untilTrue(() => w.state().leader === leader)
    await sending
    assert.deepEqual(w.ends(leader), [end])
  })
}

/**
 * Backs up broker 1 with two records, adds three, and restores the backup. Returns the data that the backup replaced.
 */
async function restoreOne(w: Awaited<ReturnType<typeof fixture>>): Promise<DiskCopy> {
  const { cluster } = w
  await w.put(2)
  await cluster.stopBroker(1)
  const backup = copyOf(cluster.disk(1), DATA_DIRECTORY)
  await cluster.startBroker(1)
  await w.put(3)
  await cluster.stopBroker(1)
  const replaced = copyOf(cluster.disk(1), DATA_DIRECTORY)
  cluster.replaceDisk(1)
  restore(cluster.disk(1), backup)
  await cluster.startBroker(1)
  await cluster.time.run(5000)
  return replaced
}

const eventsOf = (cluster: SimulatedCluster): unknown[] =>
  cluster.ids.flatMap((id) => cluster.logger(id).lines.map(({ fields }) => fields?.['event']))

test('a sole replica that is restored from a backup has no leader until the operator accepts the loss', async () => {
  await using w = await fixture({ replicas: [1], settings: { 'unclean.recovery.timeout.ms': '1000' } })
  const { cluster } = w
  await restoreOne(w)
  assert.equal(w.state().leader, -1)
  assert.ok(eventsOf(cluster).includes('election.no-candidates'))
  await cluster.stopBroker(1)
  await cluster.startBroker(1)
  await cluster.time.run(5000)
  assert.equal(w.state().leader, -1, 'a restart does not accept the loss')
  const [outcome] = await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  assert.equal(outcome!.replicas, 'broker 1 (elected) has offsets 0 to 1, the last in leader epoch 0')
  await w.put(1)
  assert.deepEqual(w.ends(1), [3])
})

test('with unclean.leader.election.enable, a restored sole replica leads after a reported unclean election', async () => {
  await using w = await fixture({ replicas: [1], configs: { 'unclean.leader.election.enable': 'true' } })
  await restoreOne(w)
  assert.equal(w.state().leader, 1)
  assert.ok(eventsOf(w.cluster).includes('election.unclean'))
})

test('a standalone broker that was copied without its hidden files leads at once', async () => {
  await using w = await fixture({ brokers: 1, replicas: [1] })
  const { cluster } = w
  await w.put(2)
  await cluster.stopBroker(1)
  const visible = [...copyOf(cluster.disk(1), DATA_DIRECTORY)].filter(
    ([path]) => !path.startsWith(`${DATA_DIRECTORY}/.`),
  )
  cluster.replaceDisk(1)
  restore(cluster.disk(1), new Map(visible))
  await cluster.startBroker(1)
  assert.equal(w.state().leader, 1)
  await w.put(1)
  assert.deepEqual(w.ends(1), [3])
})

test('a standalone broker whose logs are older than its metadata waits for the operator', async () => {
  await using w = await fixture({ brokers: 1, replicas: [1] })
  await restoreOne(w)
  assert.equal(w.state().leader, -1)
})

test('a sole replica leads again when its current disk returns after a start on a backup', async () => {
  await using w = await fixture({ replicas: [1] })
  const { cluster } = w
  const current = await restoreOne(w)
  await cluster.stopBroker(1)
  cluster.replaceDisk(1)
  restore(cluster.disk(1), current)
  await cluster.startBroker(1)
  await cluster.time.run(5000)
  assert.equal(w.state().leader, 1)
  await w.put(1)
  assert.deepEqual([w.ends(1), eventsOf(cluster).includes('election.unclean')], [[6], false])
})

test('a start on a backup of one log directory does not hide a newer partition behind an empty copy in another', async () => {
  await using w = await fixture({ replicas: [1], twoDirectories: [1] })
  const { cluster, client } = w
  const { time } = cluster
  const restartOn = async (copy?: DiskCopy): Promise<DiskCopy> => {
    await cluster.stopBroker(1)
    const before = copyOf(cluster.disk(1), SECOND_DIRECTORY)
    await time.until(cluster.disk(1).removeTree(SECOND_DIRECTORY))
    restore(cluster.disk(1), copy ?? before)
    await cluster.startBroker(1)
    await time.run(5000)
    return before
  }
  const backup = await restartOn()
  await time.until(createTopics(client, [{ name: 'later', assignments: [[1]] }]))
  const producer = new Producer(client)
  await time.until(producer.send('later', { value: 'value' }))
  await time.until(producer.close())
  // The first directory is now the emptier one.
  await time.until(deleteTopics(client, [TOPIC]))
  await time.run(1000)
  const current = await restartOn(backup)
  assert.ok(current.has(`${SECOND_DIRECTORY}/later-0`))
  await restartOn(current)
  const { logEndOffset } = [...cluster.broker(1).partitions()].find(({ topicName }) => topicName === 'later')!
  assert.deepEqual([logEndOffset, cluster.image.topicsByName.get('later')!.partitions[0]!.leader], [1, 1])
})

test('the disk that a backup has displaced is stale once the backup has accepted records', async () => {
  await using w = await fixture({ replicas: [1] })
  const { cluster } = w
  const displaced = await restoreOne(w)
  await cluster.time.until(electLeaders(w.client, 'unclean', { partitions: [TOPIC_PARTITION] }))
  await w.put(1)
  await cluster.stopBroker(1)
  cluster.replaceDisk(1)
  restore(cluster.disk(1), displaced)
  await cluster.startBroker(1)
  await cluster.time.run(5000)
  assert.equal(w.state().leader, -1)
})
