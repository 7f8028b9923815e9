/**
 * Tests that end-of-mirroring markers are hidden from clients, and that only reads that may contain a marker are
 * scanned.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  batchesIn,
  batchRecordCount,
  buildEmptyBatch,
  buildEndTransactionBatch,
  buildMirrorEndBatch,
} from '@ottla/protocol/records'
import { forClients } from './read-lease.ts'
import { testBatch } from './testing/log-fixture.ts'

const LEADER_EPOCH_AT = 12
const END = buildMirrorEndBatch({ topicId: 'id', timestampMs: 1 })
const ABORT = buildEndTransactionBatch({
  commit: false,
  producerId: 1,
  producerEpoch: 0,
  coordinatorEpoch: 0,
  timestampMs: 1,
})

function inEpoch(epoch: number, ...batches: Buffer[]): Buffer {
  const copies = batches.map((batch) => Buffer.from(batch))
  for (const copy of copies) copy.writeInt32BE(epoch, LEADER_EPOCH_AT)
  return Buffer.concat(copies)
}

function recordCounts(...parts: Buffer[]): number[] {
  const bytes = Buffer.concat(parts).length
  const lease = forClients({ kind: 'records', parts, bytes, isCounted: true, epochMax: 7, release: () => {} })
  return Array.from(batchesIn(Buffer.concat(lease.parts)), (batch) => batchRecordCount(batch, 0))
}

test('a client read replaces the end-of-mirroring marker with an empty batch', () => {
  assert.deepEqual(recordCounts(inEpoch(0, testBatch()), inEpoch(7, ABORT, END, testBatch())), [1, 1, 0, 1])
  assert.deepEqual(recordCounts(inEpoch(7, ABORT), inEpoch(7, ABORT, END)), [1, 1, 0])
  assert.deepEqual(recordCounts(inEpoch(7, END, testBatch())), [0, 1])
})

test('a read is marked as the end of mirroring if all its batches are empty', () => {
  const isMirrorEnd = (...parts: Buffer[]) => {
    const bytes = Buffer.concat(parts).length
    return forClients({ kind: 'records', parts, bytes, isCounted: true, epochMax: 7, release: () => {} }).isMirrorEnd
  }
  assert.equal(isMirrorEnd(inEpoch(7, END)), true)
  assert.equal(isMirrorEnd(inEpoch(6, END), inEpoch(7, END)), true)
  // A mirror of a promoted topic has the source's marker as an empty batch.
  assert.equal(isMirrorEnd(buildEmptyBatch({ offset: 0, leaderEpoch: 1 }), inEpoch(7, END)), true)
  assert.equal(isMirrorEnd(inEpoch(7, END, testBatch())), false)
})

test('the scan for end-of-mirroring markers stops at the first data batch of the last leader epoch', () => {
  // A real log never has its batches in this order. The test uses it to reveal which batches are scanned.
  assert.deepEqual(recordCounts(inEpoch(7, ABORT, testBatch(), END)), [1, 1, 1])
})
