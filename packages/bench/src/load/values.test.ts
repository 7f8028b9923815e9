import assert from 'node:assert/strict'
import { test } from 'node:test'
import { valuesOf } from './values.ts'

test('the generated values are distinct and have exactly the requested size', () => {
  for (const bytes of [100, 1024]) {
    const values = valuesOf(bytes)
    assert.equal(new Set(values).size, values.length)
    for (const value of values) assert.equal(Buffer.byteLength(value), bytes)
  }
})
