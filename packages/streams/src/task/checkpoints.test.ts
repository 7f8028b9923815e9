/**
 * The model of checkpoints that overlap asynchronous calls (operators/barriers.ts). Calls finish in a random order, and barriers, commits
 * and crashes occur at random points. Each commit must contain exactly the effects of the input below its offsets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, type Random, seededRandom } from '@ottla/base'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { type Stream, StreamsApp } from '../index.ts'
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
  for (let offset = 0; offset < RECORDS; ) {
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
