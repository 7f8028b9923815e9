import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GOLDEN_TIME_MS, goldenCompressed, goldenPlain, goldenTransactional } from '../testing/golden-batches.ts'
import { mutated, numbersFrom } from '../testing/mutate.ts'
import { BATCH_OVERHEAD, setMaxTimestamp } from './batch.ts'
import { BatchBuilder, type NewRecord } from './batch-builder.ts'
import { DecompressionError } from './decompression-error.ts'
import { compressLz4 } from './lz4-frame.ts'
import { readRecords, recordsSection, type ScanResult, scanLz4Records, scanRecords } from './record.ts'
import { RecordFormatError } from './record-cursor.ts'

const MUTATIONS = 40_000

const goldenRead = [
  {
    offset: 0,
    timestamp: GOLDEN_TIME_MS,
    key: Buffer.from('k1'),
    value: Buffer.from('v1'),
    headers: [
      { key: 'h', value: Buffer.from('x') },
      { key: 'n', value: null },
    ],
  },
  {
    offset: 1,
    timestamp: GOLDEN_TIME_MS + 5,
    key: null,
    value: Buffer.from('hello hello hello hello'),
    headers: [],
  },
  { offset: 2, timestamp: GOLDEN_TIME_MS - 10, key: Buffer.from('k3'), value: null, headers: [] },
]

function sectionOf(records: readonly NewRecord[]): Buffer {
  const builder = new BatchBuilder()
  for (const record of records) builder.append(record)
  return Buffer.from(recordsSection(builder.build()))
}

function scan(section: Buffer, count: number): ScanResult {
  return scanRecords(section, 0, section.length, count)
}

test('decodes records written by Kafka with every compression codec', () => {
  for (const batch of [goldenPlain, goldenTransactional, ...Object.values(goldenCompressed)]) {
    assert.deepEqual(readRecords(batch), goldenRead)
  }
})

test('with LogAppendTime, every record has the timestamp of the batch', () => {
  const batch = Buffer.from(goldenPlain)
  setMaxTimestamp(batch, 0, { timestampMs: 77, logAppendTime: true })
  assert.deepEqual(
    readRecords(batch).map((record) => record.timestamp),
    [77, 77, 77],
  )
})

test('scanRecords returns the minimum and maximum timestamp deltas and the index of the first record without a key', () => {
  assert.deepEqual(scanRecords(goldenPlain, BATCH_OVERHEAD, goldenPlain.length, 3), {
    ok: true,
    minTimestampDelta: -10,
    maxTimestampDelta: 5,
    maxTimestampIndex: 1,
    nullKeyIndex: 1,
  })
})

test('scanRecords passes the position of each record to the visitor', () => {
  const seen: unknown[] = []
  scanRecords(goldenPlain, BATCH_OVERHEAD, goldenPlain.length, 3, {
    visitor: (record) =>
      seen.push([record.offsetDelta, record.key()?.toString(), record.valueLength, record.headerCount]),
  })
  assert.deepEqual(seen, [
    [0, 'k1', 2, 2],
    [1, undefined, 23, 0],
    [2, 'k3', -1, 0],
  ])
})

test('scanRecords reports a distinct error for each kind of malformed record', () => {
  const cases: [string, number, string][] = [
    ['', 1, 'records-missing'],
    ['0c00000001010000', 1, 'bytes-left'],
    ['0a000000010100', 1, 'record-length'],
    ['0e000000010100', 1, 'record-length'],
    ['01', 1, 'record-length'],
    ['ffffffffff', 1, 'varint-overflow'],
    ['ffffffff1f', 1, 'varint-overflow'],
    ['0c000002010100', 1, 'offset-delta'],
    ['0c000000030100', 1, 'key-length'],
    ['0c000000080100', 1, 'key-length'],
    ['0c000000010300', 1, 'value-length'],
    ['0c000000010800', 1, 'value-length'],
    ['0c000000010101', 1, 'header-count'],
    ['0c00000001017e', 1, 'header-count'],
    ['1000000001010201' + '00', 1, 'header-key-length'],
    ['1000000001010208' + '00', 1, 'header-key-length'],
    ['1000000001010200' + '08', 1, 'header-value-length'],
    ['1000000001010200' + '03', 1, 'header-value-length'],
    ['0e00000001010000', 1, 'length-mismatch'],
    ['1e' + '00ffffffffffffffffff02' + '00010100', 1, 'varint-overflow'],
  ]
  for (const [hex, count, reason] of cases) {
    const result = scan(Buffer.from(hex, 'hex'), count)
    assert.deepEqual(result, { ok: false, index: reason === 'bytes-left' ? 1 : 0, reason }, hex)
  }
})

test('scanRecords reports the index of the malformed record', () => {
  const section = sectionOf([0, 1, 2, 3].map((n) => ({ timestampMs: n, key: null, value: 'v' })))
  const third = (section.length / 4) * 2
  section[third + 3] = 8
  assert.deepEqual(scan(section, 4), { ok: false, index: 2, reason: 'offset-delta' })
})

test('a short batch that declares a huge record count is rejected quickly', () => {
  assert.deepEqual(scan(Buffer.from('0c000000010100', 'hex'), 2147483647), {
    ok: false,
    index: 1,
    reason: 'records-missing',
  })
  assert.equal(scan(Buffer.alloc(0), -5).ok, true)
})

