import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Format, formats, TypedTopic } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import { type Stream, StreamsApp, session, sliding, tumbling } from '../index.ts'
import { pair } from '../testing/app-fixture.ts'

type Key = { order: number; line: number }
type Lines = Stream<Key | null, string>

/** A key format that lists the properties in a fixed order. */
function ordered(...names: (keyof Key)[]): Format<Key> {
  return { ...formats.json<Key>(), encode: (key) => JSON.stringify(key, names) }
}

function topicOf(name: string, key: Format<Key>): TypedTopic<string, string, Key> {
  return new TypedTopic(name, { key, value: formats.text })
}

const key = ordered('order', 'line')
const LINES = topicOf('lines', key)
const OUTPUT = topicOf('output', key)
const JSON_LINES = topicOf('lines', formats.json())
const JSON_OUTPUT = topicOf('output', formats.json())
const ROWS = Array.from({ length: 8 }, (_, order) => ({ key: { order, line: 1 }, value: 'row' }))
const REVERSED = ROWS.map(({ key: { line, order }, value }) => ({ key: { line, order }, value }))

const OPERATORS: Record<string, (lines: Lines) => Stream<Key | null, unknown>> = {
  'a tumbling window': (lines) =>
    lines
      .groupByKey()
      .window(tumbling(10, { grace: 0 }))
      .count('state')
      .final(),
  'a sliding window': (lines) =>
    lines
      .groupByKey()
      .window(sliding(10, { grace: 0 }))
      .count('state')
      .final(),
  'a session': (lines) =>
    lines
      .groupByKey()
      .window(session(10, { grace: 500 }))
      .count('state')
      .final(),
  'an unmatched record': (lines) =>
    lines.leftJoin(
      'state',
      lines.filter(() => false),
      { within: 10, grace: 0, combine: (line) => line },
    ),
  'a timer': (lines) =>
    lines.process<string, string>('state', {
      onRecord: (_, { timers }) => void timers.after(500),
      onTimer: ({ emit }) => emit('fired'),
    }),
}

for (const [name, operator] of Object.entries(OPERATORS)) {
  test(`the result of ${name} has the same key bytes as its input`, async () => {
    const app = new StreamsApp({ id: 'app' })
    operator(app.stream(LINES)).map(String).to(OUTPUT)
    const driver = app.test({ partitions: 4 })
    await driver.send(
      LINES,
      [100, 101, 200].map((timestampMs) => ({ key: { order: 7, line: 1 }, value: 'a', timestampMs })),
    )
    await driver.restart()
    await driver.end()
    const keys = (await driver.read(OUTPUT)).map((record) => JSON.stringify(record.key))
    assert.deepEqual(new Set(keys), new Set(['{"order":7,"line":1}']))
  })
}

test('joins and queries find a row by a key that lists its properties in another order', async () => {
  const app = new StreamsApp({ id: 'app' })
  const rows = app.table('rows', LINES)
  const orders = new TypedTopic('orders', { value: formats.json<number>() })
  app
    .stream(orders)
    .join('join', rows, { on: (order) => ({ line: 1, order }), combine: pair })
    .to(OUTPUT)
  const driver = app.test({ partitions: 5 })
  await driver.send(LINES, ROWS)
  await driver.send(
    orders,
    ROWS.map(({ key }) => ({ value: key.order })),
  )
  assert.equal((await driver.read(OUTPUT)).length, ROWS.length)
  for (const { key } of REVERSED) assert.equal(await driver.query(rows).get(key), 'row')
})

for (const isAsync of [false, true]) {
  test(`a table rejects a key that its ${isAsync ? 'asynchronous ' : ''}format re-encodes to different bytes`, async () => {
    const json = formats.json<Key>()
    const later = {
      isAsync: true as const,
      encode: async (key: Key) => json.encode(key),
      decode: async (bytes: Buffer) => json.decode(bytes),
    }
    const app = new StreamsApp({ id: 'app' })
    app.table('rows', isAsync ? new TypedTopic('lines', { key: later, value: formats.text }) : (JSON_LINES as never))
    const driver = app.test()
    await driver.send(JSON_LINES, REVERSED)
    await assert.rejects(
      driver.send(JSON_LINES, ROWS),
      /offset 8 .* it is {"order":0,"line":1}, but .* as {"line":1,"order":0}.* as order, line, or call repartition/,
    )
  })
}

test('an unavailable registry does not make a key undecodable', async () => {
  const encode = () => Promise.reject(new SchemaRegistryError('No registry', 'refused'))
  const lines = new TypedTopic('lines', { key: { isAsync: true, encode, decode: async () => 1 }, value: formats.text })
  const app = new StreamsApp({ id: 'app' })
  app.table('rows', lines).undecodable().forEach(String)
  await assert.rejects(app.test().send(LINES, ROWS), SchemaRegistryError)
})

