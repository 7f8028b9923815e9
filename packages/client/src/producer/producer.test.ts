import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { type ErrorName, errorCode, ProtocolError, type RequestOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { batchRecordCount, partitionForKey } from '@ottla/protocol/records'
import { DeliveryTimeoutError, DisposedError, OverloadError, RecordTooLargeError } from '../errors.ts'
import { FakeLog, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producer-options.ts'
import type { ProducerRecord } from './producer-record.ts'

type ProduceRequest = RequestOf<typeof Produce>
type AppendResult = { error: ErrorName; baseOffset: number } | 'hang-up' | null

/**
 * Creates a producer and a fake broker that stores each partition in a log. `intercept` may respond instead of the log,
 * or after the append.
 */
async function fixture(options: ProducerOptions & { partitions?: number } = {}) {
  const { partitions = 1, ...producerOptions } = options
  const cluster = await fakeCluster({ partitions })
  const logs = Array.from({ length: partitions }, () => new FakeLog())
  const script: { intercept: (append: () => AppendResult, attempt: number) => AppendResult } = {
    intercept: (append) => append(),
  }
  let attempts = 0
  cluster.broker.on(Produce, (request) => {
    attempts++
    const rows = partitionsOf(request).map(({ index, records }) => {
      return { index, verdict: script.intercept(() => logs[index]!.append(records!), attempts) }
    })
    if (rows.some(({ verdict }) => verdict === 'hang-up')) return 'hang-up'
    if (request.acks === 0 || rows.some(({ verdict }) => verdict === null)) return null
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses: rows.map(responseRow) }] }
  })
  const client = await cluster.open()
  return { ...cluster, client, logs, script, producer: new Producer(client, producerOptions) }
}

function partitionsOf(request: ProduceRequest) {
  return request.topicData.flatMap(({ partitionData }) => partitionData)
}

function responseRow({ index, verdict }: { index: number; verdict: AppendResult }) {
  const { error, baseOffset } = verdict as { error: ErrorName; baseOffset: number }
  return { index, errorCode: errorCode(error), baseOffset }
}

function rejection(error: ErrorName): AppendResult {
  return { error, baseOffset: -1 }
}

const values = (count: number, from = 0) => Array.from({ length: count }, (_, index) => ({ value: `v${from + index}` }))
const texts = (count: number) => values(count).map(({ value }) => value)

test('records sent in the same event loop turn share a batch, and each resolves with its own offset', async () => {
  const { time, producer, broker } = await fixture()
  const sends = Promise.all(values(10).map((record) => producer.send('t', record)))
  const stored = await settled(time, sends)
  assert.deepEqual(
    stored.map(({ offset }) => offset),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  )
  assert.equal(broker.count(Produce), 1)
})

test('records that are sent while a batch is in flight accumulate in the next batch', async () => {
  const { time, producer, broker, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'first' }))
  const before = broker.count(Produce)
  const all = values(100).map(async (record) => await producer.send('t', record))
  await settled(time, Promise.all(all))
  assert.equal(broker.count(Produce) - before, 1)
  assert.deepEqual(logs[0]!.values, ['first', ...texts(100)])
})

test('a lost response does not duplicate a batch', async () => {
  const { time, producer, script, logs } = await fixture()
  script.intercept = (append, attempt) => {
    const appended = append()
    return attempt === 1 ? 'hang-up' : appended
  }
  const stored = await settled(time, producer.sendBatch('t', values(3)), 5000)
  assert.deepEqual(stored.ranges, [{ partition: 0, firstOffset: 0, count: 3 }])
  assert.deepEqual(logs[0]!.values, texts(3))
})

test('order is preserved when the first of several in-flight batches fails with a retriable error', async () => {
  const { time, producer, script, logs } = await fixture({ batchBytesMax: 200 })
  script.intercept = (append, attempt) => (attempt === 1 ? rejection('NOT_LEADER_OR_FOLLOWER') : append())
  await settled(time, producer.sendBatch('t', values(100)), 5000)
  assert.deepEqual(logs[0]!.values, texts(100))
})

