import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dateOf } from '@ottla/base/time'
import { formats, TypedTopic } from '@ottla/client'
import {
  average,
  count,
  hopping,
  max,
  min,
  StreamsApp,
  session,
  sliding,
  sum,
  tumbling,
  type Windows,
} from '../index.ts'
import { AppFixture, LEFT, windowText } from '../testing/app-fixture.ts'

function counting(windows: Windows, output: 'final' | 'updates', partitions = 1): AppFixture {
  return new AppFixture(
    (app) => {
      const counts = app.stream(LEFT).groupByKey().window(windows).count('counts')
      return counts[output]()
        .map(windowText)
        .merge(counts.late().map((value) => `late ${value}`))
    },
    { partitions },
  )
}

test('a tumbling window accepts records until its end plus the grace period', async () => {
  const fixture = counting(tumbling(10, { grace: 5 }), 'final')
  assert.equal(await fixture.send('l:a:x:9 l:b:x:14 l:a:x:1 l:-:x:2'), '')
  assert.equal(await fixture.send('l:b:x:15 l:a:y:2'), 'a=[0,10]2@9 a=late y@2')
  assert.equal(await fixture.end(), 'b=[10,20]2@19')
  assert.deepEqual(fixture.driver.events, [
    { type: 'skipped', source: 'counts' },
    { type: 'late', source: 'counts' },
  ])
})

test('resuming after a bounded run does not re-emit closed windows, and opens later windows', async () => {
  const fixture = counting(tumbling(10, { grace: 0 }), 'final')
  await fixture.send('l:a:x:11')
  assert.equal(await fixture.end(), 'a=[10,20]1@19')
  assert.equal(await fixture.send('l:a:y:12 l:a:x:21'), 'a=late y@12')
  assert.equal(await fixture.end(), 'a=[20,30]1@29')
})

test('a record that is late for one hopping window is still aggregated in its other windows', async () => {
  const fixture = counting(hopping(10, { advance: 5, grace: 0 }), 'updates')
  assert.equal(await fixture.send('l:a:x:11 l:a:y:7'), 'a=[5,15]1@11 a=[10,20]1@11 a=late y@7 a=[5,15]2@11')
})

test('each record creates two sliding windows: one ending at its timestamp and one starting just after it', async () => {
  const fixture = counting(sliding(10, { grace: 0 }), 'final')
  assert.equal(await fixture.send('l:a:x:100 l:a:x:110 l:a:x:111'), 'a=[90,100]1@100 a=[100,110]2@110')
  assert.equal(await fixture.end(), 'a=[101,111]2@111 a=[111,121]1@121')
})

test('a record that bridges two sessions merges them and retracts both', async () => {
  const fixture = counting(session(10, { grace: 15 }), 'updates')
  await fixture.send('l:a:x:0 l:a:x:20')
  assert.equal(await fixture.send('l:a:x:10'), 'a=[0,0]null@0 a=[20,20]null@20 a=[0,20]3@20')
})

test('a closed session is not merged, and a record is late if its session would be closed', async () => {
  const fixture = counting(session(10, { grace: 5 }), 'final')
  assert.equal(await fixture.send('l:a:x:0 l:a:x:20 l:a:x:10 l:b:x:50'), 'a=[0,0]1@0 a=[10,20]2@20')
  assert.equal(await fixture.send('l:c:x:35 l:d:y:34'), 'd=late y@34')
})

test('wall-clock time closes the windows of an idle partition, including after a restart', async () => {
  const fixture = counting(tumbling('1m', { grace: 0 }), 'final')
  await fixture.send('l:a:x:20000')
  assert.equal(await fixture.advance(69_000), '')
  assert.equal(await fixture.advance(1000), 'a=[0,60000]1@59999')
  await fixture.driver.restart()
  assert.equal(await fixture.send('l:a:y:30000'), 'a=late y@30000')
})

test('after a repartition, a slower partition holds windows open until it is idle', async () => {
  const fixture = new AppFixture(
    (app) =>
      app
        .stream(LEFT)
        .groupBy(() => 'all')
        .window(tumbling(10, { grace: 0 }))
        .count('counts')
        .final()
        .map(windowText),
    { partitions: 3 },
  )
  const send = (partition: number, timestampMs: number) =>
    fixture.driver.send(LEFT, { value: 'x', partition, timestampMs })
  await send(0, 1)
  await send(0, 500)
  await send(1, 2)
  await send(1, 15)
  assert.equal(await fixture.advance(20_000), '')
  await send(0, 501)
  await send(1, 16)
  assert.equal(await fixture.advance(10_000), 'all=[0,10]2@9')
  assert.equal(await fixture.advance(25_000), 'all=[10,20]2@19 all=[500,510]2@509')
  assert.deepEqual(fixture.driver.events, [])
})

test('a downstream window does not treat final results as late, even if wall-clock time closed their window', async () => {
  const fixture = new AppFixture(
    (app) => {
      const minutes = tumbling('1m', { grace: 0 })
      const counts = app.stream(LEFT).groupByKey().window(minutes).count('counts').final()
      return counts
        .groupBy(() => 'all')
        .window(minutes)
        .aggregate(
          'total',
          sum(({ value }) => value),
        )
        .final()
        .map(windowText)
    },
    { partitions: 2, advanceByClockAndDropLateAfter: '1s' },
  )
  await fixture.driver.send(LEFT, [
    { key: 'a', value: 'x', partition: 0, timestampMs: 59_000 },
    { key: 'b', value: 'x', partition: 1, timestampMs: 1000 },
  ])
  assert.equal(await fixture.advance(30_000), '')
  assert.equal(await fixture.advance(40_000), 'all=[0,60000]2@59999')
})

