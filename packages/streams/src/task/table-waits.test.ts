import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { StreamsApp } from '../application.ts'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import type { Stream, Table } from '../dsl/streams.ts'
import { tumbling } from '../dsl/windows.ts'
import { LEFT, OUT, pair, RIGHT, textTopic } from '../testing/app-fixture.ts'
import { END_RESEND_MS } from './packs.ts'

const SEEDS = 12
const byKey = { combine: pair }
const withOn = { combine: pair, on: (value: string) => value[0] }
const moved = (stream: Stream<unknown, string>) => stream.keyBy((value) => value[0]!)
const HISTORY = { history: 100 }
const TIME = { time: (value: string) => Number(value.slice(1)) }
const X = textTopic('x')

interface Case {
  define(app: StreamsApp): Stream<string | null, string>[] | Stream<string | null, string>
  /** The values of each topic. A value is its key, followed by its time. */
  readonly input: Record<string, string>
  readonly output: string
  readonly missedCount?: number
  /** Whether only a batch job has this output. */
  readonly isBounded?: true
}

const REPLAY = { l: 'a10 b15 a30 b35 c40 a500', r: 'b5 a20 b25 a300 b900' }
const AS_OF = 'a10+null a30+a20 a500+a300 b15+b5 b35+b25 c40+null'
const LATEST = 'a10+a300 a30+a300 a500+a300 b15+b900 b35+b900 c40+null'

