import assert from 'node:assert/strict'
import { test } from 'node:test'
import { editDistance, nearest } from './nearest.ts'

test('suggests the name with the smallest edit distance, or none if no name is similar enough', () => {
  assert.equal(editDistance('kitten', 'sitting'), 3)
  assert.equal(nearest('log.retention.hour', ['log.retention.hours', 'log.roll.hours']), 'log.retention.hours')
  assert.equal(nearest('something.else.entirely', ['log.dirs', 'listeners']), null)
})
