/**
 * Compares the results of `ottla/streams` with a batch computation by DuckDB. To search further, set STREAMS_SEEDS to a
 * range such as 2-50.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DuckDBInstance } from '@duckdb/node-api'
import { type Random, seededRandom } from '@ottla/base'
import { formats, TypedTopic } from '@ottla/client'
import { createPartitions, createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import {
  calendar,
  collect,
  distinct,
  first,
  hopping,
  last,
  type Stream,
  StreamsApp,
  type StreamsAppOptions,
  session,
  sum,
  topN,
  tumbling,
  type Windowed,
} from '@ottla/streams'
import { openClientOn, RuntimeFixture } from '@ottla/streams/testing/runtime-fixture.ts'

interface Event {
  readonly id: number
  readonly name: string
  readonly amount: number
  readonly ms: number
}

const EVENTS = new TypedTopic('events', { value: formats.json<Event>() })
const TOTALS = new TypedTopic('totals', { value: formats.json<number>() })
const RESULTS = new TypedTopic('results', { value: formats.text })
const [FROM_SEED = 0, TO_SEED = 1] = process.env.STREAMS_SEEDS?.split('-').map(Number) ?? []

/** Runs queries on the table `events`, and returns the rows of each as sorted text. */
async function inBatch(events: readonly Event[], queries: readonly string[]): Promise<string[][]> {
  const instance = await DuckDBInstance.create(':memory:', { threads: '1', autoinstall_known_extensions: 'false' })
  const connection = await instance.connect()
  const rows = events.map(({ id, name, amount, ms }) => `(${id}, '${name}', ${amount}, ${ms})`)
  await connection.run(
    `CREATE TABLE events (id INT, name TEXT, amount INT, ms BIGINT); INSERT INTO events VALUES ${rows}`,
  )
  const results: string[][] = []
  for (const query of queries) results.push((await connection.runAndReadAll(query)).getRowsJS().map(String).sort())
  instance.closeSync()
  return results
}

async function resultsOf({ client }: RuntimeFixture): Promise<string[]> {
  const assignments = [{ topic: RESULTS.name, partition: 0, from: 'beginning', until: 'end' } as const]
  await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  return await Array.fromAsync(reader.records(), ({ value }) => String(value))
}

/** The second application reads the final results of the first. Both have the default options. */
function chained(): StreamsApp[] {
  const [upstream, downstream] = [new StreamsApp({ id: 'upstream' }), new StreamsApp({ id: 'downstream' })]
  const totals = upstream
    .stream(EVENTS, { time: ({ ms }) => ms })
    .groupBy(({ name }) => name)
    .window(tumbling('2s', { grace: 0 }))
    .aggregate(
      'totals',
      sum(({ amount }: Event) => amount),
    )
  totals
    .final()
    .map(({ value }) => value)
    .to(TOTALS)
  const all = downstream
    .stream(TOTALS)
    .groupBy(() => 'all')
    .window(tumbling('10s', { grace: 0 }))
    .aggregate('all', { totals: collect((total: number) => total) })
  all
    .final()
    .map(({ start, value }) => `${start},${value.totals.sort((a, b) => a - b)}`)
    .to(RESULTS)
  return [upstream, downstream]
}

