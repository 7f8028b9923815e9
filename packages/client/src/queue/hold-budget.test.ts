import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldBudget } from './hold-budget.ts'

test('workers together hold a quarter of the window, each at most 100 jobs, and no long backoff', () => {
  for (const [locksMax, workerCount, jobsMax] of [
    [2_000, 0, 100],
    [2_000, 5, 100],
    [2_000, 30, 16],
    [100, 0, 25],
    [100, 2, 12],
  ] as const) {
    const budget = new HoldBudget(1)
    budget.share({ locksMax, workerCount })
    const hasPlace = (heldCount: number, backoffMs: number): boolean => budget.hasPlace({ heldCount, backoffMs })
    assert.deepEqual([hasPlace(jobsMax - 1, 90_000), hasPlace(jobsMax, 0), hasPlace(0, 90_001)], [true, false, false])
  }
})

test('failing runs get half of the time of all handlers, after a burst', () => {
  for (const concurrency of [1, 4]) {
    const budget = new HoldBudget(concurrency)
    const grantedIn = (second: number): number =>
      Array.from({ length: concurrency }).filter(() =>
        budget.spend({ startMs: second * 1_000, endMs: (second + 1) * 1_000 }),
      ).length
    const granted = Array.from({ length: 104 }, (_, second) => grantedIn(second) / concurrency)
    assert.deepEqual(granted.slice(0, 3), [1, 1, 1])
    assert.ok(Math.abs(granted.slice(4).reduce((sum, one) => sum + one) - 50) <= 1)
    assert.equal(grantedIn(200), concurrency)
  }
})
