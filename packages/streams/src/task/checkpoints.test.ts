/**
 * The model of checkpoints that overlap asynchronous calls (operators/barriers.ts). Calls finish in a random order, and
 * barriers, commits and crashes occur at random points. Each commit must contain exactly the effects of the input below
 * its offsets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, type Random, seededRandom } from '@ottla/base'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { type Stream, StreamsApp, session, tumbling } from '../index.ts'
import { LEFT, textTopic } from '../testing/app-fixture.ts'

const RECORDS = 120
const KEYS = 5

/** Each output topic has one record for each input record, except "merged" and "moved", which have two. */
function application(call: <V>(value: V) => Promise<V>): StreamsApp {
  const app = new StreamsApp({ id: 'model', partitionWait: 'forever' })
  const counted = (name: string, stream: Stream<string | null, unknown>) => {
    const counts = stream.groupByKey().count(name).updates().map(String)
    counts.to(textTopic(name))
    return counts
  }
  const before = counted('before', app.stream(LEFT))
  const after = counted('after', before.map(call, { concurrency: 4 }))
  const merged = before.merge(after.map(call, { concurrency: 2 }))
  counted('merged', merged)
  counted(
    'moved',
    merged.keyBy((_, { key }) => key),
  )
  const processed = after.process<number, string>('processed', {
    concurrency: 3,
    async onRecord(_value, { state, emit }) {
      state.set((await call(state.get() ?? 0)) + 1)
      emit(String(state.get()))
    },
  })
  processed.to(textTopic('processed'))
  return app
}

/** The output of each key must count from 1 without a gap or a repetition. */
function checkCounts(cluster: MemoryCluster, topic: string, length: number): void {
  const counts = new Map<string, number>()
  for (const { key, value } of cluster.records(topic)) {
    counts.set(String(key), (counts.get(String(key)) ?? 0) + 1)
    assert.equal(Number(value), counts.get(String(key)), topic)
  }
  assert.equal(cluster.records(topic).length, length, topic)
}

/** Returns how many commits left calls in flight. */
async function run(random: Random): Promise<number> {
  let calls: (() => void)[] = []
  const call = <V>(value: V): Promise<V> => {
    const result = deferred<V>()
    calls.push(() => result.resolve(value))
    return result.promise
  }
  const cluster = new MemoryCluster(application(call).compile(), () => 1)
  const first = cluster.tasks[0]!
  for (let index = 0; index < RECORDS; index++) cluster.append('l', { key: `${random.below(KEYS)}`, value: 'x' })
  let overlapCount = 0
  for (let offset = 0; offset < RECORDS;) {
    const choice = random.below(200)
    if (choice < 30 || first.running === null) cluster.process(first, 1 + random.below(3))
    else if (choice < 45) first.running.task.beginCheckpoint({ isFinal: random.below(4) === 0 })
    else if (choice < 60) cluster.commit(first)
    else if (choice < 61) {
      cluster.close(first)
      calls = []
    } else {
      calls.splice(random.below(calls.length + 1), 1)[0]?.()
      for (let turn = 0; turn < 8; turn++) await null
    }
    const committed = first.positions.get('l')?.offset ?? 0
    if (committed > offset && calls.length > 0) overlapCount++
    offset = committed
    if (choice < 45 || choice >= 60) continue
    for (const topic of ['before', 'after', 'processed']) checkCounts(cluster, topic, offset)
    checkCounts(cluster, 'merged', 2 * offset)
  }
  while (await cluster.step(cluster.tasks[1]!));
  checkCounts(cluster, 'moved', 2 * RECORDS)
  return overlapCount
}

test('each commit has exactly the effects of a prefix of the input, while later calls are in flight', async () => {
  let overlapCount = 0
  for (let seed = 0; seed < 20; seed++) overlapCount += await run(seededRandom(seed))
  assert.ok(overlapCount > 100)
})

const TIMED_OUTPUTS = ['timers', 'windows', 'sessions', 'pairs', 'expiring', 'failures']

/** Operators that act on event time, before, between and after asynchronous calls. */
function timedApplication(call: <V>(value: V) => V | Promise<V>): StreamsApp {
  const app = new StreamsApp({ id: 'model', partitionWait: 'forever' })
  const source = app.stream(LEFT)
  const called = source.map(call, { concurrency: 4 })
  const timers = called.process<number, string>('timers', {
    concurrency: 3,
    async onRecord(value, { state, timers }) {
      state.set((await call(state.get() ?? 0)) + 1)
      timers.after(7)
      if (Number(value) % 11 === 0) throw new Error('rejected')
    },
    async onTimer({ state, emit, timestampMs }) {
      emit(await call(`${state.get()} at ${timestampMs}`))
    },
  })
  timers.to(textTopic('timers'))
  const write = (topic: string, stream: Stream<string | null, unknown>) =>
    stream.map((value) => call(JSON.stringify(value)), { concurrency: 2 }).to(textTopic(topic))
  const windows = source
    .merge(timers)
    .groupByKey()
    .window(tumbling(10, { grace: 0 }))
  const sessions = called.groupByKey().window(session(4, { grace: 0 }))
  write('failures', timers.failed())
  write('windows', windows.count('windows').final())
  write('sessions', sessions.count('sessions').final())
  write('expiring', called.groupByKey().count('expiring', { ttl: 6 }).updates())
  const others = called.filter((value) => Number(value) % 3 === 0)
  write('pairs', source.leftJoin('pairs', others, { within: 5, grace: 0, combine: (left, right) => [left, right] }))
  return app
}

