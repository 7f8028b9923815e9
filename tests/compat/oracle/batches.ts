/**
 * Builds the record batches that the scenarios produce: valid batches, and batches with a single deliberate defect. The
 * timestamps are fixed, so that every run sends the same bytes. This module also decodes fetched batches into the form
 * that the oracle compares.
 */
import {
  BatchBuilder,
  type BatchFields,
  batchesIn,
  type Codec,
  codecOf,
  compressionOf,
  isControl,
  isLogAppendTime,
  type NewRecord,
  readBatchHeader,
  readRecords,
  sealCrc,
} from '@ottla/protocol/records'

/** The base timestamp of scenario records: 2024-01-01. */
export const TIME_MS = 1_704_067_200_000
/**
 * The timestamps of scenario records lie within this interval after the base timestamp. A broker's clock is always
 * beyond that interval.
 */
const YEAR_MS = 31_536_000_000

export interface BatchText extends BatchFields {
  /** Each entry is one record. A string is its value. */
  readonly records?: readonly (string | Partial<NewRecord>)[]
  readonly codec?: Codec
  /** Modifies the encoded batch. The checksum is corrected afterwards, except with `wrongCrc`. */
  readonly spoil?: (batch: Buffer) => unknown
  readonly wrongCrc?: boolean
}

/** Builds one record batch. */
export function batch(text: BatchText = {}): Buffer {
  const { records = ['value'], codec = 'none', spoil, wrongCrc = false, ...fields } = text
  const builder = new BatchBuilder({ bytesMax: 2 ** 24, codec })
  for (const [i, record] of records.entries()) {
    const given = typeof record === 'string' ? { value: record } : record
    builder.append({ timestampMs: TIME_MS + i, key: null, value: null, ...given })
  }
  const built = Buffer.from(builder.build(fields))
  spoil?.(built)
  if (spoil && !wrongCrc) sealCrc(built, 0)
  return built
}

/** The byte positions of the batch header fields, for scenarios that modify a field. */
export const AT = {
  baseOffset: 0,
  length: 8,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseSequence: 53,
  recordCount: 57,
  records: 61,
} as const

/** Decodes all complete batches. An incomplete batch at the end is omitted, because clients ignore it. */
export function shownBatches(records: Buffer): unknown[] {
  return [...batchesIn(records)].map(shownBatch)
}

function shownBatch(bytes: Buffer): unknown {
  const header = readBatchHeader(bytes, 0)
  const { baseOffset, leaderEpoch, attributes, lastOffsetDelta, producerId, producerEpoch, baseSequence } = header
  // The broker writes the end marker of a transaction. Its key and value are compared as bytes.
  const hasOwnTime = !isLogAppendTime(attributes) && !isControl(attributes)
  const shownBytes = isControl(attributes) ? shownHex : shownText
  const records = readRecords(bytes).map(({ offset, timestamp, key, value, headers }) => {
    const time = hasOwnTime && timestamp - TIME_MS < YEAR_MS ? timestamp - TIME_MS : '<now>'
    const more = headers.map((header) => `${header.key}=${shownBytes(header.value)}`).join(' ')
    return `${offset} +${time} ${shownBytes(key)}:${shownBytes(value)} ${more}`.trimEnd()
  })
  const maxTimestamp = hasOwnTime ? header.maxTimestampMs - TIME_MS : '<now>'
  return {
    baseOffset,
    lastOffsetDelta,
    leaderEpoch,
    codec: codecOf(compressionOf(attributes)),
    flags: attributes >> 3,
    maxTimestamp,
    producerId,
    producerEpoch,
    baseSequence,
    records,
  }
}

const SHOWN_BYTES_MAX = 24

function shownHex(bytes: Buffer | null): string {
  return bytes === null ? 'null' : bytes.toString('hex')
}

function shownText(bytes: Buffer | null): string {
  if (bytes === null) return 'null'
  const text = bytes.toString('latin1')
  return text.length <= SHOWN_BYTES_MAX ? text : `${text.slice(0, SHOWN_BYTES_MAX)}… (${text.length})`
}
