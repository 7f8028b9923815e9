/**
 * Tests a rollout between kafkajs and the adapter, and the cases in which kafkajs loses or stalls records and the
 * adapter must not.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type * as Api from '../../types/index.js'
import { range, recorded, Stage, staged } from './testing/stage.ts'
import { BROKER_HOST, BROKER_PORT, World } from './testing/world.ts'

async function valuesRead(consumer: Api.Consumer): Promise<string[]> {
  const values: string[] = []
  await consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) })
  return values
}

test('a rollout from kafkajs to the adapter and back, under load, loses nothing and keeps each key in order', () =>
  staged(async (stage) => {
    await using old = new Stage(stage.world, { library: 'kafkajs' })
    const topic = await old.topic(6)
    const keys = range(24).map((index) => `key ${index}`)
    /** For each key, the number of messages that were handled at least once. */
    const handled = new Map(keys.map((key) => [key, 0]))
    const partitions = new Set<string>()
    const gaps: string[] = []
    const start = async (side: Stage) => {
      const instance = { consumer: await side.subscribed(), count: 0 }
      await instance.consumer.run({
        async eachMessage({ partition, message: { key, value } }) {
          const [round, expected] = [Number(`${value}`), handled.get(`${key}`)!]
          if (round > expected) gaps.push(`${key}: ${round} before ${expected}`)
          handled.set(`${key}`, Math.max(expected, round + 1))
          partitions.add(`${key} ${partition}`)
          instance.count++
        },
      })
      return instance
    }
    const producers = [await old.producer(), await stage.producer()]
    let [rounds, isDone] = [0, false]
    const load = stage.until(async () => {
      await producers[rounds % 2]!.send({ topic, messages: keys.map((key) => ({ key, value: `${rounds}` })) })
      rounds++
      return isDone
    })
    const running = [await start(old), await start(old)]
    for (const side of [stage, stage, old, old]) {
      const added = await start(side)
      running.push(added)
      const counts = running.map(({ count }) => count)
      await stage.until(() => running.every(({ count }, index) => count > counts[index]!))
      await running.shift()!.consumer.disconnect()
    }
    isDone = true
    await load
    await stage.until(() => handled.values().every((count) => count === rounds))
    assert.deepEqual(gaps, [])
    assert.equal(partitions.size, keys.length)
  }))

for (const autoCommit of [true, false]) {
  test(`a crash before the first commit does not skip to the new end, with autoCommit ${autoCommit}`, () =>
    staged(async (stage) => {
      const producer = await stage.filled(2)
      const consumer = stage.consumer({ retry: { retries: 0, initialRetryTime: 5 } })
      await consumer.subscribe({ topic: stage.name })
      const values: string[] = []
      await consumer.run({
        autoCommit,
        eachMessage: async ({ message }) => assert.ok(values.push(`${message.value}`) > 1),
      })
      assert.deepEqual(await stage.committed(), [autoCommit ? '2' : '-1'])
      await producer.send({ topic: stage.name, messages: [{ value: 'new' }] })
      await stage.until(() => values.length === 2)
      assert.deepEqual(values, ['new', 'new'])
    }))
}

test('a partition that is added later is read from its beginning', () =>
  staged(async (stage) => {
    const topic = await stage.topic()
    const consumer = stage.consumer({ metadataMaxAge: 500 })
    await consumer.subscribe({ topic })
    const values = await valuesRead(consumer)
    await stage.admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] })
    await (await stage.producer()).send({ topic, messages: [{ partition: 1, value: 'first' }] })
    await stage.until(() => values.includes('first'))
  }))

test('a message for a partition that does not exist is an error', () =>
  staged(async (stage) => {
    const producer = await stage.filled(1)
    await assert.rejects(producer.send({ topic: stage.name, messages: [{ partition: 5, value: 'v' }] }), {
      name: 'KafkaJSNonRetriableError',
    })
  }))

