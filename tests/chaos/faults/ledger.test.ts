import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { Ledger } from './ledger.ts'

const record = (offset: number, value: string, partition = 0): ConsumerRecord => {
  return { topic: 't', partition, offset, timestampMs: 1, key: null, value: Buffer.from(value), headers: [] }
}

/** A ledger with two stored records, whose clock reads `it.nowMs`. */
function ledger() {
  const clock = { nowMs: 0 }
  const it = new Ledger(() => clock.nowMs)
  for (const offset of [0, 1]) it.stored({ partition: 0, offset }, `k:${offset}`)
  return { it, clock }
}

test('reports no violation when each stored record is handled once, in order', () => {
  const { it } = ledger()
  for (const offset of [0, 1]) it.handled('a', record(offset, `k:${offset}`))
  it.inLog([record(0, 'k:0'), record(1, 'k:1')])
  it.close()
  assert.deepEqual(it.faults, [])
})

test('reports a record that is lost, duplicated, reordered or unexpectedly redelivered', () => {
  const { it, clock } = ledger()
  it.handled('a', record(1, 'k:1'))
  it.handled('a', record(0, 'k:0'))
  clock.nowMs = 5
  it.handled('b', record(0, 'k:0'))
  it.stored({ partition: 0, offset: 2 }, 'k:2')
  it.inLog([record(0, 'k:0'), record(1, 'k:0')])
  it.close()
  assert.deepEqual(it.faults, [
    'k:0 came after k:1',
    'k:0 is stored twice, at 0@0 and 0@1',
    'k:0 was acknowledged at 0@0, and is at 0@1',
    'k:1 was acknowledged at 0@1, and is at undefined',
    'k:2 was acknowledged at 0@2, and is at undefined',
    'k:2 is stored at 0@2, and was never handled',
    'k:0 was redelivered without a reason after a received it',
  ])
})

test('allows redelivery of the records of a member that lost its partitions', () => {
  const { it, clock } = ledger()
  for (const offset of [0, 1]) it.handled('a', record(offset, `k:${offset}`))
  clock.nowMs = 5
  it.handled('b', record(1, 'k:1'))
  it.excuse('a')
  it.close()
  assert.deepEqual(it.faults, [])
  assert.equal(it.redeliveredCount, 1)
})

test('detects a stalled partition while others make progress', () => {
  const { it, clock } = ledger()
  it.stored({ partition: 1, offset: 0 }, 'l:0')
  clock.nowMs = 50
  it.handled('a', record(0, 'l:0', 1))
  it.checkStalls()
  assert.equal(it.longestStallMs, 50)
})
