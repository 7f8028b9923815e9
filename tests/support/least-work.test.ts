import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertAtLeast, maySkip } from './least-work.ts'

test('names the first count that is below the least', () => {
  assertAtLeast(5, { sends: 5, reads: 6 })
  assert.throws(() => assertAtLeast(5, { sends: 5, reads: 4 }), /: 4 reads, of at least 5$/)
})

test('fails without any work, and with a number that a mistyped argument has made NaN', () => {
  assert.throws(() => assertAtLeast(0, { sends: 0 }), /0 sends, of at least 1$/)
  assert.throws(() => assertAtLeast(1, { sends: Number.NaN }))
  assert.throws(() => assertAtLeast(Number.NaN, { sends: 1 }))
})

test('a skip is allowed outside CI, unless OTTLA_TEST_SKIP says otherwise', () => {
  assert.equal(maySkip({}), true)
  assert.equal(maySkip({ CI: 'true' }), false)
  assert.equal(maySkip({ CI: 'true', OTTLA_TEST_SKIP: 'true' }), true)
  assert.equal(maySkip({ OTTLA_TEST_SKIP: 'false' }), false)
  assert.throws(() => maySkip({ OTTLA_TEST_SKIP: 'no' }), /Invalid OTTLA_TEST_SKIP "no"/)
})
