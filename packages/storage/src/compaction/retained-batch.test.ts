import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchBaseTimestamp,
  batchMaxTimestamp,
  checkCrc,
  emptiedBatch,
  hasDeleteHorizon,
  RecordCursor,
  RecordFormatError,
  readBatchHeader,
  readRecords,
} from '@ottla/protocol/records'
import { BATCH_FAULTS, faultyBatch, isReadable } from '@ottla/protocol/testing/faulty-batches.ts'
import { emptyStats, type KeyedBatch, keyedBatch, withHorizon } from '../testing/compaction-fixture.ts'
import { NOW_MS } from '../testing/log-fixture.ts'
import type { BatchDecision } from './batch-decision.ts'
import { OffsetMap } from './offset-map.ts'
import { TombstoneRemoval } from './removed-tombstones.ts'
import { BatchRetention } from './retained-batch.ts'

const WRITTEN_MS = NOW_MS - 60_000
const HORIZON_MS = NOW_MS + 1000
const PLAIN: BatchDecision = { discards: false, keepsEmpty: false, isSpentMarker: false }

/**
 * A batch from offset 40 on. `a=1` is a record, `a=` a tombstone, and `=1` has no key. The timestamps are 1 ms apart.
 */
function batchOf(text: string, { firstMs = WRITTEN_MS, ...fields }: KeyedBatch & { firstMs?: number } = {}): Buffer {
  const records = text.split(' ').map((record, at) => {
    const [key, value] = record.split('=')
    return { key: key || null, value: value || null, timestampMs: firstMs + at }
  })
  return keyedBatch(records, {
    baseOffset: 40,
    leaderEpoch: 3,
    producerId: 7,
    producerEpoch: 2,
    baseSequence: 5,
    ...fields,
  })
}

interface Situation extends Partial<BatchDecision> {
  /** The offset map. */
  readonly newest?: Record<string, number>
  readonly firstDirtyOffset?: number
  readonly mappedOffset?: number
  readonly deleteRetentionMs?: number
}

function compactionOf({ newest = {}, ...situation }: Situation) {
  const map = new OffsetMap({ bytesMax: 1024, loadFactor: 0.9, keysMax: 8 })
  for (const [key, offset] of Object.entries(newest)) map.put(Buffer.from(key), offset)
  const stats = emptyStats()
  const deletions = new TombstoneRemoval({ nowMs: NOW_MS, deleteRetentionMs: 1000, tombstonesDueMs: NOW_MS }, stats)
  const limits = { firstDirtyOffset: 10, mappedOffset: 99, deleteRetentionMs: 1000, decompressedBytesMax: 1 << 20 }
  const retention = new BatchRetention({ map, stats, deletions, nowMs: NOW_MS, ...limits, ...situation })
  return { stats, retained: (batch: Buffer) => retention.retained(batch, { ...PLAIN, ...situation }) }
}

const horizonOf = (batch: Buffer) => (hasDeleteHorizon(batchAttributes(batch, 0)) ? batchBaseTimestamp(batch, 0) : null)
const CLEAN = { firstDirtyOffset: 42 }
const EXPIRED = withHorizon(batchOf('a= b=1'))
const MARKER = batchOf('a=1', { control: true, transactional: true })
const EMPTY_VALUE = keyedBatch([{ key: 'a', value: '', timestampMs: WRITTEN_MS }], { baseOffset: 40 })

type Outcome = 'unchanged' | 'removed' | 'emptied' | { offsets: number[]; horizonMs: number | null }
const keeps = (offsets: number[], horizonMs: number | null = null) => ({ offsets, horizonMs })