test('sends that are not awaited stay in order, and disconnect waits for them', () =>
  staged(async (stage) => {
    const producer = await stage.producer()
    const sends = range(50).map((index) => producer.send({ topic: stage.name, messages: [{ value: `${index}` }] }))
    await producer.disconnect()
    assert.deepEqual(
      (await Promise.all(sends)).map(([stored]) => Number(stored!.baseOffset)),
      range(50),
    )
  }))

test('a handler that outlasts the session timeout keeps its partition, but stops the heartbeat event', () =>
  staged(async (stage) => {
    await stage.filled(1)
    const consumer = await stage.subscribed({ sessionTimeout: 6000 })
    const [joins, heartbeats, requests] = [
      recorded(consumer, 'GROUP_JOIN'),
      recorded(consumer, 'HEARTBEAT'),
      recorded(consumer, 'REQUEST'),
    ]
    const unreported = () => requests.filter(({ apiName }) => apiName === 'Heartbeat').length - heartbeats.length
    await consumer.run({ eachMessage: () => stage.until(() => unreported() >= 2) })
    await stage.until(async () => (await stage.committed())[0] === '1')
    assert.equal(joins.length, 1)
  }))

test('a batch whose handler returns early because of a stop is not resolved as a whole', () =>
  staged(async (stage) => {
    await stage.filled(5)
    const consumer = await stage.subscribed()
    const entered = deferred<void>()
    await consumer.run({
      async eachBatch({ resolveOffset, isRunning }) {
        resolveOffset('1')
        entered.resolve()
        await stage.until(() => !isRunning())
      },
    })
    await entered.promise
    await consumer.stop()
    assert.deepEqual(await stage.committed(), ['2'])
  }))

test('a seek backwards is not lost if the consumer stops before it is applied', () =>
  staged(async (stage) => {
    await stage.filled(5)
    const consumer = await stage.subscribed()
    const stops = recorded(consumer, 'STOP')
    await consumer.run({
      async eachBatch() {
        consumer.seek({ topic: stage.name, partition: 0, offset: '1' })
        void consumer.stop()
      },
    })
    await stage.until(() => stops.length === 1)
    assert.deepEqual(await stage.committed(), ['1'])
  }))

test('a batch whose handler returns early because of a seek is not resolved as a whole', () =>
  staged(async (stage) => {
    await stage.filled(5)
    const consumer = await stage.subscribed()
    const stops = recorded(consumer, 'STOP')
    await consumer.run({
      async eachBatch({ batch, resolveOffset, isStale }) {
        for (const { offset } of batch.messages) {
          if (isStale()) break
          resolveOffset(offset)
          consumer.seek({ topic: stage.name, partition: 0, offset: '-2' })
          void consumer.stop()
        }
      },
    })
    await stage.until(() => stops.length === 1)
    assert.deepEqual(await stage.committed(), ['1'])
  }))

test('a recreated topic is read from its beginning, whatever the other subscriptions say', () =>
  staged(async (stage) => {
    const { admin } = stage
    await stage.topic()
    const topic = await stage.topic(1, 'recreated-latest')
    const send = async (value: string) => await (await stage.producer()).send({ topic, messages: [{ value }] })
    const consumer = await stage.subscribed()
    await consumer.subscribe({ topic })
    const values = await valuesRead(consumer)
    await send('old')
    await stage.until(() => values.includes('old'))
    // The pause keeps the consumer from noticing the new topic while it is empty.
    consumer.pause([{ topic }])
    await admin.deleteTopics({ topics: [topic] })
    await stage.topic(1, topic)
    await send('new')
    consumer.resume([{ topic }])
    await stage.until(() => values.includes('new'))
  }))