test('order is preserved without duplicates when connections fail repeatedly', async () => {
  const { time, producer, script, logs } = await fixture({ batchBytesMax: 300 })
  script.intercept = (append, attempt) => {
    if (attempt % 7 === 2) return 'hang-up'
    const appended = append()
    return attempt % 5 === 3 ? 'hang-up' : appended
  }
  const result = await settled(time, producer.sendBatch('t', values(400)), 60_000)
  assert.equal(result.recordCount, 400)
  assert.deepEqual(logs[0]!.values, texts(400))
})

test('after the broker loses records, the producer bumps its epoch and sends the remaining records in order', async () => {
  const { time, producer, logs } = await fixture()
  await settled(time, producer.sendBatch('t', values(3)))
  await settled(time, producer.sendBatch('t', values(2, 3)))
  logs[0]!.forget(2)
  await settled(time, producer.sendBatch('t', values(2, 5)), 5000)
  assert.deepEqual(logs[0]!.values, ['v0', 'v1', 'v2', 'v5', 'v6'])
})

test('retrying an already stored batch creates no duplicate, regardless of the number of later batches', async () => {
  const { time, producer, script, logs } = await fixture({ batchBytesMax: 200 })
  await settled(time, producer.send('t', { value: 'first' }))
  let rejections = 3
  script.intercept = (append) => {
    const verdict = append() as { error: ErrorName; baseOffset: number }
    return verdict.baseOffset === 1 && rejections-- > 0 ? rejection('NOT_ENOUGH_REPLICAS_AFTER_APPEND') : verdict
  }
  await settled(time, producer.sendBatch('t', values(400)), 5000)
  assert.deepEqual(logs[0]!.values, ['first', ...texts(400)])
})

test('a fenced producer id is replaced by a new one', async () => {
  const { time, producer, broker, script, logs } = await fixture()
  script.intercept = (append, attempt) => (attempt === 1 ? rejection('INVALID_PRODUCER_EPOCH') : append())
  await settled(time, producer.sendBatch('t', values(2)), 5000)
  assert.equal(broker.count(InitProducerId), 2)
  assert.deepEqual(logs[0]!.values, texts(2))
})

test('a non-retriable error fails the records with a message that states the cause and a fix', async () => {
  const { time, producer, script } = await fixture()
  script.intercept = () => rejection('MESSAGE_TOO_LARGE')
  const send = producer.send('t', { value: 'x' })
  await assert.rejects(
    settled(time, send),
    (error) => error instanceof ProtocolError && /"t-0".*max\.message\.bytes/.test(error.message),
  )
})

