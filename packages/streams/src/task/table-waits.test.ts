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

interface Case {
  define(app: StreamsApp): Stream<string | null, string>[] | Stream<string | null, string>
  /** The values of each topic. A value is its key, followed by its time. */
  readonly input: Record<string, string>
  readonly output: string
  readonly missedCount?: number
}

const REPLAY = { l: 'a10 b15 a30 b35 c40 a500', r: 'b5 a20 b25 a300 b900' }
const AS_OF = 'a10+null a30+a20 a500+a300 b15+b5 b35+b25 c40+null'
const LATEST = 'a10+a300 a30+a300 a500+a300 b15+b900 b35+b900 c40+null'

const CASES: Record<string, Case> = {
  'a replay by key keeps the order of event time, and counts the rows that came later': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), byKey),
    input: REPLAY,
    output: AS_OF,
    missedCount: 1,
  },
  'a history without the stream’s time function counts the records before its rows': {
    define: (app) => app.stream(LEFT, { time: () => 1 }).leftJoin('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a900 b900 c900 d900', r: 'a500 b600 d700' },
    output: 'a900+null b900+null c900+null d900+null',
    missedCount: 3,
  },
  'loadTableFirst: false counts nothing': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), { ...byKey, loadTableFirst: false }),
    input: REPLAY,
    output: AS_OF,
  },
  'a repartitioned stream waits for its table at the start, and counts the newer rows': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), withOn),
    input: REPLAY,
    output: LATEST,
    missedCount: 4,
  },
  'the first row of a key also applies to earlier records': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), withOn),
    input: { l: 'a1 d2', r: 'a5 d6' },
    output: 'a1+a5 d2+d6',
  },
  'a record that is out of order counts its newer row by key too': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), byKey),
    input: { l: 'a30 a20 a10', r: 'a5 a20' },
    output: 'a10+a20 a20+a20 a30+a20',
    missedCount: 1,
  },
  'an aggregate that includes a later record is counted': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.stream(RIGHT).groupByKey().count('t').map(String), withOn),
    input: { l: 'd1 a10 a30', r: 'a5 a20 d40' },
    output: 'a10+2 a30+2 d1+1',
    missedCount: 1,
  },
  'a row that has expired after the time of its record is counted': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, { ttl: 100 }), withOn),
    input: { l: 'a10 a105', r: 'a5 b500 c500 d500' },
    output: 'a10+null a105+null',
    missedCount: 1,
  },
  'a stream that joins its own aggregate counts nothing': {
    define(app) {
      const stream = app.stream(LEFT)
      return stream.join('j', stream.groupByKey().count('t').map(String), byKey)
    },
    input: { l: 'a30 a10' },
    output: 'a10+2 a30+1',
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
      return app.stream(LEFT).leftJoin('j', both, { ...withOn, loadTableFirst: true })
    },
    input: { l: 'a1 d2', r: 'a5 d6', x: 'd9' },
    output: 'a1+a5+d9 d2+d6+d9',
  },
  'the rows that a stream has missed in such a table are counted': {
    define(app) {
      const both = app.table('t', RIGHT).join('both', app.table('u', textTopic('x')), { on: () => 'd', combine: pair })
      return app.stream(LEFT).leftJoin('j', both, byKey)
    },
    input: { l: 'a1 b1 d2', r: 'a5 d6', x: 'd9' },
    output: 'a1+null b1+null d2+null',
    missedCount: 2,
  },
  'a history is not read ahead of another stream that joins the same topic': {
    define(app) {
      const rows = app.stream(RIGHT)
      return [
        app.stream(LEFT).join('j', rows.toTable('u', HISTORY), byKey),
        app.stream(textTopic('x')).join('k', rows.toTable('t'), byKey),
      ]
    },
    input: { l: 'a10', r: 'a5 a20 a40', x: 'a30' },
    output: 'a10+a5 a30+a20',
  },
  'a stream does not wait for a table that is computed from it': {
    define(app) {
      const stream = app.stream(LEFT)
      return stream.leftJoin('j', stream.keyBy(() => 'z').toTable('t', HISTORY), { combine: String })
    },
    input: { l: 'a1 d2' },
    output: 'a1 d2',
  },
  'two streams that feed each other’s tables both finish': {
    define(app) {
      const [left, right] = [app.stream(LEFT), app.stream(RIGHT)]
      return [
        left.leftJoin('j', right.keyBy(() => 'z').toTable('t', HISTORY), { combine: String }),
        right.leftJoin('k', left.keyBy(() => 'z').toTable('u', HISTORY), { combine: String }),
      ]
    },
    input: { l: 'a1 d2', r: 'a3 d4' },
    output: 'a1 a3 d2 d4',
  },
  'a wait for one table does not let another table overtake the stream': {
    define: (app) =>
      app
        .stream(LEFT)
        .join('k', app.table('t', RIGHT), byKey)
        .join('j', moved(app.stream(textTopic('x'))).toTable('u', HISTORY), byKey),
    input: { l: 'a10 a30', r: 'a5 a20 a40', x: 'a1 a25' },
    output: 'a10+a5+a1 a30+a20+a25',
  },
  'a source that also feeds a table without history stays in the order of event time': {
    define(app) {
      const rows = app.stream(RIGHT)
      return app.stream(LEFT).join('j', rows.toTable('u', HISTORY), byKey).join('k', rows.toTable('t'), byKey)
    },
    input: { l: 'a10 a30', r: 'a5 a20 a40' },
    output: 'a10+a5+a5 a30+a20+a20',
  },
  'a table that is read ahead keeps the version that a delayed record needs': {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a1500 a1600 a900', r: 'a0 a1000 a2000 a3000' },
    output: 'a1500+a1000 a1600+a1000 a900+a0',
  },
}

