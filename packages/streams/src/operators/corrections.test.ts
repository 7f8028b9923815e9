/** A partition that returns after the others have passed it corrects the results that were emitted without it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import {
  calendar,
  hopping,
  type Stream,
  StreamsApp,
  type StreamsAppOptions,
  session,
  sliding,
  tumbling,
  type Windows,
} from '../index.ts'
import { LEFT, OUT, pair, RIGHT, textTopic } from '../testing/app-fixture.ts'

type Source = Stream<string | null, string>
/** Each result is "IDENTITY=VALUE", and replaces the earlier ones with the same identity. */
type Define = (left: Source, right: Source) => Source

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const LATE = textTopic('late')

function counted(
  stream: Source,
  windows: Windows<'tumbling' | 'hopping' | 'sliding' | 'session' | 'calendar'>,
): Source {
  const counts = stream
    .groupBy((value) => value[0]!)
    .window(windows)
    .count('counts')
  counts.late().to(LATE)
  return counts.final().map(({ start, end, value }, { key }) => `${key} ${start}-${end}=${value}`)
}

function joined(kind: 'join' | 'leftJoin', left: Source, right: Source): Source {
  const keyed = (stream: Source) => stream.keyBy((value) => value[0]!)
  const options = { within: '5s', grace: 0, combine: pair } as const
  return kind === 'join'
    ? keyed(left).join('pairs', keyed(right), options)
    : keyed(left).leftJoin('pairs', keyed(right), options)
}

function application(define: Define, options: Partial<StreamsAppOptions> = {}): StreamsApp {
  const app = new StreamsApp({ id: 'app', ...options })
  define(app.stream(LEFT), app.stream(RIGHT)).to(OUT)
  return app
}

const SHAPES: Record<string, Define> = {
  'tumbling windows': (left) => counted(left, tumbling('10s', { grace: 0 })),
  'hopping windows with retention': (left) =>
    counted(left, hopping('20s', { advance: '5s', grace: '2s', retention: '5s' })),
  'sliding windows': (left) => counted(left, sliding('10s', { grace: '1s' })),
  'windows after a merge': (left, right) => counted(left.merge(right), tumbling('10s', { grace: 0 })),
  'windows after a repartition, a call and process': (left) =>
    counted(
      left
        .repartition('moved')
        .map(async (value) => value, { concurrency: 4, unordered: 'calls' })
        .process<never, string>('passed', { onRecord: async (value, { emit }) => emit(value) }),
      tumbling('10s', { grace: 0 }),
    ),
  'windows before a repartition and an unordered call': (left) =>
    counted(left, tumbling('10s', { grace: 0 }))
      .repartition('moved')
      .map(async (value) => value, { concurrency: 4, unordered: 'calls' }),
  'an inner join': (left, right) => joined('join', left, right).map((value) => `${value}=`),
  'windows after an inner join': (left, right) => counted(joined('join', left, right), tumbling('10s', { grace: 0 })),
}

/** Each partition uploads its records at random times, a minute or more apart. The last partition of each topic stays empty, if asked. */
async function uploadInTurns(app: StreamsApp, { random, emptyCount }: { random: Random; emptyCount: number }) {
  const cluster = new MemoryCluster(app.compile(), () => 2 + emptyCount)
  const producers = ['l', 'r'].flatMap((topic) => [0, 1].map((partition) => ({ topic, partition, nextMs: 0 })))
  const wait = async (ms: number): Promise<void> => {
    for (const stepMs of [0, ms / 2, ms / 2]) {
      cluster.nowMs += stepMs
      await cluster.settle()
    }
  }
  for (let turn = 0; turn < 8; turn++) {
    const producer = producers[random.below(producers.length)]!
    const { topic, partition } = producer
    await wait(2 * MINUTE_MS)
    for (; producer.nextMs < cluster.nowMs / 4; producer.nextMs += random.below(20_000)) {
      const [key, timestampMs] = ['abc'[random.below(3)]!, producer.nextMs]
      cluster.append(topic, { partition, key, value: `${key}${partition}@${timestampMs}`, timestampMs })
    }
    if (random.below(3) > 0) continue
    // Each task commits a part of its input, and crashes while the corrections and calls of the next part are pending.
    for (const task of cluster.tasks) {
      await cluster.step(task, 2)
      cluster.process(task, 2)
      cluster.close(task)
    }
  }
  await wait(2 * MINUTE_MS)
  for (const { topic, partition } of producers)
    cluster.append(topic, { partition, key: 'z', value: 'z', timestampMs: cluster.nowMs })
  await wait(2 * MINUTE_MS)
  await wait(2 * MINUTE_MS)
  const results = cluster.records('out').map(({ value }) => String(value).split('=') as [string, string])
  const stores = cluster.tasks.flatMap((task) => [...task.stores.values()])
  // The range omits the cursor of fixed windows.
  const storedCount = stores.flatMap((store) => store.range({ from: 'd', to: '\xff', limit: 10_000 })).length
  return { results, last: new Map(results), events: cluster.events, storedCount }
}

