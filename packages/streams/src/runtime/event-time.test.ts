import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { formats, TypedTopic } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { StreamsApp, tumbling } from '../index.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

const ASYNC_WORDS = new TypedTopic(WORDS.name, {
  value: { isAsync: true, encode: async (word: string) => word, decode: async (bytes: Buffer) => bytes.toString() },
})

function timeOf(word: string | null, { timestampMs }: { timestampMs: number }): number {
  if (word === 'bad') throw new Error('The word has no time')
  return timestampMs
}

for (const { name, value, topic, options } of [
  { name: 'skipped tombstones', value: null, topic: WORDS, options: {} },
  { name: 'tombstones without an event time', value: null, topic: WORDS, options: { time: timeOf, tombstones: true } },
  { name: 'undecodable records', value: 'bad', topic: WORDS, options: { time: timeOf } },
  {
    name: 'undecodable records of an asynchronous format',
    value: 'bad',
    topic: ASYNC_WORDS,
    options: { time: timeOf },
  },
]) {
  test(`a partition that receives only ${name} does not keep windows open`, () =>
    RuntimeFixture.run(async (fixture) => {
      const app = new StreamsApp({ id: 'app', advanceByClockAndDropLateAfter: '2s' })
      const words = app.stream(topic as typeof WORDS, options as { time?: typeof timeOf })
      words.undecodable().forEach(() => {})
      words
        .filter((word) => word !== null)
        .groupBy(() => 'all')
        .window(tumbling('1s', { grace: 0 }))
        .count('totals')
        .final()
        .map((window) => String(window.value))
        .to(COUNTS)
      await using producer = new Producer(fixture.client)
      await producer.send(WORDS.name, { partition: 0, value: 'word' })
      await using _running = await app.start(fixture.options())
      for (let second = 0; second < 10; second++) {
        await producer.send(WORDS.name, { partition: 1, value })
        await fixture.broker.time.sleep(1000)
      }
      assert.deepEqual(await fixture.output(), ['all=1'])
    }))
}

test('uses the current time for a result whose timestamp is too far in the future for the broker', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    const startMs = time.wallMs()
    const app = new StreamsApp({ id: 'app' })
    app.stream(WORDS, { time: (minutes) => startMs + Number(minutes) * 60_000 }).to(COUNTS)
    await fixture.send(['10', '61'])
    await using running = await app.start(fixture.options())
    await Promise.race([running.closed, time.sleep(1000)])
    const assignments = [{ topic: COUNTS.name, partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await AssignedConsumer.open(fixture.client, { assignments, isolation: 'read_committed' })
    const minutes = await Array.fromAsync(reader.records(), ({ key, timestampMs }) => {
      return `${key}=${Math.floor((timestampMs - startMs) / 60_000)}`
    })
    assert.deepEqual(minutes.sort(), ['10=10', '61=0'])
  }))

test('the records of an idle partition are not late when their instance is stalled', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    const handler = deferred<void>()
    const application = (wait: Promise<void> | null): StreamsApp => {
      const app = new StreamsApp({ id: 'app', advanceByClockAndDropLateAfter: '2s' })
      const words = app.stream(WORDS)
      words.filter((word) => word === 'stall').map(() => wait)
      words
        .groupBy(String)
        .window(tumbling('1s', { grace: 0 }))
        .count('totals')
        .final()
        .map((window) => String(window.value))
        .to(COUNTS)
      return app
    }
    await using producer = new Producer(fixture.client)
    await using _first = await application(null).start(fixture.options())
    await using second = await application(handler.promise).start(fixture.options('second'))
    await time.sleep(5000)
    const stalled = second
      .metrics()
      .tasks.flatMap(({ partitions }) => partitions)
      .find(({ topic }) => topic === WORDS.name)!.partition
    const words = [...'abcdef']
    for (const value of ['stall', ...words]) await producer.send(WORDS.name, { partition: stalled, value })
    for (let count = 0; count < 8; count++) {
      await producer.send(WORDS.name, { partition: 1 - stalled, value: `other ${count}` })
      await time.sleep(1000)
    }
    handler.resolve()
    await time.sleep(10_000)
    assert.deepEqual(
      fixture.events.filter(({ type }) => type === 'late'),
      [],
    )
    assert.equal((await fixture.output()).length, 15)
  }))