const CASES: Record<string, Case> = {
  'a history without the stream’s time function counts the records before its rows': {
    define: (app) => app.stream(LEFT, { time: () => 1 }).leftJoin('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a900 b900 c900 d900', r: 'a500 b600 d700' },
    output: 'a900+null b900+null c900+null d900+null',
    missedCount: 3,
  },
  'loadTableFirst: false keeps the order of event time': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), { ...byKey, loadTableFirst: false }),
    input: REPLAY,
    output: AS_OF,
  },
  'an aggregate has only its latest row, also with time': {
    define: (app) =>
      app.stream(LEFT).leftJoin('j', app.stream(RIGHT, TIME).groupByKey().count('t').map(String), withOn),
    input: { l: 'd1 a10 a30', r: 'a5 a20 d40' },
    output: 'a10+2 a30+2 d1+1',
  },
  'a table of the results of windows is complete in a batch job': {
    define(app) {
      const counts = app
        .stream(RIGHT, TIME)
        .groupByKey()
        .window(tumbling(1000, { grace: 0 }))
        .count('n')
        .final()
      return app.stream(LEFT).leftJoin('j', counts.map(({ value }) => value).toTable('t'), byKey)
    },
    input: { l: 'd1 a10', r: 'a5 a20 d40' },
    output: 'a10+2 d1+1',
    isBounded: true,
  },
  'a version that is a millisecond newer than the last written row is found': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, TIME), byKey),
    input: { l: 'a5 a6', r: 'a6 a5' },
    output: 'a5+a5 a6+a6',
  },
  'a record before the first version of its key has missed no row': {
    define: (app) => app.stream(LEFT, TIME).leftJoin('j', app.table('t', RIGHT, { ...TIME, ...HISTORY }), byKey),
    input: { l: 'a1 a6', r: 'a5' },
    output: 'a1+null a6+a5',
  },
  'a stream waits for coalesced updates': {
    define: (app) =>
      app
        .stream(LEFT)
        .leftJoin('j', app.stream(RIGHT).groupByKey().count('n').updates({ coalesce: true }).toTable('t'), byKey),
    input: { l: 'd1 a10', r: 'a5 a20 d40' },
    output: 'a10+2 d1+1',
  },
  'a row that has expired is absent from the latest rows': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, { ttl: 100 }), withOn),
    input: { l: 'a10 a105', r: 'a5 b500 c500 d500' },
    output: 'a10+null a105+null',
  },
  'with time, a row is found until its time to live ends': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, { ...TIME, ttl: 100 }), withOn),
    input: { l: 'a4 a10 a104 a105 a310', r: 'a5 a300 b500 c500 d500' },
    output: 'a10+a5 a104+a5 a105+null a310+a300 a4+null',
  },
  'a stream joins its running total with loadTableFirst: false': {
    define(app) {
      const stream = app.stream(LEFT)
      return stream.join('j', stream.groupByKey().count('t').map(String), { ...byKey, loadTableFirst: false })
    },
    input: { l: 'a30 a10' },
    output: 'a10+2 a30+1',
  },
  'a stream joins its own total with loadTableFirst: true': {
    define(app) {
      const stream = app.stream(LEFT)
      return stream.join('j', stream.groupByKey().count('t').map(String), { ...byKey, loadTableFirst: true })
    },
    input: { l: 'a30 d5 a10' },
    output: 'a10+2 a30+2 d5+1',
  },
  'a backlog waits for a history behind two repartitions': {
    define: (app) =>
      app.stream(LEFT).leftJoin('j', moved(app.stream(RIGHT).repartition('first')).toTable('t', HISTORY), byKey),
    input: { l: 'a10 a30 a500', r: 'a20 a25 a300 a900' },
    output: 'a10+null a30+a25 a500+a300',
  },
  'a stream waits for a table that its own task helps to compute': {
    define(app) {
      const both = app.table('t', RIGHT).join('both', app.table('u', textTopic('x')), { on: () => 'd', combine: pair })
      return app.stream(LEFT).leftJoin('j', both, withOn)
    },
    input: { l: 'a1 d2', r: 'a5 d6', x: 'd9' },
    output: 'a1+a5+d9 d2+d6+d9',
  },
  'a stream waits for such a table by key too': {
    define(app) {
      const both = app.table('t', RIGHT).join('both', app.table('u', textTopic('x')), { on: () => 'd', combine: pair })
      return app.stream(LEFT).leftJoin('j', both, byKey)
    },
    input: { l: 'a1 b1 d2', r: 'a5 d6', x: 'd9' },
    output: 'a1+a5+d9 b1+null d2+d6+d9',
  },
  'two streams join the versions and the latest rows of one topic': {
    define(app) {
      const rows = app.stream(RIGHT)
      return [
        app.stream(LEFT).join('j', rows.toTable('u', HISTORY), byKey),
        app.stream(textTopic('x')).join('k', rows.toTable('t'), byKey),
      ]
    },
    input: { l: 'a10', r: 'a5 a20 a40', x: 'a30' },
    output: 'a10+a5 a30+a40',
  },
  'a stream finds the rows that it sends to its table through a repartition': {
    define(app) {
      const stream = app.stream(LEFT)
      return stream.leftJoin('j', stream.keyBy((value) => (value[0] === 'a' ? 'd' : 'a')).toTable('t'), byKey)
    },
    input: { l: 'a1 d2' },
    output: 'a1+d2 d2+a1',
  },
  'two streams find the rows of each other’s tables': {
    define(app) {
      const [left, right] = [app.stream(LEFT), app.stream(RIGHT)]
      return [left.leftJoin('j', moved(right).toTable('t'), byKey), right.leftJoin('k', left.toTable('u'), byKey)]
    },
    input: { l: 'a1 d9', r: 'a3 d4' },
    output: 'a1+a3 a3+a1 d4+d9 d9+d4',
  },
  'a stream waits for two tables in turn': {
    define: (app) =>
      app
        .stream(LEFT)
        .join('k', app.table('t', RIGHT), byKey)
        .join('j', moved(app.stream(X)).toTable('u', HISTORY), byKey),
    input: { l: 'a10 a30', r: 'a5 a20 a40', x: 'a1 a25' },
    output: 'a10+a40+a1 a30+a40+a25',
  },
  'a merge keeps the order of event time, although one of its inputs feeds a table': {
    define(app) {
      const [left, right] = [app.stream(LEFT), app.stream(RIGHT)]
      const order = left
        .merge(right)
        .groupByKey()
        .reduce('order', (earlier, later) => earlier + later)
      return [order.updates().filter((all) => all.length === 8), left.join('j', right.toTable('t'), byKey)]
    },
    input: { l: 'a1 a3', r: 'a2 a4' },
    output: 'a1+a4 a1a2a3a4 a3+a4',
  },
  'a history keeps the newest row of a key, however far another key is ahead': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a9000 b9000 c9000 d9000', r: 'a8000 d8000 b5 c5 b7' },
    output: 'a9000+a8000 b9000+b7 c9000+c5 d9000+d8000',
  },
  'a batch job keeps all versions for a stream that is not sorted': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), withOn),
    input: { l: 'a3500 a3600 a3700 a2500 a900', r: 'a3000 a2000 a1000 a0 a3400' },
    output: 'a2500+a2000 a3500+a3400 a3600+a3400 a3700+a3400 a900+a0',
    isBounded: true,
  },
  'a table that is read ahead keeps the version that a delayed record needs': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a1500 a1600 a900', r: 'a0 a1000 a2000 a3000' },
    output: 'a1500+a1000 a1600+a1000 a900+a0',
  },
}

