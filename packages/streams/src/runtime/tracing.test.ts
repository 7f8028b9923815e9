import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { openClient, Tracing } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { StreamsApp } from '../index.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

/** A fake OpenTelemetry API, in which the context of a span is the path from the root of its trace. */
function fakeTracing(ended: string[]): Tracing<string> {
  let active = 'none'
  return new Tracing<string>({
    trace: {
      getTracer: () => ({
        startActiveSpan: (name, _options, parent, act) => {
          const [outer, path] = [active, `${parent} > ${name}`]
          active = path
          try {
            return act({ setAttributes() {}, recordException() {}, setStatus() {}, end: () => ended.push(path) })
          } finally {
            active = outer
          }
        },
      }),
    },
    context: { active: () => active },
    propagation: {
      inject: (context, carrier) => Object.assign(carrier, { traceparent: context }),
      extract: (context, carrier) => carrier['traceparent'] ?? context,
      fields: () => ['traceparent'],
    },
    SpanKind: { PRODUCER: 3, CONSUMER: 4 },
    SpanStatusCode: { ERROR: 2 },
  })
}

test('a traced input gets a span, its output continues the trace after a repartition, and nothing else gets a span', async () => {
  await RuntimeFixture.run(async (fixture) => {
    const { time, network } = fixture.broker
    const ended: string[] = []
    const ports = { network: network.join('traced'), clock: time, timers: time, random: seededRandom(2) }
    await using client = await openClient({ bootstrap: 'broker:9092', ports, tracing: fakeTracing(ended) })
    await using producer = new Producer(fixture.client)
    const records = ['a', 'b'].map((word) => ({ key: word, value: word, headers: { traceparent: `route ${word}` } }))
    await producer.sendBatch(WORDS.name, [...records, { key: 'c', value: 'c' }])
    const app = new StreamsApp({ id: 'app' })
    const words = app.stream(WORDS)
    words.groupByKey().count('totals')
    words.repartition('spread').to(COUNTS)
    await app.run({ ...fixture.options(), kafka: { client: async () => client }, until: 'end' })
    const assignments = [{ topic: COUNTS.name, partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await AssignedConsumer.open(fixture.client, { assignments })
    const output = await Array.fromAsync(reader.records(), ({ key, headers }) => `${key}: ${headers[0]?.value ?? ''}`)
    assert.deepEqual(output.sort(), ['a: route a > send counts', 'b: route b > send counts', 'c: '])
    const spansOf = (word: string) => [`route ${word} > process words`, `route ${word} > send counts`]
    assert.deepEqual(ended.sort(), ['a', 'b'].flatMap(spansOf))
  })
})
