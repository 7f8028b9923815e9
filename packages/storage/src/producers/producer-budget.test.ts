import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { DAY_MS } from '@ottla/base/time'
import type { Log } from '../log.ts'
import { LogFixture, testBatch } from '../testing/log-fixture.ts'
import { removeExpiredProducers } from './log-producers.ts'
import { EARLY_EXPIRY_MS, ProducerBudget } from './producer-budget.ts'
import { ProducerStates } from './producer-state.ts'

const LOGS = 10
const IDLE_MAX = 100

async function brokerOf() {
  const fixture = new LogFixture()
  const { time } = fixture
  const logger = new MemoryLogger()
  const limits = { brokerMax: IDLE_MAX, logMax: IDLE_MAX }
  const budget = new ProducerBudget({ clock: time, timers: time, logger, limits: () => limits })
  const open = (index: number, more = {}) =>
    fixture.finished(fixture.open({ directory: `/data/t-${index}`, producerBudget: budget, ...more }))
  const logs: Log[] = []
  for (let index = 0; index < LOGS; index++) logs.push(await open(index))
  /** Each of the producers writes its first batch to all logs. */
  const write = async (firstId: number, count: number, fields = {}) => {
    for (let producerId = firstId; producerId < firstId + count; producerId++) {
      for (const log of logs) fixture.append(log, { producerId, producerEpoch: 0, baseSequence: 0, ...fields })
    }
    await time.run(1)
  }
  const check = async () => {
    budget.check()
    await time.run(1)
  }
  return { fixture, time, logger, limits, budget, logs, open, write, check }
}

function idsOf(log: Log): number[] {
  return log.producers.described().map(({ producerId }) => producerId)
}

test('the producers that have been idle longest expire when all logs together have too many', async () => {
  const { time, budget, logs, write, check } = await brokerOf()
  await write(0, 6)
  await time.run(EARLY_EXPIRY_MS)
  await write(10, 4)
  await time.run(EARLY_EXPIRY_MS)
  await write(20, 1)
  await check()
  assert.equal(budget.count, 110, 'the idle producers fill the budget exactly')
  await time.run(EARLY_EXPIRY_MS)
  await check()
  for (const log of logs) assert.deepEqual(idsOf(log), [10, 11, 12, 13, 20])
  assert.deepEqual([budget.count, budget.earlyExpirations.value], [50, 60])
})

test('a raised limit applies at the next check, and only the first early expiry is logged', async () => {
  const { time, logger, limits, budget, write, check } = await brokerOf()
  await write(0, 20)
  limits.brokerMax = 200
  await time.run(EARLY_EXPIRY_MS)
  await check()
  assert.deepEqual([budget.count, logger.lines], [200, []])
  for (const firstId of [100, 200]) {
    await write(firstId, 20)
    await time.run(EARLY_EXPIRY_MS)
    await check()
  }
  assert.deepEqual([budget.count, budget.earlyExpirations.value, logger.lines.length], [200, 400, 1])
  assert.match(logger.lines[0]!.message, /^This broker has more than 200 .* idle for 19 minutes expire early/)
})

test('a log with too many idle producers loses its oldest, and the other logs keep older ones', async () => {
  const { fixture, time, limits, logs, write, check } = await brokerOf()
  limits.logMax = 3
  await write(0, 1)
  for (let producerId = 1; producerId <= 5; producerId++) {
    await time.run(1000)
    fixture.append(logs[0]!, { producerId, producerEpoch: 0, baseSequence: 0 })
  }
  await time.run(EARLY_EXPIRY_MS)
  await check()
  assert.deepEqual(logs.slice(0, 2).map(idsOf), [[3, 4, 5], [0]])
})

test('a replay after a snapshot keeps the idle producers of a log, however many they are', () => {
  const states = new ProducerStates(Number.POSITIVE_INFINITY)
  const batch = testBatch({ producerId: 0, producerEpoch: 0, baseSequence: 0 })
  const producerIdLowAt = 47
  for (let producerId = 0; producerId < 50_000; producerId++) {
    batch.writeUInt32BE(producerId, producerIdLowAt)
    states.applied(batch, 0, 2e12 + producerId * 1000)
  }
  assert.equal(states.count, 50_000)
})

