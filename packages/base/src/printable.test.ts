import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listed } from './printable.ts'

test('a list names its first items, and counts the rest', () => {
  assert.equal(listed([]), '')
  assert.equal(listed([...'abcdefghij']), 'a, b, c, d, e, f, g, h, i, j')
  assert.equal(listed([...'abcdefghijk']), 'a, b, c, d, e, f, g, h, i, j (and 1 more)')
  assert.equal(listed([...'abcde'], { max: 2, separator: '; ' }), 'a; b (and 3 more)')
  assert.equal(listed(['a'], { total: 7 }), 'a (and 6 more)')
})