for (const windows of [tumbling(10, { grace: 0 }), sliding(10, { grace: 0 }), session(10, { grace: 0 })]) {
  test(`closes each ${windows.kind} window exactly once when closing takes several processing slices`, async () => {
    const fixture = counting(windows, 'final')
    const keys = Array.from({ length: 2500 }, (_, index) => `k${index}`)
    await fixture.driver.send(
      LEFT,
      keys.map((key) => ({ key, value: 'x', timestampMs: 100 })),
    )
    const closed = (await fixture.send('l:z:x:1000')).split(' ').map((result) => result.split('=')[0])
    assert.deepEqual(closed, keys.toSorted())
  })

  test(`a query returns open ${windows.kind} windows, and closed ones within their retention`, async () => {
    const app = new StreamsApp({ id: 'test' })
    const counts = app
      .stream(LEFT)
      .groupByKey()
      .window({ ...windows, retentionMs: 150 })
      .count('counts')
    const driver = app.test()
    await driver.send(
      LEFT,
      [100, 200, 200, 300].map((timestampMs) => ({ key: 'a', value: 'x', timestampMs })),
    )
    await driver.send(LEFT, { key: 'ab', value: 'x', timestampMs: 300 })
    const values = async (range = {}) => (await driver.query(counts).get('a', range)).map(({ value }) => value)
    assert.deepEqual(
      [await values(), await values({ from: 250 }), await values({ to: dateOf(250) })],
      [[2, 1], [1], [2]],
    )
  })
}

test('combines several aggregators into one typed result object', async () => {
  const prices = new TypedTopic('prices', { value: formats.json<{ cents: number }>() })
  const app = new StreamsApp({ id: 'test' })
  const stats = app
    .stream(prices)
    .groupByKey()
    .window(session(10, { grace: 100 }))
    .aggregate('stats', {
      n: count(),
      total: sum((price) => price.cents),
      exact: sum((price) => BigInt(price.cents)),
      mean: average((price) => price.cents),
      low: min((price) => price.cents),
      high: max((price) => price.cents),
    })
  const driver = app.test()
  await driver.send(
    prices,
    [0, 20, 10].map((cents) => ({ key: 'a', value: { cents }, timestampMs: cents })),
  )
  const [window] = await driver.query(stats).get('a')
  const value: { n: number; total: number; exact: bigint; mean: number; low: number; high: number } = window!.value
  assert.deepEqual(value, { n: 3, total: 30, exact: 30n, mean: 10, low: 0, high: 20 })
})

test('a query orders open and closed sessions by their start', async () => {
  const app = new StreamsApp({ id: 'test' })
  const sessions = app
    .stream(LEFT)
    .groupByKey()
    .window(session(10, { grace: 0, retention: 1000 }))
    .count('counts')
  const driver = app.test()
  for (const timestampMs of [100, 111, 105, 96]) await driver.send(LEFT, { key: 'a', value: 'x', timestampMs })
  assert.deepEqual((await driver.query(sessions).get('a')).map(windowText), ['[96,111]3', '[100,100]1'])
})

test('reduce may modify an accumulator that came from an input value', async () => {
  const fixture = new AppFixture((app) =>
    app
      .stream(LEFT)
      .map((name) => ({ name, repeats: 1 }))
      .groupByKey()
      .window(hopping(10, { advance: 5, grace: 0 }))
      .reduce('runs', (run, next) => (run.name === next.name ? Object.assign(run, { repeats: run.repeats + 1 }) : next))
      .final()
      .map(({ value }) => value.repeats),
  )
  // The records share a commit, because the driver encodes its state at each commit.
  await fixture.driver.send(
    LEFT,
    ['x', 'y', 'y'].map((value) => ({ key: 'a', value, timestampMs: 5 })),
  )
  assert.equal(await fixture.end(), 'a=2@9 a=2@14')
})

test('windows do not share a Buffer that reduce modifies', async () => {
  const fixture = new AppFixture((app) =>
    app
      .stream(LEFT)
      .map(() => Buffer.of(1))
      .groupByKey()
      .window(hopping(10, { advance: 5, grace: 0 }))
      .reduce('sums', (total, next) => total.fill(total[0]! + next[0]!))
      .final()
      .map(({ value }) => value[0]),
  )
  await fixture.driver.send(
    LEFT,
    ['x', 'x'].map((value) => ({ key: 'a', value, timestampMs: 5 })),
  )
  assert.equal(await fixture.end(), 'a=2@9 a=2@14')
})

test('an emitted update is unaffected by later changes to the accumulator', async () => {
  const out = new TypedTopic('out', { value: formats.bytes })
  const app = new StreamsApp({ id: 'test' })
  app
    .stream(LEFT)
    .groupByKey()
    .aggregate('bitmap', { start: () => Buffer.of(0), add: (bits, bit) => bits.fill(bits[0]! | Number(bit)) })
    .updates()
    .map(async (bits) => Buffer.from(await Promise.resolve(bits)))
    .to(out)
  const driver = app.test()
  await driver.send(
    LEFT,
    ['1', '2'].map((value) => ({ key: 'a', value })),
  )
  assert.deepEqual(
    (await driver.read(out)).map(({ value }) => value?.[0]),
    [1, 3],
  )
})
