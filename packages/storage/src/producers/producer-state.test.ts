import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { NOW_MS, type TestBatch, testBatch } from '../testing/log-fixture.ts'
import { ProducerStates } from './producer-state.ts'

const DAY_MS = 86_400_000
/** The position of the producer id in a batch header. */
const PRODUCER_ID_AT = 43

function batch(baseSequence: number, fields: TestBatch = {}): Buffer {
  return testBatch({ producerId: 7, producerEpoch: 2, baseSequence, ...fields })
}

function statesAfter(...batches: Buffer[]): ProducerStates {
  const states = new ProducerStates(DAY_MS)
  for (const each of batches) states.applied(each, 0, NOW_MS)
  return states
}

const check = (states: ProducerStates, each: Buffer, nowMs = NOW_MS) => states.check(each, 0, nowMs)
const OUT_OF_ORDER = { kind: 'error', error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }

test('an unknown producer may start with any sequence number, and a batch without a producer id is always accepted', () => {
  assert.equal(check(statesAfter(), batch(41)).kind, 'append')
  assert.equal(check(statesAfter(testBatch()), testBatch()).kind, 'append')
})

test('accepts only the next expected sequence number of a known producer', () => {
  const states = statesAfter(batch(0, { count: 3 }))
  assert.equal(check(states, batch(3)).kind, 'append')
  assert.deepEqual(check(states, batch(4)), OUT_OF_ORDER)
  assert.deepEqual(check(states, batch(0, { count: 2 })), OUT_OF_ORDER, 'part of a batch is not a duplicate')
})

test('a retry of any of the last five batches is detected as a duplicate, and a retry of an older batch is out of order', () => {
  const states = statesAfter(...[0, 1, 2, 3, 4, 5].map((n) => batch(n, { baseOffset: n + 10 })))
  for (const n of [1, 2, 3, 4, 5]) {
    const result = { kind: 'duplicate', baseOffset: n + 10, lastOffset: n + 10, appendTimeMs: NOW_MS }
    assert.deepEqual(check(states, batch(n)), result)
  }
  assert.deepEqual(check(states, batch(0)), OUT_OF_ORDER)
})

test('sequence numbers wrap from 2147483647 to 0, both within a batch and between batches', () => {
  const across = batch(2147483646, { count: 4, baseOffset: 5 })
  const states = statesAfter(across)
  assert.equal(check(states, across).kind, 'duplicate')
  assert.equal(check(states, batch(2)).kind, 'append')
  assert.equal(check(statesAfter(batch(2147483647)), batch(0)).kind, 'append')
})

test('an older producer epoch is fenced, and a newer epoch must start at sequence 0', () => {
  const states = statesAfter(batch(0))
  assert.deepEqual(check(states, batch(1, { producerEpoch: 1 })), { kind: 'error', error: 'INVALID_PRODUCER_EPOCH' })
  assert.deepEqual(check(states, batch(1, { producerEpoch: 3 })), OUT_OF_ORDER)
  assert.equal(check(states, batch(0, { producerEpoch: 3 })).kind, 'append')
})

test('a producer expires after producer.id.expiration.ms, unless it has an open transaction', () => {
  const states = statesAfter(batch(0))
  assert.deepEqual(check(states, batch(9), NOW_MS + DAY_MS - 1), OUT_OF_ORDER)
  assert.equal(check(states, batch(9), NOW_MS + DAY_MS).kind, 'append')
  states.removeExpired(NOW_MS + DAY_MS)
  assert.equal(states.count, 0)
  const open = statesAfter(batch(0, { transactional: true }))
  open.removeExpired(NOW_MS + 2 * DAY_MS)
  assert.equal(open.count, 1)
})

test('a producer that sends old timestamps expires based on the time of its last append', () => {
  const yearsAgo = { timestampsMs: [NOW_MS - 1000 * DAY_MS] }
  const states = statesAfter(batch(0, yearsAgo))
  assert.equal(check(states, batch(0, yearsAgo), NOW_MS + DAY_MS - 1).kind, 'duplicate')
  assert.deepEqual(check(states, batch(9, yearsAgo)), OUT_OF_ORDER)
  assert.equal(check(states, batch(9, yearsAgo), NOW_MS + DAY_MS).kind, 'append')
})

