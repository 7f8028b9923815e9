/** Every broker lists a replica whose log has failed, for as long as it is offline. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeTopicPartitions } from '@ottla/protocol/apis/75-describe-topic-partitions.ts'
import { SimulatedCluster } from './cluster.ts'

/** The longest backoff of a failed log, and the interval at which a broker publishes its offline replicas. */
const REPAIR_MS = 12_000
const TOPICS = [{ name: 't' }]
/** The leader and the offline replicas of each partition. */
const HEALTHY = ['1 []', '3 []', '3 []']
const FAILED = ['1 [3]', '3 []', '3 []']

async function fixture() {
  const cluster = await SimulatedCluster.start({ seed: 'offline', settings: { 'log.journal': 'false' } })
  const { time } = cluster
  const client = await cluster.client()
  const assignments = [
    [1, 2, 3],
    [3, 2, 1],
    [3, 1, 2],
  ]
  const topics = [
    { name: 't', assignments },
    { name: 'sole', assignments: [[3]] },
  ]
  await time.until(createTopics(client, topics))
  const producer = new Producer(client, { acks: 1 })
  const seenBy = async (id: number, topics = TOPICS): Promise<string[]> => {
    const connection = await time.until(client.connections.to(id, 'main'))
    const [metadata, described] = [
      await time.until(connection.request(Metadata, { topics })),
      await time.until(connection.request(DescribeTopicPartitions, { topics })),
    ].map(({ topics }) => topics[0]!.partitions.map((one) => `${one.leaderId} [${one.offlineReplicas}]`))
    assert.deepEqual(described, metadata)
    return metadata!
  }
  return {
    cluster,
    seen: async (topics = TOPICS) => [await seenBy(1, topics), await seenBy(2, topics), await seenBy(3, topics)],
    /** Fails partition 0 on broker 3. Returns the function that repairs it. */
    async fail(topic: string): Promise<() => void> {
      const [disk, path] = [cluster.disk(3), `/data/${topic}-0/00000000000000000000.log`]
      await time.until(producer.send(topic, { partition: 0, value: 'a' }))
      await time.run(100)
      const open = disk.open.bind(disk)
      disk.open = (opened, options) => {
        if (opened === path) throw new DiskError(`Cannot open "${path}"`, 'EIO')
        return open(opened, options)
      }
      disk.failNext({ operation: 'write', path, code: 'EIO' })
      producer.send(topic, { partition: 0, value: 'b' }).catch(() => undefined)
      await time.run(2000)
      return () => {
        disk.open = open
      }
    },
    async [Symbol.asyncDispose]() {
      await time.until(Promise.resolve(producer[Symbol.asyncDispose]()))
      await time.until(Promise.resolve(client[Symbol.asyncDispose]()))
      await cluster[Symbol.asyncDispose]()
    },
  }
}

test('every broker lists a failed replica until it is repaired, and an unchanged failure costs no commits', async () => {
  await using w = await fixture()
  const repair = await w.fail('t')
  assert.deepEqual(await w.seen(), [FAILED, FAILED, FAILED])
  const { revision } = w.cluster.image.offlineReplicas.get(3)!
  await w.cluster.time.run(5000)
  assert.equal(w.cluster.image.offlineReplicas.get(3)?.revision, revision)
  repair()
  await w.cluster.time.run(REPAIR_MS)
  assert.deepEqual(await w.seen(), [HEALTHY, HEALTHY, HEALTHY])
  assert.equal(w.cluster.image.offlineReplicas.size, 0)
})

test('every broker reports a partition whose sole replica has failed as leaderless', async () => {
  await using w = await fixture()
  const repair = await w.fail('sole')
  assert.deepEqual(await w.seen([{ name: 'sole' }]), [['-1 [3]'], ['-1 [3]'], ['-1 [3]']])
  repair()
  await w.cluster.time.run(REPAIR_MS)
  assert.deepEqual(await w.seen([{ name: 'sole' }]), [['3 []'], ['3 []'], ['3 []']])
})

test('a failed replica is listed again in a new session, and not after a restart that has repaired it', async () => {
  await using w = await fixture()
  const { cluster } = w
  const offline = async () => (await w.seen()).map(([first]) => first)
  const repair = await w.fail('t')
  assert.ok(cluster.loseLease(3))
  await cluster.time.run(REPAIR_MS)
  assert.deepEqual(await offline(), ['1 [3]', '1 [3]', '1 [3]'])
  cluster.crashBroker(3, { power: false })
  repair()
  await cluster.startBroker(3)
  await cluster.time.run(100)
  assert.deepEqual(await offline(), ['1 []', '1 []', '1 []'])
})
