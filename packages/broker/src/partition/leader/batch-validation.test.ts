import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchMaxTimestamp,
  batchRecordCount,
  batchSize,
  buildEndTransactionBatch,
  type Codec,
  checkCrc,
  compress,
  compressionNumber,
  compressionOf,
  isLogAppendTime,
  readBatchHeader,
  readRecords,
  sealCrc,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { batchOf, NOW_MS, type TestBatch } from '../../testing/broker-fixture.ts'
import {
  type AppendRules,
  checkProducedRecords,
  startsTransactional,
  type ValidationResult,
  validateBatch,
} from './batch-validation.ts'
import { NOTHING_UNPACKED, UnpackedBytes } from './inspection-job.ts'

const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const HOUR_MS = 3_600_000

const RULES: AppendRules = {
  maxMessageBytes: 1_048_588,
  maxDecompressedMessageBytes: 2_147_483_639,
  segmentBytes: 1_073_741_824,
  compacted: false,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: HOUR_MS,
  timestampAfterMaxMs: HOUR_MS,
  compression: 'producer',
  compressionLevel: undefined,
}

/** The batch is at an arbitrary position inside a request's buffer. */
function validate(batch: Buffer, rules: Partial<AppendRules> = {}): ValidationResult {
  const buffer = Buffer.concat([Buffer.alloc(5, 0xee), batch, Buffer.alloc(5, 0xee)])
  return validateBatch({ buffer, at: 5, end: 5 + batch.length, nowMs: NOW_MS }, { ...RULES, ...rules })
}

/** The stored form of a batch that must be valid. */
function stored(batch: Buffer, rules: Partial<AppendRules> = {}): Buffer {
  const result = validate(batch, rules)
  assert.equal(result.kind, 'valid', result.kind === 'rejected' ? `${result.error} ${result.message}` : '')
  if (result.kind !== 'valid') throw new Error('unreachable')
  const bytes = result.buffer.subarray(result.at, result.at + batchSize(result.buffer, result.at))
  assert.equal(checkCrc(bytes, 0), true)
  return bytes
}

function errorOf(batch: Buffer, rules: Partial<AppendRules> = {}): string {
  const result = validate(batch, rules)
  return result.kind === 'rejected' ? result.error : 'valid'
}

type Bad = (batch: Buffer) => void

const int32 = (at: number, value: number) => (batch: Buffer) => void batch.writeInt32BE(value, at)
const sealed =
  (change: Bad): Bad =>
  (batch) => {
    change(batch)
    sealCrc(batch, 0)
  }

/** Each entry makes a valid batch invalid in one way. The entries are in the order of Kafka's checks. */
const REJECTIONS: readonly (readonly [name: string, error: string, change: Bad, rules?: Partial<AppendRules>])[] = [
  ['a base offset that is not 0', 'INVALID_RECORD', (batch) => void batch.writeInt32BE(1, 4)],
  ['more bytes than max.message.bytes', 'MESSAGE_TOO_LARGE', () => {}, { maxMessageBytes: 70 }],
  ['a wrong checksum', 'CORRUPT_MESSAGE', (batch) => void batch.writeUInt8(batch.at(-1)! ^ 1, batch.length - 1)],
  ['an empty range of offsets', 'INVALID_RECORD', sealed(int32(23, -1))],
  ['no records', 'INVALID_RECORD', sealed(int32(57, 0))],
  ['a count that differs from the offset range', 'INVALID_RECORD', sealed(int32(57, 3))],
  ['the control flag', 'INVALID_RECORD', sealed((batch) => void batch.writeUInt16BE(0x20, 21))],
  [
    'a producer id without a sequence',
    'INVALID_RECORD',
    sealed((batch) => {
      batch.writeBigInt64BE(5n, 43)
      batch.writeInt32BE(-1, 53)
    }),
  ],
  ['an unknown codec', 'INVALID_RECORD', sealed((batch) => void batch.writeUInt16BE(7, 21))],
  ['a record that is malformed', 'INVALID_RECORD', sealed((batch) => void batch.writeUInt8(0x7f, BATCH_OVERHEAD))],
]

