import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { Partitioner, type PartitionView } from './partitioner.ts'

test('records without a key leave a partition that the recreated topic does not have', () => {
  const before = {
    partitionCount: 6,
    metadata: {},
    hasOpenBatch: () => true,
    hasLeader: () => true,
    isFailing: () => false,
  }
  for (let seed = 0; seed < 10; seed++) {
    const partitioner = new Partitioner(seededRandom(seed))
    partitioner.batchBegun(partitioner.partitionOf(null, before))
    assert.equal(partitioner.partitionOf(null, { ...before, partitionCount: 1 }), 0)
  }
})

test('records without a key go only to partitions with a leader, even if there is just one', () => {
  for (const partitionCount of [2, 3, 6]) {
    const led = new Set([partitionCount - 1])
    const view = viewOf({ partitionCount, led, isOpen: false })
    const partitioner = new Partitioner(seededRandom(partitionCount))
    for (let record = 0; record < 20; record++) {
      const partition = partitioner.partitionOf(null, view)
      partitioner.batchBegun(partition)
      assert.equal(partition, partitionCount - 1)
    }
  }
})

test('records without a key leave a partition that loses its leader, also while its batch is open', () => {
  const led = new Set([0, 1, 2, 3])
  const partitioner = new Partitioner(seededRandom(1))
  const lost = partitioner.partitionOf(null, viewOf({ partitionCount: 4, led, isOpen: true }))
  partitioner.batchBegun(lost)
  led.delete(lost)
  const after = viewOf({ partitionCount: 4, led, isOpen: true })
  assert.notEqual(partitioner.partitionOf(null, after), lost)
})

test('records without a key stay together while no partition has a leader', () => {
  const view = viewOf({ partitionCount: 4, led: new Set(), isOpen: true })
  const partitioner = new Partitioner(seededRandom(1))
  const chosen = partitioner.partitionOf(null, view)
  for (let record = 0; record < 10; record++) assert.equal(partitioner.partitionOf(null, view), chosen)
})

/** What a producer sees of a topic; `isOpen`: each partition has a batch that is being filled. */
function viewOf(options: { partitionCount: number; led: ReadonlySet<number>; isOpen: boolean }): PartitionView {
  const { partitionCount, led, isOpen } = options
  return {
    partitionCount,
    metadata: {},
    hasOpenBatch: () => isOpen,
    hasLeader: (partition) => led.has(partition),
    isFailing: () => false,
  }
}
