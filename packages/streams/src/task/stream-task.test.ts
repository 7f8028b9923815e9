import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { type Stream, StreamsApp, session, sliding, tumbling, type Windows } from '../index.ts'
import { LEFT, OUT, pair, RIGHT, windowText } from '../testing/app-fixture.ts'
import { END_RESEND_MS } from './packs.ts'

function clusterOf(define: (app: StreamsApp) => Stream<string | null, string>): MemoryCluster {
  const app = new StreamsApp({ id: 'test', partitionWait: 'forever' })
  define(app).to(OUT)
  return new MemoryCluster(app.compile(), () => 1)
}

function output(cluster: MemoryCluster): string[] {
  return cluster.records('out').map(({ value }) => String(value))
}

function counting(windows: Windows): (app: StreamsApp) => Stream<string, string> {
  return (app) => app.stream(LEFT).groupByKey().window(windows).count('counts').final().map(windowText)
}

test('merges inputs by event time regardless of fetch order, even with slow handlers before a table join', async () => {
  const cluster = clusterOf((app) =>
    app
      .stream(LEFT)
      .map(async (value) => value, { concurrency: 8 })
      .join('join', app.table('rows', RIGHT), { combine: pair, loadTableFirst: false }),
  )
  for (const timestampMs of [10, 11, 12, 13, 20, 30])
    cluster.append('l', { key: 'a', value: `${timestampMs}`, timestampMs })
  for (const timestampMs of [10, 20, 31]) cluster.append('r', { key: 'a', value: `${timestampMs}`, timestampMs })
  while (await cluster.step(cluster.tasks[0]!, 3));
  assert.deepEqual(output(cluster), ['10+10', '11+10', '12+10', '13+10', '20+20', '30+20'])
})

test('limits the number of handler calls per key in one commit, regardless of concurrency', async () => {
  const cluster = clusterOf((app) => app.stream(LEFT).map(async (value) => value, { concurrency: 1000 }))
  for (let index = 0; index < 100; index++) cluster.append('l', { key: 'a', value: 'x' })
  await cluster.step(cluster.tasks[0]!)
  assert.deepEqual([output(cluster).length, cluster.tasks[0]!.positions.get('l')?.offset], [16, 16])
})

test('a task that is closed does not wait for its handlers, and discards their results', async () => {
  const handlerResult = deferred<string>()
  const cluster = clusterOf((app) => app.stream(LEFT).map(() => handlerResult.promise))
  cluster.append('l', { value: 'x' })
  const [one] = cluster.tasks
  const stepping = cluster.step(one!)
  cluster.close(one!)
  handlerResult.resolve('too late')
  await assert.rejects(stepping, { name: 'AbortError' })
  assert.deepEqual(output(cluster), [])
})

for (const windowsOf of [tumbling, sliding, session]) {
  test(`closes ${windowsOf.name} windows in batches under backpressure from a slow handler, with a restart after each batch`, async () => {
    const cluster = clusterOf((app) => counting(windowsOf(10, { grace: 0 }))(app).map(async (_text, { key }) => key))
    const keys = Array.from({ length: 100 }, (_, index) => `${100 + index}`)
    for (const key of keys) cluster.append('l', { key, value: 'x', timestampMs: 50 })
    await cluster.settle()
    cluster.isBounded = true
    await cluster.step(cluster.tasks[0]!)
    assert.equal(output(cluster).length, 16)
    do cluster.close(cluster.tasks[0]!)
    while (await cluster.step(cluster.tasks[0]!))
    assert.deepEqual(output(cluster), keys)
  })

  test(`a longer grace period in a new deployment does not reopen closed ${windowsOf.name} windows`, async () => {
    const [before, after] = [0, 100].map((grace) => clusterOf(counting(windowsOf(10, { grace })))) as [
      MemoryCluster,
      MemoryCluster,
    ]
    for (const timestampMs of [50, 80]) before.append('l', { key: 'a', value: 'x', timestampMs })
    await before.settle()
    Object.assign(after.tasks[0]!, { stores: before.tasks[0]!.stores })
    after.append('l', { key: 'a', value: 'x', timestampMs: 50 })
    await after.settle()
    assert.deepEqual(after.events, [{ type: 'late', source: 'counts' }])
  })
}

const PASSING_OUTPUTS: Record<
  string,
  (stream: Stream<string | null, string>, grace: number) => Stream<string | null, unknown>
