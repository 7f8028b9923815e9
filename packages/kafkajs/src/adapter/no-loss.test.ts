/** Tests a rollout between kafkajs and the adapter, and the cases in which kafkajs loses or stalls records and the adapter must not. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { deferred } from '@ottla/base'
import { type Clock, systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import type * as Api from '../../types/index.js'
import { range, recorded, Stage, until } from './testing/stage.ts'

let broker: Broker

before(async () => {
  const settings = { 'group.initial.rebalance.delay.ms': '0' }
  broker = await Broker.start({ storage: 'memory', port: 0, settings })
})

after(() => broker[Symbol.asyncDispose]())

function stageOf(name: string, library: 'adapter' | 'kafkajs' = 'adapter'): Stage {
  return new Stage(library, { bootstrap: broker.bootstrap, name })
}

/** A clock that advances at most 250 ms between two readings, so that a stall of this process expires no session. */
function clockWithoutStalls(): Clock {
  let [readMs, stalledMs] = [systemClock.monotonicMs(), 0]
  const monotonicMs = (): number => {
    const nowMs = systemClock.monotonicMs()
    stalledMs += Math.max(0, nowMs - readMs - 250)
    readMs = nowMs
    return nowMs - stalledMs
  }
  return { wallMs: () => systemClock.wallMs(), monotonicMs }
}

async function valuesRead(consumer: Api.Consumer): Promise<string[]> {
  const values: string[] = []
  await consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) })
  return values
}

test('a rollout from kafkajs to the adapter and back, under load, loses nothing and keeps each key in order', async (t) => {
  await using old = stageOf('rollout', 'kafkajs')
  await using next = stageOf('rollout')
  const topic = await old.topic(6)
  const keys = range(24).map((index) => `key ${index}`)
  /** For each key, the number of messages that were handled at least once. */
  const handled = new Map(keys.map((key) => [key, 0]))
  const partitions = new Set<string>()
  const gaps: string[] = []
  let deliveries = 0
  const start = async (stage: Stage) => {
    const instance = { consumer: await stage.subscribed(), count: 0 }
    await instance.consumer.run({
      async eachMessage({ partition, message: { key, value } }) {
        const [round, expected] = [Number(`${value}`), handled.get(`${key}`)!]
        if (round > expected) gaps.push(`${key}: ${round} before ${expected}`)
        handled.set(`${key}`, Math.max(expected, round + 1))
        partitions.add(`${key} ${partition}`)
        instance.count++
        deliveries++
      },
    })
    return instance
  }
  const producers = [await old.producer(), await next.producer()]
  let [rounds, isDone] = [0, false]
  const load = until(async () => {
    await producers[rounds % 2]!.send({ topic, messages: keys.map((key) => ({ key, value: `${rounds}` })) })
    rounds++
    return isDone
  })
  const running = [await start(old), await start(old)]
  for (const stage of [next, next, old, old]) {
    const added = await start(stage)
    running.push(added)
    const counts = running.map(({ count }) => count)
    await until(() => running.every(({ count }, index) => count > counts[index]!))
    await running.shift()!.consumer.disconnect()
  }
  isDone = true
  await load
  await until(() => handled.values().every((count) => count === rounds))
  assert.deepEqual(gaps, [])
  assert.equal(partitions.size, keys.length)
  t.diagnostic(`${rounds * keys.length} messages, ${deliveries} deliveries`)
})

test('a crash before the first commit does not skip to the new end', async () => {
  for (const autoCommit of [true, false]) {
    await using stage = stageOf(`first-commit-${autoCommit}`)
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
    await until(() => values.length === 2)
    assert.deepEqual(values, ['new', 'new'])
  }
})

test('a partition that is added later is read from its beginning', async () => {
  await using stage = stageOf('added')
  const topic = await stage.topic()
  const consumer = stage.consumer({ metadataMaxAge: 500 })
  await consumer.subscribe({ topic })
  const values = await valuesRead(consumer)
  await stage.admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] })
  await (await stage.producer()).send({ topic, messages: [{ partition: 1, value: 'first' }] })
  await until(() => values.includes('first'))
})

test('a message for a partition that does not exist is an error', async () => {
  await using stage = stageOf('no-partition')
  const producer = await stage.filled(1)
  await assert.rejects(producer.send({ topic: stage.name, messages: [{ partition: 5, value: 'v' }] }), {
    name: 'KafkaJSNonRetriableError',
  })
})

test('sends that are not awaited stay in order, and disconnect waits for them', async () => {
  await using stage = stageOf('unawaited')
  const producer = await stage.producer()
  const sends = range(50).map((index) => producer.send({ topic: stage.name, messages: [{ value: `${index}` }] }))
  await producer.disconnect()
  assert.deepEqual(
    (await Promise.all(sends)).map(([stored]) => Number(stored!.baseOffset)),
    range(50),
  )
})

