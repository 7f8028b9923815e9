import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import type { ReadRequest } from '@ottla/storage'
import { CACHED_MS_MAX } from '@ottla/storage/remote'
import { batchOf } from '../../testing/broker-fixture.ts'
import { leaseOf, SlowReads } from './slow-reads.ts'

const ALL = { offset: 0, maxOffset: Infinity, maxBytes: Infinity, minOneBatch: false }

/** A cache with space for one result, which holds offsets 0 to 2 of object `a`. */
function open() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs, wallMs: () => clock.nowMs }
  const batches = [0, 1, 2].map((offset) => batchOf({ records: [{ value: 'v' }] }).fill(offset, 7, 8))
  const reads = new SlowReads(clock, 1)
  const add = (key: string) => reads.add(key, { from: 0, lease: leaseOf(Buffer.concat(batches), ALL) })
  return { clock, reads, add, result: add('a')! }
}

test('a result is evicted only after it has been served or has expired', () => {
  const { clock, reads, add } = open()
  reads.read('a', { ...ALL, maxBytes: 1 })
  assert.equal(add('b'), null)
  reads.read('a', ALL)
  assert.ok(add('b'))
  assert.equal(reads.read('a', ALL), null)
  clock.nowMs += CACHED_MS_MAX
  assert.ok(add('c'))
})

test('each reader gets the batches within its own limits', () => {
  const { reads } = open()
  const offsets = (limits: Partial<ReadRequest>) =>
    reads
      .read('a', { ...ALL, ...limits })
      ?.parts.flatMap((part) => [...batchesIn(part)].map((one) => batchBaseOffset(one, 0)))
  assert.deepEqual(offsets({ offset: 1 }), [1, 2])
  assert.deepEqual(offsets({ maxOffset: 2 }), [0, 1])
  assert.deepEqual(offsets({ maxBytes: 1 }), [])
  assert.deepEqual(offsets({ maxBytes: 1, minOneBatch: true }), [0])
  assert.equal(offsets({ offset: 3 }), undefined)
})

test('aborted transactions are known only within the cached range, and only after they have been read', () => {
  const { reads, result } = open()
  const count = (from: number, to: number) => reads.abortedTransactions('a', { from, to })?.length
  assert.equal(count(0, 3), undefined)
  result.aborted = [{ producerId: 7, firstOffset: 0, lastOffset: 1, lastStableOffset: 2 }]
  assert.deepEqual([count(0, 1), count(1, 3), count(2, 3), count(0, 4)], [1, 1, 0, undefined])
})
