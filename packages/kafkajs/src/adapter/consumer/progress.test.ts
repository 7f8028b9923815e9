/** The tables of cases for the offsets at which a partition starts, continues and is committed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { continuationOf, isRecreated, offsetAfter, offsetToCommit, startOf } from './progress.ts'

test('where a partition starts', () => {
  const cases = [
    // committed, remembered, fromBeginning, start
    [7, 3, true, 7],
    [0, 3, false, 0],
    [-2, 3, false, 'beginning'],
    [-1, 3, false, 3],
    [-1, 0, false, 0],
    [-1, undefined, true, 'beginning'],
    [-1, undefined, false, null],
  ] as const
  for (const [committed, remembered, fromBeginning, start] of cases) {
    const facts = { committed, remembered, fromBeginning }
    assert.equal(startOf(facts), start, JSON.stringify(facts))
  }
})

test('only two known and different ids show that a topic was recreated', () => {
  const cases = [
    ['a', 'b', true],
    ['a', 'a', false],
    ['a', ZERO_UUID, false],
    [ZERO_UUID, 'b', false],
  ] as const
  for (const [knownId, currentId, expected] of cases)
    assert.equal(isRecreated(knownId, currentId), expected, `${knownId} ${currentId}`)
})

test('only the last message resolves the markers that follow it', () => {
  const batch = { lastMessageOffset: 12, nextOffset: 15 }
  assert.deepEqual(
    [-1, 11, 12, 13, 20].map((offset) => offsetAfter(offset, batch)),
    [0, 12, 15, 14, 21],
  )
})

test('only a pending seek back to an offset lowers the commit', () => {
  assert.deepEqual(
    [undefined, -2, -1, 0, 4, 5, 6].map((target) => offsetToCommit(5, target)),
    [5, 5, 5, 0, 4, 5, 5],
  )
})

test('how a partition continues after the batch from 10 to 14', () => {
  const cases = [
    // resolved, after the handler has returned, after a failure or a pause
    [9, 'fetch', 'fetch'],
    [10, 'fetch', 'rest'],
    [11, 'rest', 'rest'],
    [14, 'rest', 'rest'],
    [15, 'next', 'next'],
    [16, 'fetch', 'fetch'],
  ] as const
  for (const [resolved, ...expected] of cases) {
    const after = (isInterrupted: boolean) =>
      continuationOf(resolved, { fromOffset: 10, nextOffset: 15 }, { isInterrupted })
    assert.deepEqual([after(false), after(true)], expected, `${resolved}`)
  }
})