test('a timestamp delta beyond the safe integer range is rounded to the nearest number', () => {
  const least = Buffer.from('1e00ffffffffffffffffff0100010100', 'hex')
  const result = scan(least, 1)
  assert.equal(result.ok && result.minTimestampDelta, -(2 ** 63))
  for (const timestampMs of [Number.MAX_SAFE_INTEGER, -Number.MAX_SAFE_INTEGER, 2 ** 40, -(2 ** 31), 8191, 8192]) {
    const deltas = scan(sectionOf([0, timestampMs].map((time) => ({ timestampMs: time, key: null, value: null }))), 2)
    assert.equal(deltas.ok && deltas[timestampMs > 0 ? 'maxTimestampDelta' : 'minTimestampDelta'], timestampMs)
  }
})

/** Mixes plain records, records with headers and long records, so that both scan implementations are exercised. */
function mixedRecords(count: number): NewRecord[] {
  return Array.from({ length: count }, (_, n) => ({
    timestampMs: GOLDEN_TIME_MS + ((n * 7919) % 20_000) - 10_000,
    key: n % 5 === 0 ? null : `key-${n}`,
    value: n % 7 === 0 ? null : Buffer.alloc((n * 131) % 300, n),
    headers: n % 4 === 0 ? [{ key: 'trace', value: `${n}` }] : [],
  }))
}

test('passPlainRecords and the record cursor agree on valid and corrupt bytes, and never throw', () => {
  const random = numbersFrom(11)
  const section = sectionOf(mixedRecords(60))
  assert.equal(scan(section, 60).ok, true)
  let rejected = 0
  for (let i = 0; i < MUTATIONS; i++) {
    const bytes = mutated(section, random)
    const quick = scan(bytes, 60)
    const careful = scanRecords(bytes, 0, bytes.length, 60, { visitor: () => undefined })
    assert.deepEqual(quick, careful, bytes.toString('hex'))
    if (!quick.ok) rejected++
  }
  assert.ok(rejected > MUTATIONS / 4, `${rejected} refused`)
})

/** An lz4 frame whose blocks have the given sizes before compression. */
function frameOf(section: Buffer, nextBlockBytes: () => number): Buffer {
  const [header, endMark] = compressLz4(Buffer.alloc(0))
  const blocks: Buffer[] = []
  for (let at = 0; at < section.length;) {
    const block = section.subarray(at, at + nextBlockBytes())
    blocks.push(...compressLz4(block).slice(1, -1))
    at += block.length
  }
  return Buffer.concat([header!, ...blocks, endMark!])
}

test('a scan of lz4 blocks agrees with a scan of the whole section, wherever the blocks end', () => {
  const random = numbersFrom(17)
  const section = sectionOf(mixedRecords(30))
  const outcomes = { accepted: 0, rejected: 0 }
  for (let i = 0; i < 1500; i++) {
    const bytes = i % 3 === 0 ? section : mutated(section, random)
    const count = i % 10 === 0 ? 29 + (random() % 3) : 30
    const blockBytesMax = i < 9 ? 1 : [40, 400, 4000][random() % 3]!
    const frame = frameOf(bytes, () => 1 + (random() % blockBytesMax))
    const whole = scan(bytes, count)
    const expected = whole.ok ? { scan: whole, sizeBytes: bytes.length } : null
    assert.deepEqual(scanLz4Records(frame, { count, maxBytes: bytes.length }), expected, `case ${i}`)
    outcomes[whole.ok ? 'accepted' : 'rejected']++
  }
  assert.ok(outcomes.accepted > 300 && outcomes.rejected > 300, JSON.stringify(outcomes))
})

test('a scan of lz4 blocks limits their total size, and gives up on a record that the decoder cannot hold', () => {
  const scanOf = (count: number, valueBytes: number, maxBytes: number) => {
    const record = { timestampMs: 0, key: null, value: Buffer.alloc(valueBytes) }
    const builder = new BatchBuilder({ bytesMax: Number.MAX_SAFE_INTEGER })
    for (let i = 0; i < count; i++) builder.append(record)
    const frame = Buffer.concat(compressLz4(recordsSection(builder.build())))
    return scanLz4Records(frame, { count, maxBytes })
  }
  const { sizeBytes } = scanOf(6, 1_000_000, 7_000_000)!
  assert.ok(sizeBytes > 6_000_000)
  assert.throws(() => scanOf(6, 1_000_000, sizeBytes - 1), { kind: 'too-large' })
  assert.equal(scanOf(1, 6_000_000, 7_000_000), null)
})

test('reading a corrupt batch either returns records or fails with a typed error', () => {
  const random = numbersFrom(13)
  for (const batch of [goldenPlain, ...Object.values(goldenCompressed)]) {
    for (let i = 0; i < MUTATIONS / 8; i++) {
      try {
        readRecords(mutated(batch, random), { decompressedBytesMax: 1 << 20 })
      } catch (error) {
        assert.ok(error instanceof RecordFormatError || error instanceof DecompressionError, String(error))
      }
    }
  }
})

test('a batch with an unknown compression codec is rejected', () => {
  const batch = Buffer.from(goldenPlain)
  batch[22] = 5
  assert.throws(() => readRecords(batch), DecompressionError)
})

test('a batch that decompresses to more than decompressedBytesMax is rejected', () => {
  assert.throws(() => readRecords(goldenCompressed.gzip, { decompressedBytesMax: 50 }), { kind: 'too-large' })
})
