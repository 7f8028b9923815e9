import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedMap } from './bounded-map.ts'

test('evicts the entry that was set longest ago, whichever was read last', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3)
  assert.equal(map.get('b'), 2)
  assert.deepEqual(Object.fromEntries(map.set('c', 4)), { a: 3, c: 4 })
})