test('recently active producers and open transactions are retained beyond the budget', async () => {
  const { time, budget, logs, write, check } = await brokerOf()
  await write(0, 20, { transactional: true })
  await write(100, 20)
  await time.run(EARLY_EXPIRY_MS)
  await write(200, 20, { timestampsMs: [0] })
  await time.run(EARLY_EXPIRY_MS - 10)
  await check()
  assert.equal(budget.count, 400)
  const kindOf = (producerId: number) =>
    logs[0]!.checkSequence(testBatch({ producerId, producerEpoch: 0, baseSequence: 0 }), 0).kind
  assert.deepEqual([0, 100, 200].map(kindOf), ['duplicate', 'append', 'duplicate'])
  assert.equal(logs[0]!.firstOpenOffset, 0)
})

test('new producers displace idle ones without a periodic check', async () => {
  const { time, budget, write } = await brokerOf()
  await write(0, 20)
  await time.run(EARLY_EXPIRY_MS)
  await write(100, 10)
  assert.equal(budget.count, 100)
})

test('states leave the budget with their log, and are bounded again when they are loaded', async () => {
  const { fixture, time, budget, logs, open, write } = await brokerOf()
  await write(0, 20)
  await time.run(1000)
  await fixture.finished(logs[0]!.changes.truncateTo(10))
  assert.equal(budget.count, 190)
  for (const log of logs) await fixture.finished(log[Symbol.asyncDispose]())
  assert.equal(budget.count, 0)
  await time.run(EARLY_EXPIRY_MS)
  budget.check()
  await time.run(1)
  const reopened: Log[] = []
  for (const [index, { summary }] of logs.entries()) reopened.push(await open(index, { remembered: summary }))
  assert.equal(reopened.flatMap(idsOf).length, 190)
  await time.run(1)
  assert.equal(budget.count, 10, 'the truncation has replayed, and so used, the states that remain')
})

test('a sweep over many logs is spread over event loop iterations', async (t) => {
  const { time } = new LogFixture()
  const budget = new ProducerBudget({
    clock: time,
    timers: time,
    logger: new MemoryLogger(),
    limits: () => ({ brokerMax: 1, logMax: 1 }),
  })
  const batch = testBatch({ producerId: 1, producerEpoch: 0, baseSequence: 0 })
  for (let index = 0; index < 100; index++) {
    const states = new ProducerStates(Number.POSITIVE_INFINITY)
    for (const name of ['visitIdleTimes', 'removeIdle'] as const) {
      const visit = states[name].bind(states) as (...args: unknown[]) => number
      t.mock.method(states, name, (...args: unknown[]) => {
        time.stall(1)
        return visit(...args)
      })
    }
    budget.join(states)
    states.applied(batch, 0, time.wallMs() - EARLY_EXPIRY_MS)
  }
  assert.deepEqual([await time.longestTurnMs(), budget.count], [1, 0])
})

test('a large snapshot is loaded in slices when its log is opened, with or without a summary', async (t) => {
  for (const hasSummary of [true, false]) {
    const fixture = new LogFixture()
    const { time } = fixture
    const log = await fixture.finished(fixture.open())
    for (let producerId = 0; producerId < 1200; producerId++) {
      fixture.append(log, { producerId, producerEpoch: 0, baseSequence: 0, transactional: producerId === 700 })
    }
    await fixture.finished(log[Symbol.asyncDispose]())
    // Each slice seems to use up the time of its turn.
    let nowMs = time.monotonicMs()
    t.mock.method(time, 'monotonicMs', () => (nowMs += 10))
    const how = hasSummary ? { remembered: log.summary } : { cleanShutdown: true, recoveryPoint: 1200 }
    const reopened = await fixture.finished(fixture.open(how))
    assert.deepEqual(
      [
        time.scheduler.stats.some(({ name, waitedMs }) => name === 'requests' && waitedMs > 0),
        reopened.firstOpenOffset,
        idsOf(reopened).length,
      ],
      [true, 700, 1200],
    )
  }
})

test('a jump of the clock expires no more producers than the budget needs, until the deletion time follows it', async () => {
  const { time, logs, write, check } = await brokerOf()
  await write(0, 1)
  await time.run(EARLY_EXPIRY_MS)
  await write(10, 10)
  await time.run(EARLY_EXPIRY_MS)
  const trustedMs = time.wallMs()
  Object.assign(time, { evidence: () => ({ witnessed: [{ fromMs: 0, toMs: trustedMs }] }) })
  time.jumpWall(30 * DAY_MS)
  await check()
  const { producers } = logs[0]!
  removeExpiredProducers(producers, time)
  assert.equal(producers.described().length, 10)
  Object.assign(time, { evidence: undefined })
  removeExpiredProducers(producers, time)
  assert.equal(producers.described().length, 0)
})