const messages: Record<string, RegExp> = {
  'a base offset that is not 0': /base offset/,
  'an empty range of offsets': /offset range/,
  'no records': /invalid record count: 0/,
  'a count that differs from the offset range': /3 records, but spans 2 offsets/,
  'the control flag': /control records/,
  'a producer id without a sequence': /sequence/,
  'an unknown codec': /unknown compression codec/,
  'a record that is malformed': /Record 0 is malformed/,
}

test('an invalid batch is rejected with the same error code as in Kafka, and with an error message', () => {
  for (const [name, error, change, rules] of REJECTIONS) {
    const batch = batchOf({ records: [{}, {}] })
    change(batch)
    const result = validate(batch, rules)
    assert.equal(result.kind, 'rejected', name)
    if (result.kind !== 'rejected') continue
    assert.equal(result.error, error, name)
    assert.match(result.message!, messages[name] ?? /./, name)
  }
})

test('a batch with two errors is rejected with the error that Kafka checks first', () => {
  for (let first = 0; first < REJECTIONS.length; first++) {
    for (let second = first + 1; second < REJECTIONS.length; second++) {
      const [firstName, firstError, firstChange, firstRules] = REJECTIONS[first]!
      const [secondName, , secondChange, secondRules] = REJECTIONS[second]!
      const batch = batchOf({ records: [{}, {}] })
      // Apply the later check's fault first, so that a corrupted checksum is not recomputed.
      secondChange(batch)
      firstChange(batch)
      const result = validate(batch, { ...firstRules, ...secondRules })
      assert.equal(result.kind, 'rejected')
      if (result.kind !== 'rejected') continue
      const names = `${firstName}, then ${secondName}`
      assert.equal(result.error, firstError, names)
      assert.match(result.message!, messages[firstName] ?? /./, names)
    }
  }
})

test('rejects transaction markers sent by a producer', () => {
  const marker = { commit: true, producerId: 1, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: NOW_MS }
  assert.equal(errorOf(buildEndTransactionBatch(marker)), 'INVALID_RECORD')
})

test('a batch of exactly max.message.bytes is accepted, and a larger one is rejected', () => {
  const batch = batchOf()
  assert.equal(errorOf(batch, { maxMessageBytes: batch.length }), 'valid')
  assert.equal(errorOf(batch, { maxMessageBytes: batch.length - 1 }), 'MESSAGE_TOO_LARGE')
})

test('a batch that is larger than a segment is rejected, whether or not it is recompressed', () => {
  const batch = batchOf({ records: [{ value: 'v'.repeat(1000) }] })
  assert.equal(errorOf(batch, { segmentBytes: batch.length }), 'valid')
  assert.equal(errorOf(batch, { segmentBytes: batch.length - 1 }), 'RECORD_LIST_TOO_LARGE')
  const packed = batchOf({ codec: 'gzip', records: [{ value: 'v'.repeat(1000) }] })
  assert.equal(errorOf(packed, { compression: 'none', segmentBytes: 500 }), 'RECORD_LIST_TOO_LARGE')
})

test('a batch that is larger than max.message.bytes after recompression is rejected', () => {
  const packed = batchOf({ codec: 'zstd', records: [{ value: 'v'.repeat(10_000) }] })
  assert.equal(errorOf(packed, { compression: 'none', maxMessageBytes: 5000 }), 'MESSAGE_TOO_LARGE')
  assert.equal(errorOf(packed, { maxMessageBytes: 5000 }), 'valid')
})

test('stores a batch byte for byte if the topic’s settings require no rewrite', () => {
  for (const codec of CODECS) {
    const batch = batchOf({
      codec,
      records: [{ key: null, headers: [{ key: 'h', value: null }] }, { timestampMs: -1 }],
    })
    assert.deepEqual(stored(batch), batch, codec)
  }
})

test('a record that decompresses to more than max.decompressed.message.bytes is rejected and listed in the error', () => {
  const records = [{ value: 'v' }, { value: 'v'.repeat(1000) }]
  const rules = { maxDecompressedMessageBytes: 500 }
  const result = validate(batchOf({ codec: 'gzip', records }), rules)
  assert.ok(result.kind === 'rejected' && result.error === 'INVALID_RECORD')
  assert.deepEqual(
    result.recordErrors.map(({ batchIndex }) => batchIndex),
    [1],
  )
  assert.equal(errorOf(batchOf({ records }), rules), 'valid')
  const small = Array.from({ length: 20 }, () => ({ value: 'v'.repeat(100) }))
  assert.equal(errorOf(batchOf({ codec: 'gzip', records: small }), rules), 'valid')
})

