/**
 * Each step that can reject a value passes the record to `failed()`, and continues as if the record had not existed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { SchemaRegistryError } from '@ottla/client/errors'
import {
  count,
  type Failed,
  hopping,
  type SourceStream,
  type Stream,
  StreamsApp,
  session,
  sliding,
  sum,
  tumbling,
  type Windows,
} from '../index.ts'
import { LEFT, OUT, pair, RIGHT, textTopic } from '../testing/app-fixture.ts'

type Words = SourceStream<string | null, string>
interface Step {
  readonly results?: Stream<unknown, unknown>
  failed(): Stream<unknown, Failed<unknown>>
}

const REJECTS = textTopic('rejects')

function checked(word: string | null): string {
  if (word === 'bad') throw new Error('A bad word')
  return word ?? ''
}

const unstorable = (words: Words) => words.map((word) => (word === 'bad' ? new URL('a:b') : word))
/** The first field changes its part of the accumulator before the second throws. */
const FIELDS = { count: count(), length: sum((word: string) => checked(word).length) }
const STRICT = { encode: checked, decode: String }
const step = (stream: Stream<unknown, unknown>): Step => ({ results: stream, failed: () => stream.failed() })
const ofTable = (table: Omit<Step, 'results'> & { updates(): Stream<unknown, unknown> }): Step => ({
  results: table.updates(),
  failed: () => table.failed(),
})
const windowed = (windows: Windows) => (words: Words) =>
  step(words.groupByKey().window(windows).aggregate('n', FIELDS).final())

const STEPS: Record<string, (words: Words, app: StreamsApp) => Step> = {
  'a sink': (words) => words.to(new TypedTopic(OUT.name, { value: STRICT })),
  'an asynchronous sink': (words) => {
    const value = { isAsync: true as const, encode: async (word: string) => checked(word), decode: async () => '' }
    return words.to(new TypedTopic(OUT.name, { value }))
  },
  keyBy: (words) => step(words.keyBy(checked)),
  groupBy(words) {
    const grouped = words.groupBy(checked)
    return { results: grouped.count('n').updates(), failed: () => grouped.failed() }
  },
  setHeaders: (words) => step(words.setHeaders((word) => ({ word: checked(word) }))),
  branch: (words) => step(words.branch({ all: (word) => checked(word) !== '' }).all),
  'the identity of distinct': (words) => step(words.distinct('n', { by: checked })),
  'a repartition': (words) => step(unstorable(words).repartition('n')),
  'the key of a repartition': (words) =>
    step(
      unstorable(words)
        .keyBy((word) => word)
        .repartition('n'),
    ),
  'the repartition of an aggregation': (words) =>
    ofTable(
      unstorable(words)
        .groupBy(() => 'all')
        .count('n'),
    ),
  'the repartition of process': (words) =>
    step(
      unstorable(words)
        .keyBy(() => 'all')
        .process('n', { onRecord: (word, { emit }) => emit(word) }),
    ),
  'a table': (words) => ofTable(unstorable(words).toTable('n', { ttl: 2 })),
  'a versioned table': (words) => ofTable(unstorable(words).toTable('n', { history: 100 })),
  'an aggregation': (words) => ofTable(words.groupByKey().aggregate('n', FIELDS)),
  'hopping windows': windowed(hopping(4, { advance: 2, grace: 0 })),
  'sliding windows': windowed(sliding(4, { grace: 0 })),
  sessions: windowed(session(1, { grace: 0 })),
  'the list of process': (words) =>
    step(
      unstorable(words).process('n', {
        retries: 3,
        onRecord(word, { list, emit }) {
          list('words').push(word)
          emit(`${list('words').length}`)
        },
      }),
    ),
  'an unordered handler': (words) => step(unstorable(words).map(async (word) => word, { unordered: 'n' })),
  'the key of a join': (words, app) =>
    step(words.leftJoin('n', app.table('rows', RIGHT), { on: checked, combine: pair })),
  'a join with a global table': (words, app) =>
    step(words.leftJoin('n', app.globalTable('rows', RIGHT), { combine: checked })),
  'the store of a stream-stream join': (words, app) =>
    step(unstorable(words).leftJoin('n', app.stream(RIGHT), { within: 1, grace: 0, combine: pair })),
  'an unmatched record of a join': (words, app) =>
    step(words.leftJoin('n', app.stream(RIGHT), { within: 1, grace: 0, combine: checked })),
}

