import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedMap, evictOldest } from './bounded-map.ts'

test('evicts the entry that was set longest ago, whichever was read last', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3)
  assert.equal(map.get('b'), 2)
  assert.deepEqual(Object.fromEntries(map.set('c', 4)), { a: 3, c: 4 })
})

test('reports the value of an evicted entry, but not of a replaced or deleted one', () => {
  const evicted: number[] = []
  const map = new BoundedMap<string, number>(2, (value) => evicted.push(value))
  map.set('a', 1).set('b', 2).set('a', 3).set('c', 4).delete('c')
  assert.deepEqual(evicted, [2])
})

test('keeps its order of eviction while entries are replaced, deleted and cleared', () => {
  const map = new BoundedMap<number, number>(8)
  let expected: number[] = []
  for (let step = 1, state = 1; step <= 2000; step++) {
    state = (state * 48_271) % 2_147_483_647
    const key = state % 13
    expected = step % 300 === 0 ? [] : expected.filter((one) => one !== key)
    if (step % 300 === 0) map.clear()
    if (step % 7 === 0) map.delete(key)
    else {
      map.set(key, step)
      expected = [...expected, key].slice(-8)
    }
    assert.deepEqual([...map.keys()], expected)
  }
})

test('evicts in bulk down to the given size, oldest first', () => {
  const entries = new Set([4, 3, 2, 1])
  evictOldest(entries, 4)
  assert.equal(entries.size, 4)
  evictOldest(entries, 2)
  assert.deepEqual([...entries], [2, 1])
})
