import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignOffset } from '@ottla/protocol/records'
import { Ledger, numberedBatch, sumOfAudits } from './ledger.ts'

/**
 * Audits a log whose batches have two records each, and begin with these sequence numbers. Six records were
 * acknowledged.
 */
function auditOf(sequences: readonly number[], committedOffset = 4) {
  const ledger = Object.assign(new Ledger(), { acknowledged: 6, committed: 4 })
  for (const [index, baseSequence] of sequences.entries()) {
    const batch = numberedBatch({ producerId: 1, producerEpoch: 0, baseSequence }, { count: 2, timestampMs: 0 })
    assignOffset(batch, 0, index * 2, 0)
    ledger.read(batch)
  }
  assert.equal(ledger.readOffset, sequences.length * 2)
  return ledger.audit(committedOffset)
}

const CLEAN = { acknowledged: 6, lost: 0, repeated: 0, lostCommits: 0 }

test('a complete log passes, also with records that were never acknowledged', () => {
  assert.deepEqual(auditOf([0, 2, 4]), CLEAN)
  assert.deepEqual(auditOf([0, 2, 4, 6], 5), CLEAN)
})

test('records that are missing at the start, in the middle or at the end are lost', () => {
  for (const sequences of [
    [2, 4],
    [0, 4],
    [0, 2],
    [0, 2, 6],
  ])
    assert.deepEqual(auditOf(sequences), { ...CLEAN, lost: 2 })
  assert.deepEqual(auditOf([]), { ...CLEAN, lost: 6 })
})

test('a duplicate is counted, and does not make up for a lost record', () => {
  assert.deepEqual(auditOf([0, 2, 2, 4]), { ...CLEAN, repeated: 2 })
  assert.deepEqual(auditOf([0, 2, 2]), { ...CLEAN, lost: 2, repeated: 2 })
})

test('a committed offset that went back or is missing is a lost commit', () => {
  const audits = [3, -1].map((offset) => auditOf([0, 2, 4], offset))
  assert.deepEqual(sumOfAudits(audits), { ...CLEAN, acknowledged: 12, lostCommits: 2 })
})
