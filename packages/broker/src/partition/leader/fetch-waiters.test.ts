import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FetchWaiters } from './fetch-waiters.ts'

test('waiters that leave when they are woken are woken once, and again after they have returned', () => {
  const waiters = new FetchWaiters()
  const woken: string[] = []
  const both = ['a', 'b'].map((name) => ({
    wake() {
      woken.push(name)
      waiters.remove(this)
    },
  }))
  waiters.remove(both[0]!)
  for (let round = 0; round < 2; round++) {
    for (const waiter of both) waiters.add(waiter)
    waiters.wake()
    waiters.wake()
    assert.deepEqual([woken.splice(0), waiters.count], [['a', 'b'], 0])
  }
})
