/** Tests the health and the lag of a group consumer, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ProcessingTimeoutError } from '../errors.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import type { OwnedPartition } from './group/owned-partition.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'
import { lagOf } from './probes.ts'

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
      await time.sleep(6000)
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

test('a paused partition has no known lag, and transactions add none with read_committed', () =>
  runApplication(async (application) => {
    const { time } = application
    const { own, consumer, lags } = await fixture(application, { isolation: 'read_committed' })
    void consumer.forEach(() => {})
    await consumer.ready()
    await time.sleep(1000)
    consumer.pause([{ topic: 't', partition: 1 }])
    const producer = await own.producer({ transactionalId: 'x' })
    await producer.transaction(async (transaction) => {
      await transaction.send('t', { partition: 0, value: 'v' })
      await time.sleep(10_000)
      assert.deepEqual(lags(), [0, null])
    })
    await time.sleep(2000)
    assert.deepEqual(lags(), [0, null])
  }))

const FETCHED = { highWatermark: 9, lastStableOffset: 7, failures: 0, respondedMs: 4500 }

for (const [name, position, offset, isolation, lag] of [
  ['without a position', null, 3, 'read_uncommitted', null],
  ['without an offset', FETCHED, null, 'read_uncommitted', null],
  ['before the first fetch', { ...FETCHED, highWatermark: -1 }, 3, 'read_uncommitted', null],
  ['up to the high watermark', FETCHED, 3, 'read_uncommitted', 6],
  ['up to the last stable offset', FETCHED, 3, 'read_committed', 4],
  ['at the end', FETCHED, 9, 'read_uncommitted', 0],
  ['at the end after a failed fetch', { ...FETCHED, failures: 1 }, 9, 'read_uncommitted', null],
  ['at the end of an old response', { ...FETCHED, respondedMs: 4499 }, 9, 'read_uncommitted', null],
] as const) {
  test(`the lag ${name} is ${lag}`, () => {
    const owned = { topic: 't', partition: 1, position, nextOffset: () => offset } as unknown as OwnedPartition
    assert.deepEqual(lagOf(owned, { isolation, fetchWaitMs: 500, nowMs: 10_000 }), { topic: 't', partition: 1, lag })
  })
}
