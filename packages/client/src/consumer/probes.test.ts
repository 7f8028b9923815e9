/** Tests the health and the lag of a group consumer, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { ProcessingTimeoutError } from '../errors.ts'
import { Intercepts } from '../testing/intercepts.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

async function fixture({ open }: Application, options: Partial<GroupConsumerOptions>) {
  const own = open()
  await (await own.admin()).createTopics([{ name: 't', partitions: 2 }])
  for (const partition of [0, 0, 0, 1]) await own.send('t', { partition, value: 'v' })
  const consumer = await open().consumer({ group: 'g', topics: ['t'], from: 'beginning', ...options })
  const lags = () =>
    consumer
      .lag()
      .sort((a, b) => a.partition - b.partition)
      .map(({ lag }) => lag)
  const state = (): string => `${consumer.health().isLive} ${consumer.health().isReady}`
  return { own, consumer, lags, state }
}

for (const protocol of ['consumer', 'classic'] as const) {
  test(`${protocol}: an idle topic and an outage leave a consumer live, and an unknown lag is not 0`, () =>
    runApplication(async (application) => {
      const { time, network } = application
      const { consumer, lags, state } = await fixture(application, { protocol, processingTimeoutMs: 30_000 })
      assert.equal(state(), 'true false')
      await consumer.ready()
      assert.deepEqual([state(), lags()], ['true true', [null, null]])
      const slow = deferred<void>()
      void consumer.forEach(async () => {
        await slow.promise
      })
      await time.sleep(1000)
      assert.deepEqual(lags(), [3, 1])
      slow.resolve()
      await time.sleep(100_000)
      assert.deepEqual([state(), lags()], ['true true', [0, 0]])
      network.cut('broker', 'process-1')
      await time.sleep(10_001)
      assert.deepEqual([state(), lags()], ['true true', [null, null]])
      await time.sleep(400_000)
      assert.deepEqual([state(), lags()], ['true false', [null, null]])
      network.heal('broker', 'process-1')
      await time.sleep(60_000)
      assert.deepEqual([state(), lags()], ['true true', [0, 0]])
      await consumer.close()
      assert.deepEqual([state(), lags()], ['false false', []])
    }))
}

test('a hung handler ends the liveness', () =>
  runApplication(async (application) => {
    const { consumer, state } = await fixture(application, { processingTimeoutMs: 30_000 })
    void consumer.forEach(async () => {
      await deferred().promise
    })
    await application.time.sleep(50_000)
    assert.equal(state(), 'false false')
    assert.ok(consumer.health().error instanceof ProcessingTimeoutError)
  }))

test('the lag of a paused partition is current, and an open transaction adds none with read_committed', () =>
  runApplication(async (application) => {
    const { time } = application
    const { own, consumer, lags } = await fixture(application, { isolation: 'read_committed' })
    void consumer.forEach(() => {})
    await consumer.ready()
    await time.sleep(1000)
    consumer.pause([{ topic: 't', partition: 1 }])
    await time.sleep(20_000)
    assert.deepEqual(lags(), [0, null])
    const producer = await own.producer({ transactionalId: 'x' })
    await producer.transaction(async (transaction) => {
      for (const partition of [0, 1]) await transaction.send('t', { partition, value: 'v' })
      await time.sleep(10_000)
      assert.deepEqual(lags(), [0, 0])
    })
    await time.sleep(6000)
    assert.deepEqual(lags(), [0, 2], 'The record and its marker')
  }))

for (const kind of ['consumer', 'bulkConsumer'] as const) {
  test(`${kind}: the lag follows the log while the handler fails, and is null without the broker`, (t) =>
    runApplication(async ({ open, time, network }) => {
      t.mock.method(process, 'emitWarning', () => {})
      const own = open()
      await (await own.admin()).createTopics([{ name: 't', partitions: 2 }])
      const producer = await own.producer()
      const limits = { bufferBytesMax: 2000, ...(kind === 'bulkConsumer' && { recordsMax: 5 }) }
      const consumer = await open()[kind as 'consumer']({ group: 'g', topics: ['t'], from: 'beginning', ...limits })
      const lags = () => consumer.lag().map(({ lag }) => lag)
      const insert = () => Promise.reject(Object.assign(new Error('down'), { blame: 'transient' }))
      void consumer.forEach(insert, { attempts: 2 })
      await consumer.ready()
      let listings = 0
      new Intercepts(t).on(ListOffsets, (_request, send) => {
        listings++
        return send()
      })
      const records = Array.from({ length: 20 }, (_, n) => ({ partition: n % 2, value: 'v'.repeat(500) }))
      for (let round = 1; round <= 8; round++) {
        await producer.sendBatch('t', records)
        await time.sleep(15_000)
        if (round === 3) assert.deepEqual([listings, lags().length], [0, 2], 'Only lag() causes requests')
        if (round > 3) assert.deepEqual(lags(), [10 * round, 10 * round])
      }
      assert.ok(listings <= (5 * 15) / 2, `${listings}`)
      network.cut('broker', 'process-1')
      await time.sleep(10_001)
      assert.deepEqual(lags(), [null, null])
      network.heal('broker', 'process-1')
      await time.sleep(40_000)
      assert.deepEqual(lags(), [80, 80])
    }))

  test(`${kind}: after forEach has rejected, the consumer is not ready until the next call`, (t) =>
    runApplication(async ({ open, time }) => {
      t.mock.method(process, 'emitWarning', () => {})
      const kafka = open()
      await kafka.send('t', { value: 'v' })
      const consumer = await kafka[kind as 'consumer']({ group: 'g', topics: ['t'], from: 'beginning' })
      await assert.rejects(consumer.forEach(async () => assert.fail()))
      await time.sleep(10_000)
      assert.deepEqual(consumer.health(), { isLive: true, isReady: false, error: null })
      const stop = new AbortController()
      const second = consumer.forEach(() => {}, { signal: stop.signal })
      assert.equal(consumer.health().isReady, true)
      await time.sleep(1000)
      await assert.rejects(consumer.forEach(() => {}))
      assert.equal(consumer.health().isReady, true, 'The second call still runs')
      stop.abort()
      await assert.rejects(second)
      assert.equal(consumer.health().isReady, false)
    }))
}

test('a consumer that rejoins keeps its lag current, and a loop makes it ready again', () =>
  runApplication(async (application) => {
    const { time } = application
    const { consumer, lags, state } = await fixture(application, { processingTimeoutMs: 30_000 })
    lags()
    await assert.rejects(
      consumer.forEach(async () => await time.sleep(50_000)),
      ProcessingTimeoutError,
    )
    consumer.pause()
    void consumer.records().next()
    await time.sleep(20_000)
    assert.equal(state(), 'true true')
    assert.ok(lags().length === 2 && !lags().includes(null), `${lags()}`)
  }))

test('a consumer that rejoins requests no ends unless the application has asked for its lag', () =>
  runApplication(async (application) => {
    const { time } = application
    const { consumer, lags } = await fixture(application, { processingTimeoutMs: 30_000 })
    await assert.rejects(consumer.forEach(async () => await time.sleep(50_000)))
    consumer.pause()
    void consumer.records().next()
    await time.sleep(20_000)
    assert.deepEqual(lags(), [null, null])
  }))

test(
  'a leader that does not respond hides only its own lag, and a recreated topic has none before its first fetch',
  onTwoBrokers(async ({ fill, join, append, recreate, network, time }) => {
    await fill('a')
    const consumer = await join('g', 'a')
    const lags = () => consumer.lag().map(({ partition, lag }) => `${partition}=${lag}`)
    consumer.pause()
    lags()
    await append('a', [5000])
    network.cut('client', 'other')
    await time.sleep(15_000)
    assert.deepEqual(lags().sort(), ['0=1', '1=null'])
    network.heal('client', 'other')
    await time.sleep(40_000)
    assert.deepEqual(lags().sort(), ['0=1', '1=1'])
    await recreate('a')
    await append('a', [5000, 6000, 7000])
    await time.sleep(6000)
    for (const lag of lags()) assert.doesNotMatch(lag, /=3/, 'The offset of the deleted topic is 4, and the new end 7')
  }),
)
