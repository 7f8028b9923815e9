import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { HURRIED_TURN_MS_MAX, type Lane, TURN_MS_MAX, TurnBudget } from './turn-budget.ts'

/** Creates a fixture that records each served connection. Serving a connection takes `costMs`. */
function scene(costMs: number, isHurried = () => false) {
  const time = new FakeTime()
  const budget = new TurnBudget({ clock: time, timers: time, isHurried })
  const served: number[] = []
  const serve = (id: number) => {
    served.push(id)
    time.stall(costMs)
  }
  const read = (id: number, lane: Lane = 'data') => (budget.isSpent() ? budget.rest(() => serve(id), lane) : serve(id))
  return { time, budget, served, read }
}

const ids = (count: number) => Array.from({ length: count }, (_, index) => index)

test('once the time budget is exhausted, defers connections to later event loop iterations and serves each once in FIFO order', () => {
  const { time, served, read } = scene(TURN_MS_MAX / 4)
  for (const id of ids(10)) read(id)
  assert.deepEqual(served, ids(4))
  for (const count of [5, 9, 10]) {
    time.turn()
    assert.deepEqual(served, ids(count))
  }
  assert.equal(time.pendingTurn, false)
})

test('a new connection is queued after the connections that are already waiting', () => {
  const { time, served, read } = scene(TURN_MS_MAX)
  for (const id of ids(3)) read(id)
  time.turn()
  read(3)
  assert.deepEqual(served, [0, 1])
  for (let turns = 0; turns < 2; turns++) time.turn()
  assert.deepEqual(served, ids(4))
})

test('at least one connection is served in each event loop iteration', () => {
  const { time, served, read } = scene(1)
  read(0)
  time.stall(TURN_MS_MAX)
  for (const id of [1, 2]) read(id)
  time.turn()
  assert.equal(served.length, 2)
})

test('waiting connections get a minimum of time in an iteration that other work has used up', () => {
  const { time, served, read } = scene(1)
  for (const id of ids(100)) read(id)
  time.turn()
  const before = served.length
  time.stall(5 * TURN_MS_MAX)
  time.turn()
  assert.equal(served.length - before, TURN_MS_MAX / 2)
})

test('control requests overtake waiting producers, but take at most half of an iteration from them', () => {
  const { time, served, read } = scene(1)
  for (const id of ids(46)) read(id)
  time.turn()
  for (const id of ids(100)) read(-1 - id, 'control')
  const controlShares = ids(4).map(() => {
    served.length = 0
    time.turn()
    assert.equal(served.length, TURN_MS_MAX)
    return served.filter((id) => id < 0).length
  })
  assert.deepEqual(controlShares, [10, 10, 15, 20])
})

test('the time between event loop iterations is not charged to the time budget', () => {
  const { time, budget } = scene(1)
  assert.equal(budget.isSpent(), false)
  time.turn()
  time.stall(1000)
  assert.equal(budget.isSpent(), false)
})

test('turns are short only while urgent work needs them', () => {
  let isHurried = true
  const { time, served, read } = scene(1, () => isHurried)
  for (const id of ids(100)) read(id)
  assert.equal(served.length, HURRIED_TURN_MS_MAX)
  isHurried = false
  time.turn()
  served.length = 0
  time.turn()
  assert.equal(served.length, TURN_MS_MAX)
})

test('control requests alone get the whole iteration, but none starts once producers have used it up', () => {
  const alone = scene(1)
  for (const id of ids(100)) alone.read(id, 'control')
  alone.time.turn()
  assert.deepEqual([alone.served.length, alone.budget.waiting], [TURN_MS_MAX + 1, 100 - TURN_MS_MAX - 1])
  alone.time.turn()
  assert.equal(alone.served.length, 2 * TURN_MS_MAX + 1)
})

test('a resumed connection must stop at the end of its queue’s share', () => {
  const { time, budget, read } = scene(TURN_MS_MAX)
  for (const id of ids(3)) read(id)
  time.turn()
  const overs: boolean[] = []
  budget.rest(
    () => overs.push(...[-1, 0].map((ms) => budget.isOver(time.monotonicMs() + TURN_MS_MAX / 2 + ms))),
    'control',
  )
  time.turn()
  assert.deepEqual(overs, [false, true])
})

test('without urgent work, a turn has the whole budget', () => {
  const time = new FakeTime()
  const budget = new TurnBudget({ clock: time, timers: time })
  assert.deepEqual(
    [0, TURN_MS_MAX - 1, TURN_MS_MAX].map((ms) => budget.isOver(ms)),
    [false, false, true],
  )
})
