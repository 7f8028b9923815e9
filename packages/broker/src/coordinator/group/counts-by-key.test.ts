import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CountsByKey } from './counts-by-key.ts'

test('removes a key when its count reaches 0, and never lets a count become negative', () => {
  const counter = new CountsByKey<string>()
  counter.add('a', 2)
  counter.add('b')
  counter.add('a', -1)
  counter.add('b', -1)
  assert.deepEqual([counter.count('a'), counter.count('b'), counter.size], [1, 0, 1])
  assert.throws(() => counter.add('b', -1), /removed more often/)
})
