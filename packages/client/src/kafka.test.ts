import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemoryNetwork } from '@ottla/base/network'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { readRecords } from '@ottla/protocol/records'
import type { NewTopic } from './admin.ts'
import { openClient } from './client.ts'
import { BrokersUnreachableError, DisposedError } from './errors.ts'
import { Kafka, type KafkaOptions } from './kafka.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled, TOPIC_ID } from './testing/fake-broker.ts'
import { classicFixture, partitionsOf } from './testing/group-fixture.ts'

async function openFixture(options: Partial<KafkaOptions> = {}) {
  const cluster = await fakeCluster()
  cluster.broker.on(Produce, () => {
    const partitionResponses = [{ index: 0, errorCode: 0, baseOffset: 7 }]
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  return { ...cluster, kafka: new Kafka({ brokers: ['broker:9092'], ports: cluster.ports, ...options }) }
}

test('all objects created from one Kafka instance share a client, which is opened on first use', async () => {
  const { time, kafka, broker } = await openFixture()
  assert.equal(broker.requests.length, 0)
  const [producer, admin, client] = await settled(time, Promise.all([kafka.producer(), kafka.admin(), kafka.client()]))
  assert.equal(await settled(time, kafka.client()), client)
  assert.equal((await settled(time, producer.send('t', { value: 'x' }))).offset, 7)
  const topics = await settled(time, admin.listTopics())
  assert.deepEqual(
    topics.map(({ name }) => name),
    ['t'],
  )
  // The methods have the same types as the standalone functions, without the client parameter.
  const create: (topics: readonly NewTopic[]) => Promise<{ error: unknown }[]> = admin.createTopics
  assert.equal(typeof create, 'function')
})

test('close() flushes all producers and then rejects further calls', async () => {
  const { time, kafka } = await openFixture()
  const producer = await settled(time, kafka.producer({ lingerMs: 5000 }))
  const sending = producer.send('t', { value: 'x' })
  await settled(time, kafka.close())
  assert.equal((await sending).offset, 7)
  await assert.rejects(kafka.producer(), DisposedError)
  await settled(time, kafka.close())
  assert.equal(time.pendingTimers, 0)
})

test('close waits for a first send, which is still connecting', async () => {
  const { time, kafka } = await openFixture()
  const sending = kafka.send('t', { value: 'x' })
  await settled(time, kafka.close())
  assert.equal((await sending).offset, 7)
  assert.equal(time.pendingTimers, 0)
})

test('close waits for a send without a broker only until its own limit, or until the caller gives up', async () => {
  const rows = [
    { send: {}, close: {}, endMs: 10_000, error: 'DisposedError' },
    { send: {}, close: { timeoutMs: 3_000 }, endMs: 3_000, error: 'DisposedError' },
    { send: { timeoutMs: 2_000 }, close: {}, endMs: 2_000, error: 'TimeoutError' },
  ]
  for (const { send, close, endMs, error } of rows) {
    const { time, ports } = await fakeCluster()
    const kafka = new Kafka({ brokers: 'late:9092', ports, waitForBrokersMs: 60_000 })
    const failed = assert.rejects(kafka.send('t', { value: 'x' }, send), { name: error })
    const startMs = time.monotonicMs()
    const closed = kafka.close(close).then(() => time.monotonicMs() - startMs)
    assert.equal(await settled(time, closed, 20_000), endMs)
    await failed
    assert.equal(time.pendingTimers, 0)
  }
})

function textOf(batch: Buffer): string {
  return Array.from(readRecords(batch), ({ value }) => String(value)).join()
}

test('close stops consumers before producers, so that running handlers can still send', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const values: string[] = []
  fixture.broker.on(Produce, ({ topicData }) => {
    values.push(...topicData.flatMap(({ partitionData }) => partitionData.map(({ records }) => textOf(records!))))
    return {
      responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, errorCode: 0, baseOffset: 7 }] }],
    }
  })
  const kafka = new Kafka({ brokers: 'broker:9092', ports: fixture.ports })
  const producer = await settled(fixture.time, kafka.producer())
  const consumer = await settled(fixture.time, kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' }), 1000)
  const reading = consumer.forEach(async ({ offset }) => {
    await fixture.time.sleep(1000)
    void producer.send('t', { partition: 0, value: `after ${offset}` })
  })
  await fixture.time.run(1500)
  await settled(fixture.time, kafka.close(), 2000)
  await reading
  assert.equal(values.at(-1), `after ${values.length - 1}`)
  assert.equal(fixture.committed.get(0), values.length)
})

