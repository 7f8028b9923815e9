/** Tests share groups and queues while brokers cannot reach the metadata store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats } from '@ottla/client'
import { createTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { Producer } from '@ottla/client/producer'
import { errorName } from '@ottla/protocol'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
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

test('while the metadata store is down, a new process of a queue delays and retries jobs, and gives them up', async () => {
  await using fixture = await start()
  const { cluster } = fixture
  const { time } = cluster
  const runs: string[] = []
  async function open() {
    const { ports } = await cluster.client({ isSteady: true })
    const kafka = new Kafka({ brokers: cluster.bootstrap, ports, onEvent: () => {} })
    const queue = kafka.queue('mail', { value: formats.json<string>(), partitions: 3 })
    const handle = ({ value }: { value: string }): void => {
      runs.push(value)
      if (value === 'failing') throw new Error('The job fails')
    }
    void queue.work(handle, { attempts: 2 })
    await time.until(queue.add('plain'))
    await time.run(8000)
    return { queue, close: () => time.until(kafka.close()) }
  }
  await (await open()).close()
  for (const id of cluster.ids) await producerIdErrorOf(fixture, id)
  cluster.storeIsDown(true)
  await time.run(5000)
  const { queue, close } = await open()
  await time.until(Promise.all([queue.add('failing'), queue.add('delayed', { delayMs: 5000 })]))
  await time.run(10_000)
  assert.deepEqual(runs, ['plain', 'plain', 'failing', 'failing', 'delayed'])
  assert.deepEqual(await time.until(queue.counts()), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  await close()
})

test('while the metadata store is down, a new group starts, and the brokers write its dead letters', async () => {
  await using fixture = await start()
  const { cluster, client, work, handledOf } = fixture
  const { time } = cluster
  await (await work())()
  await handledOf('rejected', 100)
  const configs = { 'errors.deadletterqueue.group.enable': 'true' }
  await time.until(createTopics(client, [{ name: 'dlq.h', assignments: [[2, 3, 1]], configs }]))
  const settings = { 'errors.deadletterqueue.topic.name': 'dlq.h', 'share.auto.offset.reset': 'earliest' }
  const changes = Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  await time.until(incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'h' }, changes }]))
  await time.run(1000)
  cluster.storeIsDown(true)
  await time.run(5000)
  const consumer = ShareConsumer.join(await cluster.client({ isSteady: true }), { group: 'h', topics: ['jobs'] })
  const running = consumer.forEach((record) => void record.reject())
  await time.run(8000)
  const letters = [...cluster.broker(2).partitions()].find(({ topicName }) => topicName === 'dlq.h')!
  assert.equal(letters.highWatermark, ASSIGNMENTS.length)
  await time.until(Promise.all([consumer.leave(), running]))
})

test('while the metadata store is down, every broker can give a new producer its id', async () => {
  await using fixture = await start()
  fixture.cluster.storeIsDown(true)
  for (const brokerId of [1, 2, 3]) assert.equal(await producerIdErrorOf(fixture, brokerId), 'NONE')
})

async function producerIdErrorOf({ cluster, client }: Awaited<ReturnType<typeof start>>, brokerId: number) {
  await cluster.time.until(client.metadata.refresh())
  const connection = await cluster.time.until(client.connections.to(brokerId, 'main'))
  const request = { transactionalId: null, transactionTimeoutMs: 60_000 }
  return errorName((await cluster.time.until(connection.request(InitProducerId, request))).errorCode)
}
