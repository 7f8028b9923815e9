import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyStats, keyedBatch, withHorizon } from '../testing/compaction-fixture.ts'
import { NOW_MS } from '../testing/log-fixture.ts'
import { TombstoneRemoval } from './removed-tombstones.ts'

function tombstones(baseOffset: number, timestampMs: number): Buffer {
  return keyedBatch(
    ['a', 'b'].map((key) => ({ key, value: null, timestampMs })),
    { baseOffset },
  )
}

test('a tombstone is removed once its delete horizon has passed, and no replica may need it', () => {
  type Row = [name: string, batch: Buffer, dueMs: number, removes: boolean, endOffset: number, retained: number]
  // biome-ignore format: a table
  const rows: Row[] = [
    ['an old timestamp is no horizon', tombstones(40, NOW_MS - 9000), NOW_MS, false, 0, 0],
    ['the horizon is ahead', withHorizon(tombstones(40, NOW_MS + 1)), NOW_MS, false, 0, 0],
    ['the horizon is now', withHorizon(tombstones(40, NOW_MS)), NOW_MS, true, 42, 0],
    ['the horizon is due for all replicas', withHorizon(tombstones(40, NOW_MS - 500)), NOW_MS - 500, true, 42, 0],
    ['a replica may need it', withHorizon(tombstones(40, NOW_MS - 499)), NOW_MS - 500, false, 0, 1],
    ['a replica is catching up', withHorizon(tombstones(40, 1)), -Infinity, false, 0, 1],
  ]
  for (const [name, batch, tombstonesDueMs, ...expected] of rows) {
    const stats = emptyStats()
    const removal = new TombstoneRemoval({ nowMs: NOW_MS, deleteRetentionMs: 1000, tombstonesDueMs }, stats)
    assert.deepEqual([removal.removes(batch), removal.endOffset, stats.tombstonesRetained], expected, name)
  }
})

test('the end offset of the removed tombstones never decreases', () => {
  const removal = new TombstoneRemoval(
    { nowMs: NOW_MS, deleteRetentionMs: 1000, tombstonesDueMs: NOW_MS },
    emptyStats(),
  )
  for (const baseOffset of [10, 40, 20]) removal.removes(withHorizon(tombstones(baseOffset, NOW_MS)))
  assert.equal(removal.endOffset, 42)
})

test('a tombstone is removed after its retention in witnessed time, and until then does not count as retained for a replica', () => {
  const witnessed = [
    { fromMs: 0, toMs: NOW_MS - 9000 },
    { fromMs: NOW_MS - 1500, toMs: NOW_MS },
  ]
  const outcomes = [NOW_MS, NOW_MS - 1].map((tombstonesDueMs) => {
    const stats = emptyStats()
    const input = { nowMs: NOW_MS, evidence: { witnessed }, deleteRetentionMs: 2000, tombstonesDueMs }
    const removal = new TombstoneRemoval(input, stats)
    const removed = [9499, 9500, 9501].map((agoMs) =>
      removal.removes(withHorizon(tombstones(40, NOW_MS - agoMs + 2000))),
    )
    return [...removed, stats.tombstonesRetained]
  })
  assert.deepEqual(outcomes, [
    [false, true, true, 0],
    [false, false, true, 1],
  ])
})