function timedCluster(app: StreamsApp, keys: readonly number[]): MemoryCluster {
  const cluster = new MemoryCluster(app.compile(), () => 1)
  for (const [index, key] of keys.entries())
    cluster.append('l', { key: `${key}`, value: `${index}`, timestampMs: index })
  return cluster
}

async function timedOutput(cluster: MemoryCluster): Promise<string[]> {
  await cluster.settle()
  const lines = TIMED_OUTPUTS.flatMap((topic) =>
    cluster.records(topic).map(({ key, value }) => `${topic} ${key} ${value}`),
  )
  return lines.sort()
}

/**
 * Interleaves processing, barriers, commits, crashes and the ends of calls until all input is committed, and then
 * crashes.
 */
async function disturb(
  cluster: MemoryCluster,
  { random, calls, length }: { random: Random; calls: (() => void)[]; length: number },
): Promise<void> {
  const task = cluster.tasks[0]!
  while ((task.positions.get('l')?.offset ?? 0) < length) {
    const choice = random.below(200)
    if (choice < 30 || task.running === null) cluster.process(task, 1 + random.below(3))
    else if (choice < 45) task.running.task.beginCheckpoint({ isFinal: random.below(4) === 0 })
    else if (choice < 60) cluster.commit(task)
    else if (choice < 61) {
      cluster.close(task)
      calls.length = 0
    } else {
      calls.splice(random.below(calls.length + 1), 1)[0]?.()
      for (let turn = 0; turn < 12; turn++) await null
    }
  }
  cluster.close(task)
}

test('timers, windows, joins and expiry give the results of an undisturbed run', async () => {
  for (let seed = 0; seed < 10; seed++) {
    const random = seededRandom(seed)
    const keys = Array.from({ length: 60 }, () => random.below(KEYS))
    const calls: (() => void)[] = []
    let isCalm = false
    const call = <V>(value: V): V | Promise<V> =>
      isCalm ? value : new Promise((resolve) => calls.push(() => resolve(value)))
    const cluster = timedCluster(timedApplication(call), keys)
    await disturb(cluster, { random, calls, length: keys.length })
    isCalm = true
    const expected = await timedOutput(timedCluster(timedApplication(call), keys))
    assert.deepEqual(await timedOutput(cluster), expected, `seed ${seed}`)
    for (const topic of TIMED_OUTPUTS) assert.ok(cluster.records(topic).length > 0, topic)
  }
})

/** The second handler stores the results of the first, and a merge aligns them with the barriers of the source. */
function unorderedApplication(call: <V>(value: V) => V | Promise<V>): StreamsApp {
  const app = new StreamsApp({ id: 'model', partitionWait: 'forever' })
  const source = app.stream(LEFT)
  const called = source
    .map(call, { concurrency: 4, unordered: 'first' })
    .map(call, { concurrency: 2, unordered: 'second' })
  called.to(textTopic('called'))
  source
    .merge(called.map(call, { concurrency: 3 }))
    .groupByKey()
    .window(tumbling(10, { grace: 0 }))
    .count('windows')
    .final()
    .map((window) => JSON.stringify(window))
    .to(textTopic('windows'))
  return app
}

test('unordered calls overtake each other and commits, but keep the order of each key, and their results are not late', async () => {
  let overtakenCount = 0
  for (let seed = 0; seed < 20; seed++) {
    const random = seededRandom(seed)
    const keys = Array.from({ length: 60 }, () => random.below(KEYS))
    const calls: (() => void)[] = []
    let isCalm = false
    const call = <V>(value: V): V | Promise<V> =>
      isCalm || random.below(5) === 0 ? value : new Promise((resolve) => calls.push(() => resolve(value)))
    const cluster = timedCluster(unorderedApplication(call), keys)
    await disturb(cluster, { random, calls, length: keys.length })
    overtakenCount += keys.length - cluster.records('called').length
    isCalm = true
    const calm = timedCluster(unorderedApplication(call), keys)
    assert.deepEqual(await timedOutput(cluster), await timedOutput(calm), `seed ${seed}`)
    const byKey = (one: MemoryCluster) =>
      one
        .records('called')
        .toSorted((left, right) => left.key!.compare(right.key!))
        .map(({ key, value, timestampMs }) => `${key} ${value} ${timestampMs}`)
    assert.deepEqual(byKey(cluster), byKey(calm), `seed ${seed}`)
    assert.deepEqual(cluster.events, [])
  }
  assert.ok(overtakenCount > 20, `${overtakenCount} records were in flight at their commit`)
})