// biome-ignore format: a table
const ROWS: [name: string, batch: Buffer, situation: Situation, expected: Outcome][] = [
  ['the newest record of each key is retained', batchOf('a=1 b=1'), { newest: { a: 40, b: 41 } }, 'unchanged'],
  ['a key that is not in the dirty section is retained', batchOf('a=1 b=1'), CLEAN, 'unchanged'],
  ['a superseded record is removed', batchOf('a=1 a=2'), { newest: { a: 41 } }, keeps([41])],
  ['the records around a removed one are retained', batchOf('a=1 b=1 c=1 d=1 e=1 c=2'), { newest: { c: 50 } }, keeps([40, 41, 43, 44])],
  ['a compressed batch is rebuilt', batchOf('a=1 b=1 c=1', { codec: 'gzip' }), { newest: { b: 50 } }, keeps([40, 42])],
  ['a batch keeps its append time', batchOf('a=1 b=1', { logAppendTimeMs: NOW_MS - 7 }), { newest: { b: 50 } }, keeps([40])],
  ['a record without a key is removed up to the mapped offset', batchOf('=1 =2 =3'), { mappedOffset: 41 }, keeps([42])],
  ['a batch without retained records is removed', batchOf('a=1'), { newest: { a: 50 } }, 'removed'],
  ['the last batch of a producer is emptied', batchOf('a=1'), { newest: { a: 50 }, keepsEmpty: true }, 'emptied'],
  ['an empty batch that is no longer needed is removed', emptiedBatch(batchOf('a=1')), {}, 'removed'],
  ['an aborted batch is removed', batchOf('a=1'), { discards: true }, 'removed'],
  ['a superseded tombstone is removed at once', batchOf('a= b=1'), { newest: { a: 50 } }, keeps([41])],
  ['a tombstone gets a horizon when its whole batch is mapped', batchOf('a= b=1'), { mappedOffset: 41 }, keeps([40, 41], HORIZON_MS)],
  ['a tombstone gets no horizon while a part of its batch is unmapped', batchOf('a= b=1'), { mappedOffset: 40 }, 'unchanged'],
  ['a clean tombstone without a horizon gets one', batchOf('a= b=1'), CLEAN, keeps([40, 41], HORIZON_MS)],
  ['a tombstone with an append time gets a horizon', batchOf('a= b=1', { logAppendTimeMs: NOW_MS - 7 }), {}, keeps([40, 41], HORIZON_MS)],
  ['a tombstone after a removed record gets a horizon', batchOf('a=1 b= c=1 d=1'), { newest: { a: 50, c: 51 } }, keeps([41, 43], HORIZON_MS)],
  ['a long record keeps its bytes beside a horizon', batchOf(`a= b=${'x'.repeat(57)} c=${'y'.repeat(200)}`), {}, keeps([40, 41, 42], HORIZON_MS)],
  ['a horizon is at most the largest safe integer', batchOf('a= b= c='), { deleteRetentionMs: 2 ** 63 }, keeps([40, 41, 42], Number.MAX_SAFE_INTEGER)],
  ['a clean tombstone is retained before its horizon', withHorizon(batchOf('a= b=1', { firstMs: NOW_MS + 1 })), CLEAN, 'unchanged'],
  ['a clean tombstone is removed after its horizon', EXPIRED, CLEAN, keeps([41], WRITTEN_MS)],
  ['the horizon of a dirty tombstone is replaced, even if it has passed', EXPIRED, { firstDirtyOffset: 41 }, keeps([40, 41], HORIZON_MS)],
  ['an empty value is no tombstone', EMPTY_VALUE, {}, 'unchanged'],
  ['an empty value outlives the horizon of its batch', withHorizon(EMPTY_VALUE), CLEAN, 'unchanged'],
  ['a marker is not compacted by its key', MARKER, { newest: { a: 50 } }, 'unchanged'],
  ['a marker without batches gets a horizon', MARKER, { isSpentMarker: true }, keeps([40], HORIZON_MS)],
  ['a marker keeps its horizon', withHorizon(MARKER), { isSpentMarker: true }, 'unchanged'],
]