for (const [form, options] of Object.entries({ 'by key': byKey, 'with on': withOn })) {
  const tables = {
    'a table': (app: StreamsApp, time = {}) => app.table('t', RIGHT, time),
    'a repartitioned table': (app: StreamsApp, time = {}) => moved(app.stream(RIGHT, time)).toTable('t'),
  }
  for (const [table, tableOf] of Object.entries(tables)) {
    CASES[`${table} gives the latest rows ${form}`] = {
      define: (app) => app.stream(LEFT).leftJoin('j', tableOf(app), options),
      input: REPLAY,
      output: LATEST,
    }
    CASES[`${table} with time gives the row of the record's time ${form}`] = {
      define: (app) => app.stream(LEFT).leftJoin('j', tableOf(app, TIME), options),
      input: { l: 'a500 a10 b35 a20 c40 b15', r: 'b900 a300 b5 a20 b25' },
      output: 'a10+null a20+a20 a500+a300 b15+b5 b35+b25 c40+null',
    }
    CASES[`${table} with time gives the latest rows ${form} with loadTableFirst: true`] = {
      define: (app) => app.stream(LEFT).leftJoin('j', tableOf(app, TIME), { ...options, loadTableFirst: true }),
      input: REPLAY,
      output: LATEST,
    }
  }
  CASES[`a repartitioned history gives the row of the record's time ${form}`] = {
    define: (app) => app.stream(LEFT).leftJoin('j', moved(app.stream(RIGHT)).toTable('t', HISTORY), options),
    input: REPLAY,
    output: AS_OF,
  }
  CASES[`a history that is out of order gives the row of the record's time ${form}`] = {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), options),
    input: { l: 'a10 a30', r: 'a90 a20 a5' },
    output: 'a10+a5 a30+a20',
  }
}

function clusterOf({ define, input }: Pick<Case, 'define' | 'input'>): MemoryCluster {
  const app = new StreamsApp({ id: 'app' })
  for (const stream of [define(app)].flat()) stream.to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 2)
  cluster.nowMs = 10_000
  for (const [topic, values] of Object.entries(input))
    for (const value of values.split(' '))
      cluster.append(topic, { key: value[0]!, value, timestampMs: Number(value.slice(1)) })
  return cluster
}

for (const [rule, { output, missedCount = 0, isBounded, ...one }] of Object.entries(CASES)) {
  test(rule, async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = seededRandom(`waits ${seed}`)
      const cluster = clusterOf(one)
      cluster.isBounded = isBounded ?? seed % 2 === 0
      const restarts = seed % 3 === 0
      for (let step = 0; step < 40; step++) {
        const task = cluster.tasks[random.below(cluster.tasks.length)]!
        if (restarts && random.below(4) === 0) cluster.close(task)
        await cluster.step(task, 1 + random.below(2))
      }
      cluster.nowMs += END_RESEND_MS
      await cluster.settle()
      assert.equal(
        cluster
          .records(OUT.name)
          .map(({ value }) => String(value))
          .sort()
          .join(' '),
        output,
        `seed ${seed}`,
      )
      if (restarts) assert.ok(cluster.missedCount >= missedCount, `seed ${seed}`)
      else assert.equal(cluster.missedCount, missedCount, `seed ${seed}`)
    }
  })
}

const DELAYED: Record<
  string,
  [delay: (stream: Stream<string | null, string>) => Stream<string | null, unknown>, row: string]
> = {
  window: [
    (stream) =>
      stream
        .groupByKey()
        .window(tumbling(1000, { grace: 0 }))
        .count('n')
        .final(),
    'a900',
  ],
  timer: [
    (stream) =>
      stream.process<never, null>('p', {
        onRecord: (_, { timers }) => timers.at(700),
        onTimer: ({ emit }) => emit(null),
      }),
    'a600',
  ],
  'coalesced update': [(stream) => stream.groupByKey().count('n').updates({ coalesce: true }), 'a0'],
}