test('a decode-only key format is rejected unless the stream is rekeyed', async () => {
  const lines = topicOf('lines', { ...key, encode: () => assert.fail('read-only') })
  const [direct, rekeyed] = [new StreamsApp({ id: 'app' }), new StreamsApp({ id: 'app' })]
  direct.stream(lines).groupByKey().count('counts')
  await assert.rejects(direct.test().send(LINES, ROWS), /cannot encode it .*read-only.*keyBy/)
  rekeyed
    .stream(lines)
    .keyBy((_, { key }) => key)
    .groupByKey()
    .count('counts')
  await rekeyed.test({ partitions: 3 }).send(LINES, ROWS)
})

test('a join rejects topics whose key formats differ, until the stream is repartitioned', async () => {
  const others = topicOf('others', ordered('line', 'order'))
  const run = async (prepare: (lines: Lines) => Lines): Promise<number> => {
    const app = new StreamsApp({ id: 'app' })
    prepare(app.stream(others)).join('join', app.table('rows', LINES), { combine: pair }).to(OUTPUT)
    const driver = app.test({ partitions: 5 })
    await driver.send(LINES, ROWS)
    await driver.send(others, ROWS)
    return (await driver.read(OUTPUT)).length
  }
  await assert.rejects(
    run((lines) => lines),
    /"others-\d".* the key format of "lines" encodes it as/,
  )
  assert.equal(await run((lines) => lines.repartition('moved')), ROWS.length)
})

test('a merge of topics whose key formats differ is repartitioned', async () => {
  const others = topicOf('others', ordered('line', 'order'))
  const app = new StreamsApp({ id: 'app' })
  const counts = app.stream(LINES).merge(app.stream(others)).groupByKey().count('counts')
  const driver = app.test({ partitions: 5 })
  for (const topic of [LINES, others]) await driver.send(topic, ROWS)
  for (const { key } of ROWS) assert.equal(await driver.query(counts).get(key), 2)
})

test('results for equal keys are written with the same bytes', async () => {
  const app = new StreamsApp({ id: 'app' })
  app.stream(JSON_LINES).repartition('moved').groupByKey().count('counts').updates().map(String).to(JSON_OUTPUT)
  const driver = app.test({ partitions: 5 })
  await driver.send(JSON_LINES, [...ROWS, ...REVERSED])
  const counts = new Map((await driver.read(JSON_OUTPUT)).map(({ key, value }) => [JSON.stringify(key), value]))
  assert.deepEqual(counts, new Map(REVERSED.map(({ key }) => [JSON.stringify(key), '2'])))
})

test('stateless operators accept any key, and keep the order of its properties', async () => {
  const app = new StreamsApp({ id: 'app' })
  app.stream(JSON_LINES).map(String).to(JSON_OUTPUT)
  const driver = app.test()
  await driver.send(JSON_LINES, ROWS[0]!)
  assert.equal(JSON.stringify((await driver.read(JSON_OUTPUT))[0]!.key), '{"order":0,"line":1}')
})

test('topics that share a format whose bytes depend on the topic are not assumed to be co-partitioned', async () => {
  // A registry format behaves like this if the latest schemas of the two subjects have different ids.
  const prefixed = {
    isAsync: true as const,
    encode: (line: Key, { topic }: { topic: string }) => `${topic[0]}${key.encode(line)}`,
    decode: async (bytes: Buffer) => key.decode(bytes.subarray(1)),
  }
  const lines = new TypedTopic('lines', { key: prefixed, value: formats.text })
  const others = new TypedTopic('others', { key: prefixed, value: formats.text })
  const app = new StreamsApp({ id: 'app' })
  const [first, second] = [app.stream(lines), app.stream(others).repartition('second')]
  second.join('join', first.toTable('rows'), { combine: pair }).to(OUTPUT)
  const counts = first.repartition('first').merge(second).groupByKey().count('counts')
  const driver = app.test({ partitions: 5 })
  for (const topic of [lines, others]) await driver.send(topic, ROWS)
  assert.equal((await driver.read(OUTPUT)).length, ROWS.length)
  for (const { key } of ROWS) assert.equal(await driver.query(counts).get(key), 2)
})

test('a topic that is merged with a repartitioned stream stops at keys in the wrong partition', async () => {
  const app = new StreamsApp({ id: 'app' })
  const others = app.stream(topicOf('others', key)).repartition('moved')
  app.stream(LINES).merge(others).groupByKey().count('counts')
  const driver = app.test({ partitions: 5 })
  const rows = ROWS.map((row) => ({ ...row, partition: 0 }))
  await assert.rejects(driver.send(LINES, rows), /murmur2, which repartitions the other input.* Call repartition\(\)/)
})