> = {
  'a versioned table': (stream, history) => stream.toTable('first', { history }).updates(),
  'the late records of a window': (stream, grace) =>
    stream.groupByKey().window(tumbling(1, { grace })).count('first').late(),
  'the late records of a join': (stream, grace) =>
    stream.join('first', stream, { within: 0, grace, combine: String }).late(),
}

for (const [name, outputOf] of Object.entries(PASSING_OUTPUTS)) {
  test(`a longer grace period or history in a new deployment does not close the windows after ${name}`, async () => {
    const [before, after] = [1, 1000].map((grace) =>
      clusterOf((app) =>
        outputOf(app.stream(LEFT), grace)
          .groupByKey()
          .window(tumbling(100, { grace: 0 }))
          .count('second')
          .final()
          .map(windowText),
      ),
    ) as [MemoryCluster, MemoryCluster]
    for (const timestampMs of [50, 10]) before.append('l', { key: 'a', value: 'x', timestampMs })
    await before.settle()
    Object.assign(after.tasks[0]!, { stores: before.tasks[0]!.stores })
    after.append('l', { key: 'a', value: 'x', timestampMs: 60 })
    await after.settle()
    assert.deepEqual([output(after), after.events], [[], []])
  })
}

test('removes expired windows, join records, versions and timers from the stores', async () => {
  const cluster = clusterOf((app) => {
    const [left, right] = [app.stream(LEFT), app.stream(RIGHT, { tombstones: true })]
    for (const windowsOf of [tumbling, sliding, session]) {
      left
        .groupByKey()
        .window(windowsOf(10, { grace: 5, retention: 20 }))
        .count(windowsOf.name)
    }
    right.toTable('versions', { history: 20 })
    left.process('timers', { onRecord: (_value, { timers }) => void timers.after(5) })
    return left.outerJoin('join', right, { within: 10, grace: 5, combine: pair })
  })
  for (let timestampMs = 0; timestampMs < 60; timestampMs++) {
    cluster.append('l', { key: 'old', value: 'x', timestampMs })
    cluster.append('r', { key: 'old', value: timestampMs < 59 ? 'x' : null, timestampMs })
  }
  for (const topic of ['l', 'r']) cluster.append(topic, { key: 'new', value: 'x', timestampMs: 200 })
  await cluster.settle()
  for (const [name, store] of cluster.tasks[0]!.stores) {
    const keys = store.range({ from: '\x00', to: '\xff', limit: 1000 }).map(([key]) => key)
    assert.deepEqual(
      keys.filter((key) => key.includes('old')),
      [],
      name,
    )
    assert.ok(
      keys.some((key) => key.includes('new')),
      name,
    )
  }
})

test('end markers from an earlier bounded run do not end the next run prematurely', async () => {
  const app = new StreamsApp({ id: 'test' })
  app
    .stream(LEFT)
    .groupBy(() => 'all')
    .window(tumbling(10, { grace: 0 }))
    .count('counts')
    .final()
    .map(windowText)
    .to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 2)
  const [fast, slow, ...counters] = cluster.tasks
  cluster.isBounded = true
  for (const timestampMs of [5, 15]) {
    for (const task of cluster.tasks) cluster.close(task)
    for (const partition of [0, 1]) cluster.append('l', { value: 'x', partition, timestampMs })
    for (const task of [fast!, ...counters, slow!, ...counters]) await cluster.step(task)
    cluster.nowMs += END_RESEND_MS
    for (const task of [slow!, ...counters]) await cluster.step(task)
  }
  assert.deepEqual(output(cluster), ['[0,10]2', '[10,20]2'])
})

test('wall-clock time advances event time only up to the last fetch that found the input caught up', async () => {
  const app = new StreamsApp({ id: 'test', advanceByClockAndDropLateAfter: 1000 })
  counting(tumbling(10, { grace: 0 }))(app).to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 1)
  cluster.append('l', { key: 'a', value: 'x', timestampMs: 5 })
  await cluster.settle()
  const { task } = cluster.tasks[0]!.running!
  const watermarks = [500, 3000].map((quietMs) => {
    task.add('l', [], { nextOffset: 1, state: 'caught-up', confirmedMs: cluster.nowMs + quietMs })
    task.process({ nowMs: cluster.nowMs + 9000, recordsMax: 1 })
    return task.watermarkMs
  })
  assert.deepEqual(watermarks, [5, 2005])
})