test('a batch of each codec can be recompressed with each other codec', () => {
  const records = Array.from({ length: 50 }, (_, i) => ({
    timestampMs: NOW_MS + (i % 7),
    key: `k${i}`,
    value: 'v'.repeat(i),
  }))
  const sent = { records, producerId: 9, producerEpoch: 2, baseSequence: 17 }
  for (const codec of CODECS) {
    for (const compression of CODECS) {
      const batch = batchOf({ codec, ...sent })
      const output = stored(batch, { compression })
      const pair = `${codec} to ${compression}`
      assert.equal(compressionOf(batchAttributes(output, 0)), compressionNumber(compression), pair)
      assert.deepEqual(readRecords(output), readRecords(batch), pair)
      const { sizeBytes: _size, crc: _crc, attributes: _attributes, ...header } = readBatchHeader(output, 0)
      const { sizeBytes: _size2, crc: _crc2, attributes: _attributes2, ...before } = readBatchHeader(batch, 0)
      assert.deepEqual(header, before, pair)
    }
  }
})

test('the topic’s compression level is applied', () => {
  const records = Array.from({ length: 500 }, (_, i) => ({ value: `value ${i * i} of ${i}` }))
  const fast = stored(batchOf({ records }), { compression: 'gzip', compressionLevel: 1 })
  const small = stored(batchOf({ records }), { compression: 'gzip', compressionLevel: 9 })
  assert.ok(small.length < fast.length)
})

/**
 * Returns a batch whose record offsets are 0, 2, 4 … or have the given spacing, as in compressed batches from old
 * clients.
 */
function gapped(codec: Codec, fields: Omit<TestBatch, 'codec'> = {}, step = 2): Buffer {
  const plain = batchOf(fields)
  const section = Buffer.from(plain.subarray(BATCH_OVERHEAD))
  let at = 0
  for (let index = 0; at < section.length; index++) {
    assert.ok(section[at]! < 0x80 && section[at + 2]! < 0x80, 'The record length and its deltas each fit into one byte')
    section.writeUInt8(2 * step * index, at + 3)
    at += 1 + section[at]! / 2
  }
  const blob = compress(codec, section)
  const batch = Buffer.concat([plain.subarray(0, BATCH_OVERHEAD), blob])
  const header = readBatchHeader(plain, 0)
  writeBatchHeader(batch, 0, {
    ...header,
    sizeBytes: batch.length,
    attributes: header.attributes | compressionNumber(codec),
  })
  return batch
}

test('record offsets with gaps are renumbered, in both compressed and uncompressed batches', () => {
  const fields = { records: [{ value: 'a' }, { value: 'b', headers: [{ key: 'h', value: '1' }] }, { key: 'c' }] }
  for (const codec of CODECS) {
    const batch = gapped(codec, { ...fields, producerId: 4, producerEpoch: 1, baseSequence: 8 })
    const output = stored(batch)
    const records = readRecords(output)
    assert.deepEqual(
      records.map(({ offset }) => offset),
      [0, 1, 2],
      codec,
    )
    assert.deepEqual(records, readRecords(batchOf(fields)), codec)
    const { producerId, producerEpoch, baseSequence, attributes } = readBatchHeader(output, 0)
    assert.deepEqual(
      [producerId, producerEpoch, baseSequence, compressionOf(attributes)],
      [4, 1, 8, compressionNumber(codec)],
    )
  }
})

test('renumbers records that all have the same offset, as sent by kafka_ex', () => {
  const records = [{ value: 'a' }, { value: 'b' }, { value: 'c' }]
  assert.deepEqual(readRecords(stored(gapped('none', { records }, 0))), readRecords(batchOf({ records })))
})

test('validates the records of a batch whose offsets were renumbered', () => {
  const records = [{ key: 'k' }, { key: null }]
  assert.equal(errorOf(gapped('gzip', { records }), { compacted: true }), 'INVALID_RECORD')
  const old = gapped('lz4', { records: [{ timestampMs: NOW_MS - HOUR_MS - 1 }, { timestampMs: NOW_MS - HOUR_MS - 1 }] })
  assert.equal(errorOf(old), 'INVALID_TIMESTAMP')
  const flagged = gapped('gzip', { records: [{}, {}], logAppendTimeMs: NOW_MS })
  assert.equal(errorOf(flagged, { timestampType: 'LogAppendTime' }), 'INVALID_TIMESTAMP')
  assert.equal(compressionOf(batchAttributes(stored(gapped('gzip', { records }), { compression: 'zstd' }), 0)), 4)
})

