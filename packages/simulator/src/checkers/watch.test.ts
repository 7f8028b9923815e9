import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { Keepers } from './watch.ts'

function sets(fields: Partial<PartitionImage>): PartitionImage {
  return { index: 0, replicas: [1, 2, 3], isr: [], leader: -1, leaderEpoch: 0, partitionEpoch: 0, ...fields }
}

test('tolerates data loss only if all leader candidates have lost power', () => {
  const keepers = new Keepers(() => true)
  keepers.update(sets({ isr: [1], elr: [3], lastKnownElr: [2] }), 0)
  keepers.lostPower(1, 10)
  keepers.lostPower(3, 20)
  assert.equal(keepers.excusedMs, Number.NEGATIVE_INFINITY)
  keepers.lostPower(2, 30)
  assert.equal(keepers.excusedMs, 30)
})

test('tolerates data loss if a replica loses power and becomes the only candidate before its session expires', () => {
  const keepers = new Keepers(() => false)
  keepers.update(sets({ isr: [1, 2] }), 0)
  keepers.lostPower(2, 10)
  keepers.update(sets({ isr: [2] }), 30)
  assert.equal(keepers.excusedMs, 30)
})

test('no longer tolerates data loss from a power failure once the replica has rejoined the ISR', () => {
  for (const lastKnownElr of [[], [1]]) {
    const keepers = new Keepers(() => true)
    keepers.update(sets({ isr: [1, 2] }), 0)
    keepers.lostPower(1, 10)
    keepers.update(sets({ isr: [2], lastKnownElr }), 10)
    keepers.update(sets({ isr: [2, 1] }), 10)
    keepers.lostPower(2, 20)
    assert.equal(keepers.excusedMs, Number.NEGATIVE_INFINITY)
  }
})