/** Produces events in order, with uploads after long pauses, restarts of the applications, and added partitions. */
async function disturb(fixture: RuntimeFixture, random: Random): Promise<{ events: Event[]; endMs: number }> {
  const { time } = fixture.broker
  const apps = chained()
  const start = (index: number) => apps[index]!.start(fixture.options(`${index} ${random.below(2)}`))
  const running = [await start(0), await start(1)]
  const events: Event[] = []
  let [partitionCount, ms] = [2, time.wallMs()]
  const upload = async (): Promise<void> => {
    const partitions = Array.from({ length: partitionCount }, (): Event[] => [])
    for (; ms < time.wallMs(); ms += 1 + random.below(400)) {
      events.push({ id: events.length, name: `user ${random.below(6)}`, amount: 1 + random.below(99), ms })
      partitions[random.below(partitionCount)]!.push(events.at(-1)!)
    }
    await using client = await openClientOn(fixture.broker, `producer ${time.wallMs()}`)
    await using producer = new Producer(client)
    for (const [partition, own] of partitions.entries()) {
      for (const value of own) await EVENTS.send(producer, { partition, value })
      await time.sleep(1 + random.below(1500))
    }
  }
  const faults = ['pause', 'upstream', 'downstream', 'partition', 'none', 'none']
  while (faults.length > 0) {
    const [fault] = faults.splice(random.below(faults.length), 1)
    const index = ['upstream', 'downstream'].indexOf(fault!)
    await running[index]?.close()
    if (fault === 'partition') await createPartitions(fixture.client, [{ name: EVENTS.name, total: ++partitionCount }])
    await time.sleep(fault === 'pause' || fault === 'upstream' ? 33_000 + random.below(10_000) : random.below(2000))
    await upload()
    if (index >= 0) running[index] = await start(index)
  }
  const endMs = ms - (ms % 10_000) - 10_000
  await time.sleep(35_000)
  for (const one of running) await one.close()
  return { events, endMs }
}

for (let seed = FROM_SEED; seed < TO_SEED; seed++) {
  test(`chained applications equal a batch computation despite pauses, restarts and added partitions (seed ${seed})`, async () => {
    let run = { events: [] as Event[], endMs: 0, results: [] as string[] }
    await RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [
        { name: EVENTS.name, partitions: 2 },
        { name: TOTALS.name, partitions: 2 },
        { name: RESULTS.name },
      ])
      const disturbed = await disturb(fixture, seededRandom(seed))
      assert.deepEqual(
        fixture.events.filter(({ type }) => type === 'late'),
        [],
      )
      run = { ...disturbed, results: await resultsOf(fixture) }
    })
    const totals = `SELECT ms - ms % 2000 AS start, sum(amount) AS total FROM events WHERE ms < ${run.endMs} GROUP BY name, 1`
    const [expected] = await inBatch(run.events, [
      `SELECT start - start % 10000, list(total ORDER BY total) FROM (${totals}) GROUP BY 1`,
    ])
    assert.ok(expected!.length > 5)
    assert.deepEqual(run.results.filter((row) => Number.parseInt(row, 10) < run.endMs).sort(), expected)
  })
}

type Events = Stream<string | null, Event>

const DAY_MS = 86_400_000
const SELECTED = {
  first: first(({ id }: Event) => id),
  last: last(({ id }: Event) => id),
  all: collect(({ id }: Event) => id),
  top: topN(3, ({ amount, id }: Event) => amount * 10_000 + id),
  amounts: distinct(({ amount }: Event) => amount),
}
const SELECTED_SQL = `arg_min(id, ms), arg_max(id, ms), list(id ORDER BY ms), list(id ORDER BY amount DESC, id DESC)[1:3],
  list(DISTINCT amount ORDER BY amount)`

function selected(value: { first: number; last: number; all: number[]; top: Event[]; amounts: number[] }): unknown[] {
  return [value.first, value.last, value.all, value.top.map(({ id }) => id), value.amounts.sort((a, b) => a - b)]
}

/** Numbers the runs of each name's events in which consecutive events meet a condition on their distance. */
function runs(continues: string): string {
  const starts = `SELECT *, coalesce(NOT ms - lag(ms) OVER (PARTITION BY name ORDER BY ms) ${continues}, true)::INT AS starts FROM events`
  return `(SELECT *, sum(starts) OVER (PARTITION BY name ORDER BY ms) AS run FROM (${starts}))`
}

const CALENDARS = [
  ['day', 'America/Santiago'],
  ['week', 'Australia/Lord_Howe'],
  ['month', 'Europe/Berlin'],
  ['quarter', 'Asia/Kathmandu'],
  ['year', 'America/St_Johns'],
] as const