test('a compressed batch with a wrong number of records is rejected', () => {
  for (const codec of CODECS.slice(1)) {
    const fewer = batchOf({ codec, records: [{}, {}] })
    fewer.writeInt32BE(2, 23)
    fewer.writeInt32BE(3, 57)
    sealCrc(fewer, 0)
    const more = batchOf({ codec, records: [{}, {}] })
    more.writeInt32BE(0, 23)
    more.writeInt32BE(1, 57)
    sealCrc(more, 0)
    const garbage = batchOf({ codec, records: [{ value: 'x'.repeat(100) }] })
    garbage.fill(0xa5, BATCH_OVERHEAD)
    sealCrc(garbage, 0)
    assert.deepEqual(
      [fewer, more, garbage].map((batch) => errorOf(batch)),
      Array(3).fill('INVALID_RECORD'),
      codec,
    )
  }
})

test('a batch that is too large after decompression is rejected with MESSAGE_TOO_LARGE', () => {
  const plain = batchOf()
  for (const codec of ['gzip', 'zstd'] as const) {
    const blob = compress(codec, Buffer.alloc(80 * 1024 * 1024))
    const bomb = Buffer.concat([plain.subarray(0, BATCH_OVERHEAD), blob])
    writeBatchHeader(bomb, 0, {
      ...readBatchHeader(plain, 0),
      sizeBytes: bomb.length,
      attributes: compressionNumber(codec),
    })
    assert.equal(errorOf(bomb), 'MESSAGE_TOO_LARGE', codec)
  }
})

test('the batches of a request share a decompression limit that grows with their compressed size', () => {
  const large = batchOf({ codec: 'zstd', records: [{ value: Buffer.alloc(40 * 1024 * 1024).toString() }] })
  const small = batchOf({ codec: 'zstd', records: [{ value: 'x'.repeat(100_000) }] })
  const unpacking = new UnpackedBytes(NOTHING_UNPACKED, 64 * 1024 * 1024)
  const kinds = [large, small, large, large, small].map((buffer) => {
    const result = validateBatch({ buffer, at: 0, end: buffer.length, nowMs: NOW_MS, unpacking }, RULES)
    return result.kind === 'rejected' ? result.error : result.kind
  })
  assert.deepEqual(kinds, ['valid', 'valid', 'MESSAGE_TOO_LARGE', 'MESSAGE_TOO_LARGE', 'MESSAGE_TOO_LARGE'])
})

test('a large record is accepted whether or not it is compressed', () => {
  const records = [{ value: 'x'.repeat(70 * 1024 * 1024) }]
  const rules = { maxMessageBytes: 80 * 1024 * 1024, segmentBytes: 1 << 30 }
  for (const codec of ['none', 'zstd'] as const) {
    assert.equal(validate(batchOf({ codec, records }), rules).kind, 'valid', codec)
  }
  assert.equal(errorOf(batchOf({ codec: 'zstd', records })), 'MESSAGE_TOO_LARGE')
})

test('a compacted topic rejects records without a key, and lists each of them in the error', () => {
  const batch = batchOf({ records: [{ key: 'k' }, { key: null }, { key: '' }, { key: null }] })
  const result = validate(batch, { compacted: true })
  assert.equal(result.kind, 'rejected')
  if (result.kind !== 'rejected') return
  assert.equal(result.error, 'INVALID_RECORD')
  assert.deepEqual(
    result.recordErrors.map(({ batchIndex }) => batchIndex),
    [1, 3],
  )
  assert.equal(errorOf(batch), 'valid')
})

test('an error lists at most 100 invalid records', () => {
  const result = validate(batchOf({ records: Array(101).fill({ key: null }) }), { compacted: true })
  assert.equal(result.kind === 'rejected' && result.recordErrors.length, 100)
})

