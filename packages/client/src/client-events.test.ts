import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { type ClientEvent, ClientEvents } from './client-events.ts'
import { ProcessingTimeoutError } from './errors.ts'
import { Kafka } from './kafka.ts'
import { FakeLog, fakeCluster, settled, TOPIC_ID } from './testing/fake-broker.ts'
import { classicFixture, partitionsOf } from './testing/group-fixture.ts'

async function openFixture() {
  const cluster = await fakeCluster()
  const log = new FakeLog()
  let rejections = 0
  let throttleTimeMs = 0
  cluster.broker.on(Produce, (request) => {
    const { records } = request.topicData[0]!.partitionData[0]!
    const { error, baseOffset } =
      rejections-- > 0 ? { error: 'NOT_ENOUGH_REPLICAS' as const, baseOffset: -1 } : log.append(records!)
    const partitionResponses = [{ index: 0, errorCode: errorCode(error), baseOffset }]
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }], throttleTimeMs }
  })
  const events: ClientEvent[] = []
  const kafka = new Kafka({ brokers: 'broker:9092', ports: cluster.ports, onEvent: (event) => events.push(event) })
  const producer = await settled(cluster.time, kafka.producer())
  const client = await kafka.client()
  return {
    ...cluster,
    kafka,
    client,
    producer,
    events,
    types: () => events.map(({ type }) => type),
    refuse: (times: number) => {
      rejections = times
    },
    throttle: (ms: number) => {
      throttleTimeMs = ms
    },
  }
}

test('emits events for connections, retries and throttling, and updates the send metrics', async () => {
  const { time, producer, broker, events, types, client, refuse, throttle, kafka } = await openFixture()
  refuse(2)
  await settled(time, producer.sendBatch('t', [{ value: 'a' }, { value: 'b' }]), 2000)
  throttle(50)
  await settled(time, producer.send('t', { value: 'c' }), 2000)
  assert.deepEqual(types(), ['connected', 'connected', 'send-retried', 'throttled'])
  assert.match(events[2]!.message, /Retrying 2 records for "t-0": .*NOT_ENOUGH_REPLICAS/)
  broker.hangUp()
  await time.settle()
  const lost = events.at(-1)!
  assert.deepEqual([lost.type, lost.level], ['connection-lost', 'info'])
  const { recordsSent, recordsFailed, bytesSent, connectionCount, bufferedBytes, eventCounts } = client.metrics()
  assert.deepEqual([recordsSent, recordsFailed, connectionCount, bufferedBytes], [3, 0, 0, 0])
  assert.ok(bytesSent > 100)
  assert.equal(eventCounts['send-retried'], 1)
  await settled(time, kafka.close())
  assert.equal(events.at(-1), lost)
})

test('emits a warning if a connection is lost with requests in flight', async () => {
  const { time, producer, broker, events } = await openFixture()
  broker.on(Produce, () => 'hang-up')
  const failure = assert.rejects(producer.send('t', { value: 'a' }))
  await time.run(10)
  assert.deepEqual([events[2]?.type, events[2]?.level], ['connection-lost', 'warn'])
  await producer.discard()
  await failure
})

test('emits events for rebalances, and for a consumer that leaves after an error', async () => {
  const received: ClientEvent[] = []
  const listen = (message: unknown): void => void received.push(message as ClientEvent)
  subscribe('ottla:client', listen)
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0, 1)
  const consumer = await fixture.join({ processingTimeoutMs: 8000 })
  const reading = assert.rejects(
    consumer.forEach(async () => await fixture.time.sleep(20_000)),
    ProcessingTimeoutError,
  )
  await settled(fixture.time, reading, 40_000)
  const again = consumer.forEach(() => {})
  await fixture.time.run(5000)
  await settled(fixture.time, consumer.leave(), 1000)
  await again
  unsubscribe('ottla:client', listen)
  const ofGroup = received.filter((event) => 'group' in event)
  assert.deepEqual(
    ofGroup.map(({ type }) => type),
    ['assigned', 'consumer-failed', 'lost', 'assigned', 'revoked'],
  )
  assert.match(ofGroup[0]!.message, /^Group "\w+": this member was assigned "t-0", "t-1"$/)
  assert.match(ofGroup[1]!.message, /the consumer has left the group: .*processingTimeoutMs/)
})

test('the ottla:client diagnostics channel receives the events of all clients', async () => {
  const received: unknown[] = []
  const listen = (message: unknown): void => void received.push(message)
  subscribe('ottla:client', listen)
  const { time, kafka } = await openFixture()
  await settled(time, kafka.close())
  unsubscribe('ottla:client', listen)
  const [{ clientId, type }] = received as [{ clientId: string; type: string }]
  assert.deepEqual([clientId, type], ['ottla-client', 'connected'])
})

test('a warning goes to the listener, or else becomes a process warning, and a channel subscriber changes neither', async (t) => {
  const printed = t.mock.method(process, 'emitWarning', () => {})
  const [heard, published] = [[] as ClientEvent[], [] as unknown[]]
  const listen = (message: unknown): void => void published.push((message as ClientEvent).message)
  const [listened, silent] = [new ClientEvents('a', (event) => heard.push(event)), new ClientEvents('b', undefined)]
  listened.warn('OTTLA_A', 'First')
  silent.warn('OTTLA_B', 'Second')
  await Promise.resolve()
  subscribe('ottla:client', listen)
  silent.warn('OTTLA_C', 'Third')
  silent.emit({ type: 'queue-failed', queue: 'q', task: 'work', error: new Error('down') })
  silent.emit({ type: 'connected', broker: 'b:1' })
  await Promise.resolve()
  unsubscribe('ottla:client', listen)
  assert.deepEqual(heard, [
    { type: 'warning', code: 'OTTLA_A', text: 'First', level: 'warn', message: '[OTTLA_A] First' },
  ])
  assert.deepEqual(
    printed.mock.calls.map((call) => call.arguments),
    [
      ['Second', 'OttlaWarning', 'OTTLA_B'],
      ['Third', 'OttlaWarning', 'OTTLA_C'],
      ['Queue "q": cannot work: down', 'OttlaWarning'],
    ],
  )
  assert.deepEqual(published, ['[OTTLA_C] Third', 'Queue "q": cannot work: down', 'Connected to b:1'])
})

test('a warning is repeated once a minute for each code and group, and counts those in between', async () => {
  const heard: string[] = []
  const events = new ClientEvents('a', ({ message }) => heard.push(message))
  for (const [code, group, nowMs] of [
    ['A', 'g', 0],
    ['A', 'h', 1],
    ['B', 'g', 2],
    ['A', 'g', 3],
    ['A', 'g', 59_999],
    ['A', 'g', 60_000],
    ['A', 'g', 120_000],
  ] as const)
    events.warnOfGroup(code, { group, nowMs, message: () => `at ${nowMs}` })
  await Promise.resolve()
  assert.deepEqual(heard, [
    '[A] Group "g": at 0',
    '[A] Group "h": at 1',
    '[B] Group "g": at 2',
    '[A] Group "g": at 60000 (2 more since the last warning)',
    '[A] Group "g": at 120000',
  ])
})
