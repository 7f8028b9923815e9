/** Tests the invariant of the package: results depend only on the contents of the input partitions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { MemoryCluster } from './driver/memory-cluster.ts'
import { hopping, type Stream, StreamsApp, session, sliding, sum, tumbling } from './index.ts'
import { END_RESEND_MS } from './task/packs.ts'
import { LEFT, pair, RIGHT, textTopic, windowText } from './testing/app-fixture.ts'

const SEEDS = 4
const RECORDS = 150
const DISORDER_MS = 12

/**
 * Topics whose name starts with "table" are compared by the last value of each key. Other topics are compared in full.
 */
function application(random: Random): StreamsApp {
  const app = new StreamsApp({ id: 'model', partitionWait: 'forever' })
  const delay = async <V>(value: V): Promise<V> => {
    for (let turns = random.below(6); turns > 0; turns--) await null
    return value
  }
  const write = (name: string, stream: Stream<string | null, unknown>) =>
    stream.map((value) => (value === null ? null : String(value))).to(textTopic(name))
  const [left, right] = [app.stream(LEFT), app.stream(RIGHT)]
  const moved = left.map(delay, { concurrency: 3 }).keyBy((value) => value[0]!)
  const windows = [
    tumbling(10, { grace: 1 }),
    hopping(10, { advance: 4, grace: 0 }),
    sliding(6, { grace: DISORDER_MS }),
    session(3, { grace: DISORDER_MS }),
  ]
  for (const one of windows) {
    const counts = moved.groupByKey().window(one).count(one.kind)
    const totals = counts
      .final()
      .groupBy(() => 'all')
      .window(tumbling(20, { grace: 0 }))
      .aggregate(
        `${one.kind}-total`,
        sum(({ value }) => value),
      )
    write(one.kind, counts.final().merge(totals.final()).map(windowText))
    write(`late-${one.kind}`, counts.late())
    write('never', totals.late())
  }
  const joined = moved.outerJoin(
    'join',
    right.keyBy((value) => value[0]!),
    { within: 4, grace: 5, combine: pair },
  )
  write('join', joined.merge(joined.late()))
  const timeouts = left.process<number, string>('timeouts', {
    concurrency: 3,
    async onRecord(_value, { state, timers }) {
      state.set((await delay(state.get() ?? 0)) + 1)
      timers.after(7)
    },
    onTimer: async ({ state, emit }) => emit(`${await delay(state.get())}`),
  })
  const timed = timeouts
    .groupBy(() => 'all')
    .window(tumbling(1, { grace: DISORDER_MS }))
    .count('timed')
  write('timeouts', timeouts.merge(timed.final().map(windowText)))
  write('never', timed.late())
  const rows = left
    .toTable('left')
    .leftJoin('foreign', right.toTable('right'), { on: (value) => value[0], combine: pair })
  write('table-foreign', rows.updates())
  write(
    'table-groups',
    rows
      .groupBy((value) => value.at(-1))
      .count('groups')
      .filter((n) => n > 0)
      .updates({ coalesce: true }),
  )
  return app
}

function loaded(seed: number, random: Random): MemoryCluster {
  const cluster = new MemoryCluster(application(random).compile(), () => 3)
  const input = seededRandom(seed)
  for (let index = 0; index < RECORDS; index++) {
    const [key, value] = ['abcdef'[input.below(6)]!, `${'abcd'[input.below(4)]}${index}`]
    cluster.append(input.below(3) === 0 ? 'r' : 'l', {
      key,
      value,
      timestampMs: 100 + index - input.below(DISORDER_MS),
    })
  }
  cluster.isBounded = true
  return cluster
}