test('a failed batch does not prevent the next batch from being stored', async () => {
  const { time, producer, script, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  script.intercept = () => rejection('INVALID_RECORD')
  await assert.rejects(settled(time, producer.send('t', { value: 'b' })), /INVALID_RECORD/)
  script.intercept = (append) => append()
  await settled(time, producer.send('t', { value: 'c' }), 5000)
  assert.deepEqual(logs[0]!.values, ['a', 'c'])
})

test('a delivery timeout reports the cause of the delay', async () => {
  const { time, producer, script } = await fixture({ deliveryTimeoutMs: 3000 })
  script.intercept = () => rejection('NOT_ENOUGH_REPLICAS')
  const send = producer.send('t', { value: 'x' })
  await assert.rejects(
    settled(time, send, 6000),
    (error) => error instanceof DeliveryTimeoutError && /NOT_ENOUGH_REPLICAS/.test(error.message),
  )
})

test("a record fails with an error that names the leader's host if that host name does not resolve", async () => {
  const { time, broker, producer } = await fixture({ deliveryTimeoutMs: 5000 })
  broker.on(Metadata, () => {
    const brokers = [{ nodeId: 1, host: 'inside.the.container', port: 9092 }]
    return { ...metadataResponse({ names: ['t'], partitions: 1 }), brokers }
  })
  const reason = /Cannot deliver to "t-0" within 5000 ms: .*inside\.the\.container/
  await settled(time, assert.rejects(producer.send('t', { value: 'x' }), reason), 7000)
})

test('deliveryTimeoutMs also applies if the leader receives a record but never responds', async () => {
  const { time, producer, broker } = await fixture({ deliveryTimeoutMs: 3000 })
  await settled(time, producer.send('t', { value: 'a' }))
  broker.on(Produce, () => null)
  await assert.rejects(settled(time, producer.send('t', { value: 'b' }), 4500), DeliveryTimeoutError)
  assert.equal(producer.bufferedBytes, 0)
})

test('with acks 1, only one batch per partition is in flight, so order is preserved without sequence numbers', async () => {
  const { time, producer, broker, script, logs } = await fixture({ acks: 1, batchBytesMax: 200 })
  script.intercept = (append, attempt) => (attempt % 3 === 1 ? rejection('NOT_LEADER_OR_FOLLOWER') : append())
  await settled(time, producer.sendBatch('t', values(60)), 60_000)
  assert.deepEqual(logs[0]!.values, texts(60))
  assert.equal(broker.count(InitProducerId), 0)
})

test('with acks 0, a send completes once the bytes are written', async () => {
  const { time, producer, logs } = await fixture({ acks: 0 })
  assert.equal((await settled(time, producer.send('t', { value: 'x' }))).offset, -1)
  await time.settle()
  assert.deepEqual(logs[0]!.values, ['x'])
})

test('lingerMs delays a batch to accumulate more records, and flush() sends it immediately', async () => {
  const { time, producer, broker } = await fixture({ lingerMs: 50 })
  await settled(time, producer.send('t', { value: 'a' }), 60)
  const second = producer.send('t', { value: 'b' })
  await time.run(40)
  assert.equal(broker.count(Produce), 1)
  await settled(time, producer.flush())
  await second
  assert.equal(broker.count(Produce), 2)
})

test('flush waits for records that are not yet in a batch, and sends them without lingering', async () => {
  const { time, producer, logs } = await fixture({ lingerMs: 60_000, bufferBytesMax: 500 })
  const waitingSend = producer.send('t', { value: 'while the topic is asked for' })
  await settled(time, producer.flush())
  await settled(time, waitingSend)
  const held = Promise.all(['a', 'b', 'c'].map((letter) => producer.send('t', { value: letter.repeat(600) })))
  await settled(time, producer.flush())
  await settled(time, held)
  assert.equal(logs[0]!.values.length, 4)
})

test('skips lingering while sends are waiting for buffer space', async () => {
  const { time, producer, logs } = await fixture({ lingerMs: 60_000, bufferBytesMax: 500 })
  const [first, second] = ['a', 'b'].map((letter) => producer.send('t', { value: letter.repeat(600) }))
  await settled(time, first!, 10)
  await assert.rejects(settled(time, second!, 1000), /Still pending/)
  await settled(time, producer.writable(), 10)
  await settled(time, second!)
  assert.equal(logs[0]!.values.length, 2)
})

test('flush waits until the records for a nonexistent topic have failed', async () => {
  const { time, producer } = await fixture({ topicTimeoutMs: 1000 })
  const failure = assert.rejects(producer.send('nope', { value: 'x' }), /does not exist/)
  const flushing = producer.flush()
  await assert.rejects(settled(time, flushing, 900), /Still pending/)
  await settled(time, Promise.all([failure, flushing]), 200)
})

test('records without a key use one sticky partition, which changes with each new batch', async () => {
  const { time, producer, logs } = await fixture({ partitions: 4 })
  for (let round = 0; round < 40; round++) {
    const result = await settled(time, producer.sendBatch('t', values(5)))
    assert.equal(result.ranges.length, 1)
  }
  for (const log of logs) assert.ok(log.values.length > 0)
})

test('keyed records are assigned to the same partitions as in other Kafka clients', async () => {
  const { time, producer } = await fixture({ partitions: 4 })
  const { partition } = await settled(time, producer.send('t', { key: 'foobar', value: null }))
  assert.equal(partition, (-790332482 & 0x7fffffff) % 4)
})

test('a full buffer blocks callers, and a send is rejected if too many callers are waiting', async () => {
  const { time, producer, script, logs } = await fixture({ bufferBytesMax: 500, waitingSendsMax: 2 })
  await settled(time, producer.send('t', { value: 'first' }))
  script.intercept = () => null
  const value = Buffer.alloc(600)
  const sends = [1, 2, 3].map(() => producer.send('t', { value }))
  await time.settle()
  assert.ok(producer.bufferedBytes >= 3 * 600 && !producer.hasCapacity)
  await assert.rejects(producer.send('t', { value }), OverloadError)
  script.intercept = (append) => append()
  await settled(time, Promise.all(sends), 60_000)
  assert.equal(logs[0]!.values.length, 4)
  assert.deepEqual([producer.bufferedBytes, producer.hasCapacity], [0, true])
})

test('records waiting for topic metadata count against the buffer limit until they fail', async () => {
  const { time, producer } = await fixture({ bufferBytesMax: 500, topicTimeoutMs: 1000 })
  const failure = assert.rejects(producer.send('nope', { value: Buffer.alloc(600) }), /does not exist/)
  const writable = producer.writable()
  await assert.rejects(settled(time, writable, 900), /Still pending/)
  await settled(time, Promise.all([failure, writable]), 200)
})

test('immediately rejects a record that exceeds the maximum request size', async () => {
  const { time, producer } = await fixture({ requestBytesMax: 1000 })
  await settled(time, producer.send('t', { value: Buffer.alloc(800) }))
  await assert.rejects(settled(time, producer.send('t', { value: Buffer.alloc(1000) })), RecordTooLargeError)
})

test('a record that exceeds the regular request size is sent in a separate request', async () => {
  const { time, producer, logs } = await fixture({ requestBytesMax: 1000, recordBytesMax: 5000 })
  const sizes = [10, 4000, 20]
  await settled(
    time,
    producer.sendBatch(
      't',
      sizes.map((size) => ({ value: Buffer.alloc(size, 'a') })),
    ),
  )
  assert.deepEqual(
    logs.flatMap(({ values: stored }) => stored.map(({ length }) => length)),
    sizes,
  )
  await assert.rejects(settled(time, producer.send('t', { value: Buffer.alloc(5000) })), /the limit is 5000/)
})

test('a fractional timestamp is rejected, and the adjacent records are stored', async () => {
  const { time, producer, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  for (const timestampMs of [Number.NaN, 1.5, -2, 2 ** 53]) {
    const rejected = assert.rejects(producer.send('t', { value: 'x', timestampMs }), /timestampMs .* integer/)
    await settled(time, rejected)
  }
  for (const timestampMs of [-1, 0]) await settled(time, producer.send('t', { value: 'b', timestampMs }))
  assert.deepEqual(logs[0]!.values, ['a', 'b', 'b'])
})

test('a record that cannot be encoded leaves no empty batch', async () => {
  const { time, producer, logs } = await fixture()
  await settled(time, producer.send('t', { value: 'a' }))
  const headers = null as unknown as []
  await assert.rejects(settled(time, producer.send('t', { value: 'x', headers })), TypeError)
  await settled(time, producer.send('t', { value: 'b' }))
  assert.deepEqual(logs[0]!.values, ['a', 'b'])
  assert.equal(producer.bufferedBytes, 0)
})

test('records for a nonexistent topic fail after topicTimeoutMs with an error that names the topic', async () => {
  const { time, producer, broker } = await fixture({ topicTimeoutMs: 1000 })
  await assert.rejects(settled(time, producer.send('nope', { value: 'x' }), 2000), /Topic "nope" does not exist/)
  assert.ok(broker.count(Metadata) > 5)
})

test('waits for a partition to get a leader', async () => {
  const { time, producer, broker, logs } = await fixture()
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  const leaderless = {
    ...response,
    topics: response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((row) => ({ ...row, leaderId: -1, errorCode: 5 })),
    })),
  }
  broker.on(Metadata, () => leaderless)
  const send = producer.send('t', { value: 'x' })
  await time.run(2000)
  assert.deepEqual(logs[0]!.values, [])
  broker.on(Metadata, () => response)
  await settled(time, send, 2000)
  assert.deepEqual(logs[0]!.values, ['x'])
})

