import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BatchBuilder } from '@ottla/protocol/records'
import { BATCH_FAULTS, type BatchFault, faultyBatch } from '@ottla/protocol/testing/faulty-batches.ts'
import { TOPIC_ID } from '../../testing/fake-broker.ts'
import { acquiredOffsets } from './share-session.ts'

function jobAt(baseOffset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: null, value: 'job' })
  return Buffer.from(builder.build({ baseOffset }))
}

/** What becomes of the three offsets of each faulty batch. */
const OUTCOMES: Record<BatchFault, string> = {
  'bytes that cannot be decompressed': 'release release release',
  'bytes that are no records': 'release release release',
  'too few records': 'faulty release release',
  'too many records': 'faulty faulty faulty',
  'offsets beyond the batch': 'faulty faulty release',
  'descending offsets': 'gap gap faulty',
  'earlier timestamps': 'faulty faulty faulty',
  'later timestamps': 'faulty faulty faulty',
  'a decompression bomb': 'release release release',
}

test('a faulty batch affects none of the records that were acquired with it', () => {
  for (const fault of BATCH_FAULTS) {
    const records = Buffer.concat([jobAt(0), faultyBatch(fault, { timestampMs: 1, baseOffset: 1 }), jobAt(5)])
    const row = { records, acquiredRecords: [{ firstOffset: 0, lastOffset: 5, deliveryCount: 1 }] }
    const acquired = acquiredOffsets(
      { topic: 't', topicId: TOPIC_ID, partition: 0 },
      row as Parameters<typeof acquiredOffsets>[1],
    )
    const outcomes = Array.from(acquired, ({ record }) => (typeof record === 'string' ? record : `${record.value}`))
    assert.equal(outcomes.join(' '), `job ${OUTCOMES[fault]} gap job`, fault)
  }
})
