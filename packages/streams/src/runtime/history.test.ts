import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { average, collect, count, min, StreamsApp, sum, tumbling } from '../index.ts'
import { pair, textTopic } from '../testing/app-fixture.ts'
import { openClientOn, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

const RATES = textTopic('rates')

test('a quiet table does not delay a live stream, and a change on another instance is never missed', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    await createTopics(fixture.client, [{ name: RATES.name, partitions: 3 }])
    const app = new StreamsApp({ id: 'app' })
    const rates = app
      .stream(RATES)
      .keyBy((rate) => rate[0]!)
      .toTable('rates', { history: '1h' })
    const joined: { text: string; delayMs: number }[] = []
    app
      .stream(WORDS)
      .leftJoin('rated', rates, { combine: pair, loadTableFirst: true })
      .forEach((text, { timestampMs }) => void joined.push({ text, delayMs: time.wallMs() - timestampMs }))
    await using other = await openClientOn(fixture.broker, 'other')
    await using first = await app.start(fixture.options())
    await using second = await app.start({ ...fixture.options('second'), kafka: { client: async () => other } })
    await fixture.until(() =>
      [first, second].every((one) => one.metrics().tasks.some(({ status }) => status === 'running')),
    )
    await using producer = new Producer(fixture.client)
    for (const partition of [0, 1]) {
      await producer.sendBatch(
        RATES.name,
        ['a', 'd'].map((key) => ({ partition, value: key + partition })),
      )
      for (const isQuiet of [false, true]) {
        await fixture.send(['a', 'd'])
        await time.sleep(5000)
        assert.deepEqual(joined.map(({ text }) => text).sort(), [`a+a${partition}`, `d+d${partition}`])
        for (const { delayMs } of joined.splice(0)) assert.ok(delayMs < (isQuiet ? 20 : 500), `${delayMs} ms`)
      }
    }
  }))

test('a slow source of a history delays only the records that are not live, and a long wait is reported', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    await createTopics(fixture.client, [{ name: RATES.name, partitions: 1 }])
    const app = new StreamsApp({ id: 'app' })
    const rates = app
      .stream(RATES, { time: () => 0 })
      .forEach(async () => void (await time.sleep(35_000)))
      .keyBy(() => 'a')
      .toTable('rates', { history: '1h' })
    const joined: string[] = []
    app
      .stream(WORDS)
      .leftJoin('rated', rates, { combine: pair })
      .forEach((text) => void joined.push(text))
    await using _running = await app.start({ ...fixture.options(), commitIntervalMs: 1000 })
    await fixture.send(['a'])
    await fixture.until(() => joined.length === 1)
    await using producer = new Producer(fixture.client)
    await producer.send(RATES.name, { value: 'rate' })
    await producer.send(WORDS.name, { key: 'a', value: 'live' })
    await producer.send(WORDS.name, { key: 'a', value: 'old', timestampMs: 1 })
    await fixture.until(() => joined.length === 3)
    assert.deepEqual(joined, ['a+null', 'live+null', 'old+rate'])
    assert.deepEqual(
      fixture.warnings.map(({ code }) => code),
      ['OTTLA_WAITING_FOR_TABLE', 'OTTLA_MISSED_ROW'],
    )
  }))

/**
 * The source of a history takes three seconds for each rate. A rate, an old word and a live word are written together.
 */
const SLOW_SOURCE = {
  'waits for an unprocessed rate, which is its row': {
    rateCount: 1,
    options: {},
    joined: 'old+second live+second',
    waits: true,
  },
  'does not wait if the source has processed its rates': {
    rateCount: 0,
    options: {},
    joined: 'old+first live+first',
    waits: false,
  },
  'does not wait with loadTableFirst: false, and gets an outdated row': {
    rateCount: 1,
    options: { loadTableFirst: false },
    joined: 'old+first live+first',
    waits: false,
  },
}

