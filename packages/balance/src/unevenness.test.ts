import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unevenTopic } from './unevenness.ts'

test('names an open broker without a replica of a major topic, if its share is at least two', () => {
  const textOf = (sizes: Record<string, readonly [count: number, bytes: number]>, freeBytes?: number) => {
    const partitions = Object.entries(sizes).flatMap(([topic, [length, bytes]]) =>
      Array.from({ length }, (_, partition) => {
        const leader = 1 + (partition % (topic === 'spread' ? 7 : 6))
        return { topic, partition, replicas: [leader], leader, bytes, isMoving: false }
      }),
    )
    const brokers = [1, 2, 3, 4, 5, 6, 7].map((id) => ({ id, rack: null, ...(id === 7 && { freeBytes }) }))
    return unevenTopic({ brokers, partitions } as never)
  }
  const [spread, skipped] = [[14, 1e9] as const, 'broker 7 has no replica of topic "a"']
  assert.deepEqual([textOf({ spread, a: [14, 1e9] }), textOf({ spread, a: [14, 1e9] }, 0)], [skipped, skipped])
  assert.equal(textOf({ spread, a: [14, 1e9] }, -1), null)
  assert.deepEqual([textOf({ spread, a: [13, 1e9] }), textOf({ spread, a: [14, 1] })], [null, null])
})
