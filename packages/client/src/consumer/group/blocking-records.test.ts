import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockingRecords } from './blocking-records.ts'

const from = (firstOffset: number, partition = 0) => ({
  topic: 't',
  partition,
  firstOffset,
  lastOffset: 39,
  stalledMs: 50_000,
})

test('a batch that begins later each time makes progress, and one that does not is named with the concurrent records', () => {
  const records = new BlockingRecords('g')
  for (const suspects of [from(0), from(6), from(16), from(16, 1), from(16)])
    assert.equal(records.expired(suspects, []), null)
  assert.match(
    `${records.expired(from(16), [from(39, 1)])}`,
    /offsets 16 to 39 of "t-0" or the record at offset 39 of "t-1"/,
  )
})
