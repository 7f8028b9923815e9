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
  const fixture = new Ledger(() => clock.nowMs)
  for (const offset of [0, 1]) fixture.stored({ partition: 0, offset }, `k:${offset}`)
  return { fixture, clock }
}

test('reports no violation when each stored record is handled once, in order', () => {
  const { fixture } = ledger()
  for (const offset of [0, 1]) fixture.handled('a', record(offset, `k:${offset}`))
  fixture.inLog([record(0, 'k:0'), record(1, 'k:1')])
  fixture.close()
  assert.deepEqual(fixture.faults, [])
})

test('reports a record that is lost, duplicated, reordered or unexpectedly redelivered', () => {
  const { fixture, clock } = ledger()
  fixture.handled('a', record(1, 'k:1'))
  fixture.handled('a', record(0, 'k:0'))
  clock.nowMs = 5
  fixture.handled('b', record(0, 'k:0'))
  fixture.stored({ partition: 0, offset: 2 }, 'k:2')
  fixture.inLog([record(0, 'k:0'), record(1, 'k:0')])
  fixture.close()
  assert.deepEqual(fixture.faults, [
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
  const { fixture, clock } = ledger()
  for (const offset of [0, 1]) fixture.handled('a', record(offset, `k:${offset}`))
  clock.nowMs = 5
  fixture.handled('b', record(1, 'k:1'))
  fixture.excuse('a')
  fixture.close()
  assert.deepEqual(fixture.faults, [])
  assert.equal(fixture.redeliveredCount, 1)
})

test('detects a stalled partition while others make progress', () => {
  const { fixture, clock } = ledger()
  fixture.stored({ partition: 1, offset: 0 }, 'l:0')
  clock.nowMs = 50
  fixture.handled('a', record(0, 'l:0', 1))
  fixture.checkStalls()
  assert.equal(fixture.longestStallMs, 50)
})
