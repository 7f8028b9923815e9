/** What continues across processes: waits, warnings, the definition of state, and the way past a record that the broker would reject. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import {
  type Failed,
  type InputOptions,
  type Stream,
  StreamsApp,
  type StreamsAppOptions,
  type StreamsRunOptions,
  tumbling,
} from '../index.ts'
import { pair, textTopic } from '../testing/app-fixture.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'
import { StreamsError } from './errors.ts'
import type { StateFile } from './state/state-file.ts'

const OTHER = textTopic('other')

interface Version extends Partial<StreamsAppOptions> {
  readonly input?: InputOptions<string, string>
  readonly merges?: boolean
}

function windowed({ input = { time: Number }, merges = false, ...options }: Version = {}): StreamsApp {
  const app = new StreamsApp({ id: 'app', ...options })
  const words = app.stream(WORDS, input)
  const all = merges ? words.merge(app.stream(OTHER, input)) : words
  const counts = all
    .groupBy(() => 'all')
    .window(tumbling('1s', { grace: 0 }))
    .count('counts')
  counts
    .final()
    .map(({ start, value }) => `${start}:${value}`)
    .to(COUNTS)
  return app
}

async function send({ client }: RuntimeFixture, partition: number, ...times: number[]): Promise<void> {
  await using producer = new Producer(client)
  await producer.sendBatch(
    WORDS.name,
    times.map((timeMs) => ({ partition, value: String(timeMs) })),
  )
}

function job(fixture: RuntimeFixture, app: StreamsApp, options: Partial<StreamsRunOptions> = {}) {
  return app.run({ ...fixture.options(), until: 'caught-up', ...options })
}

const messages = ({ warnings }: RuntimeFixture, code: string): string[] =>
  warnings.filter((warning) => warning.code === code).map(({ message }) => message)

test('periodic runs wait for a quiet partition for the whole wait, and no longer, although each has another directory', () =>
  RuntimeFixture.run(async (fixture) => {
    await send(fixture, 1, 100)
    const outputs: string[][] = []
    for (const [index, timeMs] of [1100, 2100, 3100].entries()) {
      await send(fixture, 0, timeMs)
      await job(fixture, windowed({ partitionWait: '1m' }), fixture.options(`directory ${index}`))
      outputs.push(await fixture.output())
      await fixture.broker.time.sleep(40_000)
    }
    assert.deepEqual(outputs, [[], [], ['all=0:1']])
  }))

test('a periodic run does not pass a partition whose records are behind an open transaction', () =>
  RuntimeFixture.run(async (fixture) => {
    await using producer = new Producer(fixture.client, { transactionalId: 'slow' })
    await send(fixture, 0, 100, 1100)
    await producer.transaction(async (transaction) => {
      await transaction.send(WORDS.name, { partition: 1, value: '200' })
      await job(fixture, windowed())
    })
    await send(fixture, 1, 1200)
    await fixture.broker.time.sleep(100)
    await job(fixture, windowed())
    assert.deepEqual(await fixture.output(), ['all=0:2'])
  }))

test('a wait continues on the instance that takes over the task', () =>
  RuntimeFixture.run(async (fixture) => {
    await send(fixture, 1, 100)
    await send(fixture, 0, 1100)
    const start = (name: string) =>
      windowed({ partitionWait: '100s' }).start({ ...fixture.options(name), commitIntervalMs: 2000 })
    for (const [name, expected] of [
      ['first', []],
      ['second', ['all=0:1']],
    ] as const) {
      await using _running = await start(name)
      await fixture.broker.time.sleep(60_000)
      assert.deepEqual(await fixture.output(), expected)
    }
  }))

test('a window that stays open for lack of records is reported once, with the option that closes it', () =>
  RuntimeFixture.run(
    async (fixture) => {
      const { time } = fixture.broker
      const app = new StreamsApp({ id: 'app' })
      const grouped = app.stream(COUNTS).groupByKey()
      for (const size of ['1s', '3650d'] as const)
        grouped
          .window(tumbling(size, { grace: 0 }))
          .count(size)
          .final()
          .forEach(() => {})
      grouped
        .window(tumbling('1s', { grace: 0 }))
        .count('updated')
        .updates()
        .forEach(() => {})
      await using producer = new Producer(fixture.client)
      await producer.send(COUNTS.name, { key: 'a', value: 'a' })
      await using running = await app.start({ ...fixture.options(), commitIntervalMs: 5000 })
      await time.sleep(110_000)
      assert.deepEqual(messages(fixture, 'OTTLA_NO_LATER_RECORDS'), [])
      await time.sleep(260_000)
      await running.close()
      assert.match(
        messages(fixture, 'OTTLA_NO_LATER_RECORDS').join('\n'),
        /^[^\n]*"1s".*set advanceByClockAndDropLateAfter.*$/,
      )
      await job(fixture, app)
      assert.equal(messages(fixture, 'OTTLA_NO_LATER_RECORDS').length, 2)
    },
    { withinMs: 500_000 },
  ))

for (const [change, version, message] of [
  ['another source of event time', { input: {} }, /"counts" now takes the event time of "words" from the timestamps/],
  ['a new input', { merges: true }, /"counts" has the new input "other"/],
] as const) {
  test(`${change} of a window stops the start until it is confirmed, and the old version continues meanwhile`, () =>
    RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [{ name: OTHER.name, partitions: 2 }])
      await send(fixture, 0, 100)
      await using old = await windowed({ partitionWait: '1s' }).start(fixture.options('old'))
      await fixture.until(() => old.metrics().commits > 0)
      const error: Error = await windowed(version)
        .start(fixture.options())
        .then(
          () => assert.fail('It has started'),
          (one) => one,
        )
      assert.match(error.message, message)
      await send(fixture, 0, 1100)
      assert.deepEqual(await fixture.untilOutput(1), ['all=0:1'])
      await old.close()
      await job(fixture, windowed(version), { confirmChange: /confirmChange: '(.*)'/.exec(error.message)![1]! })
      await job(fixture, windowed(version), { until: 'end' })
      assert.deepEqual(await fixture.output(), ['all=0:1', 'all=1000:1'])
    }))
}

test('a join whose inputs have changed sides is rejected', () =>
  RuntimeFixture.run(async (fixture) => {
    await createTopics(fixture.client, [{ name: OTHER.name, partitions: 2 }])
    const joining = (left: typeof WORDS, right: typeof WORDS): StreamsApp => {
      const app = new StreamsApp({ id: 'app' })
      app.stream(left).join('pairs', app.stream(right), { within: '1m', grace: 0, combine: pair }).to(COUNTS)
      return app
    }
    await job(fixture, joining(WORDS, OTHER))
    await assert.rejects(job(fixture, joining(OTHER, WORDS)), { code: 'incompatible-state', message: /changed sides/ })
    await job(fixture, joining(WORDS, OTHER))
  }))

const LIMIT = { 'max.message.bytes': '2000' }
const large = (word: string): string => (word === 'bad' ? 'x'.repeat(3000) : word)

for (const [what, configs, options, reason] of [
  ['max.message.bytes of a sink', LIMIT, {}, /max.message.bytes is 2000/],
  ['recordBytesMax', {}, { producer: { recordBytesMax: 2000 } }, /recordBytesMax is 2000/],
  ['a compacted sink', { 'cleanup.policy': 'compact' }, {}, /it has no key/],
  ['the timestamp range of a sink', { 'message.timestamp.before.max.ms': '60000' }, {}, /before.max.ms/],
] as const) {
  test(`a record that violates ${what} goes to failed(), and no handler runs twice`, () =>
    RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [{ name: OTHER.name, configs }])
      const [handled, reasons]: [string[], string[]] = [[], []]
      const appOf = (diverts: boolean): StreamsApp => {
        const app = new StreamsApp({ id: 'app' })
        const words = app.stream(WORDS, {
          time: (word, { timestampMs }) => timestampMs - (word === 'bad' ? 100_000 : 0),
        })
        const sink = words
          .forEach((word) => void handled.push(word))
          .keyBy((word) => (word === 'bad' ? null : word))
          .map(large)
          .to(OTHER)
        if (diverts) sink.failed().forEach((failed) => void reasons.push(failed.reason))
        return app
      }
      await fixture.send(['a', 'bad', 'b'])
      await assert.rejects(job(fixture, appOf(false), options), /consume failed\(\)/)
      handled.length = 0
      for (let run = 0; run < 2; run++) await job(fixture, appOf(true), options)
      assert.deepEqual([handled.sort(), reasons.length], [['a', 'b', 'bad'], 1])
      assert.match(reasons[0]!, reason)
    }))
}

for (const [compression, expected] of [
  ['none', ['bad=app-moved-repartition', 'bad=app-rows-changelog', 'bad=app-states-changelog']],
  ['gzip', []],
] as const) {
  test(`with the compression ${compression}, ${expected.length} internal topics reject a large value, which goes to failed()`, () =>
    RuntimeFixture.run(async (fixture) => {
      const app = new StreamsApp({ id: 'app' })
      const words = app.stream(WORDS).map(large)
      const states = words.process('states', { onRecord: (word, { state }) => state.set(word) })
      for (const step of [words.toTable('rows'), words.repartition('moved'), states])
        step
          .failed()
          .map(({ reason }) => reason.split('"')[1]!)
          .to(COUNTS)
      await fixture.send(['a', 'bad', 'b'])
      await job(fixture, app, { topicConfigs: LIMIT, producer: { compression } })
      assert.deepEqual(await fixture.output(), expected)
    }))
}

type Stateful = (words: Stream<string | null, string>) => { failed(): Stream<string | null, Failed<unknown>> }
const STATEFUL: Record<string, Stateful> = {
  'an aggregation': (words) => words.groupByKey().count('n'),
  distinct: (words) => words.distinct('n'),
  'the list of process': (words) => words.process('n', { onRecord: (word, { list }) => void list('all').push(word) }),
}

for (const [name, define] of Object.entries(STATEFUL)) {
  test(`state that ${name} cannot read stops the instance, and no record goes to failed()`, () =>
    RuntimeFixture.run(async (fixture) => {
      let isDamaged = false
      const app = new StreamsApp({ id: 'app' })
      const words = app.stream(WORDS).map((word, { timestampMs }) => {
        isDamaged = word === 'a' && timestampMs > firstRunMs
        return word
      })
      define(words)
        .failed()
        .map(({ reason }) => reason)
        .to(COUNTS)
      await fixture.send(['a'])
      const firstRunMs = fixture.broker.time.wallMs()
      await job(fixture, app)
      await fixture.send(['a'])
      const options = fixture.options()
      const damaged = (file: StateFile): StateFile => ({
        ...file,
        prepare(sql) {
          const statement = file.prepare(sql)
          const get = (...keys: string[]) => {
            // `process` reads the key's own entry before it calls the handler.
            if (isDamaged && !(name.endsWith('process') && `${keys[0]}`.startsWith('v')))
              throw new StreamsError('state-directory', 'A page is damaged')
            return statement.get(...keys)
          }
          return { ...statement, get: get as typeof statement.get }
        },
      })
      const openStateFile = () => damaged(options.openStateFile!())
      await assert.rejects(job(fixture, app, { openStateFile }), /A page is damaged$/)
      await job(fixture, app, fixture.options('another directory'))
      assert.deepEqual(await fixture.output(), [])
    }))
}

test('each option that has no effect is reported once, and the application runs', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const extra = [{ ttl: '1d' }] as unknown as []
    const words = app.stream(WORDS, { tombstones: 'yes' as never }).map(String, { backoff: '1s' })
    words
      .groupByKey()
      .window(tumbling('1s', { grace: 0 }))
      .count('counts', ...extra)
    for (const topic of [COUNTS, OTHER]) words.to(topic, ...extra)
    await fixture.send(['a'])
    const producer = { compression: 'gzip', colour: 'red', transactionalId: 'mine' } as const
    await job(fixture, app, { producer, topicConfigs: { 'retention.ms': '5', 'min.insync.replicas': '1' } })
    const expected = [
      '"tombstones"',
      '"backoff"',
      'count() of windows',
      'to()',
      '"colour"',
      '"transactionalId"',
      '"retention.ms"',
    ]
    const found = messages(fixture, 'OTTLA_IGNORED_OPTION').map((message) =>
      expected.find((name) => message.includes(name)),
    )
    assert.deepEqual([found, await fixture.output()], [expected, ['a=a']])
  }))