for (const { name, isMerged, ageMs = 0 } of [
  { name: 'a repartition', isMerged: false },
  { name: 'a merge', isMerged: true },
  { name: 'a merge of records with old timestamps', isMerged: true, ageMs: 60_000 },
]) {
  test(`records blocked by an open transaction are not late after ${name}`, () =>
    RuntimeFixture.run(async (fixture) => {
      const { time } = fixture.broker
      const other = new TypedTopic('other', { value: formats.text })
      await createTopics(fixture.client, [{ name: other.name, partitions: 2 }])
      const app = new StreamsApp({ id: 'app', advanceByClockAndDropLateAfter: '2s' })
      const words = app.stream(WORDS)
      const grouped = isMerged ? words.merge(app.stream(other)).groupByKey() : words.groupBy((_word, { key }) => key)
      grouped
        .window(tumbling('1s', { grace: 0 }))
        .count('totals')
        .final()
        .map((window) => String(window.value))
        .to(COUNTS)
      await using producer = new Producer(fixture.client)
      await using transactional = new Producer(fixture.client, { transactionalId: 'slow' })
      await using _running = await app.start(fixture.options())
      await time.sleep(5000)
      const record = (value: string) => ({ key: 'a', value, timestampMs: time.wallMs() - ageMs })
      const active = isMerged ? { topic: other.name, partition: 0 } : { topic: WORDS.name, partition: 1 }
      await transactional.transaction(async (transaction) => {
        await transaction.send(WORDS.name, { partition: 0, ...record('open') })
        await producer.send(WORDS.name, { partition: 0, ...record('blocked') })
        for (let second = 0; second < 8; second++) {
          await producer.send(active.topic, { partition: active.partition, ...record('active') })
          await time.sleep(1000)
        }
      })
      await time.sleep(10_000)
      const total = (await fixture.output()).reduce((sum, line) => sum + Number(line.split('=')[1]), 0)
      assert.equal(total, 10)
    }))
}

test('the watermark of an idle input does not pass records blocked by an open transaction when event times lag behind timestamps', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    const other = new TypedTopic('other', { value: formats.text })
    await createTopics(fixture.client, [{ name: other.name, partitions: 2 }])
    const app = new StreamsApp({ id: 'app', advanceByClockAndDropLateAfter: '2s' })
    const lagging = { time: (_value: unknown, { timestampMs }: { timestampMs: number }) => timestampMs - 60_000 }
    app
      .stream(WORDS, lagging)
      .merge(app.stream(other, lagging))
      .groupByKey()
      .window(tumbling('1s', { grace: 0 }))
      .count('totals')
      .final()
      .map((window) => String(window.value))
      .to(COUNTS)
    await using producer = new Producer(fixture.client)
    await using transactional = new Producer(fixture.client, { transactionalId: 'slow' })
    await using _running = await app.start(fixture.options())
    await producer.send(other.name, { partition: 0, key: 'a', value: 'first' })
    await time.sleep(5000)
    await transactional.transaction(async (transaction) => {
      await transaction.send(WORDS.name, { partition: 0, key: 'b', value: 'open' })
      await time.sleep(10_000)
    })
    await time.sleep(10_000)
    assert.deepEqual(await fixture.output(), ['a=1', 'b=1'])
  }))

/**
 * Counts the records of `WORDS` and of a backlog by second. A slow handler keeps the task saturated while it reads the
 * backlog.
 */
async function withSlowBacklog({ broker: { time }, client }: RuntimeFixture) {
  const other = new TypedTopic('other', { value: formats.text })
  await createTopics(client, [{ name: other.name, partitions: 2 }])
  const app = new StreamsApp({ id: 'app', advanceByClockAndDropLateAfter: '2s' })
  const slow = app.stream(other).forEach(async () => await time.sleep(50))
  app
    .stream(WORDS)
    .merge(slow)
    .groupByKey()
    .window(tumbling('1s', { grace: 0 }))
    .count('totals')
    .final()
    .map((window) => String(window.value))
    .to(COUNTS)
  const sendBacklog = async (firstMs: number): Promise<void> => {
    await using producer = new Producer(client)
    const record = (at: number) => ({ partition: 0, key: 'a', value: 'old', timestampMs: firstMs + at * 50 })
    await producer.sendBatch(
      other.name,
      Array.from({ length: 400 }, (_, at) => record(at)),
    )
  }
  return { app, sendBacklog }
}

test('an empty input becomes idle while a slow handler saturates the task', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    const { app, sendBacklog } = await withSlowBacklog(fixture)
    await sendBacklog(time.wallMs() - 60_000)
    await using _running = await app.start(fixture.options())
    await time.sleep(12_000)
    assert.notDeepEqual(await fixture.output(), [])
  }))

test('a backlog that saturates the task does not advance the watermark past records blocked by an open transaction', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time } = fixture.broker
    const { app, sendBacklog } = await withSlowBacklog(fixture)
    await using transactional = new Producer(fixture.client, { transactionalId: 'slow' })
    await using _running = await app.start(fixture.options())
    await time.sleep(5000)
    const firstMs = time.wallMs() - 60_000
    await sendBacklog(firstMs)
    await time.sleep(1000)
    await transactional.transaction(async (transaction) => {
      await transaction.send(WORDS.name, { partition: 0, key: 'b', value: 'open', timestampMs: firstMs + 6000 })
      await time.sleep(12_000)
    })
    await time.sleep(20_000)
    assert.ok((await fixture.output()).includes('b=1'))
  }))
