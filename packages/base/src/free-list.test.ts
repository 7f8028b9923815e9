import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FreeList } from './free-list.ts'

test('takeIdle returns only the objects that have been idle since the previous call', () => {
  const list = new FreeList<number>()
  for (const one of [1, 2, 3, 4, 5]) list.give(one)
  assert.deepEqual(list.takeIdle(), [], 'recently used objects are not idle')
  for (const one of [list.take(), list.take()]) list.give(one!)
  assert.equal(list.takeIdle().length, 3)
  assert.equal(list.takeIdle(1).length, 1)
  assert.equal(list.count, 1)
  list.take()
  assert.equal(list.take(), undefined)
  assert.deepEqual(list.takeIdle(), [])
})