test('a recreated topic is also read from its beginning if the group has rebalanced without it', () =>
  staged(async (stage) => {
    await stage.filled(1)
    const consumer = stage.consumer({ metadataMaxAge: 500, allowAutoTopicCreation: false })
    await consumer.subscribe({ topic: stage.name })
    const joins = recorded(consumer, 'GROUP_JOIN')
    const values = await valuesRead(consumer)
    await stage.admin.deleteTopics({ topics: [stage.name] })
    await stage.until(() => joins.length >= 2)
    await stage.filled(2)
    await stage.until(() => values.includes('1'))
    assert.deepEqual(values, ['0', '1'])
  }))

test('a consumer that starts at the end and never commits does not repeat its messages after a crash', () =>
  staged(async (stage) => {
    const producer = await stage.filled(1)
    const consumer = stage.consumer({ retry: { retries: 0, initialRetryTime: 5 } })
    await consumer.subscribe({ topic: stage.name })
    const values: string[] = []
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ message }) => assert.ok(values.push(`${message.value}`) !== 2),
    })
    await producer.send({ topic: stage.name, messages: [{ value: 'a' }, { value: 'b' }] })
    await stage.until(() => values.length >= 3)
    assert.deepEqual(values, ['a', 'b', 'b'])
  }))

test('a rebalance ends a long batch at its heartbeat, and what it has resolved is not delivered again', () =>
  staged(async (stage) => {
    await stage.filled(3)
    const [first, second] = [await stage.subscribed(), await stage.subscribed()]
    const [crashes, rebalances] = [recorded(first, 'CRASH'), recorded(first, 'REBALANCING')]
    const starts: unknown[] = []
    const eachBatch: Api.EachBatchHandler = async ({ batch, resolveOffset, heartbeat }) => {
      if (starts.push(batch.firstOffset()) > 1) return
      resolveOffset('0')
      await stage.until(heartbeat)
    }
    await first.run({ eachBatch })
    await stage.until(() => starts.length === 1)
    await second.run({ eachBatch })
    await stage.until(async () => (await stage.committed())[0] === '3')
    assert.deepEqual([starts, crashes.length, rebalances.length], [['0', '1'], 0, 1])
  }))

test('a group that has read everything has no lag, although the log ends with a transaction marker', () =>
  staged(async (stage) => {
    const transaction = await (await stage.producer({ transactionalId: 'marker' })).transaction()
    await transaction.send({ topic: await stage.topic(), messages: [{ value: 'v' }] })
    await transaction.commit()
    const values = await valuesRead(await stage.subscribed())
    await stage.until(async () => (await stage.committed())[0] === '2')
    assert.deepEqual(values, ['v'])
  }))

test('members with different subscriptions read all their topics', () =>
  staged(async (stage) => {
    const producer = await stage.filled(1, 2)
    const topic = await stage.topic(2, 'different-too')
    await producer.send({ topic, messages: range(2).map((partition) => ({ partition, value: 'other' })) })
    const values = await valuesRead(await stage.subscribed())
    const second = stage.consumer()
    await second.subscribe({ topic, fromBeginning: true })
    const others = await valuesRead(second)
    await stage.until(() => values.length === 2 && others.length === 2)
  }))

test('offsets that were reset to the earliest are read from there, whatever the subscription says', () =>
  staged(async (stage) => {
    const { admin, name: topic, name: groupId } = stage
    await stage.filled(3)
    await admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '2' }] })
    assert.deepEqual(await stage.committed(), ['2'])
    await admin.resetOffsets({ groupId, topic, earliest: true })
    assert.deepEqual(await stage.committed(), ['-2'])
    const consumer = stage.consumer()
    await consumer.subscribe({ topic })
    const values = await valuesRead(consumer)
    await stage.until(() => values.length === 3)
  }))