test('a handler that outlasts the session timeout keeps its partition, but stops the heartbeat event', async () => {
  const settings = { 'group.initial.rebalance.delay.ms': '0', 'group.min.session.timeout.ms': '100' }
  await using own = await Broker.start({ storage: 'memory', port: 0, settings, ports: { clock: clockWithoutStalls() } })
  await using stage = new Stage('adapter', { bootstrap: own.bootstrap, name: 'slow' })
  await stage.filled(1)
  const consumer = await stage.subscribed({ sessionTimeout: 1500 })
  const [joins, heartbeats, requests] = [
    recorded(consumer, 'GROUP_JOIN'),
    recorded(consumer, 'HEARTBEAT'),
    recorded(consumer, 'REQUEST'),
  ]
  const unreported = () => requests.filter(({ apiName }) => apiName === 'Heartbeat').length - heartbeats.length
  await consumer.run({ eachMessage: () => until(() => unreported() >= 2) })
  await until(async () => (await stage.committed())[0] === '1')
  assert.equal(joins.length, 1)
})

test('a batch whose handler returns early because of a stop is not resolved as a whole', async () => {
  await using stage = stageOf('stopped')
  await stage.filled(5)
  const consumer = await stage.subscribed()
  const entered = deferred<void>()
  await consumer.run({
    async eachBatch({ resolveOffset, isRunning }) {
      resolveOffset('1')
      entered.resolve()
      await until(() => !isRunning())
    },
  })
  await entered.promise
  await consumer.stop()
  assert.deepEqual(await stage.committed(), ['2'])
})

test('a seek backwards is not lost if the consumer stops before it is applied', async () => {
  await using stage = stageOf('seek-back')
  await stage.filled(5)
  const consumer = await stage.subscribed()
  const stops = recorded(consumer, 'STOP')
  await consumer.run({
    async eachBatch() {
      consumer.seek({ topic: stage.name, partition: 0, offset: '1' })
      void consumer.stop()
    },
  })
  await until(() => stops.length === 1)
  assert.deepEqual(await stage.committed(), ['1'])
})

test('a batch whose handler returns early because of a seek is not resolved as a whole', async () => {
  await using stage = stageOf('stale')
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
  await until(() => stops.length === 1)
  assert.deepEqual(await stage.committed(), ['1'])
})

test('a recreated topic is read from its beginning, whatever the other subscriptions say', async () => {
  await using stage = stageOf('recreated')
  const { admin } = stage
  await stage.topic()
  const topic = await stage.topic(1, 'recreated-latest')
  const send = async (value: string) => await (await stage.producer()).send({ topic, messages: [{ value }] })
  const consumer = await stage.subscribed()
  await consumer.subscribe({ topic })
  const values = await valuesRead(consumer)
  await send('old')
  await until(() => values.includes('old'))
  // The pause keeps the consumer from noticing the new topic while it is empty.
  consumer.pause([{ topic }])
  await admin.deleteTopics({ topics: [topic] })
  await stage.topic(1, topic)
  await send('new')
  consumer.resume([{ topic }])
  await until(() => values.includes('new'))
})

test('a recreated topic is also read from its beginning if the group has rebalanced without it', async () => {
  await using stage = stageOf('gone')
  await stage.filled(1)
  const consumer = stage.consumer({ metadataMaxAge: 500, allowAutoTopicCreation: false })
  await consumer.subscribe({ topic: stage.name })
  const joins = recorded(consumer, 'GROUP_JOIN')
  const values = await valuesRead(consumer)
  await stage.admin.deleteTopics({ topics: [stage.name] })
  await until(() => joins.length >= 2)
  await stage.filled(2)
  await until(() => values.includes('1'))
  assert.deepEqual(values, ['0', '1'])
})

test('a consumer that starts at the end and never commits does not repeat its messages after a crash', async () => {
  await using stage = stageOf('never-commits')
  const producer = await stage.filled(1)
  const consumer = stage.consumer({ retry: { retries: 0, initialRetryTime: 5 } })
  await consumer.subscribe({ topic: stage.name })
  const values: string[] = []
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ message }) => assert.ok(values.push(`${message.value}`) !== 2),
  })
  await producer.send({ topic: stage.name, messages: [{ value: 'a' }, { value: 'b' }] })
  await until(() => values.length >= 3)
  assert.deepEqual(values, ['a', 'b', 'b'])
})