test('a producer with future timestamps also expires, even after a restart', () => {
  const states = statesAfter(batch(0, { timestampsMs: [NOW_MS + 1000 * DAY_MS] }))
  const restored = new ProducerStates(DAY_MS)
  restored.loadSnapshot(states.toSnapshot())
  restored.removeExpired(NOW_MS)
  for (const each of [states, restored]) {
    each.removeExpired(NOW_MS + DAY_MS - 1)
    assert.equal(each.count, 1)
    each.removeExpired(NOW_MS + DAY_MS)
    assert.equal(each.count, 0)
  }
})

test('idle producers expire after only ten minutes if a partition has too many producers', () => {
  const states = statesAfter(batch(0, { producerId: 0, transactional: true }))
  const [first, minuteMs] = [batch(0), 60_000]
  const append = (producerId: number, nowMs: number) => {
    first.writeBigInt64BE(BigInt(producerId), PRODUCER_ID_AT)
    states.applied(first, 0, nowMs)
  }
  for (let producerId = 1; producerId <= 30_000; producerId++)
    append(producerId, NOW_MS + Math.floor(producerId / 1000) * minuteMs)
  // The 20,001st producer appended its batch after 20 minutes.
  assert.equal(states.count, 1 + 30_000 - 10_999)
  assert.equal(states.isInTransaction(0), true)
  assert.deepEqual(
    [10_999, 11_000].map((id) => states.remembersBatchesOf(id)),
    [false, true],
  )
})

test('a snapshot matches Kafka’s layout byte for byte', () => {
  const states = statesAfter(batch(1, { count: 3, baseOffset: 5, transactional: true }))
  const bytes = states.toSnapshot()
  assert.equal(bytes.subarray(0, 2).toString('hex'), '0001')
  assert.equal(
    bytes.subarray(6).toString('hex'),
    '00000001' +
      '0000000000000007' +
      '0002' +
      '00000003' +
      '0000000000000007' +
      '00000002' +
      '0000018bcfe56800' +
      'ffffffff' +
      '0000000000000005',
  )
  const restored = new ProducerStates(DAY_MS)
  assert.equal(restored.loadSnapshot(bytes), true)
  assert.equal(check(restored, batch(1, { count: 3 })).kind, 'duplicate')
  assert.deepEqual(restored.toSnapshot(), bytes)
})

test('a producer snapshot includes the metadata of every batch that may still be retried, oldest first', () => {
  const seven = Array.from({ length: 7 }, (_, i) => batch(i, { baseOffset: 4 + i }))
  const bytes = statesAfter(...seven).toSnapshot()
  assert.equal(bytes.readInt32BE(6), 5, 'the snapshot has as many batches as a client may have in flight')
  assert.equal(bytes.readInt32BE(bytes.length - 46 + 10), 6, 'Kafka uses the last entry of a producer')
  const restored = new ProducerStates(DAY_MS)
  assert.equal(restored.loadSnapshot(bytes), true)
  for (let i = 2; i < 7; i++) {
    const result = check(restored, batch(i))
    assert.equal(result.kind === 'duplicate' && result.baseOffset, 4 + i)
  }
  assert.deepEqual(check(restored, batch(1)), OUT_OF_ORDER)
  assert.equal(check(restored, batch(7)).kind, 'append')
  assert.deepEqual(restored.toSnapshot(), bytes)
  restored.verify(11)
})

test('a snapshot that is too short, too long or corrupt in any byte is rejected, and the producer state stays unchanged', () => {
  const bytes = statesAfter(batch(0)).toSnapshot()
  const states = statesAfter(batch(5))
  const damaged = [bytes.subarray(0, 9), bytes.subarray(0, -1), Buffer.concat([bytes, Buffer.alloc(46)])]
  for (let at = 0; at < bytes.length; at++) {
    const copy = Buffer.from(bytes)
    copy[at]! ^= 0x40
    damaged.push(copy)
  }
  for (const each of damaged) assert.equal(states.loadSnapshot(each), false)
  assert.equal(check(states, batch(6)).kind, 'append')
})

test('a transaction marker ends the transaction and leaves the sequence numbers unchanged', () => {
  const states = statesAfter(batch(0, { transactional: true }))
  const marker = {
    producerId: 7,
    producerEpoch: 2,
    commit: true,
    coordinatorEpoch: 1,
    timestampMs: NOW_MS,
    baseOffset: 1,
  }
  states.applied(buildEndTransactionBatch(marker), 0, NOW_MS)
  assert.equal(check(states, batch(1)).kind, 'append')
  states.removeExpired(NOW_MS + DAY_MS)
  assert.equal(states.count, 0)
})
