import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { ConsumerRecord } from './consumer/fetched-batch.ts'
import { formats } from './formats.ts'
import { Kafka } from './kafka.ts'
import type { ProducerRecord } from './producer/producer-record.ts'
import { fakeCluster, settled, TOPIC_ID } from './testing/fake-broker.ts'
import { classicFixture, partitionsOf } from './testing/group-fixture.ts'
import { runApplication } from './testing/queue-fixture.ts'
import { type OpenTelemetryApi, Tracing } from './tracing.ts'

/**
 * A fake OpenTelemetry API in which each context is a span id. The innermost enclosing call determines the active
 * context.
 */
function fakeApi() {
  const spans: Record<string, unknown>[] = []
  let active = 'none'
  const api: OpenTelemetryApi<string> = {
    trace: {
      getTracer: () => ({
        startActiveSpan: (name, { kind, attributes }, parent, act) => {
          const span: Record<string, unknown> = { name, kind, parent, ...attributes }
          spans.push(span)
          active = `span ${spans.length}`
          return act({
            setAttributes: (more) => Object.assign(span, more),
            recordException: (error) => Object.assign(span, { exception: error.message }),
            setStatus: (status) => Object.assign(span, { status }),
            end: () => Object.assign(span, { ended: true }),
          })
        },
      }),
    },
    context: Object.assign({ active: () => active }, { with: (_context: string, act: () => unknown) => act() }),
    propagation: {
      inject: (context, carrier) => {
        carrier['traceparent'] = context
      },
      extract: (_context, carrier) => carrier['traceparent'] ?? 'none',
      fields: () => ['traceparent'],
    },
    SpanKind: { PRODUCER: 3, CONSUMER: 4 },
    SpanStatusCode: { ERROR: 2 },
  }
  return { api, spans }
}

function producer(sent: ProducerRecord[]) {
  return {
    send: async (topic: string, record: ProducerRecord) => {
      if (record.value === 'bad') throw new RangeError('refused')
      sent.push(record)
      return { topic, partition: 2, offset: 7, logAppendTimeMs: -1 }
    },
  }
}

const MESSAGING = { 'messaging.system': 'kafka', 'messaging.destination.name': 'orders' }
const POSITION_ATTRIBUTES = { 'messaging.destination.partition.id': '2', 'messaging.kafka.offset': 7 }

test('the trace context propagates from the send span to the process span', async () => {
  const { api, spans } = fakeApi()
  const tracing = new Tracing(api)
  const sent: ProducerRecord[] = []
  const old = [
    { key: 'kind', value: 'new' },
    { key: 'traceparent', value: 'of the record before' },
  ]
  await tracing.send(producer(sent), 'orders', { key: 'Anna', value: 'x', headers: old })
  const headers = sent[0]!.headers!.map(({ key, value }) => ({ key, value: Buffer.from(String(value)) }))
  assert.deepEqual(
    headers.map(({ key, value }) => `${key}=${value}`),
    ['kind=new', 'traceparent=span 1'],
  )
  const position = { topic: 'orders', partition: 2, offset: 7, timestampMs: 0 }
  const record: ConsumerRecord = { ...position, key: Buffer.from('Anna'), value: Buffer.from('x'), headers }
  const handled: unknown[] = []
  await tracing.process('billing', (one) => handled.push(one))(record)
  assert.deepEqual(handled, [record])
  const common = { ...MESSAGING, ...POSITION_ATTRIBUTES, 'messaging.kafka.message.key': 'Anna', ended: true }
  const of = (name: string) => ({ 'messaging.operation.name': name, 'messaging.operation.type': name })
  assert.deepEqual(spans, [
    { ...common, ...of('send'), name: 'send orders', kind: 3, parent: 'none' },
    {
      ...common,
      ...of('process'),
      name: 'process orders',
      kind: 4,
      parent: 'span 1',
      'messaging.consumer.group.name': 'billing',
    },
  ])
})