async function run(
  define: (words: Words, app: StreamsApp) => Step,
  { words, diverts }: { words: string[]; diverts: boolean },
) {
  const app = new StreamsApp({ id: 'app' })
  const defined = define(app.stream(LEFT), app)
  const text = (stream: Stream<unknown, unknown>) => stream.map((value) => JSON.stringify(value)).keyBy(() => null)
  if (defined.results !== undefined) text(defined.results).to(OUT)
  if (diverts) text(defined.failed().map(({ attempts }) => attempts)).to(REJECTS)
  const driver = app.test({ partitions: 2 })
  for (const [at, value] of words.entries())
    if (value !== '') await driver.send(LEFT, { key: 'a', value, timestampMs: 10 + at })
  await driver.end()
  const read = async (topic: typeof OUT) => (await driver.read(topic)).map(({ value }) => value)
  return { results: await read(OUT), failures: diverts ? await read(REJECTS) : [], events: driver.events }
}

for (const [name, define] of Object.entries(STEPS)) {
  test(`a record that ${name} rejects goes to failed() and has no effect, or else the error names failed()`, async () => {
    const { results } = await run(define, { words: ['one', '', 'three'], diverts: false })
    assert.notDeepEqual(results, [])
    const diverted = await run(define, { words: ['one', 'bad', 'three'], diverts: true })
    assert.deepEqual([diverted.results, diverted.failures], [results, ['1']])
    assert.deepEqual(
      diverted.events.map(({ type }) => type),
      ['failed'],
    )
    await assert.rejects(run(define, { words: ['one', 'bad'], diverts: false }), /consume failed\(\)/)
  })
}

test('a record whose event time cannot be read goes to failed() of its input, with its bytes', async () => {
  const app = new StreamsApp({ id: 'app' })
  const words = app.stream(LEFT, { time: (word) => checked(word).length })
  words.to(OUT)
  words
    .failed()
    .map(({ value, topic, offset }) => `${value} ${topic} ${offset}`)
    .to(REJECTS)
  const driver = app.test()
  await driver.send(LEFT, [{ value: 'bad' }, { value: 'good' }])
  const values = [...(await driver.read(REJECTS)), ...(await driver.read(OUT))].map(({ value }) => value)
  assert.deepEqual(values, ['bad l 0', 'good'])
})

test('a window whose result cannot be computed goes to failed(), and later windows close', async () => {
  const last = { start: () => '', add: (_: string, word: string) => word, result: checked }
  const define = (words: Words) =>
    step(
      words
        .groupByKey()
        .window(tumbling(1, { grace: 0 }))
        .aggregate('n', last)
        .final(),
    )
  const { results, failures } = await run(define, { words: ['bad', 'good'], diverts: true })
  assert.deepEqual([results, failures], [['{"start":11,"end":12,"value":"good"}'], ['1']])
})

test('failed() receives no error of a later step, no error of the registry, and nothing unless it is consumed', async () => {
  const later = (words: Words): Step => {
    const keyed = words.keyBy(String)
    return { results: keyed.setHeaders((word) => ({ word: checked(word) })), failed: () => keyed.failed() }
  }
  await assert.rejects(run(later, { words: ['bad'], diverts: true }), /A bad word/)
  const encode = () => Promise.reject(new SchemaRegistryError('The registry is unavailable', 'away'))
  const away = (words: Words) =>
    words.to(new TypedTopic(OUT.name, { value: { ...formats.text, isAsync: true, encode } }))
  await assert.rejects(run(away, { words: ['good'], diverts: true }), /The registry is unavailable$/)
  for (const name of ['keyBy', 'a repartition']) {
    const unconsumed = (words: Words, app: StreamsApp): Step => {
      const defined = STEPS[name]!(words, app)
      defined.failed()
      return defined
    }
    await assert.rejects(run(unconsumed, { words: ['bad'], diverts: false }), /consume failed/)
  }
})

test('a table that is derived from another table explains why it has no failed()', () => {
  const table = new StreamsApp({ id: 'app' }).table('rows', LEFT)
  for (const derived of [
    table.map(String),
    table.groupBy(String).count('n'),
    table.join('j', table, { combine: pair }),
  ])
    assert.throws(() => derived.failed(), /reject the value before the first table/)
})
