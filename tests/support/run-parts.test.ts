import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chosenParts } from './run-parts.ts'

const all = [{ name: 'kafka-topics: create' }, { name: 'kafka-topics: alter' }, { name: 'kafka-configs' }]

test('an argument selects every part whose name contains it, and no arguments select all parts', () => {
  assert.deepEqual(chosenParts(all, []), all)
  assert.deepEqual(chosenParts(all, ['topics']), all.slice(0, 2))
  assert.deepEqual(chosenParts(all, ['configs', 'alter']), all.slice(1))
})

test('an argument that selects no part is an error', () => {
  assert.throws(() => chosenParts(all, ['topics', 'tpoics']), /Cannot run "tpoics"/)
})
