import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertKey } from '@ottla/base/objects'
import { parseObjectName, segmentInName, segmentName } from './object-names.ts'

const NAMING = { leaderEpoch: 12, random: 'a-b_1_22_333_CCCCCCC_4' }
const SIZES = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }

function entry(startOffset: number, endOffset: number, epoch: number) {
  const offsets = { baseOffset: startOffset, startOffset, endOffset }
  return { ...offsets, epochs: [{ epoch, startOffset }], maxTimestamp: -1, retentionTimeMs: 7, sizes: SIZES }
}

test('a segment’s name encodes its manifest entry, in a format that earlier releases still accept', () => {
  const name = segmentName(entry(5, 6, 3), NAMING)
  assert.deepEqual(segmentInName(name), { name, ...entry(5, 6, 3) })
  assert.match(name, /^\d{20}-12-[\w-]+\.segment$/)
  const earlier = `${'5'.padStart(20, '0')}-12-${NAMING.random}.segment`
  assert.equal(segmentInName(earlier), null)
  for (const one of [name, earlier]) {
    assert.deepEqual(parseObjectName(one), { firstOffset: 5, leaderEpoch: 12, kind: 'segment' })
  }
  for (const other of ['manifest.ndjson', '5-1-a.segment', '']) assert.equal(parseObjectName(other), null)
})

test('a segment name with the largest possible numbers fits into an object key', () => {
  const [epoch, offset, bytes] = [2 ** 31 - 1, Number.MAX_SAFE_INTEGER, 2 ** 32]
  const sizes = { log: bytes, offsetIndex: 99_999, timeIndex: 99_999, aborted: bytes, producers: bytes }
  const largest = {
    ...entry(offset - 1, offset, epoch),
    maxTimestamp: 2 ** 63,
    retentionTimeMs: Number.MAX_VALUE,
    sizes,
  }
  assertKey(segmentName(largest, { ...NAMING, leaderEpoch: epoch }))
})