for (const [form, options] of Object.entries({ 'by key': byKey, 'with on': withOn })) {
  CASES[`loadTableFirst gives the latest rows ${form}`] = {
    define: (app) => app.stream(LEFT).leftJoin('j', app.table('t', RIGHT), { ...options, loadTableFirst: true }),
    input: REPLAY,
    output: LATEST,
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

for (const [rule, { output, missedCount = 0, ...one }] of Object.entries(CASES)) {
  test(rule, async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = seededRandom(`waits ${seed}`)
      const cluster = clusterOf(one)
      cluster.isBounded = seed % 2 === 0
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

test('a record that is joined at once does not wait for the versions beyond its history', async () => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT, HISTORY), byKey),
    input: { l: 'a10', r: 'a0 a200 a300 a400 a500 a600 a900' },
  })
  cluster.isBounded = true
  for (let step = 0; step < 5; step++) for (const task of cluster.tasks) await cluster.step(task, 1)
  assert.equal(String(cluster.records(OUT.name)[0]?.value), 'a10+a0')
})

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

test('a join after steps without timers does not load the whole table first', async () => {
  const steps: (typeof DELAYED)[string][0][] = [
    (stream) =>
      stream
        .groupByKey()
        .window(tumbling(20, { grace: 0 }))
        .count('n')
        .final(),
    (stream) => stream.groupByKey().count('n').updates({ coalesce: true }),
    (stream) => stream.distinct('d', { ttl: 1000 }),
    (stream) => stream.process<never, string>('p', { onRecord: (value, { emit }) => emit(value) }),
  ]
  for (const before of steps) {
    const cluster = clusterOf({
      define: (app) => before(app.stream(LEFT)).join('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => row }),
      input: { l: 'a10 a50', r: Array.from({ length: 30 }, (_, at) => `a${at * 100}`).join(' ') },
    })
    cluster.isBounded = true
    for (let step = 0; step < 12; step++) for (const task of cluster.tasks) await cluster.step(task, 1)
    assert.equal(String(cluster.records(OUT.name)[0]?.value), 'a0')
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

test('with repartition() after its timers, a join does not load the whole table first', async () => {
  const cluster = clusterOf({
    define: (app) =>
      DELAYED['timer']![0](app.stream(LEFT))
        .repartition('due')
        .join('j', app.table('t', RIGHT, HISTORY), { combine: (_, row) => row }),
    input: { l: 'a10 a2900', r: Array.from({ length: 30 }, (_, at) => `a${at * 100}`).join(' ') },
  })
  cluster.isBounded = true
  for (let step = 0; step < 15; step++) for (const task of cluster.tasks) await cluster.step(task, 1)
  assert.equal(String(cluster.records(OUT.name)[0]?.value), 'a700')
})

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

test('a join with a history warns if it cannot wait, and its remedy ends the warning', () => {
  for (const isRepartitioned of [false, true]) {
    const app = new StreamsApp({ id: 'app' })
    const all = app.stream(LEFT)
    const stream = isRepartitioned ? all.repartition('moved') : all
    stream.join('j', moved(all).toTable('t', HISTORY), byKey)
    assert.match(app.compile().ignoredOptions.join(), isRepartitioned ? /^$/ : /"j" can miss rows despite "history"/)
  }
})

for (const isRepartitioned of [false, true])
  test(`a stream finds the rows that it has sent to its table, ${isRepartitioned ? 'with' : 'without'} repartition()`, async (t) => {
    const cluster = clusterOf({
      define(app) {
        const all = app.stream(LEFT)
        const stream = isRepartitioned ? all.repartition('moved') : all
        return stream.leftJoin('j', moved(all).toTable('t', HISTORY), byKey)
      },
      input: { l: 'a10 d20 a30' },
    })
    await cluster.settle()
    const rows = cluster.records(OUT.name).map(({ value }) => String(value))
    assert.equal(rows.length, 3)
    if (!isRepartitioned) t.todo('A join misses the rows that its own stream sends through a repartition')
    assert.deepEqual(rows.sort(), ['a10+a10', 'a30+a30', 'd20+d20'])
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

test('a live record does not wait for a repartition, and the change that it has missed is counted', async () => {
  for (const options of [{}, HISTORY]) {
    const define = (app: StreamsApp) =>
      app.stream(LEFT).join('j', moved(app.stream(RIGHT)).toTable('t', options), byKey)
    const cluster = clusterOf({ define, input: { r: 'a1' } })
    await cluster.settle()
    for (const value of ['a2', 'b2', 'c2', 'd2']) cluster.append('r', { value })
    cluster.append('l', { key: 'a', value: 'live' })
    await cluster.settle()
    assert.deepEqual([String(cluster.records(OUT.name)[0]!.value), cluster.missedCount], ['live+a1', 1])
  }
})

test('a missed row is counted if it is deleted later, or comes from the topic of the stream', async () => {
  const deleted = clusterOf({
    define: (app) =>
      app.stream(LEFT).join(
        'j',
        moved(app.stream(RIGHT))
          .toTable('t')
          .filter((row) => row !== 'a9'),
        byKey,
      ),
    input: { l: 'a2', r: 'a1 a9' },
  })
  const shared = clusterOf({
    define(app) {
      const all = app.stream(LEFT)
      return all.join('j', moved(all).toTable('t'), byKey)
    },
    input: { l: 'a1 a2' },
  })
  for (const cluster of [deleted, shared]) {
    await cluster.settle()
    assert.equal(cluster.records(OUT.name).length, 0)
  }
  // The first counts both the record and the late change.
  assert.deepEqual([deleted.missedCount, shared.missedCount], [2, 1])
})

test('a change that is out of order in the backlog of a table is counted', async () => {
  const cluster = clusterOf({
    define: (app) => app.stream(LEFT).join('j', app.table('t', RIGHT), byKey),
    input: { l: 'a30', r: 'a1 a90 a20' },
  })
  await cluster.settle()
  assert.deepEqual([String(cluster.records(OUT.name)[0]!.value), cluster.missedCount], ['a30+a1', 1])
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

test('an old record waits while the source of its table is stalled, and then finds its row', async () => {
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
  assert.equal(cluster.records(OUT.name).length, 1)
  await cluster.settle()
  assert.equal(
    cluster
      .records(OUT.name)
      .map(({ value }) => value)
      .join(),
    'a+a1,a+a2,a+a2',
  )
})
