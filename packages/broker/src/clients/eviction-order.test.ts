import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EvictionOrder } from './eviction-order.ts'

test('an eviction among 20,000 users looks at only a few of them, and takes the oldest first', () => {
  const order = new EvictionOrder()
  const visited = new Set<number>()
  const userOf = (lastMs: number) => ({
    get size(): number {
      visited.add(lastMs)
      return 1
    },
    oldest: { lastMs } as { lastMs: number } | null,
    place: -1,
    placedMs: 0,
  })
  for (let lastMs = 20_000; lastMs > 0; lastMs--) order.update(userOf(lastMs))
  for (let lastMs = 1; lastMs <= 100; lastMs++) {
    visited.clear()
    const user = order.first()
    assert.equal(user.oldest!.lastMs, lastMs)
    order.update(Object.assign(user, { oldest: null }))
    assert.ok(visited.size <= 2 * Math.ceil(Math.log2(20_000)), `${visited.size} users`)
  }
})