const OPERATORS: readonly {
  define(events: Events, app: StreamsApp): Stream<unknown, unknown>
  readonly sql: string
}[] = [
  ...CALENDARS.map(([unit, timeZone]) => ({
    define: (events: Events) =>
      events
        .groupBy(({ name }) => name)
        .window(calendar(unit, { timeZone, grace: 0 }))
        .aggregate(unit, SELECTED)
        .final()
        .map(({ start, value }, { key }) => [
          key,
          new Date(start).toLocaleDateString('sv', { timeZone }),
          selected(value),
        ]),
    sql: `SELECT name, date_trunc('${unit}', timezone('${timeZone}', to_timestamp(ms / 1000)))::DATE::TEXT, ${SELECTED_SQL} FROM events GROUP BY 1, 2`,
  })),
  {
    define: (events) =>
      events
        .groupBy(({ name }) => name)
        .window(session('2d', { grace: 0 }))
        .aggregate('sessions', SELECTED)
        .final()
        .map(({ value }) => selected(value)),
    sql: `SELECT ${SELECTED_SQL} FROM ${runs(`<= ${2 * DAY_MS}`)} GROUP BY name, run`,
  },
  {
    define: (events) => events.distinct('firsts', { by: ({ name, amount }) => [name, amount] }).map(({ id }) => id),
    sql: 'SELECT arg_min(id, ms) FROM events GROUP BY name, amount',
  },
  {
    define: (events) =>
      events
        .groupByKey()
        .count('expiring', { ttl: '2d' })
        .updates()
        .filter((count) => count !== null)
        .map((count, { timestampMs }) => [timestampMs, count]),
    sql: `SELECT ms, row_number() OVER (PARTITION BY name, run ORDER BY ms) FROM ${runs(`< ${2 * DAY_MS}`)}`,
  },
  {
    define: (events) =>
      events.process<never, unknown>('collections', {
        onRecord({ id, amount }, { list, map, emit }) {
          list('recent').push(id)
          if (list('recent').length > 3) list('recent').shift()
          map('amounts').set(amount, id)
          emit([[...list('recent').values()], map('amounts').size])
        },
      }),
    sql: `SELECT list(id) OVER (PARTITION BY name ORDER BY ms ROWS 2 PRECEDING), count(DISTINCT amount) OVER (PARTITION BY name ORDER BY ms) FROM events`,
  },
  {
    define: (events, app) =>
      events.leftJoin('labels', app.globalTable('labels', TOTALS), {
        on: ({ amount }) => `${amount}`,
        combine: ({ id }, label) => [id, label],
      }),
    sql: 'SELECT id, label FROM events LEFT JOIN (SELECT range AS amount, range * 2 AS label FROM range(10)) USING (amount)',
  },
]

const HOUR_MS = 3_600_000
const HOURLY_SQL = `(SELECT name, ms - ms % ${HOUR_MS} AS hour, sum(amount) AS total FROM events GROUP BY 1, 2)`
const DAILY_SQL = `SELECT '', hour - hour % ${DAY_MS}, sum(total) FROM ${HOURLY_SQL} GROUP BY 2`
/** The batch equivalent of each result of `inTurns`. */
const TURNS_SQL = {
  sessions: `SELECT name, min(ms), sum(amount) FROM ${runs(`<= ${HOUR_MS}`)} GROUP BY name, run`,
  days: `SELECT name, epoch_ms(timezone('Asia/Kathmandu', date_trunc('day', timezone('Asia/Kathmandu', to_timestamp(ms / 1000))))),
    sum(amount) FROM events GROUP BY 1, 2`,
  hops: `SELECT name, ms - ms % ${HOUR_MS} - range * ${HOUR_MS}, sum(amount) FROM events, range(3) GROUP BY 1, 2`,
  rollup: DAILY_SQL,
  chained: DAILY_SQL,
  unmatched: `SELECT '', ms - ms % ${DAY_MS}, sum(amount) FROM events l WHERE id % 2 = 0 AND NOT EXISTS
    (FROM events r WHERE r.id % 2 = 1 AND r.name = l.name AND abs(r.ms - l.ms) <= ${HOUR_MS}) GROUP BY 2`,
}

