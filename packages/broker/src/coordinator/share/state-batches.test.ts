import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { mergedBatches, type StateBatch } from './state-batches.ts'

const LAST_OFFSET = 30

function batch(firstOffset: number, lastOffset: number, deliveryState = 0, deliveryCount = 1): StateBatch {
  return { firstOffset, lastOffset, deliveryState, deliveryCount }
}

test('a stale write does not make an acknowledged or archived record available again', () => {
  const known = [batch(0, 9, 2, 1)]
  assert.deepEqual(mergedBatches(known, [batch(3, 12, 0, 1)], 0), [batch(0, 9, 2, 1), batch(10, 12, 0, 1)])
})

test('a batch with a higher delivery count takes precedence, regardless of its delivery state', () => {
  assert.deepEqual(mergedBatches([batch(0, 9, 4, 1)], [batch(4, 5, 0, 2)], -1), [
    batch(0, 3, 4, 1),
    batch(4, 5, 0, 2),
    batch(6, 9, 4, 1),
  ])
})

test('records below the start offset are dropped, and adjacent batches with the same state are coalesced', () => {
  const known = [batch(0, 4, 2), batch(5, 7, 2), batch(9, 9, 4)]
  assert.deepEqual(mergedBatches(known, [batch(8, 8, 2)], 3), [batch(3, 8, 2), batch(9, 9, 4)])
  assert.deepEqual(mergedBatches(known, [], 10), [])
})

test('a state batch whose last offset is below its first offset is ignored', () => {
  assert.deepEqual(mergedBatches([], [batch(5, 4)], -1), [])
})

test('merging state batches keeps the state with the highest precedence for each offset', async () => {
  await eachSeed({ file: import.meta.url, count: 300 }, (seed) => {
    const random = seededRandom(seed)
    const some = (): StateBatch[] =>
      Array.from({ length: random.below(6) }, () => {
        const first = random.below(LAST_OFFSET)
        return batch(first, first + random.below(LAST_OFFSET - first), [0, 2, 4][random.below(3)], 1 + random.below(3))
      })
    const [known, later, start] = [some(), some(), random.below(LAST_OFFSET) - 1]
    const merged = mergedBatches(known, later, start)
    for (let offset = 0; offset <= LAST_OFFSET; offset++) {
      const ranks = [...known, ...later].filter((one) => offset >= start && has(one, offset)).map(rank)
      assert.deepEqual(merged.filter((one) => has(one, offset)).map(rank), ranks.length > 0 ? [Math.max(...ranks)] : [])
    }
    assert.ok(merged.every((one, i) => i === 0 || merged[i - 1]!.lastOffset < one.firstOffset))
    assert.ok(merged.every(({ firstOffset, lastOffset }) => firstOffset <= lastOffset))
  })
})

function has({ firstOffset, lastOffset }: StateBatch, offset: number): boolean {
  return firstOffset <= offset && offset <= lastOffset
}

function rank({ deliveryCount, deliveryState }: StateBatch): number {
  return deliveryCount * 10 + deliveryState
}
