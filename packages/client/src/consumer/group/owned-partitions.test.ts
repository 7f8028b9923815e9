import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMER_PARTITIONS_MAX, OwnedPartitions, type OwnedPartitionsOptions } from './owned-partitions.ts'

test('bounds the history of formerly owned partitions by evicting the oldest entries, but never the latest removal', () => {
  const partitions = new OwnedPartitions({ start: null } as OwnedPartitionsOptions)
  const offsetsOf = (topic: string, length: number) =>
    Array.from({ length }, (_, partition) => ({ topic, partition, offset: 1 }))
  const large = offsetsOf('large', FORMER_PARTITIONS_MAX + 5)
  partitions.remove(partitions.add(large))
  partitions.remove([])
  assert.equal(partitions.classify(large, { kind: 'transaction', aborted: [] }).stale.length, large.length)

  partitions.remove(partitions.add(offsetsOf('small', 1)))
  assert.deepEqual(partitions.classify(large, { kind: 'transaction', aborted: [] }).valid, large.slice(0, 5))
})
