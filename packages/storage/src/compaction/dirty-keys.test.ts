import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch, RecordFormatError } from '@ottla/protocol/records'
import { BATCH_FAULTS, faultyBatch, isReadable } from '@ottla/protocol/testing/faulty-batches.ts'
import { type KeyedBatch, keyedBatch } from '../testing/compaction-fixture.ts'
import { NOW_MS } from '../testing/log-fixture.ts'
import { CleanedTransactions } from './cleaned-transactions.ts'
import { belongsInOffsetMap, DirtyKeys } from './dirty-keys.ts'
import { OffsetMap } from './offset-map.ts'

/** One record for each character, which is its key. `-` has no key. */
function batchOf(baseOffset: number, keys: string, fields: KeyedBatch = {}): Buffer {
  return keyedBatch(
    [...keys].map((key) => ({ key: key === '-' ? null : key, value: 'v' })),
    { baseOffset, ...fields },
  )
}

/** The dirty section begins at offset 40, and the map holds two keys. */
function setUp() {
  const map = new OffsetMap({ bytesMax: 1000, loadFactor: 1, keysMax: 2 })
  return { map, keys: new DirtyKeys(map, { firstOffset: 40, decompressedBytesMax: 1000 }) }
}

test('the latest offset of each dirty key is mapped, until the map is full', () => {
  // `offsets` has those of the keys a, b and c.
  // biome-ignore format: a table
  const rows: [name: string, batches: Buffer[], isWhole: boolean, lastMappedOffset: number, offsets: number[]][] = [
    ['no batch', [], true, 39, [-1, -1, -1]],
    ['a repeated key', [batchOf(40, 'aba')], true, 42, [42, 41, -1]],
    ['a compressed batch', [batchOf(40, 'aba', { codec: 'gzip' })], true, 42, [42, 41, -1]],
    ['records without a key', [batchOf(40, '-a-')], true, 42, [41, -1, -1]],
    ['a batch that begins in the clean section', [batchOf(38, 'bca')], true, 40, [40, -1, -1]],
    ['a clean batch', [batchOf(30, 'ab')], true, 39, [-1, -1, -1]],
    ['a full map takes its own keys', [batchOf(40, 'ab'), batchOf(50, 'ba')], true, 51, [51, 50, -1]],
    ['the map fills within a batch', [batchOf(40, 'abca')], false, 41, [40, 41, -1]],
    ['the map fills after a gap', [batchOf(40, 'ab'), batchOf(50, 'ca')], false, 49, [40, 41, -1]],
  ]
  for (const [name, batches, ...expected] of rows) {
    const { map, keys } = setUp()
    const isWhole = batches.every((batch) => keys.add(batch))
    assert.deepEqual(
      [isWhole, keys.lastMappedOffset, [...'abc'].map((key) => map.get(Buffer.from(key)))],
      expected,
      name,
    )
  }
})

test('a batch with fewer records than its count fails the compaction', () => {
  const COUNT_AT = 57
  const batch = batchOf(40, 'a')
  batch.writeInt32BE(2, COUNT_AT)
  assert.throws(() => setUp().keys.add(batch), RecordFormatError.at(1, 'records-missing'))
})

test('an unreadable compressed batch supersedes no record, even if its first records can be read', () => {
  for (const fault of BATCH_FAULTS) {
    const { map, keys } = setUp()
    assert.equal(keys.add(faultyBatch(fault, { timestampMs: NOW_MS, baseOffset: 40 })), true)
    assert.equal(map.get(Buffer.from('k')), isReadable(fault) ? 42 : -1, fault)
  }
})

test('neither a marker nor an aborted batch is mapped, and a marker ends its transaction', () => {
  const producer = { producerId: 7, producerEpoch: 2 }
  const transactional = (baseOffset: number) =>
    batchOf(baseOffset, 'a', { ...producer, baseSequence: 0, transactional: true })
  const abort = buildEndTransactionBatch({
    ...producer,
    baseOffset: 42,
    commit: false,
    coordinatorEpoch: 9,
    timestampMs: NOW_MS,
  })
  const ended: number[] = []
  const aborted = { producerId: 7, firstOffset: 40, lastOffset: 42, lastStableOffset: 43 }
  const transactions = new CleanedTransactions([aborted], ({ lastOffset }) => ended.push(lastOffset))
  const batches = [transactional(40), batchOf(41, 'a'), abort, transactional(43)]
  assert.deepEqual(
    [batches.map((batch) => belongsInOffsetMap(batch, transactions)), ended],
    [[false, true, false, true], [42]],
  )
})
