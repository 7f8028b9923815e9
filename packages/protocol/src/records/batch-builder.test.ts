import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import {
  GOLDEN_TIME_MS,
  goldenAbort,
  goldenCommit,
  goldenCompressed,
  goldenPlain,
  goldenRecords,
  goldenTransactional,
} from '../testing/golden-batches.ts'
import { BATCH_OVERHEAD, checkCrc, readBatchHeader } from './batch.ts'
import { BatchBuilder, buildEndTransactionBatch, type NewRecord } from './batch-builder.ts'
import type { Codec } from './compression.ts'
import { readRecords, scanRecords } from './record.ts'

const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']

function builderOf(records: readonly NewRecord[], codec: Codec = 'none'): BatchBuilder {
  const builder = new BatchBuilder({ codec })
  for (const record of records) assert.equal(builder.append(record), true)
  return builder
}

test('builds a batch with the same bytes as Kafka', () => {
  assert.deepEqual(builderOf(goldenRecords).build(), goldenPlain)
  const fields = { leaderEpoch: 7, producerId: 4321, producerEpoch: 3, baseSequence: 10, transactional: true }
  assert.deepEqual(builderOf(goldenRecords).build(fields), goldenTransactional)
})

test('builds a transaction end marker with the same bytes as Kafka', () => {
  const marker = { producerId: 4321, producerEpoch: 3, coordinatorEpoch: 2, timestampMs: GOLDEN_TIME_MS }
  const place = { baseOffset: 100, leaderEpoch: 5 }
  assert.deepEqual(buildEndTransactionBatch({ commit: true, ...marker, ...place }), goldenCommit)
  assert.deepEqual(buildEndTransactionBatch({ commit: false, ...marker, ...place }), goldenAbort)
})

test('compressed batches contain the same records as those built by Kafka', () => {
  for (const codec of ['gzip', 'snappy', 'lz4'] as const) {
    const batch = builderOf(goldenRecords, codec).build()
    assert.equal(checkCrc(batch, 0), true)
    assert.deepEqual(readRecords(batch), readRecords(goldenCompressed[codec]))
  }
})

const bytes = fc.uint8Array({ maxLength: 200 }).map((array) => Buffer.from(array))
/** Converts to objects with the ordinary prototype, because deepEqual also compares prototypes. */
const plain = { noNullPrototype: true }
const record = fc.record(
  {
    timestampMs: fc.oneof(fc.integer({ min: -1, max: 2 ** 31 }), fc.integer({ min: -1, max: 4e12 })),
    key: fc.option(bytes),
    value: fc.option(bytes),
    headers: fc.array(fc.record({ key: fc.string(), value: fc.option(bytes) }, plain), { maxLength: 3 }),
  },
  plain,
)

test('built batches round-trip with every compression codec', async () => {
  const records = fc.array(record, { minLength: 1, maxLength: 30 })
  const property = fc.property(records, fc.constantFrom(...CODECS), (list, codec) => {
    const batch = builderOf(list, codec).build({ baseOffset: 1000 })
    const expected = list.map(({ timestampMs, ...rest }, i) => ({ offset: 1000 + i, timestamp: timestampMs, ...rest }))
    assert.deepEqual(readRecords(batch), expected)
    assert.equal(readBatchHeader(batch, 0).maxTimestampMs, Math.max(...list.map((one) => one.timestampMs)))
    if (codec === 'none') assert.equal(scanRecords(batch, BATCH_OVERHEAD, batch.length, list.length).ok, true)
  })
  await fc.assert(property, { numRuns: 200 })
})

test('strings are written as UTF-8', () => {
  const text = { timestampMs: 1, key: 'schlüssel', value: '✓'.repeat(100) }
  const raw = { timestampMs: 1, key: Buffer.from(text.key), value: Buffer.from(text.value) }
  assert.deepEqual(builderOf([text]).build(), builderOf([raw]).build())
})

test('a builder accepts records until bytesMax is reached, and reports the exact batch size', () => {
  const one = { timestampMs: 1, key: null, value: 'v'.repeat(50) }
  const two = builderOf([one, one]).sizeBytes
  const builder = new BatchBuilder({ bytesMax: two })
  assert.equal(builder.append(one) && builder.append(one), true)
  const full = Buffer.from(builder.build())
  assert.equal(full.length, two)
  assert.equal(builder.append({ timestampMs: 1, key: null, value: null }), false)
  assert.deepEqual(builder.build(), full)
})

test('the first record may exceed bytesMax, and reset releases the enlarged buffer', () => {
  const builder = new BatchBuilder({ bytesMax: 100 })
  assert.equal(builder.append({ timestampMs: 1, key: null, value: Buffer.alloc(100_000) }), true)
  assert.equal(builder.build().buffer.byteLength >= 100_000, true)
  builder.reset()
  assert.equal(builder.append({ timestampMs: 1, key: null, value: 'v' }), true)
  assert.equal(builder.build().buffer.byteLength <= 1024, true)
})

test('reset clears all state from the previous batch', () => {
  const builder = builderOf([{ timestampMs: 99, key: 'old', value: 'old' }])
  builder.build({ producerId: 5 })
  builder.reset()
  assert.equal(builder.recordCount, 0)
  assert.equal(builder.sizeBytes, BATCH_OVERHEAD)
  for (const one of goldenRecords) builder.append(one)
  assert.deepEqual(builder.build(), goldenPlain)
  assert.throws(() => new BatchBuilder().build(), /at least one record/)
})

test('logAppendTimeMs overrides the timestamps of all records', () => {
  const batch = builderOf(goldenRecords).build({ logAppendTimeMs: 55 })
  assert.deepEqual([...new Set(readRecords(batch).map((one) => one.timestamp))], [55])
})
