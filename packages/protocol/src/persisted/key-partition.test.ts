import assert from 'node:assert/strict'
import { test } from 'node:test'
import { partitionOfKey } from './key-partition.ts'

test('a group id maps to the same coordinator partition as in Kafka', () => {
  const rows = [
    ['a', 47],
    ['abc', 4],
    ['foobar', 13],
    ['a-little-bit-long-string', 19],
    ['', 0],
  ] as const
  for (const [groupId, partition] of rows) assert.equal(partitionOfKey(groupId, 50), partition, groupId)
})

test('ids are hashed by UTF-16 code unit, like Java’s String.hashCode', () => {
  // "😀".hashCode() is 1772899.
  assert.equal(partitionOfKey('😀', 50), 1772899 % 50)
})

test('an id whose hash is Integer.MIN_VALUE maps to partition 0', () => {
  // "polygenelubricants".hashCode() is Integer.MIN_VALUE.
  assert.equal(partitionOfKey('polygenelubricants', 50), 0)
  assert.equal(partitionOfKey('polygenelubricants', 7), 0)
})
