import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listed } from './printable.ts'

test('a list names its first items, and counts the rest', () => {
  assert.equal(listed([]), '')
  assert.equal(listed(Array(20).fill('a')), `${'a, '.repeat(19)}a`)
  assert.equal(listed(Array(21).fill('a')), `${'a, '.repeat(19)}a (and 1 more)`)
  assert.equal(listed([...'abcde'], { max: 2, separator: '; ' }), 'a; b (and 3 more)')
  assert.equal(listed(['a'], { total: 7 }), 'a (and 6 more)')
})