interface Turns {
  readonly seed: number
  /** One for each turn, in random order. */
  readonly faults: string[]
  readonly options: Partial<StreamsAppOptions>
}

/** Two chained applications with results that cannot be corrected, or that would be counted twice if they were. */
function inTurns(options: Partial<StreamsAppOptions>): StreamsApp[] {
  const [upstream, downstream] = [new StreamsApp({ id: 'upstream', ...options }), new StreamsApp({ id: 'downstream' })]
  const write = (name: string, results: Stream<string, Windowed<number>>) =>
    results.map(({ start, value }, { key }) => `${name} ${key},${start},${value}`).to(RESULTS)
  const writeDaily = (name: string, values: Stream<unknown, number>) => {
    const days = values.groupBy(() => '').window(tumbling('1d', { grace: 0 }))
    write(name, days.aggregate(name, sum(Number)).final())
  }
  const events = upstream
    .stream(EVENTS, { time: ({ ms }) => ms })
    .keyBy(({ name }) => name)
    .repartition('by-name')
  const [names, amounts] = [events.groupByKey(), sum(({ amount }: Event) => amount)]
  const windows = {
    sessions: session('1h', { grace: 0 }),
    days: calendar('day', { timeZone: 'Asia/Kathmandu', grace: 0 }),
    hops: hopping('3h', { advance: '1h', grace: 0 }),
  }
  for (const [name, shape] of Object.entries(windows)) write(name, names.window(shape).aggregate(name, amounts).final())
  const hours = names.window(tumbling('1h', { grace: 0 })).aggregate('hours', amounts)
  const totals = hours.final().map(({ value }) => value)
  totals.to(TOTALS)
  writeDaily('rollup', totals)
  writeDaily('chained', downstream.stream(TOTALS))
  const { even, rest } = events.branch({ even: ({ id }) => id % 2 === 0 })
  const joined = even.leftJoin('pairs', rest, {
    within: '1h',
    grace: 0,
    combine: (left, right) => (right ? 0 : left.amount),
  })
  writeDaily(
    'unmatched',
    joined.filter((amount) => amount > 0),
  )
  return [upstream, downstream]
}

/**
 * Each partition has its own producer, which falls up to days of event time behind the others. Partition 0 stays empty.
 * Returns the results that the continuous runs have emitted, and all results after the end of the input.
 */
async function uploadInTurns(fixture: RuntimeFixture, { seed, faults, options }: Turns) {
  const [apps, random] = [inTurns(options), seededRandom(seed)]
  const { time } = fixture.broker
  const optionsOf = (index: number) => ({ ...fixture.options(`${index} ${random.below(2)}`), commitIntervalMs: 2000 })
  const start = (index: number) => apps[index]!.start(optionsOf(index))
  const events: Event[] = []
  const nextMs = new Map<number, number>()
  let nowMs = time.wallMs() - 6 * DAY_MS
  const upload = async (partition: number): Promise<void> => {
    const count = events.length
    let ms = nextMs.get(partition) ?? nowMs
    for (; ms <= nowMs; ms += 1 + random.below(HOUR_MS))
      events.push({ id: events.length, name: `user ${random.below(4)}`, amount: 1 + random.below(99), ms })
    nextMs.set(partition, ms)
    await using client = await openClientOn(fixture.broker, `producer ${count} ${time.wallMs()}`)
    await using producer = new Producer(client)
    await Promise.all(events.slice(count).map((value) => EVENTS.send(producer, { partition, value })))
  }
  for (const partition of [1, 2]) await upload(partition)
  const running = [await start(0), await start(1)]
  for (let turn = 0; faults.length > 0; turn++) {
    const [fault] = faults.splice(random.below(faults.length), 1)
    const index = ['upstream', 'downstream'].indexOf(fault!)
    await running[index]?.close()
    nowMs += 12 * HOUR_MS + random.below(12 * HOUR_MS)
    if (fault === 'partition') {
      await createPartitions(fixture.client, [{ name: EVENTS.name, total: 4 }])
      await upload(3)
    }
    await upload(1 + ((turn + random.below(2)) % nextMs.size))
    await time.sleep(index >= 0 ? random.below(40_000) : 0)
    if (index >= 0) running[index] = await start(index)
    await time.sleep(65_000)
  }
  for (const partition of nextMs.keys()) await upload(partition)
  await time.sleep(90_000)
  for (const one of running) await one.close()
  const early = await resultsOf(fixture)
  for (const [index, app] of apps.entries()) await app.run({ ...optionsOf(index), until: 'end' })
  await time.sleep(100)
  return { events, early, results: await resultsOf(fixture) }
}

