/** Valid batches whose cost lies in the number of their frames, blocks, records or headers, and not in their size. */
import { gzipSync } from 'node:zlib'
import {
  BATCH_OVERHEAD,
  type Codec,
  compress,
  compressionNumber,
  headerToRewrite,
  writeBatchHeader,
  writeVarint,
} from '../records/index.ts'

const TIMESTAMP_MS = 1_700_000_000_000n
const SNAPPY_HEADER = hex('82534e4150505900 00000001 00000001')
const ZSTD_MAGIC = '28b52ffd'
/** Four deflate blocks, each with its own Huffman tables and no content. */
const EMPTY_DEFLATE_BLOCKS = hex(
  '04c081000000000090ff6b100007020000000040feaf41001c080000000000f9bf060170200000000000e4ff1a',
)
const GZIP_HEADER_BYTES = 10

function hex(text: string): Buffer {
  return Buffer.from(text.replaceAll(' ', ''), 'hex')
}

function varint(value: number): Buffer {
  const bytes = Buffer.alloc(5)
  return bytes.subarray(0, writeVarint(bytes, value, 0))
}

/** A record without a key. Each header has an empty name and an empty value. */
function record({ offsetDelta = 0, valueBytes = 0, headers = 0 }): Buffer {
  const fields = [hex('00 00'), varint(offsetDelta), varint(-1), varint(valueBytes), Buffer.alloc(valueBytes)]
  const body = Buffer.concat([...fields, varint(headers), Buffer.alloc(2 * headers)])
  return Buffer.concat([varint(body.length), body])
}

function batchOf(codec: Codec, pieces: readonly Buffer[], recordCount = 1): Buffer {
  const batch = Buffer.concat([Buffer.alloc(BATCH_OVERHEAD), ...pieces])
  writeBatchHeader(batch, 0, {
    ...headerToRewrite(batch, 0),
    sizeBytes: batch.length,
    attributes: compressionNumber(codec),
    lastOffsetDelta: recordCount - 1,
    recordCount,
    baseTimestampMs: TIMESTAMP_MS,
    maxTimestampMs: TIMESTAMP_MS,
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
  })
  return batch
}

/** Returns a piece for each byte of a record with a value of this size. */
function bytewise(valueBytes: number, prefix: string): Buffer[] {
  const head = hex(prefix)
  return Array.from(record({ valueBytes }), (byte) => Buffer.from([...head, byte]))
}

function repeated(piece: Buffer, count: number): Buffer {
  return Buffer.alloc(piece.length * count, piece)
}

export function manyHeaders(headers: number, codec: Codec = 'none'): Buffer {
  return batchOf(codec, [compress(codec, record({ headers }))])
}

export function manyRecords(count: number): Buffer {
  return batchOf(
    'none',
    Array.from({ length: count }, (_, offsetDelta) => record({ offsetDelta })),
    count,
  )
}

function emptyGzipBlocks(count: number): Buffer {
  const whole = gzipSync(record({}))
  const [header, rest] = [whole.subarray(0, GZIP_HEADER_BYTES), whole.subarray(GZIP_HEADER_BYTES)]
  return batchOf('gzip', [header, repeated(EMPTY_DEFLATE_BLOCKS, count), rest])
}

/**
 * Each entry builds a batch with about this many pieces, and gives a number of them that takes a broker several
 * milliseconds.
 */
export const PIECES: Readonly<Record<string, { readonly batchOf: (count: number) => Buffer; readonly many: number }>> =
  {
    'empty gzip blocks': { batchOf: emptyGzipBlocks, many: 4_000 },
    'snappy chunks': {
      batchOf: (count) => batchOf('snappy', [SNAPPY_HEADER, ...bytewise(count, '00000003 01 00')]),
      many: 2_000,
    },
    'snappy streams': {
      batchOf: (count) => batchOf('snappy', [repeated(SNAPPY_HEADER, count), compress('snappy', record({}))]),
      many: 2_000,
    },
    'lz4 blocks': {
      batchOf: (count) => batchOf('lz4', [hex('04224d18 604082'), ...bytewise(count, '01000080'), Buffer.alloc(4)]),
      many: 6_000,
    },
    'zstd frames': { batchOf: (count) => batchOf('zstd', bytewise(count, `${ZSTD_MAGIC} 00 00 090000`)), many: 900 },
    'zstd frames with a window of 128 MiB': {
      batchOf: (count) => batchOf('zstd', bytewise(count, `${ZSTD_MAGIC} 00 88 090000`)),
      many: 20,
    },
    'zstd blocks': {
      batchOf: (count) => batchOf('zstd', [hex(`${ZSTD_MAGIC} 00 00`), ...bytewise(count, '080000'), hex('010000')]),
      many: 25_000,
    },
    'skippable zstd frames': {
      batchOf: (count) => batchOf('zstd', [repeated(hex('502a4d18 00000000'), count), compress('zstd', record({}))]),
      many: 25_000,
    },
    records: { batchOf: manyRecords, many: 50_000 },
    'records with wrong offsets': {
      batchOf: (count) => batchOf('none', [repeated(record({}), count)], count),
      many: 3_000,
    },
    headers: { batchOf: manyHeaders, many: 100_000 },
    'headers in lz4': { batchOf: (count) => manyHeaders(count, 'lz4'), many: 100_000 },
    'headers in zstd': { batchOf: (count) => manyHeaders(count, 'zstd'), many: 100_000 },
  }