for (const [name, [delay, row]] of Object.entries(DELAYED)) {
  test(`the last ${name} of a batch job finds the row of its time, however far the table goes on`, async () => {
    for (const recordsMax of [1, 100]) {
      const cluster = clusterOf({
        define: (app) =>
          delay(app.stream(LEFT)).join('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => row }),
        input: { l: 'a10', r: 'a0 a200 a300 a400 a500 a600 a900 a2000 a3000 a4000' },
      })
      cluster.isBounded = true
      for (let step = 0; step < 12; step++) for (const task of cluster.tasks) await cluster.step(task, recordsMax)
      await cluster.settle()
      assert.deepEqual(
        cluster.records(OUT.name).map(({ value }) => String(value)),
        [row],
      )
    }
  })
}

test('a continuous run keeps the versions for coalesced updates until it has joined them', async () => {
  const cluster = clusterOf({
    define: (app) =>
      app
        .stream(LEFT)
        .groupByKey()
        .count('n')
        .updates({ coalesce: true })
        .leftJoin('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => String(row) }),
    input: { l: 'a10 d210', r: 'a0 d0 a200 d200 a400 d400 a2000 d2000 a3000 d3000' },
  })
  const rows = (): string[] => cluster.records(OUT.name).map(({ value }) => String(value))
  await cluster.settle()
  assert.deepEqual(rows().sort(), ['a0', 'd200'])
  // Afterwards those versions expire.
  cluster.append('r', { key: 'a', value: 'a4000', timestampMs: 4000 })
  await cluster.settle()
  cluster.append('l', { key: 'a', value: 'a20', timestampMs: 20 })
  await cluster.settle()
  assert.deepEqual(rows().slice(2), ['null'])
})

test('the windows and timers that an earlier run has left open wait for the new rows of the table', async () => {
  const unmoved = (stream: Stream<string | null, string>) => stream
  for (const [before, delay] of [
    [unmoved, 'window'],
    [moved, 'window'],
    [unmoved, 'timer'],
  ] as const) {
    const cluster = clusterOf({
      define: (app) =>
        DELAYED[delay]![0](before(app.stream(LEFT))).leftJoin('j', moved(app.stream(RIGHT)).toTable('t'), {
          combine: (_, row) => String(row),
        }),
      input: { l: 'a10' },
    })
    await cluster.settle()
    for (const task of cluster.tasks) cluster.close(task)
    for (const value of ['a1', 'a2', 'a3']) cluster.append('r', { partition: 0, value })
    cluster.isBounded = true
    for (let step = 0; step < 9; step++) for (const task of cluster.tasks) await cluster.step(task, 1)
    assert.equal(
      cluster
        .records(OUT.name)
        .map(({ value }) => value)
        .join(),
      'a3',
    )
  }
})

/** Joins each record, and a timer 250 ms after it. */
const afterTimers = (stream: Stream<string | null, string>, table: Table<string, string>) =>
  stream
    .process<never, null>('p', {
      onRecord(_, { timers, emit }) {
        timers.after(250)
        emit(null)
      },
      onTimer: ({ emit }) => emit(null),
    })
    .map((_, { timestampMs }) => timestampMs)
    .leftJoin('j', table, { combine: (timeMs, row) => `${timeMs}+${row}` })

test('each timer finds the row of its time, whatever advances event time', async () => {
  for (let seed = 0; seed < (IS_NIGHTLY ? 1000 : 40); seed++) {
    const random = seededRandom(`timers ${seed}`)
    const shape = (['source', 'source', 'merged', 'repartitioned'] as const)[random.below(4)]!
    const [isBounded, isTableMoved] = [random.below(2) === 0, random.below(2) === 0]
    const timesOf = (count: number, stepMsMax: number): number[] => {
      let timeMs = 0
      return Array.from({ length: count }, () => (timeMs += 1 + random.below(stepMsMax)))
    }
    const [records, versions] = [timesOf(1 + random.below(6), 600), timesOf(40, 150)]
    // A version can arrive after a later one, within the history.
    const arrivals = versions.map((timeMs) => ({ timeMs, atMs: timeMs + random.below(HISTORY.history) }))
    const cluster = clusterOf({
      define(app) {
        const left = app.stream(LEFT)
        const streams = {
          source: () => left,
          merged: () => left.merge(app.stream(textTopic('empty'))),
          repartitioned: () => moved(left),
        }
        const table = isTableMoved ? moved(app.stream(RIGHT)).toTable('t', HISTORY) : app.table('t', RIGHT, HISTORY)
        return afterTimers(streams[shape](), table)
      },
      input: {
        l: records.map((timeMs) => `a${timeMs}`).join(' '),
        r: arrivals
          .toSorted((one, other) => one.atMs - other.atMs)
          .map(({ timeMs }) => `a${timeMs}`)
          .join(' '),
      },
    })
    cluster.isBounded = isBounded
    for (let step = 0; step < 60; step++) {
      const task = cluster.tasks[random.below(cluster.tasks.length)]!
      if (random.below(8) === 0) cluster.close(task)
      await cluster.step(task, 1 + random.below(4))
    }
    cluster.nowMs += END_RESEND_MS
    await cluster.settle()
    const rowAt = (timeMs: number): string => {
      const version = versions.findLast((one) => one <= timeMs)
      return `${timeMs}+${version === undefined ? null : `a${version}`}`
    }
    const rows = cluster.records(OUT.name).map(({ value }) => String(value))
    const times = rows.map((row) => Number.parseInt(row, 10))
    assert.deepEqual(rows, times.map(rowAt), `seed ${seed}`)
    if (isBounded) assert.equal(rows.length, 2 * records.length, `seed ${seed}`)
    else assert.ok(rows.length >= records.length, `seed ${seed}`)
  }
})

test('a timer finds a version that arrives as late as the history allows', async () => {
  const cluster = clusterOf({
    define: (app) => afterTimers(app.stream(LEFT), app.table('t', RIGHT, HISTORY)),
    input: { l: 'a50 a300 a5000', r: 'a0 a400 a350 a300 a900' },
  })
  await cluster.settle()
  assert.equal(String(cluster.records(OUT.name)[1]?.value), '300+a300')
})

test('a live record waits before it fires the timers of old records', async () => {
  const cluster = clusterOf({
    define: (app) => afterTimers(app.stream(LEFT), moved(app.stream(RIGHT)).toTable('t', HISTORY)),
    input: {
      l: 'a10 a10000',
      r: Array.from({ length: 30 }, (_, at) => `a${at * 20} b${at * 20} d${at * 20}`).join(' '),
    },
  })
  for (let step = 0; step < 60; step++) for (const task of cluster.tasks) await cluster.step(task, 2)
  assert.deepEqual(
    cluster.records(OUT.name).map(({ value }) => String(value)),
    ['10+a0', '260+a260', '10000+a580'],
  )
})

test('a timer that is due at once finds its row, if an earlier run has advanced event time', async () => {
  for (const first of ['l', 'other']) {
    const cluster = clusterOf({
      define(app) {
        const stream = first === 'l' ? app.stream(LEFT) : app.stream(LEFT).merge(app.stream(textTopic('other')))
        return afterTimers(stream, app.table('t', RIGHT, HISTORY))
      },
      input: { [first]: 'a1000', r: 'a0' },
    })
    cluster.isBounded = true
    await cluster.settle()
    for (const task of cluster.tasks) cluster.close(task)
    for (const timestampMs of [10, 20]) cluster.append('l', { key: 'a', value: 'a', timestampMs })
    for (const timestampMs of [150, 200, 250, 300])
      cluster.append('r', { key: 'a', value: `a${timestampMs}`, timestampMs })
    await cluster.settle()
    const rows = cluster.records(OUT.name).map(({ value }) => String(value))
    assert.deepEqual([rows[3], rows[5]], ['260+a250', '270+a250'])
  }
})

test('after timers, a record far in the future finds the last row of the backlog', async () => {
  const cluster = clusterOf({
    define: (app) => afterTimers(app.stream(LEFT), app.table('t', RIGHT, HISTORY)),
    input: { l: 'a9000000000000 a10', r: 'a0 a200 a400 a600' },
  })
  cluster.hasArbitraryClock = false
  await cluster.settle()
  assert.equal(String(cluster.records(OUT.name)[0]?.value), '9000000000000+a600')
})

test('a periodic job keeps no versions for a quiet stream whose steps emit at once', async () => {
  const entriesAfter = async (before: (typeof DELAYED)[string][0]): Promise<number> => {
    const cluster = clusterOf({
      define: (app) => before(app.stream(LEFT)).join('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => row }),
      input: { l: 'a10 d10', r: Array.from({ length: 30 }, (_, at) => `a${at * 100} d${at * 100}`).join(' ') },
    })
    cluster.isBounded = true
    cluster.stopsAtMs = cluster.nowMs
    await cluster.settle()
    assert.deepEqual(
      cluster
        .records(OUT.name)
        .map(({ value }) => String(value))
        .sort(),
      ['a0', 'd0'],
    )
    return cluster.tasks.flatMap(({ stores }) => stores.get('t')!.range({ from: '', to: '~', limit: 1000 })).length
  }
  const plain = await entriesAfter((stream) => stream)
  assert.equal(await entriesAfter((stream) => stream.distinct('d', { ttl: 1000 })), plain)
  assert.equal(
    await entriesAfter((stream) => stream.process<never, string>('p', { onRecord: (value, { emit }) => emit(value) })),
    plain,
  )
})

test('the expiry of a backlog of versions does not scan those that it has already deleted', async (t) => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => row }),
    input: {
      l: 'a10 d10',
      r: Array.from({ length: 30 }, (_, at) => `a${at * 100} b${at * 100} d${at * 100}`).join(' '),
    },
  })
  const stores = cluster.tasks.map(({ stores }) => stores.get('t')!)
  const spies = stores.map((store) => t.mock.method(store, 'range'))
  await cluster.settle()
  const ranges = spies.flatMap(({ mock }) => mock.calls.map((call) => call.arguments[0]))
  const starts = ranges.filter(({ from, isReverse }) => from.startsWith('h') && !isReverse).map(({ from }) => from)
  assert.ok(starts.length > 60)
  assert.equal(new Set(starts).size, starts.length)
  const kept = stores.flatMap((store) => store.range({ from: 'h', to: 'i', limit: 100 }).map(([, value]) => `${value}`))
  assert.deepEqual(kept.sort(), ['a2700', 'a2800', 'b2700', 'b2800', 'd2700', 'd2800'])
})

