import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from './byte-budget.ts'

test('grants reservations up to exactly the maximum number of bytes', () => {
  const budget = new ByteBudget('requests', 100)
  assert.equal(budget.tryTake(60), true)
  assert.equal(budget.tryTake(40), true)
  assert.equal(budget.tryTake(1), false)
  budget.give(40)
  assert.equal(budget.tryTake(41), false)
  assert.equal(budget.freeBytes, 40)
})

test('grants waiting requests in FIFO order, so a small request does not overtake a large one', () => {
  const budget = new ByteBudget('requests', 100)
  const admitted: string[] = []
  budget.tryTake(80)
  assert.notEqual(
    budget.take(50, () => admitted.push('large')),
    null,
  )
  assert.notEqual(
    budget.take(10, () => admitted.push('small')),
    null,
  )
  budget.give(20)
  assert.deepEqual(admitted, [])
  budget.give(60)
  assert.deepEqual(admitted, ['large', 'small'])
  assert.equal(budget.usedBytes, 60)
})

test('a cancelled request reserves no bytes and does not block the requests after it', () => {
  const budget = new ByteBudget('requests', 100)
  const admitted: string[] = []
  budget.tryTake(60)
  const withdraw = budget.take(90, () => admitted.push('large'))
  budget.take(40, () => admitted.push('small'))
  withdraw?.()
  assert.deepEqual(admitted, ['small'])
  assert.equal(budget.usedBytes, 100)
})

test('grants a request that exceeds the whole budget when no other bytes are reserved', () => {
  const budget = new ByteBudget('requests', 100)
  assert.equal(budget.tryTake(500), true)
  assert.equal(budget.tryTake(1), false)
  budget.give(500)
  assert.equal(budget.usedBytes, 0)
  assert.equal(budget.peakBytes, 500)
})

test('bytes recorded with add() count against the budget, but do not starve waiting requests', () => {
  const budget = new ByteBudget('requests', 100)
  const admitted: string[] = []
  budget.tryTake(60)
  budget.add(150)
  budget.take(30, () => admitted.push('first'))
  budget.take(30, () => admitted.push('second'))
  budget.give(60)
  assert.deepEqual([admitted, budget.usedBytes], [['first'], 180])
  budget.give(30)
  assert.deepEqual(admitted, ['first', 'second'])
  budget.remove(150)
  assert.equal(budget.usedBytes, 30)
  assert.throws(() => budget.remove(1), /only 0 were added/)
  budget.add(1)
  assert.throws(() => budget.give(31), /only 30 are reserved/)
})
