import assert from 'node:assert/strict'
import { test } from 'node:test'
import { YoungGarbage } from './young-garbage.ts'

test('filler objects are small enough for V8’s young generation, regardless of the buffer size', () => {
  for (const bytes of [0, 15, 16, 64 * 1024, 100 * 1024 * 1024]) {
    const garbage = new YoungGarbage()
    garbage.balance(bytes)
    assert.ok(garbage.lastWords * 8 <= 64 * 1024)
    assert.equal(garbage.lastWords > 0, bytes >= 16)
  }
})