for (const [name, batch, situation, expected] of ROWS) {
  test(name, () => {
    const result = compactionOf(situation).retained(batch)
    if (expected === 'unchanged') return assert.equal(result, batch)
    if (typeof expected === 'string')
      return assert.deepEqual(result, expected === 'removed' ? null : emptiedBatch(batch))
    assert.ok(result !== null && checkCrc(result, 0))
    const records = readRecords(batch).filter(({ offset }) => expected.offsets.includes(offset))
    assert.deepEqual([readRecords(result), horizonOf(result)], [records, expected.horizonMs])
    assert.equal(batchMaxTimestamp(result, 0), records.at(-1)!.timestamp)
    const [before, after] = [readBatchHeader(batch, 0), readBatchHeader(result, 0)]
    for (const field of [
      'baseOffset',
      'lastOffsetDelta',
      'leaderEpoch',
      'producerId',
      'producerEpoch',
      'baseSequence',
    ] as const)
      assert.equal(after[field], before[field], field)
  })
}

test('each batch is decided independently of the previous one, and its records are counted', () => {
  const { stats, retained } = compactionOf({ newest: { c: 50 } })
  const batches = [batchOf('a= b=1 =1', { firstMs: NOW_MS }), batchOf('c=1 d=1'), batchOf('e= c=1')]
  assert.deepEqual(
    batches.map((batch) => Buffer.from(retained(batch)!)),
    batches.map((batch) => compactionOf({ newest: { c: 50 } }).retained(batch)),
  )
  assert.deepEqual(stats, { ...emptyStats(), recordsRead: 7, recordsKept: 4, recordsWithoutKey: 1 })
})

test('a malformed batch fails the compaction instead of losing records', () => {
  const [CODEC_AT, COUNT_AT] = [22, 60]
  const changed = (at: number, byte: number) => () =>
    compactionOf({}).retained(batchOf('a=1 b=1').fill(byte, at, at + 1))
  assert.throws(changed(COUNT_AT, 3), /ends before the last record/)
  assert.throws(changed(COUNT_AT, 1), RecordFormatError.at(1, 'bytes-left'))
  assert.throws(changed(CODEC_AT, 7), /unknown codec/)
})

test('an unreadable compressed batch is retained whole unless it is aborted, and so are the tombstones after it', () => {
  for (const fault of BATCH_FAULTS.filter((each) => !isReadable(each))) {
    const batch = faultyBatch(fault, { timestampMs: WRITTEN_MS, baseOffset: 30 })
    const { stats, retained } = compactionOf({ ...CLEAN, newest: { k: 50 } })
    assert.equal(retained(batch), batch, fault)
    assert.deepEqual(stats, { ...emptyStats(), recordsRead: 3, recordsKept: 3, unreadableBatches: 1 })
    assert.equal(retained(EXPIRED), EXPIRED, fault)
    assert.equal(compactionOf({ discards: true }).retained(batch), null)
  }
})

test('a rebuilt compressed batch gets no later timestamp than its header had', () => {
  const batch = faultyBatch('later timestamps', { timestampMs: WRITTEN_MS, baseOffset: 40 })
  const rebuilt = compactionOf({ newest: { k: 42 } }).retained(batch)!
  assert.deepEqual([readRecords(rebuilt).length, batchMaxTimestamp(rebuilt, 0)], [1, WRITTEN_MS])
})

test('a record behind a horizon has no attributes, and its timestamp delta leads to the append time', () => {
  const batch = compactionOf({}).retained(batchOf('a=', { logAppendTimeMs: NOW_MS - 7 }))!
  const record = new RecordCursor(batch, BATCH_OVERHEAD, batch.length)
  assert.deepEqual(
    [record.next(), batch[BATCH_OVERHEAD + 1], HORIZON_MS + record.timestampDelta],
    [true, 0, NOW_MS - 7],
  )
})

test('an empty batch that still names a codec is not decompressed', () => {
  const CODEC_AT = 22
  for (const codec of [1, 2, 3, 4])
    assert.equal(compactionOf({}).retained(emptiedBatch(batchOf('a=1')).fill(codec, CODEC_AT, CODEC_AT + 1)), null)
})

test('a later record behind a horizon has no attributes either', () => {
  const batch = compactionOf({}).retained(batchOf('a= b=1', { firstMs: NOW_MS }))!
  const record = new RecordCursor(batch, BATCH_OVERHEAD, batch.length)
  assert.deepEqual([record.next(), batch[record.position + 1]], [true, 0])
})
