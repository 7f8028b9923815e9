/** Tests how a producer handles records for topics and partitions that are missing from its metadata. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { partitionForKey } from '@ottla/protocol/records'
import { FakeBroker, FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producer-options.ts'

/**
 * Creates a topic `t` whose partition count the test controls. Each partition has a log, even if the metadata does not
 * list it yet.
 */
async function fixture(options: ProducerOptions = {}) {
  const cluster = await fakeCluster()
  const logs = [new FakeLog(), new FakeLog()]
  const state = { partitions: 1, leader: { leaderId: 1, leaderEpoch: 0 }, answering: Promise.resolve() }
  const serve = (broker: FakeBroker): void => {
    broker.on(InitProducerId, () => ({ errorCode: 0, producerId: 7, producerEpoch: 0 }))
    broker.on(Metadata, ({ topics }) => {
      const error = state.partitions === 0 ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'NONE'
      const response = metadataResponse({
        names: topics!.map(({ name }) => name!),
        partitions: state.partitions,
        error,
      })
      for (const row of response.topics.flatMap(({ partitions }) => partitions)) Object.assign(row, state.leader)
      return response
    })
    broker.on(Produce, async ({ topicData }) => {
      await state.answering
      const partitionResponses = topicData[0]!.partitionData.map(({ index, records }) => {
        const { error, baseOffset } = logs[index]!.append(records!)
        return { index, errorCode: errorCode(error), baseOffset }
      })
      return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
    })
  }
  serve(cluster.broker)
  const client = await cluster.open()
  const restart = async (): Promise<void> => serve(await FakeBroker.start(cluster.network.join('broker'), 9092))
  return { ...cluster, client, logs, state, restart, producer: new Producer(client, options) }
}