test('a buffered stream keeps its partitions, and their count', async () => {
  const app = new StreamsApp({ id: 'app' })
  const stream = app.stream(LEFT)
  const rows = stream.filter(() => false).merge(app.stream(RIGHT))
  stream.join('j', moved(rows).toTable('t'), byKey).to(OUT)
  const driver = app.test({ partitions: { l: 3, r: 3 } })
  const records = Array.from('abcdefgh', (key) => ({ key, value: key }))
  for (const topic of [RIGHT, LEFT]) await driver.send(topic, records)
  assert.equal((await driver.read(OUT)).length, records.length)
  const existing = new Map([
    ['l', 3],
    ['r', 3],
    ['app-t-repartition', 2],
  ])
  assert.equal(app.compile().partitionCounts(existing).get('app-j-repartition'), 3)
})

test('the versions beyond a history expire at the end of a batch job', async () => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), withOn),
    input: { l: 'a10', r: 'a0 a200 a400 a1000' },
  })
  cluster.isBounded = true
  await cluster.settle()
  const kept = cluster.tasks.flatMap(({ stores }) => stores.get('t')?.range({ from: 'h', to: 'i', limit: 9 }) ?? [])
  assert.equal(kept.map(([, value]) => value).join(), 'a400')
})

test('a join that has two readings is rejected, and names the options that choose', () => {
  const app = new StreamsApp({ id: 'app' })
  const stream = app.stream(LEFT, TIME)
  assert.throws(
    () => stream.join('j', stream.groupByKey().count('n'), byKey),
    /running total, set loadTableFirst: false/,
  )
  const both = app.table('t', RIGHT, TIME).join('both', app.table('u', X), byKey)
  assert.throws(() => stream.join('k', both, byKey), /"both" is a join of tables.* loadTableFirst: true/)
  stream.join('latest', both, { ...byKey, loadTableFirst: true })
  app.stream(textTopic('live')).join('live', both, byKey)
})

