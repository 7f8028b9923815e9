import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { Keepers } from './watch.ts'

function sets(fields: Partial<PartitionImage>): PartitionImage {
  return { index: 0, replicas: [1, 2, 3], isr: [], leader: -1, leaderEpoch: 0, partitionEpoch: 0, ...fields }
}

test('records may be lost only when every candidate has lost power', () => {
  const keepers = new Keepers(() => true)
  keepers.update(sets({ isr: [1], elr: [3], lastKnownElr: [2] }), 0)
  keepers.lostPower(1, 10)
  keepers.lostPower(3, 20)
  assert.equal(keepers.excusedMs, Number.NEGATIVE_INFINITY)
  keepers.lostPower(2, 30)
  assert.equal(keepers.excusedMs, 30)
})

test('records may be lost if a replica that has lost power is the only candidate before its session ends', () => {
  const keepers = new Keepers(() => false)
  keepers.update(sets({ isr: [1, 2] }), 0)
  keepers.lostPower(2, 10)
  keepers.update(sets({ isr: [2] }), 30)
  assert.equal(keepers.excusedMs, 30)
})

test('a replica that has rejoined the ISR is intact', () => {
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
