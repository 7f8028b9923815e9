import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OffsetSet } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DueIndex } from './due-index.ts'
import { InFlightRecords } from './in-flight-records.ts'
import type { SharePartition } from './share-partition.ts'
import { SharePartitions, type SharePartitionsOptions } from './share-partitions.ts'

test('while a broker has too many runs of finished records, only the share partitions with many stop reading', () => {
  const finishedRuns = { isReached: true }
  const withRuns = (count: number) => {
    const finished = new OffsetSet()
    finished.add(Array.from({ length: count }, (_, run) => ({ first: 2 * run + 1, last: 2 * run + 1 })))
    const limits = { finishedRuns, delayedRanges: { isReached: false } }
    return new InFlightRecords({ startOffset: 0, batches: [], finished }, { limits })
  }
  const [few, many] = [withRuns(19_999), withRuns(20_000)]
  assert.deepEqual([few.isFull, many.isFull, many.usedOf('finishedRuns')], [false, true, 20_000])
  finishedRuns.isReached = false
  assert.equal(many.isFull, false)
})

test('while a broker has too many ranges of delayed records, an index merges its ranges, and forgets no record', () => {
  const allRanges = { isReached: false }
  const index = new DueIndex(allRanges)
  const found = Array.from({ length: 4000 }, (_, at) => ({ first: 100 * at, last: 100 * at, dueMs: 5000 + at }))
  index.replace({ first: 0, last: 400_000 }, { found, nowMs: 0 })
  assert.equal(index.ranges.length, 4000)
  allRanges.isReached = true
  index.remove(found.shift()!)
  assert.ok(index.ranges.length <= 1024)
  const isCovered = ({ first, dueMs }: (typeof found)[number]) =>
    index.ranges.some((range) => range.first <= first && first <= range.last && range.dueMs <= dueMs)
  assert.ok(found.every(isCovered))
})

test('a broker’s use of each limit is the sum over its share partitions', (t) => {
  const partitions = new SharePartitions({ clock: new FakeTime() } as unknown as SharePartitionsOptions)
  const using = (used: Record<string, number>) =>
    ({ usedOf: (limit: string) => used[limit] }) as unknown as SharePartition
  t.mock.method(partitions, 'all', () =>
    [using({ finishedRuns: 1, delayedRanges: 10 }), using({ finishedRuns: 2, delayedRanges: 20 })].values(),
  )
  assert.deepEqual(partitions.limits(), [
    { name: 'share_finished_runs', used: 3, max: 40_000_000 },
    { name: 'share_delayed_ranges', used: 30, max: 1_000_000 },
  ])
})
