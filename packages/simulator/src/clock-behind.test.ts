/** Tests that records which are appended while clocks are 30 days behind outlast the correction of those clocks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { tieredFixture } from './testing/tiered-fixture.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const WRONG_MS = 30 * DAY_MS
const RECORDS = 4
/** The brokers exchange their times every ten seconds. */
const ROUND_MS = 12_000

async function started(replicas: number[]) {
  const configs = { 'remote.storage.enable': 'false', 'message.timestamp.type': 'LogAppendTime' }
  const w = await tieredFixture({ checksClocks: true, brokers: replicas.length, replicas, configs })
  const { cluster } = w
  await cluster.time.run(ROUND_MS)
  return Object.assign(w, {
    /** Runs for a round before and after the skipped time. */
    async runFor(ms: number): Promise<void> {
      await cluster.time.run(ROUND_MS)
      cluster.time.stall(ms)
      await cluster.time.run(ROUND_MS)
    },
    jump(ids: readonly number[], byMs: number): void {
      for (const id of ids) cluster.jumpClock(id, byMs)
    },
    counts: () => cluster.ids.map((id) => RECORDS - w.held(id).logStartOffset),
  })
}

/** Resolves to the number of records that each of three brokers has kept. The first one leads. */
async function keptWithSomeBehind(ids: readonly number[], { forMs }: { forMs: number }): Promise<number[]> {
  await using w = await started([1, 2, 3])
  w.jump(ids, -WRONG_MS)
  await w.runFor(forMs)
  await w.put(RECORDS)
  w.jump(ids, WRONG_MS)
  await w.runFor(2 * HOUR_MS)
  return w.counts()
}

/** All clocks are behind while the third broker is stopped. The others may restart with the wrong time. */
async function keptWithOneStopped({ forMs, restarts }: { forMs: number; restarts: boolean }): Promise<number[]> {
  await using w = await started([1, 2, 3])
  const { cluster } = w
  const restarting = restarts ? [1, 2] : []
  for (const id of [3, ...restarting]) await cluster.stopBroker(id)
  cluster.time.jumpWall(-WRONG_MS)
  await cluster.time.until(Promise.all(restarting.map((id) => cluster.launchBroker(id))))
  await w.runFor(forMs)
  await w.put(RECORDS)
  cluster.time.jumpWall(WRONG_MS)
  await w.runFor(2 * HOUR_MS)
  await cluster.startBroker(3)
  await w.runFor(0)
  return w.counts()
}

/** The broker stores its times at the end of the skipped time, and is killed before it does so again. */
async function keptBySoleBroker({ forMs }: { forMs: number }): Promise<number[]> {
  await using w = await started([1])
  const { cluster } = w
  w.jump([1], -WRONG_MS)
  await w.runFor(forMs - 40_000)
  await cluster.time.run(20_000)
  await w.put(RECORDS)
  await cluster.time.run(2_000)
  cluster.crashBroker(1, { power: false })
  w.jump([1], WRONG_MS)
  await cluster.startBroker(1)
  await w.runFor(0)
  return w.counts()
}

const ALL_KEPT = [RECORDS, RECORDS, RECORDS]

test('one clock of three that is behind for hours loses nothing', async () => {
  assert.deepEqual(await keptWithSomeBehind([1], { forMs: 2 * HOUR_MS }), ALL_KEPT)
})

test('two clocks of three that are behind for half an hour lose nothing', async () => {
  assert.deepEqual(await keptWithSomeBehind([1, 2], { forMs: 30 * MINUTE_MS }), ALL_KEPT)
})

test('brokers that restart with clocks that are behind for half an hour lose nothing while another is stopped', async () => {
  assert.deepEqual(await keptWithOneStopped({ forMs: 30 * MINUTE_MS, restarts: true }), ALL_KEPT)
})

test('a sole broker that is killed after its clock was behind for half an hour loses nothing', async () => {
  assert.deepEqual(await keptBySoleBroker({ forMs: 30 * MINUTE_MS }), [RECORDS])
})

test('two clocks of three that are behind for hours lose nothing', async () => {
  assert.deepEqual(await keptWithSomeBehind([1, 2], { forMs: 2 * HOUR_MS }), ALL_KEPT)
})

test('clocks that are all behind for hours lose nothing while a broker is stopped', async () => {
  assert.deepEqual(await keptWithOneStopped({ forMs: 2 * HOUR_MS, restarts: false }), ALL_KEPT)
})

test('a sole broker that is killed just after it has followed its clock back loses nothing', async () => {
  assert.deepEqual(await keptBySoleBroker({ forMs: HOUR_MS }), [RECORDS])
})
