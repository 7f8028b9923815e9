import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { Partitioner, type PartitionView } from './partitioner.ts'

test('picks a new sticky partition if the topic is recreated with fewer partitions', () => {
  const before = {
    partitionCount: 6,
    metadata: {},
    hasOpenBatch: () => true,
    hasLeader: () => true,
    isFailing: () => false,
  }
  for (let seed = 0; seed < 10; seed++) {
    const partitioner = new Partitioner(seededRandom(seed))
    partitioner.batchStarted(partitioner.partitionOf(null, before))
    assert.equal(partitioner.partitionOf(null, { ...before, partitionCount: 1 }), 0)
  }
})

test('records without a key are sent only to available partitions, even if just one is available', () => {
  for (const partitionCount of [2, 3, 6]) {
    const led = new Set([partitionCount - 1])
    const view = viewOf({ partitionCount, led, isOpen: false })
    const partitioner = new Partitioner(seededRandom(partitionCount))
    for (let record = 0; record < 20; record++) {
      const partition = partitioner.partitionOf(null, view)
      partitioner.batchStarted(partition)
      assert.equal(partition, partitionCount - 1)
    }
  }
})

test('picks a new sticky partition if the current one loses its leader, even if it has an open batch', () => {
  const led = new Set([0, 1, 2, 3])
  const partitioner = new Partitioner(seededRandom(1))
  const lost = partitioner.partitionOf(null, viewOf({ partitionCount: 4, led, isOpen: true }))
  partitioner.batchStarted(lost)
  led.delete(lost)
  const after = viewOf({ partitionCount: 4, led, isOpen: true })
  assert.notEqual(partitioner.partitionOf(null, after), lost)
})

test('keeps the same sticky partition while no partition has a leader', () => {
  const view = viewOf({ partitionCount: 4, led: new Set(), isOpen: true })
  const partitioner = new Partitioner(seededRandom(1))
  const chosen = partitioner.partitionOf(null, view)
  for (let record = 0; record < 10; record++) assert.equal(partitioner.partitionOf(null, view), chosen)
})

/** Builds the producer's view of a topic. If `isOpen` is set, each partition has a batch that is being filled. */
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
