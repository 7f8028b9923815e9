/** Tests share groups while brokers cannot reach the metadata store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { errorName } from '@ottla/protocol'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { SimulatedCluster } from './cluster.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'min.insync.replicas': '2',
  'broker.session.timeout.ms': '3000',
  'group.share.record.lock.duration.ms': '15000',
}
/** Each broker leads a partition, so one of them is its own share coordinator. */
const ASSIGNMENTS = [
  [1, 2, 3],
  [2, 3, 1],
  [3, 1, 2],
]

async function start() {
  const cluster = await SimulatedCluster.start({ seed: 'queues in an outage', brokers: 3, settings: SETTINGS })
  const { time } = cluster
  const client = await cluster.client({ isSteady: true })
  await time.until(createTopics(client, [{ name: 'jobs', assignments: ASSIGNMENTS }]))
  const producer = new Producer(client)
  const handled: string[] = []

  /** Starts a worker. Returns the function that stops it. */
  async function work(): Promise<() => Promise<void>> {
    const consumer = ShareConsumer.join(await cluster.client({ isSteady: true }), { group: 'g', topics: ['jobs'] })
    const stop = new AbortController()
    const running = consumer.forEach(({ value }) => void handled.push(String(value)), { signal: stop.signal })
    const ended = running.catch(() => {}).then(() => consumer.leave())
    await time.run(8000)
    return () => {
      stop.abort()
      return time.until(ended)
    }
  }

  /** Sends a job to each partition. Returns the jobs that were handled until their locks would have expired. */
  async function handledOf(name: string, waitMs = 20_000): Promise<string[]> {
    const jobs = ASSIGNMENTS.map((_, partition) => ({ partition, value: `${name} ${partition}` }))
    await time.until(producer.sendBatch('jobs', jobs))
    await time.run(waitMs)
    return handled.splice(0).toSorted()
  }

  return { cluster, client, work, handledOf, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() }
}

test('while no broker can reach the metadata store, each job is handled once, also by a new worker', async () => {
  await using fixture = await start()
  const { cluster, work, handledOf } = fixture
  const stopFirst = await work()
  assert.deepEqual(await handledOf('before', 1000), ['before 0', 'before 1', 'before 2'])
  cluster.storeIsDown(true)
  await cluster.time.run(5000)
  assert.deepEqual(await handledOf('during', 1000), ['during 0', 'during 1', 'during 2'])
  await stopFirst()
  const stopSecond = await work()
  assert.deepEqual(await handledOf('later'), ['later 0', 'later 1', 'later 2'])
  cluster.storeIsDown(false)
  await cluster.time.run(10_000)
  assert.deepEqual(await handledOf('after'), ['after 0', 'after 1', 'after 2'])
  await stopSecond()
})

test('a leader whose followers have found a new one hands out no job, and does not name itself as the leader', async () => {
  await using fixture = await start()
  const { cluster, client, work, handledOf } = fixture
  const { time } = cluster
  await (await work())()
  await handledOf('waiting', 1000)
  cluster.partitionFromStore(1)
  await time.run(6000)
  const topics = [
    {
      topicId: cluster.image.topicsByName.get('jobs')!.id,
      partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }],
    },
  ]
  const limits = { maxWaitMs: 5000, minBytes: 1, maxBytes: 1000, maxRecords: 10, batchSize: 10 }
  const request = { groupId: 'g', memberId: 'm', shareSessionEpoch: 0, topics, forgottenTopicsData: [], ...limits }
  const connection = await time.until(client.connections.to(1, 'main'))
  const beganMs = time.monotonicMs()
  const { responses } = await time.until(connection.request(ShareFetch, request))
  const { errorCode, acquiredRecords, currentLeader } = responses[0]!.partitions[0]!
  assert.deepEqual([errorName(errorCode), acquiredRecords, currentLeader.leaderId], ['NOT_LEADER_OR_FOLLOWER', [], -1])
  const waitedMs = time.monotonicMs() - beganMs
  assert.ok(waitedMs >= 250 && waitedMs < 500, `The error came after ${waitedMs} ms`)
})