test('records that are sent together share a batch, with every compression codec', async () => {
  for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    const { time, producer, broker, logs } = await fixture({ compression })
    await settled(time, producer.sendBatch('t', values(50)))
    assert.deepEqual(logs[0]!.values, texts(50), compression)
    const request = broker.requests.find(({ name }) => name === 'Produce')!.value as ProduceRequest
    assert.equal(batchRecordCount(partitionsOf(request)[0]!.records!, 0), 50)
  }
})

test('discarding a producer fails its pending records and cancels all timers', async () => {
  const { time, producer, client, script } = await fixture()
  script.intercept = () => null
  const failure = assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
  await time.settle()
  await producer.discard()
  await client[Symbol.asyncDispose]()
  await failure
  await assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
  await time.settle()
  assert.equal(time.pendingTimers, 0)
})

test('close() delivers pending records without lingering, and rejects further sends', async () => {
  const { time, producer, logs, client } = await fixture({ lingerMs: 5000 })
  const sends = values(10).map((record) => producer.send('t', record))
  const closing = producer[Symbol.asyncDispose]()
  await assert.rejects(producer.send('t', { value: 'late' }), DisposedError)
  await settled(time, closing)
  assert.equal((await Promise.all(sends)).length, 10)
  assert.deepEqual(logs[0]!.values, texts(10))
  await client[Symbol.asyncDispose]()
  assert.equal(time.pendingTimers, 0)
})

