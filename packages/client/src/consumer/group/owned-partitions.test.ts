import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMER_PARTITIONS_MAX, OwnedPartitions, type OwnedPartitionsOptions } from './owned-partitions.ts'

test('a transaction rejects a formerly owned partition, even one that the bounded history has forgotten', () => {
  const partitions = new OwnedPartitions({ start: null, translate: (given) => given } as OwnedPartitionsOptions)
  const offsetsOf = (topic: string, length: number) =>
    Array.from({ length }, (_, partition) => ({ topic, partition, offset: 1 }))
  const large = offsetsOf('large', FORMER_PARTITIONS_MAX + 5)
  partitions.remove(partitions.add(large))
  partitions.remove([])
  assert.equal(partitions.classify(large, { kind: 'transaction', aborted: [] }).stale.length, large.length)

  partitions.remove(partitions.add(offsetsOf('small', 1)))
  const owned = offsetsOf('owned', 1)
  partitions.add(owned)
  assert.deepEqual(partitions.classify([...large, ...owned], { kind: 'transaction', aborted: [] }).valid, owned)
  // Outside a transaction, a revoked partition may be committed late, but a forgotten one may have been lost.
  assert.deepEqual(partitions.classify(large, { kind: 'given', aborted: [] }).stale, large.slice(0, 5))
})
