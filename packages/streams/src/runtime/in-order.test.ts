/** With the default options, records that are in order are not late. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listOffsets } from '@ottla/client'
import { createPartitions } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { StreamsApp, type StreamsAppOptions, tumbling } from '../index.ts'
import { LEFT, OUT, RIGHT } from '../testing/app-fixture.ts'
import { COUNTS, openClientOn, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

const YEAR_MS = 365 * 86_400_000

function windowed(input = WORDS, output = COUNTS, options: Partial<StreamsAppOptions> = {}) {
  const app = new StreamsApp({ id: 'app', ...options })
  const source = app.stream(input, { time: Number })
  const counts = source
    .groupBy(() => 'all')
    .window(tumbling('1s', { grace: 0 }))
    .count('counts')
  counts
    .final()
    .map(({ value }) => String(value))
    .to(output)
  return { app, source }
}

function at(partition: number, ...times: number[]) {
  return times.map((timeMs) => ({ partition, value: String(timeMs) }))
}

test('stops waiting for a quiet partition, but does not pass the newest record', async () => {
  const driver = windowed(LEFT, OUT).app.test({ partitions: 2 })
  await driver.send(LEFT, at(0, 100, 200, 1100))
  await driver.advance('29s')
  assert.equal((await driver.read(OUT)).length, 0)
  await driver.advance('1s')
  assert.deepEqual(
    (await driver.read(OUT)).map(({ value }) => value),
    ['2'],
  )
  await driver.advance('1d')
  assert.deepEqual(await driver.read(OUT), [])
})

test('after a pause, one input may deliver its backlog up to partitionWait after another', async () => {
  const app = new StreamsApp({ id: 'app' })
  const merged = app.stream(LEFT).merge(app.stream(RIGHT))
  merged
    .groupByKey()
    .window(tumbling('1s', { grace: 0 }))
    .count('counts')
  const driver = app.test()
  await driver.advance('10m')
  for (const topic of [LEFT, RIGHT]) {
    await driver.send(
      topic,
      [1000, 300_000].map((timestampMs) => ({ key: 'a', value: 'x', timestampMs })),
    )
    await driver.advance('29s')
  }
  assert.deepEqual(driver.events, [])
})

for (const diverts of [false, true]) {
  test(`an event time far in the future closes no window, and is ${diverts ? 'diverted' : 'counted'}`, async () => {
    const { app, source } = windowed(LEFT, OUT)
    if (diverts) source.undecodable().forEach(() => {})
    const driver = app.test({ nowMs: 5000 })
    for (const times of [[100, YEAR_MS, 200], [2100]]) {
      await driver.send(LEFT, at(0, ...times))
      await driver.end()
    }
    assert.deepEqual(
      (await driver.read(OUT)).map(({ value }) => value),
      diverts ? ['2', '1'] : ['2', '1', '1'],
    )
    assert.deepEqual(driver.events, [{ type: diverts ? 'undecodable' : 'future', source: 'l' }])
  })
}

test('runs that stop when they are caught up leave their windows open, and do not wait for an empty partition', () =>
  RuntimeFixture.run(async (fixture) => {
    await using producer = new Producer(fixture.client)
    const outputs: string[][] = []
    for (const times of [[100, 200], [300], [400, 1100]]) {
      await producer.sendBatch(WORDS.name, at(0, ...times))
      await windowed().app.run({ ...fixture.options(), until: 'caught-up' })
      outputs.push(await fixture.output())
    }
    assert.deepEqual(outputs, [[], [], ['all=4']])
  }))

test('the records of an added partition are not late', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    await using running = await windowed().app.start(fixture.options())
    for (const total of [2, 3]) {
      if (total > 2) await createPartitions(fixture.client, [{ name: WORDS.name, total }])
      await using client = await openClientOn(fixture.broker, `producer ${total}`)
      await using producer = new Producer(client)
      for (let index = 0; index < 40; index++) {
        await producer.sendBatch(WORDS.name, at(index % total, time.wallMs()))
        await time.sleep(150)
      }
    }
    assert.ok((await fixture.output()).length >= 8)
    assert.deepEqual(running.metrics().dropped, [])
  }))

test('an instance sends the watermarks of all its tasks in one record a second for each partition', () =>
  RuntimeFixture.run(async (fixture) => {
    await createPartitions(fixture.client, [{ name: WORDS.name, total: 12 }])
    await using _running = await windowed(WORDS, COUNTS, { partitionWait: '1s' }).app.start(fixture.options())
    await fixture.broker.time.sleep(10_000)
    const [end] = await listOffsets(fixture.client, [{ topic: 'app-counts-repartition', partition: 0, at: 'end' }])
    // Each record is followed by a transaction marker.
    assert.ok(end!.offset > 10 && end!.offset <= 2 * 11, `${end!.offset} offsets`)
  }))

test('warns about results that are past the retention of their topic, and counts them', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    app.stream(WORDS, { time: (days) => fixture.broker.time.wallMs() - Number(days) * 86_400_000 }).to(COUNTS)
    await fixture.send(['1', '30', '31'])
    const { dropped } = await app.run({ ...fixture.options(), until: 'end' })
    assert.deepEqual(dropped, [{ type: 'past-retention', source: 'counts', count: 2 }])
    const warnings = fixture.events.filter(({ level }) => level === 'warn')
    assert.deepEqual(
      warnings.map(({ message }) => /or raise retention.ms/.test(message)),
      [true],
    )
  }))

test('a join with "on" sees the rows that existed when the application started', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    let count = 0
    app
      .stream(WORDS, { time: () => 1 })
      .join('buyer', app.table('rows', COUNTS), { on: String, combine: () => count++ })
    await using producer = new Producer(fixture.client)
    const keys = Array.from({ length: 5000 }, (_, index) => `${index}`)
    await producer.sendBatch(
      COUNTS.name,
      keys.map((key) => ({ key, value: 'x'.repeat(300) })),
    )
    await fixture.send(keys.slice(-20))
    await app.run({ ...fixture.options(), until: 'end' })
    assert.equal(count, 20)
  }))