test('a failure is recorded in the span, and is also propagated to the application', async () => {
  const { api, spans } = fakeApi()
  const sending = new Tracing(api).send(producer([]), 'orders', { value: 'bad' })
  await assert.rejects(sending, RangeError)
  const [{ exception, status, ended, 'error.type': type } = {}] = spans
  assert.deepEqual([exception, status, ended, type], ['refused', { code: 2, message: 'refused' }, true, 'RangeError'])
})

test('a client with tracing traces every kind of send once, and a relay only continues traces', async () => {
  const { api, spans } = fakeApi()
  const { broker, time, ports } = await fakeCluster()
  const partitionResponses = [{ index: 0, errorCode: 0, baseOffset: 7 }]
  broker.on(Produce, () => ({ responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }))
  const tracing = new Tracing(api)
  const kafka = new Kafka({ brokers: 'broker:9092', ports, tracing })
  const [plain, relay] = await settled(time, Promise.all([kafka.producer(), kafka.producer({ isRelay: true })]))
  const sends = [
    () => kafka.send('t', { key: 'shared', value: '' }),
    () => plain.sendBatch('t', [{ key: 'batch', value: '' }]),
    () => tracing.send(plain, 't', { key: 'job', value: '' }),
    () => relay.send('t', { key: 'untraced', value: '' }),
    () => relay.send('t', { key: 'relayed', value: '', headers: { traceparent: 'upstream' } }),
  ]
  for (const send of sends) await settled<unknown>(time, send())
  const seen = spans.map((span) => `${span['messaging.kafka.message.key']} ${span['parent']} ${span['ended']}`)
  assert.deepEqual(seen, ['shared none true', 'batch span 1 true', 'job span 2 true', 'relayed upstream true'])
  await settled(time, kafka.close())
})

test('each iteration of a loop, and each call of a batch handler, gets one span that lasts as long as it does', async () => {
  const { api, spans } = fakeApi()
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const tracing = new Tracing(api)
  const kafka = new Kafka({ brokers: 'broker:9092', ports: fixture.ports, tracing })
  const taken = () => spans.splice(0).map((span) => [span['messaging.batch.message_count'] ?? 1, span['ended']].join())
  const assignments = [{ topic: 't', partition: 0, from: 0, until: 6 }]
  const run = async (): Promise<void> => {
    const consumer = await kafka.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
    const body = tracing.process('g', () => assert.equal(spans.at(-1)!['ended'], undefined))
    for await (const record of consumer.records()) {
      await body(record)
      if (record.offset === 1) break
    }
    assert.deepEqual(taken(), ['1,true', '1,true'])
    await Array.fromAsync((await kafka.reader({ assignments })).records())
    assert.deepEqual(taken(), Array(6).fill('1,true'))
    await Array.fromAsync((await kafka.reader({ assignments })).batches())
    const ofLoop = taken()
    await (await kafka.reader({ assignments })).forEachBatch(() => {})
    assert.deepEqual([ofLoop, taken()], Array(2).fill(['3,true', '3,true']))
    await kafka.close()
  }
  await settled(fixture.time, run(), 5_000)
})

/** A fake API whose context is the content of the trace headers, and follows asynchronous calls. */
function propagatingApi(): OpenTelemetryApi<object> {
  const active = new AsyncLocalStorage<object>()
  const span = { setAttributes() {}, recordException() {}, setStatus() {}, end() {} }
  const context = { active: () => active.getStore() ?? {}, with: active.run.bind(active) }
  return {
    ...fakeApi().api,
    trace: {
      getTracer: () => ({
        startActiveSpan: (...[, , parent, act]) => active.run({ traceparent: 'new', ...parent }, act, span),
      }),
    },
    context,
    propagation: {
      inject: (from, carrier) => void Object.assign(carrier, from),
      extract: (from, { traceparent, baggage }) => (traceparent === undefined ? from : { traceparent, baggage }),
      fields: () => ['traceparent', 'baggage'],
    },
  }
}

