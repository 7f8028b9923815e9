/**
 * Checks the framing of the records that a producer sends for one partition, after the partition lookup: exactly one complete batch of
 * magic 2, with a codec that the request's version allows. The checks run in Kafka's order.
 */
import type { ErrorName } from '@ottla/protocol'
import {
  BATCH_OVERHEAD,
  batchAttributes,
  batchMagic,
  batchSize,
  compressionNumber,
  compressionOf,
  isTransactional,
  LOG_OVERHEAD,
  MAGIC_V2,
} from '@ottla/protocol/records'

/** The number of header bytes up to and including the magic byte. Kafka does not treat anything shorter as a batch. */
const HEADER_BYTES_TO_MAGIC = 17
/** The size of Kafka's smallest record in any format version. A smaller length indicates corruption rather than an older format. */
const LENGTH_MIN = 14
const ZSTD = compressionNumber('zstd')

export type ProducedRecords =
  | { readonly buffer: Buffer; readonly at: number; readonly end: number }
  | { readonly error: ErrorName; readonly message: string }

export function checkProducedRecords(records: Buffer, options: { zstdAllowed: boolean }): ProducedRecords {
  const first = shapeOf(records, 0)
  if (typeof first !== 'number') return first
  if (first === 0)
    return reject('INVALID_RECORD', 'Produce requires exactly one complete record batch for each partition')
  if (batchMagic(records, 0) !== MAGIC_V2)
    return reject('INVALID_RECORD', 'Produce accepts only record batches of version 2')
  if (first < BATCH_OVERHEAD) return reject('CORRUPT_MESSAGE', 'The record batch is shorter than its header')
  const zstd = compressionOf(batchAttributes(records, 0)) === ZSTD
  if (zstd && !options.zstdAllowed)
    return reject('UNSUPPORTED_COMPRESSION_TYPE', 'zstd requires Produce version 7 or later')
  const second = shapeOf(records, first)
  if (typeof second !== 'number') return second
  if (second !== 0) return reject('INVALID_RECORD', 'Produce accepts only one record batch for each partition')
  return { buffer: records, at: 0, end: first }
}

/** Whether the first batch belongs to a transaction. The batch is not otherwise validated. */
export function startsTransactional(records: Buffer): boolean {
  if (records.length < BATCH_OVERHEAD || batchMagic(records, 0) !== MAGIC_V2) return false
  return isTransactional(batchAttributes(records, 0))
}

/** The size of the batch at `at`; 0 if it is incomplete, because an incomplete last batch is ignored. */
function shapeOf(records: Buffer, at: number): number | Extract<ProducedRecords, { error: ErrorName }> {
  if (records.length - at < HEADER_BYTES_TO_MAGIC) return 0
  const size = batchSize(records, at)
  if (size - LOG_OVERHEAD < LENGTH_MIN) return reject('CORRUPT_MESSAGE', 'The record batch has an invalid length')
  const magic = batchMagic(records, at)
  if (magic < 0 || magic > MAGIC_V2)
    return reject('CORRUPT_MESSAGE', `The record batch has an unknown version: ${magic}`)
  return size > records.length - at ? 0 : size
}

function reject(error: ErrorName, message: string): Extract<ProducedRecords, { error: ErrorName }> {
  return { error, message }
}
