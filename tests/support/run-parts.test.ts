import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chosenParts, isSkip, SkipError, verdictOf } from './run-parts.ts'

const all = [{ name: 'kafka-topics: create' }, { name: 'kafka-topics: alter' }, { name: 'kafka-configs' }]

test('filters checks by name substring, and selects all checks if no filter is given', () => {
  assert.deepEqual(chosenParts(all, []), all)
  assert.deepEqual(chosenParts(all, ['topics']), all.slice(0, 2))
  assert.deepEqual(chosenParts(all, ['configs', 'alter']), all.slice(1))
})

test('throws if a name filter matches no check', () => {
  assert.throws(() => chosenParts(all, ['topics', 'tpoics']), /Cannot run "tpoics"/)
})

test('a program passes only if a part has passed, and none has failed', () => {
  assert.deepEqual(verdictOf(['passed', 'skipped']), { text: '1 passed, 1 skipped, 0 failed', exitCode: 0 })
  assert.equal(verdictOf(['passed', 'failed']).exitCode, 1)
  assert.deepEqual(verdictOf(['skipped']), { text: 'Nothing was tested: 0 passed, 1 skipped, 0 failed', exitCode: 1 })
  assert.equal(verdictOf([]).exitCode, 1)
})

test('a missing tool is a failure if nothing may be skipped', (t) => {
  const missing = new SkipError('needs cargo')
  const env = t.mock.property(process, 'env', { OTTLA_TEST_SKIP: 'true' })
  assert.deepEqual([isSkip(missing), isSkip(new Error('wrong record'))], [true, false])
  env.mock.mockImplementation({ CI: 'true' })
  assert.equal(isSkip(missing), false)
})