for (const [name, define] of Object.entries(SHAPES)) {
  test(`uploads in turns give the results of waiting forever, for ${name}`, async () => {
    let lostCount = 0
    for (let seed = 0; seed < 4; seed++) {
      const run = (options: Partial<StreamsAppOptions>, emptyCount = 0) =>
        uploadInTurns(application(define, options), { random: seededRandom(seed), emptyCount })
      const [expected, corrected] = [await run({ partitionWait: 'forever' }), await run({})]
      assert.equal(expected.results.length, expected.last.size + (name === 'an inner join' ? 3 : 0))
      for (const { last, events } of [corrected, await run({}, 1)])
        assert.deepEqual([last, events], [expected.last, []])
      assert.equal(
        corrected.storedCount,
        expected.storedCount,
        'the state is deleted once all partitions have caught up',
      )
      lostCount += (await run({ correctionPeriod: 0 })).events.length
    }
    assert.ok(lostCount > 0, 'the same input has late records without corrections')
  })
}

/** Partition 0 reaches 100 s and is alone for two minutes. Then partition 1 sends its records. Returns the output before and after that. */
async function returning(app: StreamsApp, times: number[], topic = LEFT) {
  const driver = app.test({ partitions: 2 })
  const at = (partition: number) => (timestampMs: number) => ({ partition, value: `a${timestampMs}`, timestampMs })
  const read = async () => (await driver.read(OUT)).map(({ value }) => value)
  await driver.send(LEFT, [1000, 51_000, 100_000].map(at(0)))
  for (let minute = 0; minute < 2; minute++) await driver.advance('1m')
  const before = await read()
  await driver.restart()
  await driver.send(topic, times.map(at(1)))
  return { before, after: await read(), lateCount: driver.events.filter(({ type }) => type === 'late').length }
}

const TEN_SECONDS = tumbling('10s', { grace: 0 })

test('a commit has one whole result for each corrected window, within correctionPeriod', async () => {
  const app = application((left) => counted(left, TEN_SECONDS), { correctionPeriod: '1m' })
  assert.deepEqual(await returning(app, [2000, 52_000, 53_000, 61_000, 62_000]), {
    before: ['a 0-10000=1', 'a 50000-60000=1'],
    after: ['a 50000-60000=3', 'a 60000-70000=2'],
    lateCount: 1,
  })
})

test('a left join emits the match of a record that it has emitted as unmatched', async () => {
  const app = application((left, right) => joined('leftJoin', left, right))
  assert.deepEqual(await returning(app, [2000], RIGHT), {
    before: ['a1000+null', 'a51000+null'],
    after: ['a1000+a2000'],
    lateCount: 0,
  })
})

const BERLIN_DAYS = calendar('day', { timeZone: 'Europe/Berlin', grace: 0 })
/** The start of 29 March 2026 in Berlin, a day of 23 hours. */
const SHORT_DAY_MS = 1_774_738_800_000

test('a returning partition corrects calendar windows across a change of the clocks', async () => {
  const driver = application((left) => counted(left, BERLIN_DAYS)).test({ partitions: 2 })
  const upload = async (partition: number, records: [value: string, hour: number][]) => {
    const timed = records.map(([value, hour]) => ({ partition, value, timestampMs: SHORT_DAY_MS + hour * HOUR_MS }))
    await driver.send(LEFT, timed)
    for (let minute = 0; minute < 2; minute++) await driver.advance('1m')
    await driver.restart()
    return (await driver.read(OUT)).map(({ value }) => value).sort()
  }
  const day = `${SHORT_DAY_MS}-${SHORT_DAY_MS + 23 * HOUR_MS}`
  assert.deepEqual(
    await upload(0, [
      ['a', 1],
      ['a', 40],
      ['b', 40],
    ]),
    [`a ${day}=1`],
  )
  assert.deepEqual(
    await upload(1, [
      ['a', 2],
      ['b', 22],
      ['a', 23],
    ]),
    [`a ${day}=2`, `b ${day}=1`],
  )
  assert.deepEqual(driver.events, [])
})

const rowsOf = (stream: Source) => stream.groupBy(String).count('rows').updates().map(String)

for (const [name, define] of Object.entries<Define>({
  'a session': (left) => counted(left, session('10s', { grace: 0 })),
  'a final result that is aggregated again': (left) => rowsOf(counted(left, TEN_SECONDS)),
  'an unmatched record that is aggregated': (left, right) => rowsOf(joined('leftJoin', left, right)),
})) {
  test(`a record that would change ${name} is late`, async () => {
    const { before, after, lateCount } = await returning(application(define), [2000])
    assert.deepEqual([before.length, after, lateCount], [2, [], 1])
  })
}

test('correctionPeriod cannot be combined with advancing by the clock', () => {
  const options = { id: 'app', advanceByClockAndDropLateAfter: '1s', correctionPeriod: '1h' } as const
  assert.throws(
    () => new StreamsApp(options),
    /only one of the options advanceByClockAndDropLateAfter and correctionPeriod/,
  )
})