test('a table with time keeps versions only for a join, and only for their time to live', async () => {
  const versionsOf = async (options: { ttl?: number }, isJoined = true) => {
    const cluster = clusterOf({
      define(app) {
        const table = app.table('t', RIGHT, { ...TIME, ...options })
        return isJoined ? app.stream(LEFT).leftJoin('j', table, byKey) : app.stream(LEFT)
      },
      input: { l: 'a10', r: 'a0 a50 a200 a250 a300' },
    })
    await cluster.settle()
    cluster.append('l', { key: 'a', value: 'a60', timestampMs: 60 })
    await cluster.settle()
    const kept = cluster.tasks.flatMap(({ stores }) => stores.get('t')?.range({ from: 'h', to: 'i', limit: 9 }) ?? [])
    return `${kept.map(([, value]) => value)} ${cluster.missedCount}`
  }
  assert.equal(await versionsOf({}), 'a0,a50,a200,a250 0')
  assert.equal(await versionsOf({}, false), ' 0')
  assert.equal(await versionsOf({ ttl: 100 }), 'a250 1')
})

test('the stored rows of a table become its first versions when it gets a time function', async () => {
  const clusterWith = (time: Partial<typeof TIME>, input: Case['input']) =>
    clusterOf({ define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, time), byKey), input })
  const before = clusterWith({}, { r: 'a5 a10 d10' })
  await before.settle()
  const after = clusterWith(TIME, { r: 'a30', l: 'a20 d20 a40' })
  for (const [at, { stores }] of before.tasks.entries())
    for (const [key, row] of stores.get('t')!.range({ from: '', to: '~', limit: 9 }))
      after.tasks[at]!.stores.get('t')!.put(key, row)
  await after.settle()
  assert.deepEqual(
    after
      .records(OUT.name)
      .map(({ value }) => String(value))
      .sort(),
    ['a20+a10', 'a40+a30', 'd20+d10'],
  )
})

