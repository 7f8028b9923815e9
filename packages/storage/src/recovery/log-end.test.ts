import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sealCrc } from '@ottla/protocol/records'
import { testBatch } from '../testing/log-fixture.ts'
import { isMisplaced, isNextBatch, isNextSegment, spansSectors } from './log-end.ts'

const AT = 5
const LAST_OFFSET_DELTA_AT = 23
/** Offsets 40 to 42. */
const batch = () => testBatch({ baseOffset: 40, count: 3 })
const placed = (one: Buffer) => Buffer.concat([Buffer.alloc(AT), one])

test('a segment continues the log if it begins at its end, or after a gap that was durable', () => {
  // biome-ignore format: a table
  const rows: [name: string, baseOffset: number, durableOffset: number, expected: boolean][] = [
    ['adjacent', 40, 10, true],
    ['overlapping', 39, 90, false],
    ['after records that were never fsynced', 41, 10, false],
    ['after a durable gap', 50, 50, true],
    ['after a gap that is only partly durable', 50, 49, false],
  ]
  for (const [name, baseOffset, durableOffset, expected] of rows)
    assert.equal(isNextSegment(baseOffset, { logEndOffset: 40, durableOffset }), expected, name)
})

test('a batch continues the log if its offsets increase, and its checksum is right or need not be checked', () => {
  const corrupt = batch().fill(0xff, batch().length - 2)
  const backwards = batch().fill(0xff, LAST_OFFSET_DELTA_AT, LAST_OFFSET_DELTA_AT + 4)
  sealCrc(backwards, 0)
  // biome-ignore format: a table
  const rows: [name: string, batch: Buffer, endOffset: number, checkedOffset: number, expected: boolean][] = [
    ['adjacent', batch(), 40, 0, true],
    ['with one record', testBatch({ baseOffset: 40 }), 40, 0, true],
    ['after a gap', batch(), 30, 0, true],
    ['overlapping', batch(), 41, 0, false],
    ['overlapping, below the checked offset', batch(), 41, 90, false],
    ['ending before it begins', backwards, 40, 0, false],
    ['corrupt, and ending at the checked offset', corrupt, 40, 42, false],
    ['corrupt, and ending below the checked offset', corrupt, 40, 43, true],
  ]
  for (const [name, one, endOffset, checkedOffset, expected] of rows)
    assert.equal(isNextBatch(placed(one), AT, { endOffset, checkedOffset }), expected, name)
})

test('a batch after a gap is misplaced if the next batch begins within the gap or within the batch', () => {
  // The log ends at 20, so without the gap the next batch would begin at 23.
  // biome-ignore format: a table
  const rows: [nextOffset: number, expected: boolean, ifTorn: boolean][] = [
    [-1, false, false], [20, false, false], [21, true, false], [22, true, false], [23, true, true], [24, true, false], [42, true, false], [43, false, false],
  ]
  for (const [nextOffset, ...expected] of rows) {
    const found = [false, true].map((mayBeTorn) =>
      isMisplaced(placed(batch()), AT, { endOffset: 20, nextOffset, mayBeTorn }),
    )
    assert.deepEqual(found, expected, `${nextOffset}`)
  }
})

test('a base offset can be torn only if its eight bytes span two sectors', () => {
  assert.deepEqual([504, 505, 511, 512, 1016, 1017].map(spansSectors), [false, true, true, false, false, true])
})