test('a rebalance ends a long batch at its heartbeat, and what it has resolved is not delivered again', async () => {
  await using stage = stageOf('long-batch')
  await stage.filled(3)
  const [first, second] = [await stage.subscribed(), await stage.subscribed()]
  const [crashes, rebalances] = [recorded(first, 'CRASH'), recorded(first, 'REBALANCING')]
  const starts: unknown[] = []
  const eachBatch: Api.EachBatchHandler = async ({ batch, resolveOffset, heartbeat }) => {
    if (starts.push(batch.firstOffset()) > 1) return
    resolveOffset('0')
    await until(heartbeat)
  }
  await first.run({ eachBatch })
  await until(() => starts.length === 1)
  await second.run({ eachBatch })
  await until(async () => (await stage.committed())[0] === '3')
  assert.deepEqual([starts, crashes.length, rebalances.length], [['0', '1'], 0, 1])
})

test('a group that has read everything has no lag, although the log ends with a transaction marker', async () => {
  await using stage = stageOf('marker')
  const transaction = await (await stage.producer({ transactionalId: 'marker' })).transaction()
  await transaction.send({ topic: await stage.topic(), messages: [{ value: 'v' }] })
  await transaction.commit()
  const values = await valuesRead(await stage.subscribed())
  await until(async () => (await stage.committed())[0] === '2')
  assert.deepEqual(values, ['v'])
})

test('members with different subscriptions read all their topics', async () => {
  await using stage = stageOf('different')
  const producer = await stage.filled(1, 2)
  const topic = await stage.topic(2, 'different-too')
  await producer.send({ topic, messages: range(2).map((partition) => ({ partition, value: 'other' })) })
  const values = await valuesRead(await stage.subscribed())
  const second = stage.consumer()
  await second.subscribe({ topic, fromBeginning: true })
  const others = await valuesRead(second)
  await until(() => values.length === 2 && others.length === 2)
})

test('offsets that were reset to the earliest are read from there, whatever the subscription says', async () => {
  await using stage = stageOf('reset')
  const { admin, name: topic, name: groupId } = stage
  await stage.filled(3)
  await admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '2' }] })
  assert.deepEqual(await stage.committed(), ['2'])
  await admin.resetOffsets({ groupId, topic, earliest: true })
  assert.deepEqual(await stage.committed(), ['-2'])
  const consumer = stage.consumer()
  await consumer.subscribe({ topic })
  const values = await valuesRead(consumer)
  await until(() => values.length === 3)
})

test('an offset out of range is reset as the subscription of its own topic says', async () => {
  await using stage = stageOf('range')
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
  await until(async () => values.length >= 2 && (await latest()) === '1')
  assert.deepEqual(values, ['0', '1'])
})

test('a disconnect while restartOnFailure decides cancels the restart', async () => {
  await using stage = stageOf('cancelled')
  await stage.filled(1)
  const restartOnFailure = (): Promise<boolean> => consumer.disconnect().then(() => true)
  const consumer = await stage.subscribed({ retry: { retries: 0, restartOnFailure } })
  const crashes = recorded(consumer, 'CRASH')
  await consumer.run({ eachMessage: () => Promise.reject(new Error('Failed')) })
  await until(() => crashes.length === 1)
  assert.equal(crashes[0]!['restart'], false)
})

test('a consumer and a producer continue when their broker returns at another address', async () => {
  const settings = { 'group.initial.rebalance.delay.ms': '0' }
  await using first = await Broker.start({ storage: 'memory', port: 0, settings })
  await using second = await Broker.start({ storage: 'memory', port: 0, settings })
  await using stage = stageOf('moved')
  let { bootstrap } = first
  const kafka = new stage.library.Kafka({ ...stage.config, brokers: () => [bootstrap] })
  const [producer, consumer] = [
    stage.owned(kafka.producer()),
    stage.owned(kafka.consumer({ groupId: 'moved', heartbeatInterval: 100 })),
  ]
  await producer.connect()
  await consumer.subscribe({ topic: 'moved', fromBeginning: true })
  const values = await valuesRead(consumer)
  bootstrap = second.bootstrap
  await first[Symbol.asyncDispose]()
  await producer.send({ topic: 'moved', messages: [{ value: 'after' }] })
  await until(() => values.includes('after'))
})

test('an option that cannot work fails at construction, with its name and the alternative', async () => {
  await using stage = stageOf('unsupported')
  const { library, config } = stage
  assert.throws(() => new library.Kafka({ ...config, socketFactory: () => null as never }), /socketFactory .* in ssl/)
  assert.throws(
    () => new library.Kafka({ ...config, sasl: { mechanism: 'gssapi' } as never }),
    /gssapi .* authenticationProvider/,
  )
})
