import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ReplicatedPartition, tombstonesDueMs } from './tombstone-retention.ts'

const NOW_MS = 1_700_000_000_000
const THREE_DAYS_MS = 259_200_000
const leader = (isAnyCatchingUp: boolean) => ({ isAnyCatchingUp })

// biome-ignore format: a table
const ROWS: [name: string, replicas: number[], areAllInSync: boolean, role: ReplicatedPartition['leaderRole'], delayMs: number][] = [
  ['a sole replica removes expired tombstones at once', [1], true, leader(false), 0],
  ['a leader with a full ISR allows for a stale image', [1, 2], true, leader(false), 10_000],
  ['a follower with a full ISR allows for a stale image', [1, 2, 3], true, null, 10_000],
  ['a leader waits three days for an offline replica', [1, 2], false, leader(false), THREE_DAYS_MS],
  ['a follower waits three days for an offline replica', [1, 2, 3], false, null, THREE_DAYS_MS],
  ['a leader removes none while a replica is catching up', [1, 2], false, leader(true), Infinity],
]

for (const [name, replicas, areAllInSync, leaderRole, delayMs] of ROWS) {
  test(name, () => {
    assert.equal(tombstonesDueMs({ image: { replicas }, areAllInSync, leaderRole }, NOW_MS, {}), NOW_MS - delayMs)
  })
}