test('accepts timestamps up to the configured maximum difference from the broker’s time', () => {
  const cases: [timestampMs: number, expected: string][] = [
    [NOW_MS, 'valid'],
    [NOW_MS - HOUR_MS, 'valid'],
    [NOW_MS - HOUR_MS - 1, 'INVALID_TIMESTAMP'],
    [NOW_MS + HOUR_MS, 'valid'],
    [NOW_MS + HOUR_MS + 1, 'INVALID_TIMESTAMP'],
    [0, 'INVALID_TIMESTAMP'],
    [-1, 'valid'],
    [-2, 'INVALID_TIMESTAMP'],
  ]
  for (const [timestampMs, expected] of cases) {
    for (const codec of ['none', 'snappy'] as const) {
      assert.equal(errorOf(batchOf({ codec, records: [{ timestampMs }] })), expected, `${timestampMs - NOW_MS}`)
      assert.equal(errorOf(batchOf({ codec, records: [{}, { timestampMs }, {}] })), expected, `${timestampMs - NOW_MS}`)
    }
  }
  const unlimited = { timestampBeforeMaxMs: 9.3e18, timestampAfterMaxMs: 9.3e18 }
  for (const [timestampMs] of cases) assert.equal(errorOf(batchOf({ records: [{ timestampMs }] }), unlimited), 'valid')
})

test('rejects a timestamp that is too old even if another record in the batch has no timestamp', () => {
  const batch = batchOf({ records: [{ timestampMs: -1 }, { timestampMs: 5 }, {}] })
  const result = validate(batch)
  assert.equal(result.kind, 'rejected')
  if (result.kind !== 'rejected') return
  assert.deepEqual([result.error, result.recordErrors.map(({ batchIndex }) => batchIndex)], ['INVALID_TIMESTAMP', [1]])
})

test('reports INVALID_TIMESTAMP if a batch has both an invalid timestamp and a missing key', () => {
  const batch = batchOf({ records: [{ key: null }, { timestampMs: 5 }] })
  const result = validate(batch, { compacted: true })
  assert.equal(result.kind, 'rejected')
  if (result.kind !== 'rejected') return
  assert.equal(result.error, 'INVALID_TIMESTAMP')
  assert.deepEqual(
    result.recordErrors.map(({ batchIndex }) => batchIndex),
    [0, 1],
  )
})

test('a LogAppendTime topic sets the broker’s time on every batch', () => {
  for (const codec of CODECS) {
    const batch = batchOf({ codec, records: [{ timestampMs: 5 }, { timestampMs: 9 }] })
    const result = validate(batch, { timestampType: 'LogAppendTime' })
    assert.equal(result.kind === 'valid' && result.logAppendTimeMs, NOW_MS)
    const output = stored(batch, { timestampType: 'LogAppendTime' })
    assert.deepEqual([batchMaxTimestamp(output, 0), isLogAppendTime(batchAttributes(output, 0))], [NOW_MS, true])
    assert.deepEqual(
      readRecords(output).map(({ timestamp }) => timestamp),
      [NOW_MS, NOW_MS],
    )
  }
})

test('rejects or clears a producer-set LogAppendTime flag, as Kafka does', () => {
  const flagged = batchOf({ logAppendTimeMs: NOW_MS })
  assert.equal(errorOf(flagged, { timestampType: 'LogAppendTime' }), 'INVALID_TIMESTAMP')
  assert.equal(errorOf(batchOf({ records: [{ timestampMs: -1 }], logAppendTimeMs: -1 })), 'INVALID_TIMESTAMP')
  assert.equal(isLogAppendTime(batchAttributes(stored(flagged), 0)), false)
})

test('a wrong maximum timestamp in a batch header is corrected', () => {
  const batch = batchOf({ records: [{ timestampMs: NOW_MS + 5 }, { timestampMs: NOW_MS + 50 }, {}] })
  const lie = Buffer.from(batch)
  lie.writeBigInt64BE(123n, 35)
  sealCrc(lie, 0)
  assert.deepEqual(stored(lie), batch)
})

test('a batch with 20,000 records is stored with its record count unchanged', () => {
  const records = Array.from({ length: 20_000 }, (_, i) => ({ value: String(i) }))
  const output = stored(batchOf({ records }))
  assert.equal(batchRecordCount(output, 0), 20_000)
})