test('a versioned table retains old versions until the repartitioned stream has advanced past them', async () => {
  const cluster = clusterOf((app) =>
    app.stream(LEFT).join('join', app.table('rates', RIGHT, { history: 10 }), { on: String, combine: pair }),
  )
  for (const timestampMs of [100, 200, 300, 400]) {
    cluster.append('r', { key: 'usd', value: `${timestampMs}`, timestampMs })
    cluster.append('l', { value: 'usd', timestampMs: timestampMs + 1 })
  }
  const joining = cluster.tasks.find(({ stores }) => stores.has('rates'))!
  await cluster.step(joining)
  cluster.close(joining)
  await cluster.settle()
  assert.deepEqual(output(cluster), ['usd+100', 'usd+200', 'usd+300', 'usd+400'])
  assert.equal(joining.stores.get('rates')!.range({ from: 'h', to: 'i', limit: 10 }).length, 1)
})

test('firing a far-future timer at the end of a bounded run does not fire the next run’s timers early', async () => {
  const cluster = clusterOf((app) =>
    app.stream(LEFT).process<string, string>('timers', {
      onRecord: (delay, { timers }) => (delay === 'cancel' ? timers.cancel() : void timers.after(Number(delay))),
      onTimer: ({ key, emit }) => emit(String(key)),
    }),
  )
  cluster.isBounded = true
  cluster.append('l', { key: 'distant', value: '1000', timestampMs: 0 })
  await cluster.settle()
  cluster.close(cluster.tasks[0]!)
  cluster.append('l', { key: 'cancelled', value: '10', timestampMs: 100 })
  cluster.append('l', { key: 'cancelled', value: 'cancel', timestampMs: 105 })
  await cluster.settle()
  assert.deepEqual(output(cluster), ['distant'])
})

test('during a backlog, the watermark of a merge passes an idle input, but only up to that input’s last fetch', async () => {
  const app = new StreamsApp({ id: 'test', advanceByClockAndDropLateAfter: 1000 })
  const merged = app.stream(LEFT).merge(app.stream(RIGHT))
  merged
    .groupByKey()
    .window(tumbling(10, { grace: 0 }))
    .count('counts')
    .final()
    .map(windowText)
    .to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 1)
  for (const nowMs of [0, 5000]) {
    cluster.nowMs = nowMs
    await cluster.settle()
  }
  const { task } = cluster.tasks[0]!.running!
  const deliver = (topic: string, timestamps: number[], confirmedMs: number): void => {
    for (const timestampMs of timestamps) cluster.append(topic, { key: 'a', value: 'x', timestampMs })
    const records = cluster.records(topic)
    task.add(topic, records.slice(-timestamps.length), { nextOffset: records.length, state: 'caught-up', confirmedMs })
    task.process({ nowMs: 9000, recordsMax: 10 })
    task.beginCheckpoint({ isFinal: true })
    cluster.commit(cluster.tasks[0]!)
  }
  task.add('r', [], { nextOffset: 0, state: 'caught-up', confirmedMs: 5000 })
  deliver('l', [100, 200, 8000], 9000)
  assert.deepEqual(output(cluster), ['[100,110]1'])
  deliver('r', [6000, 7000], 9000)
  assert.deepEqual(cluster.events, [])
  assert.deepEqual(output(cluster), ['[100,110]1', '[200,210]1', '[6000,6010]1'])
})

test('the watermark of an idle input does not pass the records of a stalled fetch when event times lag behind timestamps', async () => {
  const app = new StreamsApp({ id: 'test', advanceByClockAndDropLateAfter: 1000 })
  const lagging = { time: (_value: unknown, { timestampMs }: { timestampMs: number }) => timestampMs - 60_000 }
  const merged = app.stream(LEFT, lagging).merge(app.stream(RIGHT, lagging))
  merged
    .groupByKey()
    .window(tumbling(10, { grace: 0 }))
    .count('counts')
    .final()
    .map(windowText)
    .to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 1)
  cluster.append('l', { key: 'a', value: 'x', timestampMs: 100_000 })
  for (const nowMs of [100_000, 105_000]) {
    cluster.nowMs = nowMs
    await cluster.settle()
  }
  const { task } = cluster.tasks[0]!.running!
  task.add('r', [], { nextOffset: 0, state: 'caught-up', confirmedMs: 105_000 })
  task.process({ nowMs: 115_000, recordsMax: 10 })
  cluster.append('r', { key: 'a', value: 'x', timestampMs: 106_000 })
  cluster.nowMs = 115_000
  await cluster.settle()
  assert.deepEqual(cluster.events, [])
})