test('an offset out of range is reset as the subscription of its own topic says', () =>
  staged(async (stage) => {
    const producer = await stage.filled(2)
    const topic = await stage.topic(1, 'range-latest')
    await producer.send({ topic, messages: [{ value: 'old' }] })
    for (const one of [stage.name, topic])
      await stage.admin.setOffsets({ groupId: stage.name, topic: one, partitions: [{ partition: 0, offset: '99' }] })
    const consumer = await stage.subscribed()
    await consumer.subscribe({ topic })
    const values = await valuesRead(consumer)
    const latest = async () =>
      (await stage.admin.fetchOffsets({ groupId: stage.name, topics: [topic] }))[0]!.partitions[0]!.offset
    await stage.until(async () => values.length >= 2 && (await latest()) === '1')
    assert.deepEqual(values, ['0', '1'])
  }))

test('a disconnect while restartOnFailure decides cancels the restart', () =>
  staged(async (stage) => {
    await stage.filled(1)
    const restartOnFailure = (): Promise<boolean> => consumer.disconnect().then(() => true)
    const consumer = await stage.subscribed({ retry: { retries: 0, restartOnFailure } })
    const crashes = recorded(consumer, 'CRASH')
    await consumer.run({ eachMessage: () => Promise.reject(new Error('Failed')) })
    await stage.until(() => crashes.length === 1)
    assert.equal(crashes[0]!['restart'], false)
  }))

test('a consumer and a producer continue when their broker returns at another address', async () => {
  const world = new World()
  const first = await world.addBroker('first')
  await world.addBroker('second')
  await world.run(async () => {
    await using stage = new Stage(world, { library: 'adapter' })
    let host = 'first'
    const kafka = new stage.library.Kafka({ ...stage.config, brokers: () => [`${host}:${BROKER_PORT}`] })
    const [producer, consumer] = [
      stage.owned(kafka.producer()),
      stage.owned(kafka.consumer({ groupId: 'moved', heartbeatInterval: 100 })),
    ]
    await producer.connect()
    await consumer.subscribe({ topic: 'moved', fromBeginning: true })
    const values = await valuesRead(consumer)
    host = 'second'
    await first.broker[Symbol.asyncDispose]()
    await producer.send({ topic: 'moved', messages: [{ value: 'after' }] })
    await stage.until(() => values.includes('after'))
  })
})

test('an option that cannot work fails at construction, with its name and the alternative', () =>
  staged(async (stage) => {
    const { library, config } = stage
    assert.throws(() => new library.Kafka({ ...config, socketFactory: () => null as never }), /socketFactory .* in ssl/)
    assert.throws(
      () => new library.Kafka({ ...config, sasl: { mechanism: 'gssapi' } as never }),
      /gssapi .* authenticationProvider/,
    )
  }))

test('a disconnect finishes the commit of a transaction, an admin call and a subscription', () =>
  staged(async (stage) => {
    const topic = await stage.topic()
    const producer = await stage.producer({ transactionalId: topic })
    const transaction = await producer.transaction()
    await Promise.all([
      transaction.send({ topic, messages: [{ value: 'v' }] }),
      transaction.commit(),
      producer.disconnect(),
    ])
    await Promise.all([stage.topic(1, 'other'), stage.admin.disconnect()])
    const consumer = stage.consumer({ allowAutoTopicCreation: false })
    await Promise.all([consumer.subscribe({ topics: [topic, 'other'], fromBeginning: true }), consumer.disconnect()])
    const values = await valuesRead(consumer)
    await stage.until(() => values.includes('v'))
  }))

test('waiting commits share a request, and a disconnect waits for them only for requestTimeout', () =>
  staged(async (stage) => {
    const { time, network } = stage.world
    const topic = await stage.topic()
    const kafka = new stage.library.Kafka({ ...stage.config, requestTimeout: 2000 })
    const consumer = kafka.consumer({ groupId: topic })
    const requests = recorded(consumer, 'REQUEST')
    await consumer.subscribe({ topic })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    const commit = (offset: number) => consumer.commitOffsets([{ topic, partition: 0, offset: `${offset}` }])
    requests.length = 0
    await Promise.all(range(200).map(commit))
    assert.equal(requests.filter(({ apiName }) => apiName === 'OffsetCommit').length, 2)
    assert.deepEqual(await stage.committed(), ['199'])
    network.cut(stage.host)
    const outcomes = Promise.allSettled(range(200).map(commit))
    const startMs = time.monotonicMs()
    await consumer.disconnect()
    // The attempt to leave the group takes another 5 s.
    assert.ok(time.monotonicMs() - startMs <= 7000)
    assert.ok((await outcomes).every(({ status }) => status === 'rejected'))
  }))