test('timestamps in nanoseconds keep their full precision, even if the batch is rewritten', () => {
  const nanoseconds = 1_700_000_000_123_456_789n
  const inNanoseconds = (batch: Buffer): Buffer => {
    batch.writeBigInt64BE(nanoseconds, 27)
    batch.writeBigInt64BE(nanoseconds + 3n, 35)
    sealCrc(batch, 0)
    return batch
  }
  const rules = { timestampAfterMaxMs: 2 ** 63 }
  const records = [0, 3, 1].map((timestampMs) => ({ timestampMs }))
  const plain = inNanoseconds(batchOf({ records }))
  const gaps = inNanoseconds(gapped('none', { records }))
  const unchanged = Buffer.from(plain)
  assert.deepEqual(stored(plain, rules), unchanged)
  for (const batch of [stored(plain, { ...rules, compression: 'gzip' }), stored(gaps, rules)]) {
    assert.deepEqual([batch.readBigInt64BE(27), batch.readBigInt64BE(35)], [nanoseconds, nanoseconds + 3n])
    assert.ok(checkCrc(batch, 0))
  }
})

function framing(records: Buffer, zstdAllowed = true): string {
  const checked = checkProducedRecords(records, { zstdAllowed })
  return 'error' in checked ? checked.error : `${checked.at}..${checked.end}`
}

function withByte(at: number, value: number): Buffer {
  const batch = batchOf()
  batch.writeInt8(value, at)
  return batch
}

function withLength(length: number): Buffer {
  const batch = batchOf()
  batch.writeInt32BE(length, 8)
  return batch
}

test('accepts records only if they consist of exactly one complete batch with magic 2', () => {
  const batch = batchOf()
  const rows: [name: string, records: Buffer, expected: string][] = [
    ['one batch', batch, `0..${batch.length}`],
    ['nothing', Buffer.alloc(0), 'INVALID_RECORD'],
    ['two batches', Buffer.concat([batch, batch]), 'INVALID_RECORD'],
    ['half a batch', batch.subarray(0, batch.length - 1), 'INVALID_RECORD'],
    ['a batch and the beginning of another', Buffer.concat([batch, batch.subarray(0, 40)]), `0..${batch.length}`],
    ['a batch and a few bytes', Buffer.concat([batch, Buffer.alloc(10)]), `0..${batch.length}`],
    ['message set version 0', withByte(16, 0), 'INVALID_RECORD'],
    ['message set version 1', withByte(16, 1), 'INVALID_RECORD'],
    ['an unknown version', withByte(16, 3), 'CORRUPT_MESSAGE'],
    ['a negative version', withByte(16, -1), 'CORRUPT_MESSAGE'],
    ['a negative length', withLength(-1), 'CORRUPT_MESSAGE'],
    ['a length below the minimum record size', withLength(13), 'CORRUPT_MESSAGE'],
    ['a length below the header size', withLength(40), 'CORRUPT_MESSAGE'],
    ['an absurd length', withLength(0x7fff_ffff), 'INVALID_RECORD'],
  ]
  for (const [name, records, expected] of rows) assert.equal(framing(records), expected, name)
})

test('accepts zstd only in Produce versions that support it, and checks the version first', () => {
  const batch = batchOf({ codec: 'zstd' })
  assert.equal(framing(batch), `0..${batch.length}`)
  assert.equal(framing(batch, false), 'UNSUPPORTED_COMPRESSION_TYPE')
  assert.equal(framing(Buffer.concat([batch, batch]), false), 'UNSUPPORTED_COMPRESSION_TYPE')
})

test('a truncated batch or a corrupt header byte returns only errors that Kafka also returns', () => {
  const batch = batchOf()
  for (let end = 0; end < batch.length; end++) framing(batch.subarray(0, end))
  for (let at = 0; at < 61; at++) for (const value of [-128, -1, 0, 127]) framing(withByte(at, value))
})

test('a transactional batch is recognised by its flag', () => {
  const batch = batchOf({ transactional: true, producerId: 1, producerEpoch: 0, baseSequence: 0 })
  assert.equal(startsTransactional(batch), true)
  assert.equal(startsTransactional(Buffer.concat([batch, batch])), true)
  assert.equal(startsTransactional(batchOf()), false)
  assert.equal(startsTransactional(batch.subarray(0, 60)), false)
  batch.writeUInt16BE(0, 21)
  sealCrc(batch, 0)
  assert.equal(startsTransactional(batch), false)
})
