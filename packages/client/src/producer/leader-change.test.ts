/** Tests how a producer handles in-flight batches when the leader or the topic id changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { FakeBroker, FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'

const REQUEST_MS = 30_000
/** The time after which the client fails over from an unresponsive broker. */
const NOTICED_MS = 5_000

/**
 * The first broker stores one batch, and handles the others as the test specifies. The next leader has no state for the
 * producer, as if that state had expired.
 */
async function fixture() {
  const cluster = await fakeCluster()
  const { time, broker: first, network } = cluster
  const next = await FakeBroker.start(network.join('next'), 9092)
  const log = new FakeLog()
  const old = Promise.withResolvers<'refuses' | 'hangs up'>()
  let leaderId = 1
  for (const broker of [first, next]) broker.on(Metadata, () => ledBy(leaderId))
  const respond = (row: { errorCode: number; baseOffset: number }) => {
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, ...row }] }] }
  }
  first.on(Produce, async () => {
    if (first.count(Produce) === 1) return respond({ errorCode: 0, baseOffset: 0 })
    if ((await old.promise) === 'hangs up') return 'hang-up'
    return respond({ errorCode: errorCode('NOT_LEADER_OR_FOLLOWER'), baseOffset: -1 })
  })
  next.on(Produce, (request) => {
    const { error, baseOffset } = log.append(request.topicData[0]!.partitionData[0]!.records!)
    return respond({ errorCode: errorCode(error), baseOffset })
  })
  const client = await cluster.open()
  /**
   * One batch is in flight to the first broker when the client discovers the new leader, and two more batches are ready
   * to be sent.
   */
  const overtake = async () => {
    const producer = new Producer(client, { lingerMs: 1 })
    await settled(time, producer.send('t', { value: 'before' }), 1)
    const sends = [producer.send('t', { value: 'a' })]
    await time.run(1)
    leaderId = 2
    // This metadata request queues behind the pending produce on the old leader, and must time out before another
    // broker is tried.
    await settled(time, client.metadata.refresh(), NOTICED_MS)
    for (const value of ['b', 'c']) {
      sends.push(producer.send('t', { value }))
      await time.run(100)
    }
    return { sending: Promise.all(sends) }
  }
  return { time, first, next, log, old, overtake }
}

function ledBy(leaderId: number) {
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  const topics = response.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((row) => ({ ...row, leaderId, leaderEpoch: leaderId })),
  }))
  return { ...response, topics, brokers: [...response.brokers, { nodeId: 2, host: 'next', port: 9092 }] }
}

for (const outcome of ['refuses', 'hangs up'] as const) {
  test(`preserves batch order if the previous leader delays a batch and then ${outcome === 'refuses' ? 'rejects it' : 'disconnects'}`, async () => {
    const { time, first, next, log, old, overtake } = await fixture()
    const { sending } = await overtake()
    assert.equal(first.count(Produce), 2)
    assert.equal(next.count(Produce), 0)
    old.resolve(outcome)
    await settled(time, sending, 2000)
    assert.deepEqual(log.values, ['a', 'b', 'c'])
  })
}

test('an old leader that never responds delays sends to its partition by at most the request timeout', async () => {
  const { time, log, overtake } = await fixture()
  const { sending } = await overtake()
  await settled(time, sending, REQUEST_MS)
  assert.deepEqual(log.values, ['a', 'b', 'c'])
})

test('with acks 0, each producer of a client finds the new leader after the old one has disconnected', async () => {
  const { time, broker: first, network, open } = await fakeCluster()
  const brokers = [first, await FakeBroker.start(network.join('next'), 9092)]
  const leaders: number[] = []
  let leaderId = 1
  for (const broker of brokers) {
    broker.on(Metadata, () => ledBy(leaderId))
    broker.on(Produce, () => {
      if (broker !== brokers[leaderId - 1]) return 'hang-up'
      leaders.push(leaderId)
      return null
    })
  }
  const client = await open()
  const producers = [new Producer(client, { acks: 0 }), new Producer(client, { acks: 0 })]
  for (let count = 0; count < 6; count++) {
    if (count === 2) leaderId = 2
    await settled(time, producers[count % 2]!.send('t', { value: 'v' }), 500)
    await time.run(500)
  }
  assert.deepEqual(leaders, [1, 1, 2, 2, 2])
})

test('records reach a recreated topic in order, even if the broker rejects the first batch', async () => {
  const { time, broker, open } = await fakeCluster()
  const log = new FakeLog()
  const opened = Promise.withResolvers<void>()
  let topicId = TOPIC_ID
  broker.on(Metadata, () => {
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    return { ...response, topics: response.topics.map((topic) => ({ ...topic, topicId })) }
  })
  const append = async (records: Buffer): Promise<{ error: ErrorName; baseOffset: number }> => {
    const count = broker.count(Produce)
    if (count === 1) return { error: 'NONE', baseOffset: 0 }
    if (count > 2) return log.append(records)
    // The new topic's log is still being opened.
    await opened.promise
    return { error: 'NOT_LEADER_OR_FOLLOWER', baseOffset: -1 }
  }
  broker.on(Produce, async ({ topicData }) => {
    const { error, baseOffset } = await append(topicData[0]!.partitionData[0]!.records!)
    return {
      responses: [{ name: 't', topicId, partitionResponses: [{ index: 0, errorCode: errorCode(error), baseOffset }] }],
    }
  })
  const client = await open()
  const producer = new Producer(client, { lingerMs: 1 })
  await settled(time, producer.send('t', { value: 'before' }), 1)
  topicId = 'bbbbbbbbbbbbbbbbbbbbbA'
  await settled(time, client.metadata.refresh(), 1000)
  const sends: Promise<unknown>[] = []
  for (const value of ['a', 'b']) {
    sends.push(producer.send('t', { value }))
    await time.run(10)
  }
  opened.resolve()
  await settled(time, Promise.all(sends), 2000)
  assert.deepEqual(log.values, ['a', 'b'])
})
