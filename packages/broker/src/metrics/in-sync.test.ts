import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_LEADER } from '@ottla/metadata'
import { outOfSyncReplicas } from './in-sync.ts'

test('a broker is out of sync only for its own replicas that can catch up and that a partition relies on', () => {
  const partitions = [
    { index: 0, leader: 1, replicas: [1, 2, 3], isr: [1, 2] },
    { index: 1, leader: 1, replicas: [1, 2, 3], isr: [1, 3] },
    { index: 2, leader: 1, replicas: [1, 3], isr: [1] },
    { index: 3, leader: NO_LEADER, replicas: [1, 2], isr: [1] },
    { index: 4, leader: 1, replicas: [1, 2], isr: [1], addingReplicas: [2] },
    { index: 5, leader: 1, replicas: [1, 2, 3], isr: [1], addingReplicas: [3] },
  ]
  assert.deepEqual(outOfSyncReplicas({ brokerId: 2, topics: [{ name: 't', partitions }] }), ['t-1', 't-5'])
  assert.deepEqual(outOfSyncReplicas({ brokerId: 1, topics: [{ name: 't', partitions }] }), [])
})