for (const [rule, { rateCount, options, ...expected }] of Object.entries(SLOW_SOURCE))
  test(`an old record before a live one ${rule}`, () =>
    RuntimeFixture.run(async (fixture) => {
      const { time } = fixture.broker
      await createTopics(fixture.client, [{ name: RATES.name, partitions: 1 }])
      const app = new StreamsApp({ id: 'app' })
      const rates = app
        .stream(RATES)
        .forEach(async () => void (await time.sleep(3000)))
        .keyBy(() => 'a')
        .toTable('rates', { history: '1d' })
      const joined: string[] = []
      app
        .stream(WORDS)
        .leftJoin('rated', rates, { ...options, combine: pair })
        .forEach((text) => void joined.push(text))
      await using running = await app.start(fixture.options())
      await using producer = new Producer(fixture.client)
      await producer.send(RATES.name, { value: 'first', timestampMs: 1 })
      await time.sleep(5000)
      if (rateCount > 0) await producer.send(RATES.name, { value: 'second', timestampMs: 2 })
      await producer.send(WORDS.name, { key: 'a', value: 'old', timestampMs: 3 })
      await producer.send(WORDS.name, { key: 'a', value: 'live' })
      await time.sleep(50)
      const waits = joined.length < 2
      await time.sleep(4000)
      assert.deepEqual({ joined: joined.join(' '), waits }, expected)
      assert.equal(running.metrics().dropped.length, waits ? 0 : rateCount)
    }))

for (const [rule, options] of Object.entries({
  'has a time function': { time: () => 1 },
  'was loaded after the event': {},
}))
  test(`a record gets a row that is deleted later, or is counted, if the table ${rule}`, (t) =>
    RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [{ name: RATES.name, partitions: 2 }])
      await using producer = new Producer(fixture.client)
      await producer.send(WORDS.name, { key: 'a', value: 'word' })
      for (const value of ['rate', null]) await producer.send(RATES.name, { key: 'a', value })
      const app = new StreamsApp({ id: 'app' })
      const joined: string[] = []
      app
        .stream(WORDS, { time: () => 2 })
        .leftJoin('rated', app.table('rates', RATES, options), { combine: pair })
        .forEach((text) => void joined.push(text))
      const { dropped } = await app.run({ ...fixture.options(), until: 'end' })
      assert.equal(joined.length, 1)
      if ('time' in options) t.todo('A join can miss a row of its table without counting it')
      assert.equal(dropped.length, joined[0] === 'word+rate' ? 0 : 1)
    }))

for (const restarts of [false, true])
  test(`a row that arrives after its record is counted ${restarts ? 'after' : 'without'} a restart`, (t) =>
    RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [{ name: RATES.name, partitions: 2 }])
      const app = new StreamsApp({ id: 'app' })
      const joined: string[] = []
      app
        .stream(WORDS)
        .leftJoin('rated', app.table('rates', RATES, { history: '1h' }), { combine: pair })
        .forEach((text) => void joined.push(text))
      await using first = await app.start(fixture.options())
      const timestampMs = Math.floor(fixture.broker.time.wallMs()) - 1
      await fixture.send(['a'])
      await fixture.until(() => joined.length === 1)
      if (restarts) await first[Symbol.asyncDispose]()
      await using second = restarts ? await app.start(fixture.options()) : null
      await using producer = new Producer(fixture.client)
      await producer.send(RATES.name, { key: 'a', value: 'rate', timestampMs })
      await fixture.broker.time.sleep(5000)
      await fixture.send(['a'])
      await fixture.until(() => joined.length === 2)
      assert.deepEqual(joined, ['a+null', 'a+rate'])
      if (restarts) t.todo('A join can miss a row of its table without counting it')
      assert.deepEqual((second ?? first).metrics().dropped, [{ type: 'late-row', source: 'rated', count: 1 }])
    }))

