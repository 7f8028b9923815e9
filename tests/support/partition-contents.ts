/**
 * Reads a whole partition and checks the log invariants: the checksums are valid, and there is no gap between
 * the offsets, from the first offset that is read to the high watermark.
 */
import assert from 'node:assert/strict'
import type { BrokerConnection } from '@ottla/client/connection'
import { batchBaseOffset, batchLastOffset, checkCrc, readRecords } from '@ottla/protocol/records'
import { fetchOnce } from './requests.ts'

export interface StoredRecord {
  readonly offset: number
  readonly value: string
}

/** All records from an offset to the high watermark. */
export async function recordsOf(
  connection: BrokerConnection,
  from: { readonly topic: string; readonly partition?: number; readonly offset?: number },
): Promise<StoredRecord[]> {
  const { topic, partition = 0, offset: start = 0 } = from
  const records: StoredRecord[] = []
  for (let offset = start; ;) {
    const part = await fetchOnce(connection, { topic, partition, offset })
    assert.equal(part.error, 'NONE', `"${topic}-${partition}" can be read at offset ${offset}`)
    if (part.batches.length === 0) {
      assert.equal(offset, part.highWatermark, `"${topic}-${partition}" can be read up to its high watermark`)
      return records
    }
    for (const batch of part.batches) offset = take(batch, offset, records)
  }
}

/** Adds the records of a batch from `offset` on. Returns the offset after them. */
function take(batch: Buffer, offset: number, records: StoredRecord[]): number {
  const next = batchLastOffset(batch, 0) + 1
  assert(checkCrc(batch, 0), `The batch at offset ${offset} has a valid checksum`)
  assert(batchBaseOffset(batch, 0) <= offset && next > offset, `No offset is missing at ${offset}`)
  let expected = batchBaseOffset(batch, 0)
  for (const record of readRecords(batch)) {
    assert.equal(record.offset, expected++, 'Offsets are consecutive within a batch')
    if (record.offset >= offset) records.push({ offset: record.offset, value: String(record.value) })
  }
  assert.equal(expected, next, 'A batch has a record for each of its offsets')
  return next
}
