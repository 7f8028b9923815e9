import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchOf } from '../../testing/broker-fixture.ts'
import { RejectedBatches, sequenceOf } from './rejected-batches.ts'

const CLOCK = { monotonicMs: () => 0 }
const UNKNOWN = { remembersBatchesOf: () => false }
const KNOWN = { remembersBatchesOf: () => true }

function batch(baseSequence: number, { producerId = 5, producerEpoch = 0 } = {}): Buffer {
  return batchOf({ producerId, producerEpoch, baseSequence })
}

test('blocks a producer’s later batches only until its earliest rejected batch is retried', () => {
  const rejected = new RejectedBatches(CLOCK)
  for (const sequence of [1, 0, 2]) rejected.add(sequenceOf(batch(sequence), 0), 'KAFKA_STORAGE_ERROR')
  assert.equal(rejected.isOvertakenBy(batch(1), 0, UNKNOWN), true)
  assert.equal(rejected.isOvertakenBy(batch(3, { producerId: 6 }), 0, UNKNOWN), false)
  assert.equal(rejected.isOvertakenBy(batch(0), 0, UNKNOWN), false)
  assert.equal(rejected.isOvertakenBy(batch(1), 0, UNKNOWN), false)
})

test('accepts batches with a newer epoch from a producer that has abandoned its rejected batch', () => {
  const rejected = new RejectedBatches(CLOCK)
  rejected.add(sequenceOf(batch(0), 0), 'KAFKA_STORAGE_ERROR')
  assert.equal(rejected.isOvertakenBy(batch(4, { producerEpoch: 1 }), 0, UNKNOWN), false)
})

test('does not block a producer that has state in the log, because sequence validation already prevents reordering', () => {
  const rejected = new RejectedBatches(CLOCK)
  rejected.add(sequenceOf(batch(7), 0), 'KAFKA_STORAGE_ERROR')
  assert.equal(rejected.isOvertakenBy(batch(8), 0, KNOWN), false)
})

test('batches without a producer id are never blocked', () => {
  const rejected = new RejectedBatches(CLOCK)
  rejected.add(sequenceOf(batchOf(), 0), 'KAFKA_STORAGE_ERROR')
  assert.equal(rejected.isOvertakenBy(batchOf(), 0, UNKNOWN), false)
})

test('a batch that is rejected for invalid content does not block later batches', () => {
  const rejected = new RejectedBatches(CLOCK)
  rejected.add(sequenceOf(batch(0), 0), 'INVALID_RECORD')
  assert.equal(rejected.isOvertakenBy(batch(1), 0, UNKNOWN), false)
})
