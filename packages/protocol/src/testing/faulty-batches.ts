/** Compressed batches with a right checksum and a plausible header, whose records are not what the header says. */
import {
  BATCH_OVERHEAD,
  BatchBuilder,
  type Codec,
  compress,
  compressionNumber,
  DECOMPRESSED_BYTES_MAX,
  headerToRewrite,
  varintBytes,
  writeBatchHeader,
  writeVarint,
  writeVarlong64,
} from '../records/index.ts'

/** Each header declares this many records. */
export const FAULTY_COUNT = 3
const ZSTD_BLOCK_BYTES = 128 * 1024

/** A record with the key `k` and the value `faulty`, whose header delays its delivery to share groups for centuries. */
function record(offsetDelta: number, timestampDelta = 0n): Buffer {
  const bytes = Buffer.alloc(100)
  let at = writeVarint(bytes, offsetDelta, writeVarlong64(bytes, timestampDelta, 1))
  for (const field of ['k', 'faulty', 1, 'ottla-deliver-at', '99999999999999']) {
    at = writeVarint(bytes, typeof field === 'number' ? field : field.length, at)
    if (typeof field === 'string') at += bytes.write(field, at)
  }
  const size = Buffer.alloc(varintBytes(at))
  writeVarint(size, at, 0)
  return Buffer.concat([size, bytes.subarray(0, at)])
}

/** A zstd frame of blocks that each repeat a zero. */
function zeros(bytes: number): Buffer {
  const blocks = Array<string>(Math.ceil(bytes / ZSTD_BLOCK_BYTES) - 1).fill('02001000')
  return Buffer.from(['28b52ffd0058', ...blocks, '03001000'].join(''), 'hex')
}

const packed = (codec: Codec, ...records: Buffer[]) => ({ codec, section: compress(codec, Buffer.concat(records)) })

const CONTENTS = {
  'bytes that cannot be decompressed': () => ({ codec: 'lz4', section: Buffer.alloc(100, 'garbage') }),
  'bytes that are no records': () => packed('gzip', Buffer.alloc(100, 0xff)),
  'too few records': () => packed('snappy', record(0)),
  'too many records': () => packed('lz4', record(0), record(1), record(2), record(3)),
  'offsets beyond the batch': () => packed('zstd', record(0), record(1), record(1_000_000)),
  'descending offsets': () => packed('lz4', record(2), record(1), record(-5)),
  'earlier timestamps': () => packed('lz4', ...[0, 1, 2].map((delta) => record(delta, -(2n ** 63n)))),
  'later timestamps': () => packed('lz4', ...[0, 1, 2].map((delta) => record(delta, 2n ** 63n - 1n))),
  'a decompression bomb': () => ({ codec: 'zstd', section: zeros(4 * DECOMPRESSED_BYTES_MAX) }),
} satisfies Record<string, () => { codec: Codec; section: Buffer }>

export type BatchFault = keyof typeof CONTENTS
export const BATCH_FAULTS = Object.keys(CONTENTS) as readonly BatchFault[]

/** Whether the records can be decoded, although they contradict the header. */
export function isReadable(fault: BatchFault): boolean {
  return fault.endsWith('timestamps')
}

/** The header claims that all records have this timestamp. */
export function faultyBatch(fault: BatchFault, fields: { timestampMs: number; baseOffset?: number }): Buffer {
  const { codec, section } = CONTENTS[fault]()
  const builder = new BatchBuilder({ bytesMax: Number.MAX_SAFE_INTEGER })
  for (let i = 0; i < FAULTY_COUNT; i++) builder.append({ timestampMs: fields.timestampMs, key: null, value: null })
  const header = headerToRewrite(builder.build({ baseOffset: fields.baseOffset ?? 0 }), 0)
  const batch = Buffer.concat([Buffer.alloc(BATCH_OVERHEAD), section])
  writeBatchHeader(batch, 0, { ...header, attributes: compressionNumber(codec), sizeBytes: batch.length })
  return batch
}