test('a periodic job counts the records whose versions its last run has expired, and a longer history keeps them', async () => {
  const secondRun = async (history: number) => {
    const cluster = clusterOf({
      define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, { history }), byKey),
      input: { r: 'a0 d0 a200 d200 a400 d400 a3000 d3000' },
    })
    cluster.isBounded = true
    cluster.stopsAtMs = cluster.nowMs
    await cluster.settle()
    for (const task of cluster.tasks) cluster.close(task)
    for (const key of 'ad') cluster.append('l', { key, value: `${key}210`, timestampMs: 210 })
    await cluster.settle()
    const rows = cluster.records(OUT.name).map(({ value }) => String(value))
    return { rows: rows.sort(), missedCount: cluster.missedCount }
  }
  assert.deepEqual(await secondRun(100), { rows: ['a210+null', 'd210+null'], missedCount: 2 })
  assert.deepEqual(await secondRun(3000), { rows: ['a210+a200', 'd210+d200'], missedCount: 0 })
})

test('a record whose version has expired is counted, also after a restart', async () => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { r: 'a0 a1000 a2000' },
  })
  await cluster.settle()
  for (const task of cluster.tasks) cluster.close(task)
  for (const key of 'abcd') for (const timestampMs of [999, 1000]) cluster.append('l', { key, value: key, timestampMs })
  await cluster.settle()
  assert.deepEqual([cluster.missedCount, cluster.records(OUT.name).length], [1, 1])
})

test('a record waits while the source of its table is stalled, and then finds its row', async () => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).join('j', moved(app.stream(RIGHT)).toTable('t', HISTORY), byKey),
    input: { r: 'a1' },
  })
  await cluster.settle()
  cluster.append('r', { value: 'a2', timestampMs: 2 })
  for (const timestampMs of [cluster.nowMs, 3, cluster.nowMs])
    cluster.append('l', { key: 'a', value: 'a', timestampMs })
  for (let minute = 0; minute < 2; minute++) {
    for (const task of cluster.tasks) if (task.subtopology.inputs.includes('l')) await cluster.step(task)
    cluster.nowMs += 60_000
  }
  assert.equal(cluster.records(OUT.name).length, 0)
  await cluster.settle()
  assert.equal(
    cluster
      .records(OUT.name)
      .map(({ value }) => value)
      .join(),
    'a+a2,a+a2,a+a2',
  )
})