test('close() times out after 10 seconds, or after the given timeout', async () => {
  for (const [options, beforeMs] of [
    [{}, 10_000],
    [{ timeoutMs: 300 }, 300],
  ] as const) {
    const { time, producer, script } = await fixture()
    script.intercept = () => null
    const failure = assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
    const closing = producer.close(options)
    await assert.rejects(settled(time, closing, beforeMs - 1), /Still pending/)
    await settled(time, closing, 1)
    await failure
  }
})

test('a producer does not wait for pending records once its client is closed', async () => {
  const { time, producer, client, script } = await fixture()
  script.intercept = () => null
  const failure = assert.rejects(producer.send('t', { value: 'x' }), DisposedError)
  const closing = producer.close()
  await client[Symbol.asyncDispose]()
  await settled(time, Promise.all([closing, failure]))
  await settled(time, producer.close())
})

test('a custom partitioner can choose a partition or fall back to the default partitioner', async () => {
  const { time, producer, logs } = await fixture({
    partitions: 3,
    partitioner: ({ key }, { name, partitionCount }) => {
      assert.deepEqual([name, partitionCount], ['t', 3])
      if (key === 'bad') throw new Error('no idea')
      return key === 'far' ? 7 : key === 'last' ? partitionCount - 1 : null
    },
  })
  const send = (key: string, target = {}) => settled(time, producer.send('t', { key, value: key, ...target }), 1000)
  assert.equal((await send('last')).partition, 2)
  assert.equal((await send('last', { partition: 1 })).partition, 1)
  assert.equal((await send('a')).partition, partitionForKey(Buffer.from('a'), 3))
  await assert.rejects(send('bad'), /no idea/)
  await assert.rejects(send('far'), /partition 7 of "t": the partition must be from 0 to 2/)
  assert.equal(logs.flatMap((log) => log.values).length, 3)
})

test('the legacy partitioner assigns keys to the same partitions as kafkajs 1', async () => {
  const { time, producer } = await fixture({ partitions: 97, partitioner: 'kafkajs-legacy' })
  // The expected partitions were computed by kafkajs 2.2.4 with Partitioners.LegacyPartitioner.
  const placed = { '': 38, a: 19, ab: 60, abc: 67, abcd: 26, 'customer 7': 77, Grüße: 32, '0123456789abcdef0': 15 }
  for (const [key, partition] of Object.entries(placed)) {
    assert.equal((await settled(time, producer.send('t', { key, value: 'x' }))).partition, partition, key)
  }
})

test('flush and close wait for records that are being encoded, and the number of such records is bounded', async () => {
  const { time, producer, logs } = await fixture({ waitingSendsMax: 2 })
  const coming = [deferred<ProducerRecord>(), deferred<ProducerRecord>(), deferred<ProducerRecord>()]
  const sends = coming.map(({ promise }) => producer.sendSoon('t', promise))
  const closed = producer.close()
  for (const [index, { resolve }] of coming.entries()) resolve({ value: `v${index}` })
  await assert.rejects(sends[2]!, OverloadError)
  await settled(time, closed)
  assert.deepEqual([(await sends[0]!).offset, (await sends[1]!).offset, logs[0]!.values], [0, 1, ['v0', 'v1']])
  await assert.rejects(producer.sendSoon('t', Promise.resolve({ value: 'late' })), DisposedError)
})
