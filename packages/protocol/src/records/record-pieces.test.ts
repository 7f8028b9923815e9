import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mutated, numbersFrom } from '../testing/mutate.ts'
import { BATCH_OVERHEAD, LOG_OVERHEAD } from './batch.ts'
import { BatchBuilder } from './batch-builder.ts'
import { compress, compressionNumber } from './compression.ts'
import { readRecords } from './record.ts'

/** The block size of an lz4 frame, whose records are decompressed in pieces of this size. */
const BLOCK_BYTES = 64 * 1024
const BATCH_LENGTH_AT = 8
const ATTRIBUTES_AT = 21

function batchOf(valueBytes: readonly number[]): Buffer {
  const builder = new BatchBuilder({ bytesMax: 10 * BLOCK_BYTES })
  for (const [index, bytes] of valueBytes.entries()) {
    const headers = index % 2 === 0 ? [] : [{ key: 'h', value: `header ${index}` }]
    builder.append({ timestampMs: 1000 + index, key: `key ${index}`, value: Buffer.alloc(bytes, `${index} `), headers })
  }
  return Buffer.from(builder.build())
}

/** Returns a copy of the batch with its records lz4-compressed. The records are not validated. */
function withLz4(batch: Buffer): Buffer {
  const packed = Buffer.concat([batch.subarray(0, BATCH_OVERHEAD), compress('lz4', batch.subarray(BATCH_OVERHEAD))])
  packed.writeInt32BE(packed.length - LOG_OVERHEAD, BATCH_LENGTH_AT)
  packed.writeInt16BE(compressionNumber('lz4'), ATTRIBUTES_AT)
  return packed
}

function outcomeOf(batch: Buffer): unknown {
  try {
    return readRecords(batch)
  } catch (error) {
    return String(error)
  }
}

test('decodes a record that spans two decompressed blocks at any split point, even within its length field', () => {
  for (let shift = 0; shift < 60; shift++) {
    // The second record begins up to 30 bytes before or after the end of the first piece.
    const batch = batchOf([BLOCK_BYTES - 50 + shift, 300, 10, 2 * BLOCK_BYTES, 3, 0])
    const records = readRecords(withLz4(batch))
    assert.equal(records.length, 6)
    assert.deepEqual(records, readRecords(batch), `${shift}`)
  }
})

test('decoding corrupt records yields the same result for multiple decompressed blocks as for a single buffer', () => {
  const random = numbersFrom(34)
  const batch = batchOf([BLOCK_BYTES - 100, 40, 30, 20, 10, 50, 60, BLOCK_BYTES, 5])
  const near = BATCH_OVERHEAD + BLOCK_BYTES - 100
  let errors = 0
  for (let round = 0; round < 500; round++) {
    const damaged = Buffer.from(batch)
    mutated(batch.subarray(near, near + 300), random).copy(damaged, near)
    const wanted = outcomeOf(damaged)
    if (typeof wanted === 'string') errors++
    assert.deepEqual(outcomeOf(withLz4(damaged)), wanted, `${round}`)
  }
  assert.ok(errors > 100)
})

test('trailing bytes after the last record are rejected, even if they are in a separate decompressed block', () => {
  const batch = batchOf([BLOCK_BYTES - 50])
  for (const more of [1, 100, BLOCK_BYTES]) {
    const longer = Buffer.concat([batch, Buffer.alloc(more)])
    longer.writeInt32BE(longer.length - LOG_OVERHEAD, BATCH_LENGTH_AT)
    assert.throws(() => readRecords(withLz4(longer)), /trailing bytes after the last record/)
  }
})
