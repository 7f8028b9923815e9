import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACK_TYPES, typedRanges } from './acknowledged-batches.ts'

type Range = [first: number, last: number, type: number]

/** Each case acknowledges the offsets 10 to 14. */
const CASES: [rule: string, types: number[], startOffset: number, ranges: Range[]][] = [
  ['a single type applies to all records', [1], 3, [[10, 14, 1]]],
  ['a single type applies from the start offset', [3], 12, [[12, 14, 3]]],
  ['the record at the start offset is included', [1], 14, [[14, 14, 1]]],
  ['a batch below the start offset has no ranges', [1], 15, []],
  ['equal types form one range', [2, 2, 2, 2, 2], 10, [[10, 14, 2]]],
  [
    'each change of the type begins a range',
    [1, 1, 0, 1, 3],
    3,
    [
      [10, 11, 1],
      [12, 12, 0],
      [13, 13, 1],
      [14, 14, 3],
    ],
  ],
  [
    'types are counted from the first offset, not from the start offset',
    [1, 1, 2, 3, 3],
    12,
    [
      [12, 12, 2],
      [13, 14, 3],
    ],
  ],
  ['a range ends with the batch', [1, 1, 1, 1, 1, 1], 10, [[10, 14, 1]]],
]

for (const [rule, acknowledgeTypes, startOffset, expected] of CASES) {
  test(rule, () => {
    const ranges = typedRanges({ firstOffset: 10, lastOffset: 14, acknowledgeTypes }, startOffset).take(10).toArray()
    assert.deepEqual(
      ranges,
      expected.map(([first, last, type]) => ({ first, last, type })),
    )
  })
}

test('a single type is not read once for each offset', () => {
  let reads = 0
  const get = (types: number[], key: string | symbol) => {
    reads++
    return Reflect.get(types, key)
  }
  const acknowledgeTypes = new Proxy([1], { get })
  const ranges = typedRanges({ firstOffset: 0, lastOffset: 999, acknowledgeTypes }, 0).take(2).toArray()
  assert.deepEqual([ranges, reads < 10], [[{ first: 0, last: 999, type: 1 }], true])
})

test('the types have Kafka’s codes', () => {
  assert.deepEqual(ACK_TYPES, { gap: 0, accept: 1, release: 2, reject: 3, renew: 4, unprocessed: 100 })
})
