import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SessionCapacity } from './session-capacity.ts'

test('the limits of one session and of all grow with the partitions of the cluster', () => {
  for (const [partitions, oneMax, allMax] of [
    [0, 4_000, 100_000],
    [10, 4_010, 100_500],
  ] as const) {
    const capacity = new SessionCapacity(() => partitions)
    capacity.change(7)
    assert.deepEqual([capacity.isTooLarge(oneMax), capacity.isTooLarge(oneMax + 1)], [false, true])
    assert.deepEqual([capacity.isFull(allMax - 7), capacity.isFull(allMax - 6)], [false, true])
    assert.deepEqual(capacity.limit, { name: 'session_partitions', used: 7, max: allMax })
  }
})

test('a kind of sessions counts the kinds that it yields to, and no others', () => {
  const first = new SessionCapacity(() => 0)
  const second = new SessionCapacity(() => 0, first)
  const third = new SessionCapacity(() => 0, second)
  first.change(60_000)
  second.change(30_000)
  third.change(20_000)
  assert.deepEqual(
    [first, second, third].map((kind) => [kind.limit.used, kind.isFull()]),
    [
      [60_000, false],
      [90_000, false],
      [110_000, true],
    ],
  )
  assert.deepEqual([third.isFullAlone(), third.isFullAlone(80_000), third.isFullAlone(80_001)], [false, false, true])
})