test('sends records in call order to a partition that is missing from the cached metadata', async () => {
  const { time, producer, state, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  state.partitions = 2
  const sends = ['b', 'c'].map((value) => producer.send('t', { value, partition: 1 }))
  await settled(time, Promise.all(sends), 200)
  assert.deepEqual(logs[1]!.values, ['b', 'c'])
})

test('a send to a nonexistent partition fails after a metadata refresh, without affecting other sends', async () => {
  const { time, producer, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  const records = [{ value: 'b' }, { value: 'x', partition: 1 }, { value: 'c' }]
  const rejected = assert.rejects(
    producer.sendBatch('t', records),
    /partition 1 of "t": the partition must be from 0 to 0/,
  )
  await settled(time, Promise.all([rejected, producer.send('t', { value: 'd' })]), 200)
  assert.deepEqual(logs[0]!.values, ['a', 'b', 'c', 'd'])
})

test('records that wait for buffer space do not fail if their topic is briefly missing from the metadata', async () => {
  const { time, client, producer, state, logs } = await fixture({ bufferBytesMax: 500 })
  await settled(time, producer.send('t', { value: 'first' }))
  // The next request is sent immediately, and its response arrives right after the first record.
  await time.run(1000)
  const gate = Promise.withResolvers<void>()
  state.answering = gate.promise
  const sends = ['a', 'b', 'c'].map((letter) => producer.send('t', { value: letter.repeat(600) }))
  await time.settle()
  state.partitions = 0
  const refreshing = client.metadata.refresh()
  gate.resolve()
  await settled(time, refreshing, 1000)
  await time.run(1000)
  assert.ok(logs[0]!.values.length < 4)
  state.partitions = 1
  await settled(time, Promise.all(sends), 1000)
  assert.deepEqual(
    logs[0]!.values.map((value) => value[0]),
    ['f', 'a', 'b', 'c'],
  )
})

test('a send to a topic without cached metadata waits for a restarting broker instead of failing', async () => {
  const { time, network, producer, restart, logs } = await fixture()
  network.crash('broker')
  const sending = producer.send('t', { value: 'a' })
  await time.run(20_000)
  await restart()
  await settled(time, sending, 5000)
  assert.deepEqual(logs[0]!.values, ['a'])
})

test('a send to a topic without cached metadata fails if no broker recovers within deliveryTimeoutMs', async () => {
  const { time, network, producer } = await fixture({ deliveryTimeoutMs: 3000 })
  network.crash('broker')
  await assert.rejects(settled(time, producer.send('t', { value: 'a' }), 4000), /Cannot reach any broker/)
})

test("a delivery timeout while waiting for metadata reports the topic's last known state", async () => {
  const { time, producer, state, broker } = await fixture({ deliveryTimeoutMs: 3000 })
  state.partitions = 0
  const failure = { name: 'DeliveryTimeoutError', message: /"t" within 3000 ms: Topic "t" does not exist: create it/ }
  await assert.rejects(settled(time, producer.send('t', { value: 'a' }), 4000), failure)
  broker.on(Metadata, () => null)
  const silence = {
    name: 'DeliveryTimeoutError',
    message: /"other" within 3000 ms: no broker has returned metadata for the topic/,
  }
  await assert.rejects(settled(time, producer.send('other', { value: 'a' }), 4000), silence)
})

test('deliveryTimeoutMs includes the time spent waiting for buffer space, regardless of the queue length', async () => {
  const { time, producer, state } = await fixture({ bufferBytesMax: 500, deliveryTimeoutMs: 10_000 })
  await settled(time, producer.send('t', { value: 'first' }))
  state.answering = Promise.withResolvers<void>().promise
  const failedMs: number[] = []
  const beganMs = time.monotonicMs()
  for (let call = 0; call < 20; call++) {
    producer.send('t', { value: 'x'.repeat(600) }).catch((error: Error) => {
      assert.equal(error.name, 'DeliveryTimeoutError')
      failedMs.push(time.monotonicMs() - beganMs)
    })
  }
  await time.run(12_000)
  assert.equal(failedMs.length, 20)
  assert.ok(Math.max(...failedMs) <= 11_000, `failed after ${failedMs} ms`)
  assert.equal(producer.bufferedBytes, 0)
})

test('records without a key avoid a partition only while its leader rejects writes', async () => {
  const { time, producer, broker, logs, state } = await fixture({ deliveryTimeoutMs: 5000 })
  state.partitions = 2
  let isRejecting = true
  broker.on(Produce, ({ topicData }) => {
    const partitionResponses = topicData[0]!.partitionData.map(({ index, records }) => {
      if (isRejecting && index === 1) return { index, errorCode: errorCode('KAFKA_STORAGE_ERROR'), baseOffset: -1 }
      return { index, errorCode: 0, baseOffset: logs[index]!.append(records!).baseOffset }
    })
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  let failed = 0
  const send = async (records: number): Promise<void> => {
    for (let record = 0; record < records; record++) {
      producer.send('t', { value: `${record}` }).catch(() => failed++)
      await time.run(100)
    }
  }
  await send(200)
  await time.run(6000)
  assert.ok(failed <= 20, `${failed} of 200 records failed`)
  isRejecting = false
  await send(100)
  assert.ok(logs[1]!.values.length >= 20, `${logs[1]!.values.length} of 100 records`)
})

test('metadata refreshes back off during a long leaderless period, but still discover a new leader promptly', async () => {
  const { time, client, producer, broker, state, logs } = await fixture({ deliveryTimeoutMs: 10_000_000 })
  await settled(time, producer.send('t', { value: 'a' }))
  state.leader = { leaderId: -1, leaderEpoch: 1 }
  await settled(time, client.metadata.refresh(), 200)
  const sending = producer.send('t', { value: 'b' })
  const requestCount = broker.count(Metadata)
  await time.run(300)
  assert.ok(broker.count(Metadata) >= requestCount + 2, 'an election that takes a few hundred ms is detected promptly')
  await time.run(3_600_000)
  assert.ok(broker.count(Metadata) - requestCount < 5000, `asked ${broker.count(Metadata) - requestCount} times`)
  state.leader = { leaderId: 1, leaderEpoch: 2 }
  await settled(time, sending, 1500)
  assert.deepEqual(logs[0]!.values, ['a', 'b'])
})

for (const [state, bufferBytesMax] of [
  ['topic metadata', 1e6],
  ['buffer space', 1],
] as const) {
  test(`send copies the caller's array and bytes before it waits for ${state}`, async () => {
    const { time, producer, logs } = await fixture({ bufferBytesMax })
    if (bufferBytesMax === 1) await settled(time, producer.send('t', { value: 'first' }))
    const scratch = Buffer.alloc(1)
    const sends = ['a', 'b', 'c'].map((text) => producer.send('t', { value: scratch.fill(text) }))
    const list = [{ value: 'd' }, { value: 'e' }]
    const batch = producer.sendBatch('t', list)
    list.length = 0
    await settled(time, Promise.all([...sends, batch]), 1000)
    assert.deepEqual(logs[0]!.values.slice(-5), ['a', 'b', 'c', 'd', 'e'])
  })
}

test('a null partition means that the producer chooses the partition', async () => {
  const { time, producer, logs } = await fixture()
  const partition = null as never
  await settled(time, producer.sendBatch('t', [{ value: 'a', partition }]))
  await settled(time, producer.send('t', { value: 'b', partition }))
  assert.deepEqual(logs[0]!.values, ['a', 'b'])
})

test('rejects with RangeError if a record or a partitioner supplies a partition that is not a number', async () => {
  const { time, producer } = await fixture({ partitioner: () => undefined as never })
  for (const record of [{ value: 'a', partition: '0' as never }, { value: 'b' }]) {
    const sending = producer.sendBatch('t', [record])
    await settled(time, assert.rejects(sending, { name: 'RangeError', message: /must be a number/ }))
  }
})

test('an undefined or null option falls back to its default', async () => {
  const { time, producer, logs } = await fixture({ lingerMs: undefined, acks: null } as never)
  await settled(time, producer.send('t', { value: 'a' }))
  assert.deepEqual(logs[0]!.values, ['a'])
})

test("acks −1 enables idempotence, like acks 'all'", async () => {
  const { time, broker, producer } = await fixture({ acks: -1 as never })
  let hasProducerId = false
  broker.on(InitProducerId, () => {
    hasProducerId = true
    return { errorCode: 0, producerId: 7, producerEpoch: 0 }
  })
  await settled(time, producer.send('t', { value: 'a' }))
  assert.ok(hasProducerId)
})

test('sendBatch rejects with TypeError if the records are not an array', async () => {
  const { time, producer } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  const sending = producer.sendBatch('t', new Set([{ value: 'b' }]) as never)
  await settled(time, assert.rejects(sending, { name: 'TypeError', message: /an array of records/ }))
})

const KEYED = Array.from({ length: 10 }, (_, i) => ({ key: `key ${i}`, value: `${i}` }))

test('an idle producer refreshes expired metadata before it chooses a partition, and keeps the order of its calls', async () => {
  const { time, producer, state, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'first' }))
  state.partitions = 2
  await time.run(301_000)
  await settled(time, Promise.all(KEYED.map((record) => producer.send('t', record))), 200)
  const of = (partition: number) =>
    KEYED.filter(({ key }) => partitionForKey(Buffer.from(key), 2) === partition).map(({ value }) => value)
  assert.ok(of(1).length > 0)
  assert.deepEqual([logs[0]!.values, logs[1]!.values], [['first', ...of(0)], of(1)])
})

test('metadata stays expired if its refresh fails, so a send after an outage uses the added partitions', async () => {
  const { time, client, producer, state, logs, network, restart } = await fixture()
  await settled(time, producer.send('t', { value: 'first' }))
  state.partitions = 2
  network.crash('broker')
  await time.run(301_000)
  await settled(time, assert.rejects(client.metadata.refresh()), 60_000)
  const sending = producer.sendBatch('t', KEYED)
  await time.run(5000)
  await restart()
  await settled(time, sending, 60_000)
  assert.ok(logs[1]!.values.length > 0)
})

test('a burst that waits for expired metadata may fill the buffer before it counts against waitingSendsMax', async () => {
  const { time, producer, logs } = await fixture({ waitingSendsMax: 2, bufferBytesMax: 1000 })
  await settled(time, producer.send('t', { value: 'first' }))
  await time.run(301_000)
  const sends = Array.from({ length: 14 }, () => producer.send('t', { value: 'x'.repeat(61) }))
  const outcomes = await settled(time, Promise.allSettled(sends), 1000)
  const names = outcomes.map((one) => (one.status === 'fulfilled' ? 'stored' : one.reason.name))
  assert.deepEqual(names, [...Array(12).fill('stored'), 'OverloadError', 'OverloadError'])
  assert.equal(logs[0]!.values.length, 13)
})