test('the last of several overlapping calls decides whether a consumer runs, and whether a producer is connected', () =>
  staged(async (stage) => {
    const producer = await stage.filled(1)
    const consumer = await stage.subscribed()
    const run = () => consumer.run({ eachMessage: async () => {} })
    await run()
    await Promise.all([consumer.stop(), run(), consumer.disconnect()])
    assert.equal((await consumer.describeGroup()).state, 'Empty')
    await Promise.all([producer.disconnect(), producer.connect(), producer.disconnect()])
    const send = () => producer.send({ topic: stage.name, messages: [{ value: 'v' }] })
    await assert.rejects(send(), /is disconnected/)
    await Promise.all([producer.connect(), producer.disconnect(), producer.connect()])
    await send()
  }))

test('an outage that ends within the session timeout neither delays nor repeats a message', () =>
  staged(async (stage) => {
    const { time, network } = stage.world
    await stage.filled(100)
    const consumer = await stage.subscribed({ sessionTimeout: 6000 })
    const joins = recorded(consumer, 'GROUP_JOIN')
    const startsMs: number[] = []
    await consumer.run({ eachMessage: () => time.sleep(100, void startsMs.push(time.monotonicMs())) })
    await stage.until(() => startsMs.length > 0)
    network.cut(stage.host)
    await time.sleep(5000)
    network.heal(stage.host)
    await stage.until(async () => (await stage.committed())[0] === '100')
    assert.deepEqual([startsMs.length, startsMs.at(-1)! - startsMs[0]!, joins.length], [100, 9900, 1])
  }))

test('a failing partition starves no other one, although the consumer crashes before it has fetched them all', () =>
  staged(async (stage) => {
    const { network } = stage.world
    await stage.filled(2, 4)
    // Each fetch returns one partition, and takes longer than a crash waits.
    const consumer = await stage.subscribed({ maxBytes: 1, retry: { retries: 0, initialRetryTime: 5 } })
    network.delay(BROKER_HOST, stage.host, () => 700)
    const handled = new Set<string>()
    await consumer.run({
      autoCommit: false,
      async eachMessage({ partition, message }) {
        assert.notEqual(partition, 0)
        handled.add(`${partition} ${message.offset}`)
      },
    })
    await stage.until(() => handled.size === 6)
  }))

test('a send stores nothing if one of its partitions does not exist, but finds a partition that was added', () =>
  staged(async (stage) => {
    const { admin, name: topic } = stage
    const producer = await stage.filled(1)
    const send = () => producer.send({ topic, messages: range(2).map((partition) => ({ partition, value: 'v' })) })
    await assert.rejects(send(), { name: 'KafkaJSNonRetriableError' })
    await admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] })
    assert.deepEqual(
      (await send()).map(({ baseOffset }) => baseOffset),
      ['1', '0'],
    )
  }))

test('a send that waits for one of its topics is not overtaken in the others', () =>
  staged(async (stage) => {
    const producer = await stage.filled(1)
    const [known, unknown] = [stage.name, 'new'].map((topic) => ({ topic, messages: [{ partition: 0, value: 'v' }] }))
    const results = await Promise.all([
      producer.sendBatch({ topicMessages: [known!, unknown!] }),
      producer.send(known!),
    ])
    assert.deepEqual(
      results.map(([first]) => first!.baseOffset),
      ['1', '2'],
    )
  }))
