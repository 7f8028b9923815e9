import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renewedIfEmpty } from './renewed-if-empty.ts'

test('only an empty set is replaced', () => {
  const set = new Set([1])
  assert.equal(renewedIfEmpty(set), set)
  set.delete(1)
  const renewed = renewedIfEmpty(set)
  assert.notEqual(renewed, set)
  assert.equal(renewed.size, 0)
})