test('a batch job ends with the totals of what it has dropped, and its remedies keep all records', () =>
  RuntimeFixture.run(async (fixture) => {
    await createTopics(fixture.client, [{ name: RATES.name, partitions: 2 }])
    await using producer = new Producer(fixture.client)
    await producer.send(RATES.name, { key: 'a', value: 'rate' })
    await producer.sendBatch(
      WORDS.name,
      ['10', '7', '1', '8'].map((value) => ({ key: 'a', value })),
    )
    const run = async (id: string, { grace, ...join }: { grace: 0 | '9h'; loadTableFirst?: true }) => {
      const app = new StreamsApp({ id })
      const words = app.stream(WORDS, { time: (hour) => Number(hour) * 3_600_000 })
      words.groupByKey().window(tumbling('1h', { grace })).count('hours')
      words.join('rated', app.table('rates', RATES), { ...join, combine: pair })
      await app.run({ ...fixture.options(id), until: 'end' })
      return fixture.warnings.splice(0)
    }
    const warnings = await run('first', { grace: 0 })
    assert.deepEqual(
      warnings.map(({ code }) => code),
      ['OTTLA_MISSED_ROW', 'OTTLA_DROPPED_RECORDS'],
    )
    assert.match(warnings[1]!.message, /3 records were late at "hours", up to 9h behind.* raise grace/)
    assert.match(warnings[1]!.message, /4 records found no row at "rated".* loadTableFirst: true/)
    assert.deepEqual(await run('second', { grace: '9h', loadTableFirst: true }), [])
  }))

test('a batch job keeps a calm partition from running ahead of a busy one', () =>
  RuntimeFixture.run(async (fixture) => {
    await using producer = new Producer(fixture.client)
    const records = Array.from({ length: 8000 }, (_, n) => ({ partition: Number(n % 4 === 0), value: `${n}` }))
    await producer.sendBatch(WORDS.name, records)
    const app = new StreamsApp({ id: 'app' })
    const order: string[] = []
    const words = app.stream(WORDS, { time: Number }).forEach((n) => void order.push(n))
    words
      .groupBy(() => 'all')
      .window(tumbling('1h', { grace: 0 }))
      .count('hours')
    await app.run({ ...fixture.options(), until: 'end' })
    assert.equal(order.length, records.length)
    assert.ok(order.indexOf('5001') < order.indexOf('7996'))
  }))

const VALID_RECORDS: Record<string, [define: (app: StreamsApp) => unknown, remedy: RegExp]> = {
  'a missing number': [
    (app) =>
      app
        .stream(WORDS)
        .groupByKey()
        .aggregate(
          'it',
          average(() => null as never),
        ),
    /skipNulls: true/,
  ],
  'a time before 1970': [
    (app) => app.stream(WORDS, { time: () => new Date('1958-03-01') }),
    /1958-03-01.* before 1970.* Add a constant/,
  ],
  'large state': [
    (app) =>
      app
        .stream(WORDS)
        .groupByKey()
        .aggregate(
          'it',
          collect(() => 'x'.repeat(600_000)),
        ),
    /raise recordBytesMax/,
  ],
}

for (const [name, [define, remedy]] of Object.entries(VALID_RECORDS))
  test(`the error for ${name} has a remedy that keeps the record`, () =>
    RuntimeFixture.run(async (fixture) => {
      const app = new StreamsApp({ id: 'app' })
      define(app)
      await fixture.send(['a', 'a'])
      const message = await app.run({ ...fixture.options(), until: 'end' }).then(String, String)
      assert.match(message, remedy)
      assert.doesNotMatch(message, /failed\(\)/)
    }))

test('skipNulls leaves a missing number out of one aggregator, also when a row is replaced', async () => {
  const app = new StreamsApp({ id: 'app' })
  const numberOf = (text: string) => (text === 'NA' ? null : Number(text))
  const skip = { skipNulls: true } as const
  const words = app.stream(WORDS)
  const lowest = words.groupByKey().aggregate('lowest', min(numberOf, skip))
  const totals = words
    .toTable('rows')
    .groupBy(() => 'all')
    .aggregate('totals', { n: count(), total: sum(numberOf, skip), mean: average(numberOf, skip) })
  const driver = app.test()
  await driver.send(
    WORDS,
    ['a', 'b'].map((key) => ({ key, value: 'NA' })),
  )
  assert.deepEqual(await driver.query(totals).get('all'), { n: 2, total: 0, mean: null })
  await driver.send(
    WORDS,
    ['4', 'NA', '6'].map((value) => ({ key: 'a', value })),
  )
  assert.deepEqual(await driver.query(totals).get('all'), { n: 2, total: 6, mean: 6 })
  assert.equal(await driver.query(lowest).get('a'), 4)
})