async function compareTurns(turns: Turns): Promise<void> {
  let run = { events: [] as Event[], early: [] as string[], results: [] as string[] }
  const produce = async (fixture: RuntimeFixture): Promise<void> => {
    const topics = [EVENTS, TOTALS].map(({ name }) => ({ name, partitions: 3 }))
    await createTopics(fixture.client, [...topics, { name: RESULTS.name }])
    run = await uploadInTurns(fixture, turns)
  }
  await RuntimeFixture.run(produce, { withinMs: 900_000 })
  const expected = await inBatch(run.events, Object.values(TURNS_SQL))
  for (const [index, name] of Object.keys(TURNS_SQL).entries()) {
    const own = (rows: string[]) => rows.filter((row) => row.startsWith(name)).map((row) => row.slice(name.length + 1))
    assert.deepEqual(own(run.results).sort(), expected[index], `${name} differ`)
    assert.ok(own(run.early).length >= expected[index]!.length / 3, `${name} wait for the empty partition`)
  }
}

for (let seed = FROM_SEED; seed < TO_SEED; seed++) {
  test(`each result is emitted once and equals a batch computation if partitions upload in turns, and one is empty (seed ${seed})`, () =>
    compareTurns({ seed, faults: ['upstream', 'downstream', 'partition', 'none'], options: {} }))
}

test('uploads in turns differ from a batch computation if quiet partitions are passed', () =>
  assert.rejects(compareTurns({ seed: 0, faults: ['none'], options: { partitionWait: '30s' } }), /sessions differ/))

test('calendar windows, selecting aggregators, distinct, expiry, collections and global tables equal a batch computation', async () => {
  const random = seededRandom(FROM_SEED)
  let ms = Date.UTC(2025, 2, 1)
  const events = Array.from({ length: 800 }, (_, id): Event => {
    ms += 1000 * (1 + random.below(DAY_MS / 1000))
    return { id, name: `user ${random.below(4)}`, amount: random.below(20), ms }
  })
  const app = new StreamsApp({ id: 'operators' })
  const input = app.stream(EVENTS, { time: (event) => event.ms })
  for (const [index, { define }] of OPERATORS.entries())
    define(input, app)
      .map(String)
      .keyBy(() => `${index}`)
      .to(RESULTS)
  const driver = app.test({ partitions: 3 })
  await driver.send(
    TOTALS,
    Array.from({ length: 10 }, (_, amount) => ({ key: `${amount}`, value: 2 * amount })),
  )
  for (let from = 0; from < events.length; from += 100) {
    await driver.send(
      EVENTS,
      events.slice(from, from + 100).map((value) => ({ key: value.name, value })),
    )
    await driver.restart()
  }
  await driver.end()
  const results = Map.groupBy(await driver.read(RESULTS), ({ key }) => Number(key))
  for (const [index, expected] of (
    await inBatch(
      events,
      OPERATORS.map(({ sql }) => sql),
    )
  ).entries())
    assert.deepEqual(
      results
        .get(index)!
        .map(({ value }) => value)
        .sort(),
      expected,
      OPERATORS[index]!.sql,
    )
})
