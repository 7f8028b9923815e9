import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chosenParts } from './run-parts.ts'

const all = [{ name: 'kafka-topics: create' }, { name: 'kafka-topics: alter' }, { name: 'kafka-configs' }]

test('filters checks by name substring, and selects all checks if no filter is given', () => {
  assert.deepEqual(chosenParts(all, []), all)
  assert.deepEqual(chosenParts(all, ['topics']), all.slice(0, 2))
  assert.deepEqual(chosenParts(all, ['configs', 'alter']), all.slice(1))
})

test('throws if a name filter matches no check', () => {
  assert.throws(() => chosenParts(all, ['topics', 'tpoics']), /Cannot run "tpoics"/)
})
