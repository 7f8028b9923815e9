import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EndOffsets } from './end-offsets.ts'

function seen(samples: Record<number, number>): EndOffsets {
  const ends = new EndOffsets()
  for (const [atMs, offset] of Object.entries(samples)) ends.observe(offset, Number(atMs))
  return ends
}

test('a record was appended between the last sample without it and the first sample with it', () => {
  const ends = seen({ 0: 10, 15: 10, 30: 20, 45: 20, 60: 30 })
  assert.deepEqual(
    [3, 10, 25, 30].map((offset) => Object.values(ends.appendedBetween(offset))),
    [
      [-Infinity, 0],
      [15, 30],
      [45, 60],
      [60, Infinity],
    ],
  )
})

test('the records of a recreated topic do not get the times of the old ones', () => {
  assert.deepEqual(seen({ 0: 10, 15: 2, 30: 8 }).appendedBetween(5), { afterMs: 15, beforeMs: 30 })
})

test('the bounds stay close after days of appends', () => {
  const ends = new EndOffsets()
  for (let i = 0; i < 20_000; i++) ends.observe(i, i)
  const { afterMs, beforeMs } = ends.appendedBetween(10_000)
  assert.ok(afterMs <= 10_000 && beforeMs > 10_000 && beforeMs - afterMs < 3_000, `${afterMs} to ${beforeMs}`)
})
