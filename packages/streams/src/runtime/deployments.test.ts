/** What continues across processes: the wait for a quiet partition, and the definition of state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { type InputOptions, StreamsApp, type StreamsAppOptions, type StreamsRunOptions, tumbling } from '../index.ts'
import { pair, textTopic } from '../testing/app-fixture.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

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
    .groupBy(() => 'count')
    .window(tumbling('1s', { grace: 0 }))
    .count('counts')
  counts
    .final()
    .map(({ start, value }) => `${value} in the window from ${start} ms`)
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
    assert.deepEqual(outputs, [[], [], ['count=1 in the window from 0 ms']])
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
    assert.deepEqual(await fixture.output(), ['count=2 in the window from 0 ms'])
  }))

test('a wait continues on the instance that takes over the task', () =>
  RuntimeFixture.run(async (fixture) => {
    await send(fixture, 1, 100)
    await send(fixture, 0, 1100)
    const start = (name: string) =>
      windowed({ partitionWait: '100s' }).start({ ...fixture.options(name), commitIntervalMs: 2000 })
    for (const [name, expected] of [
      ['first', []],
      ['second', ['count=1 in the window from 0 ms']],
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
      assert.deepEqual(await fixture.untilOutput(1), ['count=1 in the window from 0 ms'])
      await old.close()
      await job(fixture, windowed(version), { confirmChange: /confirmChange: '(.*)'/.exec(error.message)![1]! })
      await job(fixture, windowed(version), { until: 'end' })
      assert.deepEqual(await fixture.output(), [
        'count=1 in the window from 0 ms',
        'count=1 in the window from 1000 ms',
      ])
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
