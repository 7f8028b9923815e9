import assert from 'node:assert/strict'
import { test } from 'node:test'
import { longestGapMs, type Placed, skips, tallyOf, undelivered } from './tally.ts'

const log = (...numbers: readonly number[]): Placed[] => numbers.map((number, offset) => ({ offset, number }))
const NOTHING = { lost: 0, twice: 0, reordered: 0, misplaced: 0 }

test('accepts a log that contains the acknowledged records once and in order', () => {
  assert.deepEqual(tallyOf({ acked: log(0, 1, 2), stored: log(0, 1, 2, 3), delivered: log(0, 1) }), NOTHING)
})

test('counts a missing acknowledged record as lost, and the record at its offset as misplaced', () => {
  const tally = tallyOf({ acked: log(0, 1, 2), stored: log(0, 2), delivered: [] })
  assert.deepEqual(tally, { ...NOTHING, lost: 1, misplaced: 2 })
})

test('counts a record that is stored twice as a duplicate, not as reordered, regardless of its position', () => {
  assert.deepEqual(tallyOf({ acked: [], stored: log(0, 0, 1), delivered: [] }), { ...NOTHING, twice: 1 })
  assert.deepEqual(tallyOf({ acked: [], stored: log(0, 1, 2, 1), delivered: [] }), { ...NOTHING, twice: 1 })
})

test('counts a record as reordered if it follows a record with a higher sequence number', () => {
  assert.deepEqual(tallyOf({ acked: [], stored: log(1, 0, 2), delivered: [] }), { ...NOTHING, reordered: 1 })
})

test('counts a delivered record as misplaced if the log does not contain it', () => {
  assert.deepEqual(tallyOf({ acked: [], stored: log(0), delivered: log(0, 1) }), { ...NOTHING, misplaced: 1 })
})

test('detects records that a consumer skipped or received twice', () => {
  assert.equal(undelivered(log(0, 1, 2), log(0, 0, 2)), 1)
  assert.equal(skips(log(0, 1, 2)), 0)
  assert.equal(skips([log(0)[0]!, { offset: 2, number: 2 }]), 1)
})

test('the longest gap includes the intervals before the first event and after the last event', () => {
  assert.equal(longestGapMs([5, 40, 50], { fromMs: 10, untilMs: 55 }), 30)
  assert.equal(longestGapMs([20, 25], { fromMs: 10, untilMs: 30 }), 10)
  assert.equal(longestGapMs([20], { fromMs: 10, untilMs: 60 }), 40)
  assert.equal(longestGapMs([], { fromMs: 10, untilMs: 60 }), 50)
})