test('closing aborts a pending connection attempt', async () => {
  const { time, ports } = await fakeCluster()
  const kafka = new Kafka({ brokers: 'late:9092', ports, waitForBrokersMs: 60_000 })
  const failed = assert.rejects(kafka.producer(), DisposedError)
  await time.run(1000)
  await settled(time, kafka.close())
  await failed
  assert.equal(time.pendingTimers, 0)
})

/** Starts a broker on a separate host, whose address was unreachable until now. */
async function startLate(network: MemoryNetwork): Promise<void> {
  const broker = await FakeBroker.start(network.join('late'), 9092)
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 1 }))
}

test('an unused Kafka instance can be closed, and an instance that failed to connect retries on the next call', async () => {
  const { time, network, ports } = await fakeCluster()
  const kafka = new Kafka({ brokers: 'late:9092', ports })
  await settled(time, new Kafka({ brokers: 'late:9092', ports }).close())
  await assert.rejects(settled(time, kafka.producer()), BrokersUnreachableError)
  await startLate(network)
  await settled(time, kafka.producer(), 1000)
  await settled(time, kafka.close())
})

test('requires the brokers option, and rejects alternative option names', () => {
  assert.throws(
    () => new Kafka({ bootstrap: 'a:1' } as unknown as KafkaOptions),
    /specify the bootstrap servers as brokers: \['HOST:PORT'/,
  )
  assert.throws(() => new Kafka({ clientId: 'a' } as unknown as KafkaOptions), /brokers: \['HOST:PORT'\]/)
  assert.throws(() => new Kafka({ brokers: [] }), /at least one bootstrap broker/)
  for (const none of [undefined, null])
    assert.throws(() => new Kafka(none as never), /^TypeError: Kafka needs an object with its options$/)
})

test('a client can be configured to wait for brokers that are still starting', async () => {
  const { time, network, ports } = await fakeCluster()
  const open = (waitForBrokersMs: number) => openClient({ bootstrap: 'late:9092', ports, waitForBrokersMs })
  await assert.rejects(settled(time, open(0)), BrokersUnreachableError)
  await assert.rejects(settled(time, open(5000), 5000), BrokersUnreachableError)
  const opening = open(60_000)
  await time.run(30_000)
  await startLate(network)
  await settled(time, opening, 1500)
})

test('the client holds on to a producer only while it has records', async () => {
  const { time, kafka } = await openFixture()
  const [client, producer] = await settled(time, Promise.all([kafka.client(), kafka.producer()]))
  const sending = producer.send('t', { value: 'x' })
  assert.equal(client.parts.size, 1)
  await settled(time, sending)
  assert.equal(client.parts.size, 0)
  await settled(time, kafka.close())
  await assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
})

test('records for a partition that no longer exists fail long before their delivery timeout', async () => {
  const { time, kafka, broker } = await openFixture()
  await settled(time, kafka.send('t', { value: 'x' }))
  const partitionResponses = [{ index: 0, errorCode: 3, baseOffset: -1 }]
  broker.on(Produce, () => ({ responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }))
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 0, error: 'UNKNOWN_TOPIC_OR_PARTITION' }))
  await assert.rejects(settled(time, kafka.send('t', { value: 'x' }), 8_000), /"t-0": the topic no longer exists/)
})

test('buffered records outlast an outage that follows one report of a missing topic', async () => {
  const { time, kafka, broker } = await openFixture()
  await settled(time, kafka.send('t', { value: 'x' }))
  const produced = (errorCode: number) => () => ({
    responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: [{ index: 0, errorCode, baseOffset: 1 }] }],
  })
  const recovered = Promise.withResolvers<void>()
  broker.on(Produce, produced(3))
  broker.on(Metadata, () => {
    broker.on(Metadata, () => recovered.promise.then(() => metadataResponse({ names: ['t'], partitions: 1 })))
    return metadataResponse({ names: ['t'], partitions: 0, error: 'UNKNOWN_TOPIC_OR_PARTITION' })
  })
  const sending = kafka.send('t', { value: 'x' })
  sending.catch(() => {})
  await time.run(20_000)
  broker.on(Produce, produced(0))
  recovered.resolve()
  await settled(time, sending, 5_000)
})
