import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { offsetCountOf, problemOf, type ReadPlan, readPlanOf } from './read-plan.ts'

type Case = readonly [
  name: string,
  table: readonly [topicId: string | null, offsets: readonly number[]],
  topic: readonly [topicId: string, ...(readonly [start: number, lastStableOffset: number, highWatermark: number])[]],
  plan: ReadPlan,
]

const range = (partition: number, from: number, until: number) => ({ partition, from, until })
const readable = (ranges: ReturnType<typeof range>[], lost: typeof ranges = []): ReadPlan => ({
  is: 'readable',
  ranges,
  lost,
})

const CASES: readonly Case[] = [
  ['a new table begins at the log start', [null, []], ['a', [5, 8, 9]], readable([range(0, 5, 8)])],
  ['a table continues at its offset', ['a', [6]], ['a', [5, 8, 9]], readable([range(0, 6, 8)])],
  ['deleting only what the table has loses nothing', ['a', [5]], ['a', [5, 8, 8]], readable([range(0, 5, 8)])],
  ['deleting more is a loss', ['a', [4]], ['a', [5, 8, 8]], readable([range(0, 5, 8)], [range(0, 4, 5)])],
  [
    'an added partition began at 0',
    ['a', [1]],
    ['a', [0, 1, 1], [2, 3, 3]],
    readable([range(0, 1, 1), range(1, 2, 3)], [range(1, 0, 2)]),
  ],
  ['a last stable offset that lags is no truncation', ['a', [9]], ['a', [0, 7, 9]], readable([range(0, 9, 9)])],
  ['another topic id', ['a', [1]], ['b', [0, 9, 9]], { is: 'recreated' }],
  ['brokers that have gained topic ids', [ZERO_UUID, [1]], ['b', [0, 9, 9]], readable([range(0, 1, 9)])],
  ['brokers without topic ids', ['a', [1]], [ZERO_UUID, [0, 9, 9]], readable([range(0, 1, 9)])],
  ['a shorter log', ['a', [9]], ['a', [0, 8, 8]], { is: 'ahead', partition: 0, offset: 9, end: 8 }],
  ['a missing partition', ['a', [0, 0]], ['a', [0, 8, 8]], { is: 'ahead', partition: 1, offset: 0, end: null }],
]

for (const [name, [tableId, offsets], [topicId, ...extents], plan] of CASES) {
  test(name, () => {
    const partitions = extents.map(([start, lastStableOffset, highWatermark], partition) => ({
      partition,
      start,
      lastStableOffset,
      highWatermark,
    }))
    assert.deepEqual(
      readPlanOf({ topicId: tableId, offsets: new Map(offsets.entries()) }, { topicId, partitions }),
      plan,
    )
  })
}

test('ranges are counted by their offsets', () => {
  assert.deepEqual([offsetCountOf([]), offsetCountOf([range(0, 5, 8), range(1, 2, 6)])], [0, 7])
})

test('every plan but a readable one without a loss stops the table, and says why', () => {
  const cases: [ReadPlan, RegExp][] = [
    [readable([range(0, 5, 8)]), /^null$/],
    [{ is: 'recreated' }, /was recreated/],
    [
      { is: 'ahead', partition: 1, offset: 9, end: 8 },
      /partition 1 of "t" up to offset 9, but that partition ends at 8:/,
    ],
    [{ is: 'ahead', partition: 1, offset: 9, end: null }, /but that partition does not exist:/],
    [{ is: 'diverged', partition: 1, offset: 9 }, /^Partition 1 of "t" was truncated to offset 9/],
    [readable([], [range(1, 4, 7)]), /^Offsets 4 to 6 of partition 1 of "t" were deleted/],
    [readable([], [range(1, 4, 7), range(2, 1, 3)]), /of "t", and 2 of other partitions, were deleted/],
  ]
  for (const [plan, expected] of cases) assert.match(`${problemOf(plan, { topic: 't', table: 'a.t' })}`, expected)
})
