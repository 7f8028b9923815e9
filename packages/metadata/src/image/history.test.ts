import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceHistory,
  applyToHistory,
  containsPosition,
  encodeHold,
  HISTORY_BYTES_MAX,
  type History,
  isAheadOf,
  NO_HISTORY,
  positionOf,
  TERMS_MAX,
  timelineOf,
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

/** Term `a` made the commits 11 to 19, `b` 20 to 29, and `c` 30 to 35 after a recovery. */
const HISTORY: History = {
  terms: [
    { id: 'a', timeline: 2, first: 11 },
    { id: 'b', timeline: 2, first: 20 },
    { id: 'c', timeline: 3, first: 30 },
  ],
  counter: 35,
  revision: 700,
  revisionOffset: 5_000,
  markedSince: null,
  hold: null,
}

/** A history that has dropped its oldest terms. It begins with commit 500. */
function retaining(length: number): History {
  const terms = Array.from({ length }, (_, index) => ({ id: `${index}`, timeline: 3, first: 500 + index }))
  return { ...HISTORY, terms, counter: 2_000 }
}

type Relation = 'contained' | 'ahead' | 'given up'

const POSITIONS: [rule: string, History, term: string, timeline: number, counter: number, Relation][] = [
  ['the latest commit', HISTORY, 'c', 3, 35, 'contained'],
  ['the commit after the latest', HISTORY, 'c', 3, 36, 'ahead'],
  ['the last commit of the oldest term', HISTORY, 'a', 2, 19, 'contained'],
  ['a further commit of the oldest term', HISTORY, 'a', 2, 20, 'given up'],
  ['the last commit before the recovery', HISTORY, 'b', 2, 29, 'contained'],
  ['a commit that the recovery did not load', HISTORY, 'b', 2, 30, 'given up'],
  ['an unknown term of this timeline', HISTORY, 'x', 3, 31, 'ahead'],
  ['an unknown term of a later timeline', HISTORY, 'x', 4, 5, 'ahead'],
  ['an unknown term of an earlier timeline', HISTORY, 'x', 2, 5, 'given up'],
  ['any commit of a lost store', NO_HISTORY, 'a', 0, 1, 'ahead'],
  ['a commit before the terms of a full history', retaining(1_000), 'x', 3, 499, 'contained'],
  ['an unknown commit within a full history', retaining(1_000), 'x', 3, 500, 'ahead'],
  ['a later timeline than that of a full history', retaining(1_000), 'x', 4, 499, 'ahead'],
  ['a commit before the terms of a history that is not full', retaining(999), 'x', 3, 499, 'ahead'],
]

for (const [rule, history, term, timeline, counter, relation] of POSITIONS) {
  test(`${rule} is ${relation}`, () => {
    const position = { term, timeline, counter }
    const expected = [relation === 'contained', relation === 'ahead']
    assert.deepEqual([containsPosition(history, position), isAheadOf(position, history)], expected)
  })
}

test('a position is that of the latest term, and an empty history has none', () => {
  assert.deepEqual([positionOf(HISTORY), timelineOf(HISTORY)], [{ term: 'c', timeline: 3, counter: 35 }, 3])
  assert.deepEqual([positionOf(NO_HISTORY), timelineOf(NO_HISTORY), isAheadOf(null, HISTORY)], [null, 0, false])
})

const COUNTER = { key: 'history/counter', value: '{"v":1,"counter":36}' }
const TERMS = {
  key: 'history/terms',
  value: '{"v":1,"terms":[["a",2,11],["b",2,20],["c",3,30],["d",3,36]],"revisionOffset":5000}',
}

test('each commit increments the counter conditionally, and the first commit of a term adds that term', () => {
  const ifRevision = [{ key: COUNTER.key, revision: 700 }]
  assert.deepEqual(advanceHistory(HISTORY, { id: 'c', timeline: 3 }), { ifRevision, puts: [COUNTER], deletes: [] })
  assert.deepEqual(advanceHistory(HISTORY, { id: 'd', timeline: 3 }), {
    ifRevision,
    puts: [COUNTER, TERMS],
    deletes: [],
  })
  assert.throws(() => advanceHistory(HISTORY, { id: 'd', timeline: 2 }), /timeline must not decrease/)
})

test('a history begins with commit 1', () =>
  assert.deepEqual(after(NO_HISTORY, ['a']).terms, [{ id: 'a', timeline: 0, first: 1 }]))

test('a full history drops its oldest term', () => {
  const { terms } = after(retaining(1_000), ['next'], 3)
  assert.deepEqual([terms.length, terms[0]!.id, terms.at(-1)!.id], [1_000, '1', 'next'])
})

const HOLD = { id: 'h', reason: 'restored', isOverwritten: false }
const OVERWRITTEN = { ...HOLD, isOverwritten: true }
const HELD = { ...HISTORY, hold: { ...HOLD, id: 'earlier' } }

const CHANGES: [rule: string, change: { key: string; value: string | null }, changed: Partial<History>][] = [
  ['a new counter', COUNTER, { counter: 36, revision: 701 }],
  ['a deleted counter', { ...COUNTER, value: null }, { counter: 0, revision: 0 }],
  ['a new term', TERMS, { terms: [...HISTORY.terms, { id: 'd', timeline: 3, first: 36 }] }],
  ['deleted terms', { ...TERMS, value: null }, { terms: [], revisionOffset: 0 }],
  ['a hold', { key: 'history/hold', value: encodeHold(HOLD) }, { hold: HOLD }],
  ['a hold during a recovery', { key: 'history/hold', value: encodeHold(OVERWRITTEN) }, { hold: OVERWRITTEN }],
  ['the end of a hold', { key: 'history/hold', value: null }, { hold: null }],
  ['no other document', { key: 'history/other', value: null }, {}],
]

for (const [rule, change, changed] of CHANGES) {
  test(`a history applies ${rule}`, () =>
    assert.deepEqual(applyToHistory(HELD, [{ ...change, revision: 701 }]), { ...HELD, ...changed }))
}
