import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type PartitionImage, verifyImage } from '@ottla/metadata'
import { verifySuccession } from '@ottla/metadata/testing/verify-succession.ts'
import { clusterImage } from '../../testing/plan-image.ts'

const partition = (fields: Partial<PartitionImage>) => clusterImage([{ replicas: [1, 2, 3], isr: [1, 2], ...fields }])

test('an image is valid only if its replicas, leaders, ISRs and ELRs are consistent', () => {
  verifyImage(partition({}))
  verifyImage(partition({ isr: [], leader: -1, elr: [2], lastKnownElr: [1] }))
  const unsound: Partial<PartitionImage>[] = [
    { replicas: [1, 2, 2] },
    { isr: [1, 4] },
    { leader: 3 },
    { elr: [2] },
    { elr: [4] },
    { addingReplicas: [4] },
    { lastKnownElr: [1] },
  ]
  for (const fields of unsound) assert.throws(() => verifyImage(partition(fields)), { name: 'AssertionError' })
})

test('the epochs of a partition never decrease between images', () => {
  const before = partition({ leaderEpoch: 4, partitionEpoch: 7 })
  verifySuccession(before, partition({ leaderEpoch: 4, partitionEpoch: 8 }))
  for (const fields of [
    { leaderEpoch: 3, partitionEpoch: 8 },
    { leaderEpoch: 4, partitionEpoch: 6 },
  ]) {
    assert.throws(() => verifySuccession(before, partition(fields)), { name: 'AssertionError' })
  }
})
