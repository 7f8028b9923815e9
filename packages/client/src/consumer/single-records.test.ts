import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { assignOffset, BATCH_OVERHEAD, BatchBuilder, RecordFormatError } from '@ottla/protocol/records'
import { type ConsumerRecord, FetchedBatch } from './fetched-batch.ts'

/** The size of the shared pool from which Node allocates small Buffers, plus a few bytes of overhead. */
const RETAINED_BYTES_MAX = 64 * 1024 + 64

/** Builds a batch that is a view into a larger response buffer. */
function batchOf(valueBytes: readonly number[], codec: 'none' | 'lz4', offset = 0): FetchedBatch {
  const builder = new BatchBuilder({ codec, bytesMax: 1_000_000 })
  for (const [index, bytes] of valueBytes.entries()) {
    const headers = index % 3 === 0 ? [{ key: 'h', value: `header ${index}` }] : []
    builder.append({ timestampMs: 1000 + index, key: `key ${index}`, value: Buffer.alloc(bytes, `${index} `), headers })
  }
  const response = Buffer.concat([Buffer.alloc(100), builder.build(), Buffer.alloc(2_000_000)])
  const bytes = response.subarray(100)
  assignOffset(bytes, 0, offset, 0)
  const range = { topic: 't', topicId: ZERO_UUID, partition: 0, highWatermark: 9 }
  return new FetchedBatch({ ...range, bytes, fromOffset: offset + 1, untilOffset: offset + valueBytes.length - 1 })
}

function singly(batch: FetchedBatch): ConsumerRecord[] {
  const records = batch.singly()
  return [
    ...(function* () {
      for (let record = records.next(); record !== null; record = records.next()) yield record
    })(),
  ]
}

const SIZES = [10, 100, 70_000, 0, 30_000, 40_000, 5, 65_530, 200_000, 1, 2, 3]

for (const codec of ['none', 'lz4'] as const) {
  test(`individually decoded records equal those of the batch, and retain little memory (${codec})`, () => {
    const batch = FetchedBatch.joined([batchOf(SIZES, codec), batchOf(SIZES.toReversed(), codec, SIZES.length)])
    const records = singly(batch)
    assert.deepEqual(records, batch.records())
    assert.equal(records[0]!.offset, 1)
    for (const { key, value, headers } of records) {
      const ownBytes = key!.length + value!.length + 100
      for (const part of [key, value, ...headers.map((header) => header.value)])
        assert.ok(part!.buffer.byteLength <= Math.max(RETAINED_BYTES_MAX, ownBytes))
    }
  })
}

test('the records that precede a malformed record are delivered', () => {
  const batch = batchOf([10, 10, 10, 10], 'none')
  // Locate the length field of the third record.
  const third = batch.bytes.indexOf('key 2') - 5
  assert.ok(third > BATCH_OVERHEAD)
  batch.bytes[third] = 1
  const records = batch.singly()
  assert.equal(records.next()!.offset, 1)
  assert.throws(() => records.next(), RecordFormatError)
})
