import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, type MetadataImage, type PartitionImage } from '@ottla/metadata'
import { PartitionChangeCounters } from './partition-change-counters.ts'

/** Contains only the fields that are compared. */
function image(partition: Partial<PartitionImage>): MetadataImage {
  const topic = { id: 'a', partitions: [{ index: 0, elr: [], ...partition }] }
  return { ...emptyImage, topicsByName: new Map([['t', topic]]) } as unknown as MetadataImage
}

const rows: [string, Partial<PartitionImage>, Partial<PartitionImage>, number[]][] = [
  ['an in-sync replica is elected', { leader: 1, isr: [1, 2] }, { leader: 2, isr: [2] }, [1, 0]],
  ['an out-of-sync replica is elected', { leader: -1, isr: [1] }, { leader: 3, isr: [3] }, [1, 1]],
  ['an ELR member is elected', { leader: -1, isr: [], elr: [3] }, { leader: 3, isr: [3] }, [0, 1]],
  ['a follower has caught up', { leader: 1, isr: [1] }, { leader: 1, isr: [1, 2] }, [0, 1]],
  ['the leader is lost', { leader: 1, isr: [1] }, { leader: -1, isr: [1] }, [0, 0]],
]

for (const [name, before, after, expected] of rows) {
  test(`counts ISR shrinks and expansions as ${expected} when ${name}`, () => {
    const changes = new PartitionChangeCounters()
    changes.count(image(before), image(after))
    const { isrShrinks, isrExpansions } = changes
    assert.deepEqual([isrShrinks.value, isrExpansions.value], expected)
  })
}
