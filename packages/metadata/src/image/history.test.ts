import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceHistory,
  applyToHistory,
  containsPosition,
  HISTORY_BYTES_MAX,
  type History,
  isAheadOf,
  NO_HISTORY,
  positionOf,
  TERMS_MAX,
} from './history.ts'

/** Returns the history after one commit in each of the terms. */
function after(history: History, terms: readonly string[], timeline = 0): History {
  return terms.reduce((before, id) => {
    const changes = advanceHistory(before, { id, timeline }).puts.map((put) => ({ ...put, revision: 1 }))
    return applyToHistory(before, changes)
  }, history)
}

const SNAPSHOT = after(NO_HISTORY, ['a', 'a', 'b'])

test('a history contains its earlier positions, and no later one', () => {
  const later = after(SNAPSHOT, ['b'])
  assert.ok(containsPosition(after(later, ['c']), positionOf(later)))
  assert.ok(containsPosition(later, positionOf(SNAPSHOT)))
  assert.ok(containsPosition(NO_HISTORY, null))
  assert.ok(isAheadOf(positionOf(later), SNAPSHOT))
  assert.ok(isAheadOf(positionOf(SNAPSHOT), NO_HISTORY))
})

test('a restored store does not contain a lost position, however far its counter has advanced since', () => {
  const restored = after(SNAPSHOT, ['x', 'x', 'x', 'x'])
  for (const lost of [['b'], ['c'], ['b', 'c']]) assert.ok(isAheadOf(positionOf(after(SNAPSHOT, lost)), restored))
})

test('a position that a recovery has given up does not hold the new timeline', () => {
  const [givenUp, recovered] = [after(SNAPSHOT, ['b', 'b']), after(SNAPSHOT, ['r'], 1)]
  assert.equal(isAheadOf(positionOf(givenUp), recovered), false)
  assert.ok(isAheadOf(positionOf(recovered), givenUp))
})

test('a full history fits into its share of a commit, and accepts a position older than all its terms', () => {
  const terms = Array.from({ length: TERMS_MAX }, (_, i) => ({
    id: `${i}`.padEnd(22, '-'),
    timeline: 2047,
    first: 2 ** 50 + i,
  }))
  const full = { ...NO_HISTORY, terms, counter: 2 ** 50 + TERMS_MAX }
  const { puts } = advanceHistory(full, { id: 'next', timeline: 2047 })
  assert.ok(JSON.stringify(puts).length < HISTORY_BYTES_MAX)
  assert.equal(after(full, ['next'], 2047).terms.length, TERMS_MAX)
  assert.ok(containsPosition(full, positionOf(SNAPSHOT)))
  assert.equal(containsPosition(full, { timeline: 2047, term: 'other', counter: 2 ** 50 + 1 }), false)
})
