/** A run that closes all windows at its end has no late records, whatever the order of its input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { hopping, type Stream, StreamsApp, session, sliding, tumbling, type Windows } from '../index.ts'
import { END_RESEND_MS } from '../task/packs.ts'
import { LEFT, OUT, pair, RIGHT, windowText } from '../testing/app-fixture.ts'

type Texts = Stream<string | null, string>
type Define = (left: Texts, right: Texts) => Texts
const NO_GRACE = { grace: 0 }

const counted = (stream: Texts, windows: Windows, name = 'n') => stream.groupByKey().window(windows).count(name)

/** Emits a key's last value once it has had no record for 15 ms. */
const silences = (stream: Texts): Texts =>
  stream.process<string, string>('silences', {
    onRecord(value, { state, timers }) {
      timers.cancel()
      state.set(value)
      timers.after(15)
    },
    onTimer: ({ state, emit }) => emit(state.get()!),
  })

function clusterOf(define: Define): MemoryCluster {
  const app = new StreamsApp({ id: 'app' })
  define(app.stream(LEFT), app.stream(RIGHT)).to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 2)
  cluster.isBounded = true
  return cluster
}

async function resultsOf(define: Define, times: readonly number[], seed = 0): Promise<string> {
  const [cluster, random] = [clusterOf(define), seededRandom(`batch ${seed}`)]
  for (const timestampMs of times)
    for (const key of 'ad')
      cluster.append(timestampMs % 3 === 1 ? 'r' : 'l', { key, value: `${timestampMs}`, timestampMs })
  for (let step = 0; step < 30; step++) {
    const task = cluster.tasks[random.below(cluster.tasks.length)]!
    if (random.below(4) === 0) cluster.close(task)
    await cluster.step(task, 1 + random.below(3))
  }
  cluster.nowMs += END_RESEND_MS
  await cluster.settle()
  assert.deepEqual(cluster.events, [])
  const ofKey = (key: string) => cluster.records(OUT.name).filter((record) => String(record.key) === key)
  const [first, second] = ['a', 'd'].map((key) =>
    ofKey(key)
      .map(({ value }) => String(value))
      .sort()
      .join(' '),
  )
  assert.equal(first, second)
  return first!
}

const UNSORTED = [90, 3, 51, 6, 91, 4, 30]
const JOBS: Record<string, [Define, string]> = {
  'tumbling windows': [(left) => counted(left, tumbling(50, NO_GRACE)).final().map(windowText), '[0,50]3 [50,100]2'],
  'hopping windows after a repartition': [
    (left) =>
      counted(left.repartition('moved'), hopping(80, { ...NO_GRACE, advance: 40 }))
        .final()
        .map(windowText),
    '[0,80]4 [40,120]2 [80,160]1',
  ],
  sessions: [(left) => counted(left, session(25, NO_GRACE)).final().map(windowText), '[3,51]4 [90,90]1'],
  'sliding windows': [
    (left) => counted(left, sliding(3, NO_GRACE)).final().map(windowText),
    '[0,3]1 [27,30]1 [3,6]2 [4,7]1 [48,51]1 [87,90]1',
  ],
  'a join of streams': [
    (left, right) => left.leftJoin('j', right, { within: 1, grace: 0, combine: pair }),
    '3+4 30+null 51+null 6+null 90+91',
  ],
  'windows of windows': [
    (left) =>
      counted(counted(left, tumbling(10, NO_GRACE)).final().map(String), tumbling(50, NO_GRACE), 'm')
        .final()
        .map(windowText),
    '[0,50]2 [50,100]2',
  ],
  'timers after windows': [
    (left) => silences(counted(left, tumbling(20, NO_GRACE)).final().map(windowText)),
    '[0,20]2 [20,40]1 [40,60]1 [80,100]1',
  ],
}

for (const [name, [define, results]] of Object.entries(JOBS))
  test(`a batch job with ${name} takes every record of an unsorted input`, async () => {
    for (let seed = 0; seed < 6; seed++) assert.equal(await resultsOf(define, UNSORTED, seed), results, `seed ${seed}`)
  })

test('the timers of a batch job fire between its records, also after the updates of windows and a join of streams', async () => {
  const sorted = [3, 4, 6, 90, 91, 180, 181]
  assert.equal(await resultsOf(silences, sorted), '180 6 90')
  const updates: Define = (left) => silences(counted(left, tumbling(10, NO_GRACE)).updates().map(windowText))
  assert.equal(await resultsOf(updates, sorted), '[0,10]2 [180,190]1 [90,100]1')
  const pairs: Define = (left, right) => silences(left.join('j', right, { within: 1, grace: 0, combine: pair }))
  assert.equal(await resultsOf(pairs, sorted), '180+181 3+4 90+91')
})

test('a record for a window that an earlier job has closed is late', async () => {
  const cluster = clusterOf(JOBS['tumbling windows']![0])
  for (const times of [[60], [160, 110, 70]]) {
    for (const timestampMs of times) cluster.append('l', { key: 'a', value: 'v', timestampMs })
    for (const task of cluster.tasks) cluster.close(task)
    await cluster.settle()
  }
  assert.equal(
    cluster
      .records(OUT.name)
      .map(({ value }) => value)
      .join(' '),
    '[50,100]1 [100,150]1 [150,200]1',
  )
  assert.deepEqual(cluster.events, [{ type: 'late', source: 'n' }])
})