for (const method of ['forEach', 'forEachBatch', 'work', 'bulk'] as const) {
  test(`a dead letter of ${method} keeps the trace and the baggage of its own record`, async (t) => {
    t.mock.method(process, 'emitWarning', () => {})
    await runApplication(async ({ open, time, records }) => {
      const [plain, kafka] = [open(), open({ tracing: new Tracing(propagatingApi()) as Tracing })]
      await (await plain.admin()).createTopics([
        { name: 't', partitions: 1 },
        { name: 'dlq.t', partitions: 1 },
      ])
      const sent = ['a', 'b'].map((value) => ({ value, headers: { traceparent: value, baggage: `user=${value}` } }))
      await (await plain.producer()).sendBatch('t', sent)
      const fail = () => Promise.reject(new Error('bad'))
      const member = { group: 'g', topics: ['t'], from: 'beginning' } as const
      const deadLetters = { producer: kafka, topic: 'dlq.t' }
      if (method === 'work') void kafka.queue('t', { value: formats.text }).work(fail, { attempts: 1 })
      else if (method === 'bulk') void (await kafka.bulkConsumer(member)).forEach(fail, { deadLetters })
      else void (await kafka.consumer(member))[method](fail, { deadLetters })
      while ((await records('dlq.t')).length < sent.length) await time.sleep(1000)
      const traces = (await records('dlq.t')).map(({ value, headers }) =>
        [value, ...headers.filter(({ key }) => key in sent[0]!.headers).map((header) => header.value)].join(' '),
      )
      assert.deepEqual(traces.sort(), ['a a user=a', 'b b user=b'])
    })
  })
}

/** A fake API whose context is a trace's name. The application has started its consumers within the trace `boot`. */
function bootingApi() {
  const { api, spans } = fakeApi()
  const links: unknown[] = []
  const tracer = api.trace.getTracer('test')
  const startActiveSpan: typeof tracer.startActiveSpan = (name, options, ...rest) => {
    links.push(...((options as { links?: { context: unknown }[] }).links ?? []).map(({ context }) => context))
    return tracer.startActiveSpan(name, options, ...rest)
  }
  const trace = { getTracer: () => ({ startActiveSpan }), deleteSpan: () => 'root', getSpanContext: (of: string) => of }
  const extract = (from: string, carrier: Record<string, string>) => carrier['traceparent'] ?? from
  const booting = { ...api, trace, context: { active: () => 'boot' }, propagation: { ...api.propagation, extract } }
  return { tracing: new Tracing(booting) as Tracing, spans, links }
}

test("a member's untraced records do not join the trace in which it was started, but a reader's do", () =>
  runApplication(async ({ open, time }) => {
    const { tracing, spans } = bootingApi()
    const [plain, kafka] = [open(), open({ tracing })]
    await (await plain.admin()).createTopics([{ name: 't', partitions: 1 }])
    await (await plain.producer()).sendBatch('t', [{ value: 'a' }, { value: 'b', headers: { traceparent: 'b' } }])
    for (const method of ['forEach', 'forEachBatch'] as const) {
      void (await kafka.consumer({ group: method, topics: ['t'], from: 'beginning' }))[method](() => {})
      await time.sleep(5000)
    }
    const reader = await kafka.reader({ assignments: [{ topic: 't', partition: 0, from: 'beginning', until: 'end' }] })
    await reader.forEach(() => {})
    assert.deepEqual(
      spans.map(({ parent }) => parent),
      ['root', 'b', 'root', 'boot', 'b'],
    )
  }))

test('a call of a bulk consumer has one span, which links to the traces of its records', () =>
  runApplication(async ({ open, time }) => {
    const { tracing, spans, links } = bootingApi()
    const plain = open()
    await (await plain.admin()).createTopics(['t', 'u'].map((name) => ({ name, partitions: 1 })))
    const consumer = await open({ tracing }).bulkConsumer({ group: 'g', topics: ['t', 'u'], from: 'beginning' })
    void consumer.forEach(() => {})
    await consumer.ready()
    for (const topics of [
      ['t', 't'],
      ['t', 'u'],
    ]) {
      for (const topic of topics) await plain.send(topic, { value: '', headers: { traceparent: topic } })
      await time.sleep(5000)
    }
    const described = spans.map((span) => [span['name'], span['parent'], span['messaging.batch.message_count']])
    assert.deepEqual(described, [
      ['process t', 'root', 2],
      ['process', 'root', 2],
    ])
    assert.deepEqual(links, ['t', 't', 't', 'u'])
  }))