function results(cluster: MemoryCluster, topic: string): string[] {
  const records = cluster.records(topic)
  if (!topic.startsWith('table'))
    return records.map(({ key, value, timestampMs }) => `${key}=${value}@${timestampMs}`).sort()
  const rows = new Map(records.map(({ key, value }) => [String(key), value]))
  return Array.from(rows)
    .flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`))
    .sort()
}

test('restarts, slow tasks and slow handlers do not change results or cause late records', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const random = seededRandom(`schedule ${seed}`)
    const [calm, disturbed] = [loaded(seed, random), loaded(seed, random)]
    await calm.settle()
    const slow = new Set(disturbed.tasks.filter(() => random.below(5) === 0))
    for (let step = 0; step < 800; step++) {
      const task = disturbed.tasks[random.below(disturbed.tasks.length)]!
      if (random.below(4) === 0) disturbed.close(task)
      if (!slow.has(task) || random.below(8) === 0) await disturbed.step(task, 1 + random.below(5))
    }
    await disturbed.settle()
    // Finished tasks are restarted too, while the other tasks keep running.
    for (const task of disturbed.tasks) if (random.below(3) === 0) disturbed.close(task)
    await disturbed.settle()
    disturbed.nowMs += END_RESEND_MS
    await disturbed.settle()
    assert.ok(
      disturbed.tasks.every(({ running }) => running!.task.isFinished),
      `seed ${seed}`,
    )
    for (const topic of application(random).compile().sinkTopics) {
      const expected = results(calm, topic)
      assert.deepEqual(results(disturbed, topic), expected, `seed ${seed}, topic ${topic}`)
      if (!topic.startsWith('late'))
        assert.equal(expected.length === 0, topic === 'never', `seed ${seed}, topic ${topic}`)
    }
  }
})

/**
 * An application that counts after one and after two repartitions, joins a repartitioned stream with a source, and
 * reads a versioned table.
 */
function liveApplication(): StreamsApp {
  const app = new StreamsApp({ id: 'model', advanceByClockAndDropLateAfter: '2s' })
  const [moved, right] = [app.stream(LEFT).keyBy((value) => value[0]!), app.stream(RIGHT)]
  const counts = moved
    .groupByKey()
    .window(tumbling('1s', { grace: 0 }))
    .count('counts')
    .final()
  counts
    .groupBy(() => 'all')
    .window(tumbling('1s', { grace: 0 }))
    .aggregate(
      'totals',
      sum(({ value }) => value),
    )
    .final()
    .map(({ value }) => String(value))
    .to(textTopic('totals'))
  moved.outerJoin('join', right, { within: 0, grace: 0, combine: pair }).to(textTopic('joined'))
  const rates = app.table('rates', textTopic('rates'), { history: 1 })
  moved.leftJoin('rated', rates, { combine: pair }).to(textTopic('rated'))
  return app
}

test('a stalled task does not cause late records in its idle partition, and all windows close', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const random = seededRandom(`stalls ${seed}`)
    const cluster = new MemoryCluster(liveApplication().compile(), () => 2)
    const stalledUntilMs = cluster.tasks.map(() => 0)
    const rated: string[] = []
    for (let step = 0; step < 400; step++) {
      cluster.nowMs += 250
      cluster.append('rates', { key: 'a', value: `${step}` })
      if (random.below(2) === 0) cluster.append('r', { key: 'a', value: 'x' })
      // One partition is mostly idle. The other alternates between active and idle phases.
      for (const partition of [0, 1]) {
        if (partition === 0 ? random.below(25) > 0 : step % 100 >= 60) continue
        cluster.append('l', { value: `a${step}`, partition })
        rated.push(`a${step}+${step}`)
      }
      for (const [index, task] of cluster.tasks.entries()) {
        if (random.below(40) === 0) {
          stalledUntilMs[index] = cluster.nowMs + random.below(8000)
          if (random.below(2) === 0) cluster.close(task)
        }
        if (cluster.nowMs >= stalledUntilMs[index]!) await cluster.step(task)
      }
    }
    for (let second = 0; second < 15; second++, cluster.nowMs += 1000) await cluster.settle()
    const values = (topic: string): string[] => cluster.records(topic).map(({ value }) => String(value))
    assert.deepEqual(cluster.events, [], `seed ${seed}`)
    assert.deepEqual(values('rated').sort(), rated.sort(), `seed ${seed}`)
    assert.equal(
      values('totals').reduce((total, value) => total + Number(value), 0),
      rated.length,
      `seed ${seed}`,
    )
    assert.equal(values('joined').filter((value) => value[0] === 'a').length, rated.length, `seed ${seed}`)
  }
})
