/**
 * Validates a producer's batch before it is assigned offsets, with the checks in Kafka's order, and applies the topic's
 * timestamp type and compression. Performs no I/O. Sequence numbers are checked by the log, and leadership by the
 * partition.
 *
 * `checkProducedRecords` checks the framing. `inspectBatch` does all codec work and does not modify the batch, so it
 * can run in another thread (inspection-job.ts). It creates a new batch if the topic has a different codec, or the
 * record offsets have gaps. `validateBatch` sets the timestamps when the batch is appended.
 *
 * With `produce.validation=checksum`, most compressed batches are not decompressed (`isHeaderTrusted`). Code that reads
 * stored records must therefore expect anything inside them (protocol/src/records/stored-records.ts).
 *
 * Difference from Kafka: the decompressed size of a batch is limited, see `decompressedBytesMax`. A larger batch is
 * rejected with MESSAGE_TOO_LARGE. Kafka has no limit, so a small request can make it decompress gigabytes.
 */

import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import {
  BATCH_OVERHEAD,
  BatchBuilder,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchLastOffsetDelta,
  batchMagic,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSize,
  type Codec,
  chargeDecompression,
  checkCrc,
  codecOf,
  compress,
  compressionNumber,
  compressionOf,
  DECOMPRESSED_BYTES_MAX,
  DecompressionError,
  decompress,
  decompressBriefly,
  exactTimestamp,
  faultText,
  hasMaxTimestamp,
  headerToRewrite,
  isControl,
  isLogAppendTime,
  isTransactional,
  LOG_APPEND_TIME_FLAG,
  LOG_OVERHEAD,
  MAGIC_V2,
  MissingModuleError,
  RecordCursor,
  type RecordFault,
  type ScanResult,
  type StepBudget,
  scanLz4Records,
  scanRecords,
  setMaxTimestamp,
  writeBatchHeader,
} from '@ottla/protocol/records'
import { findSchemaIds, type SchemaRules, type SchemaUse } from './schema-ids.ts'

/** Limit for the decompressed size of a batch that fits into `max.message.bytes`. */
const DECOMPRESSED_BATCH_BYTES_MAX = 64 * 1024 * 1024
/** The error response for an invalid batch lists at most this many records. */
const RECORD_ERRORS_MAX = 100
/** Renumbering creates objects for each record and header, and a header may have only two bytes. */
const RENUMBERING_STEPS_PER_BYTE = 5
const NO_TIMESTAMP = -1

/** The rules for the content of a batch. They must be plain data, because the worker thread gets a copy. */
export interface AppendRules {
  readonly maxMessageBytes: number
  /** The size limit for each record of a compressed batch. */
  readonly maxDecompressedMessageBytes: number
  readonly segmentBytes: number
  /** Whether `cleanup.policy` contains compact, in which case every record needs a key. */
  readonly compacted: boolean
  readonly timestampType: 'CreateTime' | 'LogAppendTime'
  readonly timestampBeforeMaxMs: number
  readonly timestampAfterMaxMs: number
  /** Codec of stored batches; `producer` keeps the producer's codec. */
  readonly compression: Codec | 'producer'
  /** The compression level; undefined for the codec's default. */
  readonly compressionLevel: number | undefined
  /** Undefined unless the topic requires schema ids. */
  readonly schemas?: SchemaRules | undefined
  /** Whether `produce.validation=checksum` applies. No other rule then needs the records. */
  readonly validatesChecksumOnly?: boolean | undefined
}

export interface RecordError {
  readonly batchIndex: number
  readonly message: string
}

/** The result of inspecting a batch. It is plain data, and holds no reference to the batch's memory. */
export type Inspection = InspectedBatch | BatchRejection

interface InspectedBatch {
  readonly kind: 'inspected'
  /** The batch to store in place of the original; null if the original is stored. */
  readonly rewritten: Buffer | null
  /** The largest timestamp of its records. */
  readonly maxTimestamp: number | bigint
  /** The ids that the caller must still verify, if the topic requires schema ids. */
  readonly schemaUses?: readonly SchemaUse[]
}

export interface ValidBatch {
  readonly kind: 'valid'
  /** The batch to store: the original, or a rewritten copy. */
  readonly buffer: Buffer
  readonly at: number
  readonly logAppendTimeMs: number
}

export type ValidationResult = ValidBatch | BatchRejection

export interface BatchRejection {
  readonly kind: 'rejected'
  readonly error: ErrorName
  readonly message: string | null
  readonly recordErrors: readonly RecordError[]
}

/**
 * One batch, in [at, end) of the buffer. The caller has checked that it is complete and has magic 2;
 * `checkProducedRecords` does so for producers.
 */
export interface BatchToValidate {
  readonly buffer: Buffer
  readonly at: number
  readonly end: number
  readonly nowMs: number
  /**
   * Whether a coordinator of this broker wrote the batch. A transactional offset commit has a producer id, but no
   * sequence number.
   */
  readonly isInternal?: boolean
  /** The decompression limit of the whole request. If omitted, only the per-batch limit applies. */
  readonly unpacking?: UnpackingLimit | undefined
  /** If set, the inspection throws once this budget is spent. */
  readonly steps?: StepBudget | undefined
}

/** Returns the batch to append. The caller passes the inspection result if it is already available. */
export function validateBatch(
  batch: BatchToValidate & { readonly inspection?: Inspection | undefined },
  rules: AppendRules,
): ValidationResult {
  const inspection = batch.inspection ?? inspectBatch(batch, rules)
  if (inspection.kind === 'rejected') return inspection
  const { rewritten, maxTimestamp } = inspection
  const [buffer, at] = [rewritten ?? batch.buffer, rewritten === null ? batch.at : 0]
  const logAppendTime = rules.timestampType === 'LogAppendTime'
  stamp(buffer, at, { timestampMs: logAppendTime ? batch.nowMs : maxTimestamp, logAppendTime })
  return { kind: 'valid', buffer, at, logAppendTimeMs: logAppendTime ? batch.nowMs : -1 }
}

export function inspectBatch(batch: BatchToValidate, rules: AppendRules): Inspection {
  try {
    return checkBatch(batch, rules)
  } catch (error) {
    if (!(error instanceof MissingModuleError)) throw error
    return rejectBatch('UNSUPPORTED_COMPRESSION_TYPE', `This broker cannot use the compression codec: ${error.message}`)
  }
}

/** Throws MissingModuleError. */
function checkBatch(batch: BatchToValidate, rules: AppendRules): Inspection {
  const rejection = checkEnvelope(batch, rules) ?? checkHeader(batch)
  if (rejection) return rejection
  const { buffer, at, end } = batch
  const codec = codecOf(compressionOf(batchAttributes(buffer, at)))
  if (codec === undefined) return rejectBatch('INVALID_RECORD', 'The batch has an unknown compression codec')
  if (isHeaderTrusted(batch, rules)) {
    const maxTimestamp = batchMaxTimestamp(buffer, at)
    return checkStoredSize(batchSize(buffer, at), rules) ?? { kind: 'inspected', rewritten: null, maxTimestamp }
  }
  const section = codec === 'none' ? { buffer, start: at + BATCH_OVERHEAD, end } : inflate(batch, rules, codec)
  if ('kind' in section) return section
  const scan = scanRecords(section.buffer, section.start, section.end, batchRecordCount(buffer, at), batch)
  if (!scan.ok && scan.reason === 'offset-delta') {
    batch.steps?.spend((section.end - section.start) * RENUMBERING_STEPS_PER_BYTE)
    return rewriteRenumbered(batch, rules, codec)
  }
  if (!scan.ok) return malformedRecord(scan.index, scan.reason)
  const mayBeTooLarge = codec !== 'none' && section.end - section.start > rules.maxDecompressedMessageBytes
  const inspection =
    (mayBeTooLarge ? checkUnpackedSizes(batch, rules, section) : null) ??
    (isAnyRecordSuspect(batch, rules, scan) ? checkEachRecord(batch, rules, section) : null) ??
    inTopicCodec(batch, rules, { codec, section, scan })
  if (rules.schemas === undefined || batch.isInternal === true || inspection.kind === 'rejected') return inspection
  const found = findSchemaIds(new RecordCursor(section.buffer, section.start, section.end), rules.schemas)
  return 'message' in found ? invalidRecord(found) : { ...inspection, schemaUses: found }
}

/** The attributes that a producer sets: the codec, and whether the batch is transactional. */
const PRODUCER_ATTRIBUTES = 0x17

/**
 * Whether the batch is stored without a look at its records. The log takes offsets and timestamps from the header, so a
 * batch with an unusual header is validated in full. In particular, a batch takes at most one offset for each of its
 * bytes. Otherwise a few bytes could roll a segment, and a few million batches could exhaust the offsets.
 */
export function isHeaderTrusted({ buffer, at, end, nowMs }: BatchToValidate, rules: AppendRules): boolean {
  if (rules.validatesChecksumOnly !== true) return false
  const attributes = batchAttributes(buffer, at)
  if (compressionOf(attributes) === 0 || (attributes & ~PRODUCER_ATTRIBUTES) !== 0) return false
  if (batchRecordCount(buffer, at) > end - at - BATCH_OVERHEAD) return false
  const [firstMs, largestMs] = [batchBaseTimestamp(buffer, at), batchMaxTimestamp(buffer, at)]
  const latestMs = Math.min(nowMs + rules.timestampAfterMaxMs, Number.MAX_SAFE_INTEGER)
  return firstMs >= 0 && firstMs <= largestMs && largestMs <= latestMs
}

function checkEnvelope({ buffer, at }: BatchToValidate, rules: AppendRules): BatchRejection | null {
  if (batchBaseOffset(buffer, at) !== 0) {
    return rejectBatch(
      'INVALID_RECORD',
      `The base offset of a producer's batch must be 0, not ${batchBaseOffset(buffer, at)}`,
    )
  }
  if (batchSize(buffer, at) > rules.maxMessageBytes) {
    const message = `The batch has ${batchSize(buffer, at)} bytes, max.message.bytes allows ${rules.maxMessageBytes}`
    return rejectBatch('MESSAGE_TOO_LARGE', message)
  }
  return checkCrc(buffer, at) ? null : rejectBatch('CORRUPT_MESSAGE', 'The batch has an invalid checksum')
}

function checkHeader({ buffer, at, isInternal }: BatchToValidate): BatchRejection | null {
  const count = batchRecordCount(buffer, at)
  const countFromOffsets = batchLastOffsetDelta(buffer, at) + 1
  if (countFromOffsets <= 0) return rejectBatch('INVALID_RECORD', 'The batch has an invalid offset range')
  if (count <= 0) return rejectBatch('INVALID_RECORD', `The batch has an invalid record count: ${count}`)
  if (countFromOffsets !== count) {
    return rejectBatch('INVALID_RECORD', `The batch declares ${count} records, but spans ${countFromOffsets} offsets`)
  }
  if (isControl(batchAttributes(buffer, at)))
    return rejectBatch('INVALID_RECORD', 'Clients may not write control records')
  if (isInternal !== true && batchProducerId(buffer, at) >= 0 && batchBaseSequence(buffer, at) < 0) {
    return rejectBatch('INVALID_RECORD', 'A batch with a producer id must have a sequence number')
  }
  return null
}

interface Section {
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
}

/**
 * Returns the limit for the decompressed size of a batch. Records that would be accepted uncompressed are also accepted
 * compressed, up to the size that consumers can decompress.
 */
function decompressedBytesMax({ maxMessageBytes }: AppendRules): number {
  return Math.min(Math.max(DECOMPRESSED_BATCH_BYTES_MAX, maxMessageBytes), DECOMPRESSED_BYTES_MAX)
}

/**
 * Returns the records, which are valid until the next decompression in this thread. Returns the inspection instead if
 * decompression has already decided it.
 */
function inflate(batch: BatchToValidate, rules: AppendRules, codec: Codec): Section | Inspection {
  const { buffer, at, end, unpacking, steps } = batch
  const maxBytes = decompressedBytesMax(rules)
  const blob = buffer.subarray(at + BATCH_OVERHEAD, end)
  if (steps !== undefined) chargeDecompression(codec, blob, steps)
  const allowed = Math.min(maxBytes, unpacking?.allowedFor(blob.length) ?? maxBytes)
  try {
    const inspection = codec === 'lz4' ? inspectBlockwise(batch, rules, { blob, maxBytes: allowed }) : null
    if (inspection !== null) return inspection
    const inflated = decompressBriefly(codec, blob, allowed)
    unpacking?.unpacked(inflated.length)
    return { buffer: inflated, start: 0, end: inflated.length }
  } catch (error) {
    if (!(error instanceof DecompressionError)) throw error
    // Decompression of corrupt data may fail only at the end, so the whole allowance is charged to the request.
    unpacking?.unpacked(allowed)
    return rejectBatch(error.kind === 'too-large' ? 'MESSAGE_TOO_LARGE' : 'INVALID_RECORD', error.message)
  }
}

/**
 * Inspects an lz4 batch without holding all its records, so that a large batch does not flush the CPU's cache. Returns
 * null if the records are needed: for a rule of the topic, or to say which of them are invalid.
 */
function inspectBlockwise(
  batch: BatchToValidate,
  rules: AppendRules,
  { blob, maxBytes }: { blob: Buffer; maxBytes: number },
): Inspection | null {
  const { buffer, at, unpacking, steps } = batch
  if (rules.schemas !== undefined || (rules.compression !== 'producer' && rules.compression !== 'lz4')) return null
  const scanned = scanLz4Records(blob, { count: batchRecordCount(buffer, at), maxBytes, steps })
  if (scanned === null) return null
  const { scan, sizeBytes } = scanned
  if (sizeBytes > rules.maxDecompressedMessageBytes || isAnyRecordSuspect(batch, rules, scan)) return null
  unpacking?.unpacked(sizeBytes)
  const maxTimestamp = exactTimestamp(buffer, at, scan.maxTimestampDelta)
  return checkStoredSize(batchSize(buffer, at), rules) ?? { kind: 'inspected', rewritten: null, maxTimestamp }
}

function malformedRecord(index: number, fault: RecordFault): BatchRejection {
  return invalidRecord({ batchIndex: index, message: `Record ${index} is malformed: ${faultText(fault)}` })
}

export function invalidRecord(recordError: RecordError): BatchRejection {
  return { kind: 'rejected', error: 'INVALID_RECORD', message: recordError.message, recordErrors: [recordError] }
}

function checkUnpackedSizes(
  { buffer, at }: BatchToValidate,
  { maxDecompressedMessageBytes: bytesMax }: AppendRules,
  section: Section,
): BatchRejection | null {
  const bad = badRecords(section, batchRecordCount(buffer, at), ({ startAt, position }) => {
    const bytes = position - startAt
    const message = `The record has ${bytes} bytes, max.decompressed.message.bytes allows ${bytesMax}`
    return bytes > bytesMax ? { error: 'INVALID_RECORD', message } : null
  })
  if (bad.length === 0) return null
  const recordErrors = bad.map(({ batchIndex, message }) => ({ batchIndex, message }))
  return { kind: 'rejected', error: 'INVALID_RECORD', message: bad[0]!.message, recordErrors }
}

type GoodScan = Extract<ScanResult, { ok: true }>

/**
 * Whether a record may lack its key or have an invalid timestamp, judged by the batch's minimum and maximum timestamps.
 * Only such a batch is scanned again, to list the invalid records.
 */
function isAnyRecordSuspect(batch: BatchToValidate, rules: AppendRules, scan: GoodScan): boolean {
  const times = timeRules(batch, rules)
  const base = batchBaseTimestamp(batch.buffer, batch.at)
  const lacksKey = rules.compacted && scan.nullKeyIndex >= 0
  // A record without a timestamp (−1) masks the minimum timestamp of the other records, so such a batch is also scanned
  // again.
  const oldestIsOutside = base + scan.minTimestampDelta < times.earliestMs
  const timeIsSuspect = times.flagged || oldestIsOutside || isOutside(base + scan.maxTimestampDelta, times)
  return lacksKey || timeIsSuspect
}

function checkEachRecord(batch: BatchToValidate, rules: AppendRules, section: Section): BatchRejection | null {
  const times = timeRules(batch, rules)
  const base = batchBaseTimestamp(batch.buffer, batch.at)
  const bad = badRecords(section, batchRecordCount(batch.buffer, batch.at), (cursor) => {
    if (rules.compacted && cursor.keyLength < 0) return KEY_MISSING
    if (times.flagged) return FLAG_FORBIDDEN
    const timestamp = base + cursor.timestampDelta
    return isOutside(timestamp, times) ? { error: 'INVALID_TIMESTAMP', message: outOfRange(timestamp) } : null
  })
  if (bad.length === 0) return null
  const error = bad.some((record) => record.error === 'INVALID_TIMESTAMP') ? 'INVALID_TIMESTAMP' : 'INVALID_RECORD'
  const recordErrors = bad.map(({ batchIndex, message }) => ({ batchIndex, message }))
  return { kind: 'rejected', error, message: 'One or more records have been rejected', recordErrors }
}

interface RecordFailure {
  readonly error: 'INVALID_TIMESTAMP' | 'INVALID_RECORD'
  readonly message: string
}

const KEY_MISSING: RecordFailure = { error: 'INVALID_RECORD', message: 'Compacted topics need a key on every record' }
const FLAG_FORBIDDEN: RecordFailure = {
  error: 'INVALID_TIMESTAMP',
  message: 'Producers may not set the timestamp type to LogAppendTime',
}

function outOfRange(timestamp: number): string {
  return `Timestamp ${timestamp} is out of the range allowed by message.timestamp.before/after.max.ms`
}

interface TimeRules {
  /** Whether the batch is rejected because the producer set the LogAppendTime bit, which only a broker may set. */
  readonly flagged: boolean
  readonly earliestMs: number
  readonly latestMs: number
}

/**
 * Returns the timestamp rules for the batch. On a CreateTime topic, each timestamp except −1 must be close to the
 * current time. A LogAppendTime bit set by the producer is rejected on a LogAppendTime topic, and in a batch without
 * timestamps.
 */
function timeRules({ buffer, at, nowMs }: BatchToValidate, rules: AppendRules): TimeRules {
  const flag = isLogAppendTime(batchAttributes(buffer, at))
  if (rules.timestampType === 'LogAppendTime') return { flagged: flag, earliestMs: -Infinity, latestMs: Infinity }
  return {
    flagged: flag && batchMaxTimestamp(buffer, at) === NO_TIMESTAMP,
    earliestMs: nowMs - rules.timestampBeforeMaxMs,
    latestMs: nowMs + rules.timestampAfterMaxMs,
  }
}

function isOutside(timestamp: number, times: TimeRules): boolean {
  return timestamp !== NO_TIMESTAMP && (timestamp < times.earliestMs || timestamp > times.latestMs)
}

function badRecords(
  section: Section,
  count: number,
  failureOf: (cursor: RecordCursor) => RecordFailure | null,
): (RecordError & RecordFailure)[] {
  const errors: (RecordError & RecordFailure)[] = []
  const cursor = new RecordCursor(section.buffer, section.start, section.end)
  for (let batchIndex = 0; batchIndex < count && errors.length < RECORD_ERRORS_MAX; batchIndex++) {
    if (!cursor.next()) break
    const failure = failureOf(cursor)
    if (failure !== null) errors.push({ batchIndex, ...failure })
  }
  return errors
}

interface Checked {
  readonly codec: Codec
  readonly section: Section
  readonly scan: GoodScan
}

/** Recompresses a valid batch if the topic specifies a compression type. */
function inTopicCodec(batch: BatchToValidate, rules: AppendRules, checked: Checked): Inspection {
  const { codec, section, scan } = checked
  const target = rules.compression === 'producer' ? codec : rules.compression
  let { buffer, at } = batch
  if (target !== codec) {
    const records = section.buffer.subarray(section.start, section.end)
    buffer = recompressed({ buffer, at, records, codec: target, level: rules.compressionLevel })
    at = 0
  }
  const rejection = checkStoredSize(batchSize(buffer, at), rules)
  if (rejection) return rejection
  const maxTimestamp = exactTimestamp(buffer, at, scan.maxTimestampDelta)
  return { kind: 'inspected', rewritten: target === codec ? null : buffer, maxTimestamp }
}

/**
 * Sets the batch's largest timestamp and its type. A header that is already correct is not changed, and keeps its
 * checksum.
 */
function stamp(buffer: Buffer, at: number, time: { timestampMs: number | bigint; logAppendTime: boolean }): void {
  const flagged = (batchAttributes(buffer, at) & LOG_APPEND_TIME_FLAG) !== 0
  if (flagged === time.logAppendTime && (flagged ? false : hasMaxTimestamp(buffer, at, time.timestampMs))) return
  setMaxTimestamp(buffer, at, time)
}

/**
 * Renumbers the records 0, 1, 2 … if their offsets are not consecutive. Kafka does so only for compressed batches, and
 * stores uncompressed batches with incorrect offsets. Elixir's kafka_ex, for example, gives all records the same
 * offset.
 */
function rewriteRenumbered(batch: BatchToValidate, rules: AppendRules, codec: Codec): Inspection {
  const rewritten = renumbered(batch, { codec, decompressedBytesMax: decompressedBytesMax(rules) })
  if ('fault' in rewritten) return malformedRecord(rewritten.index, rewritten.fault)
  const { buffer } = rewritten
  const inspection = checkBatch({ buffer, at: 0, end: buffer.length, nowMs: batch.nowMs }, rules)
  return inspection.kind === 'rejected' ? inspection : { ...inspection, rewritten: inspection.rewritten ?? buffer }
}

/** The original batch fits into `max.message.bytes`, but may be larger after recompression. */
function checkStoredSize(bytes: number, rules: AppendRules): BatchRejection | null {
  if (bytes > rules.maxMessageBytes) {
    return rejectBatch('MESSAGE_TOO_LARGE', `The recompressed batch has ${bytes} bytes, more than max.message.bytes`)
  }
  return bytes > rules.segmentBytes
    ? rejectBatch('RECORD_LIST_TOO_LARGE', 'The batch is larger than segment.bytes')
    : null
}

export function rejectBatch(error: ErrorName, message: string | null = null): BatchRejection {
  return { kind: 'rejected', error, message, recordErrors: [] }
}

/** The number of header bytes up to and including the magic byte. Kafka does not treat anything shorter as a batch. */
const HEADER_BYTES_TO_MAGIC = 17
/**
 * The size of Kafka's smallest record in any format version. A smaller length indicates corruption rather than an older
 * format.
 */
const LENGTH_MIN = 14
const ZSTD = compressionNumber('zstd')

type ProducedRecords =
  | { readonly buffer: Buffer; readonly at: number; readonly end: number }
  | { readonly error: ErrorName; readonly message: string }

/**
 * Checks the framing of the records that a producer sends for one partition, after the partition lookup: exactly one
 * complete batch of magic 2, with a codec that the request's version allows. The checks run in Kafka's order.
 */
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

const COMPRESSION_BITS = 0x07

/** Returns the batch compressed with another codec. `records` holds its uncompressed records. */
function recompressed(batch: {
  buffer: Buffer
  at: number
  records: Buffer
  codec: Codec
  level: number | undefined
}): Buffer {
  const header = headerToRewrite(batch.buffer, batch.at)
  const section = compress(batch.codec, batch.records, batch.level)
  const rewritten = Buffer.allocUnsafe(BATCH_OVERHEAD + section.length)
  section.copy(rewritten, BATCH_OVERHEAD)
  writeBatchHeader(rewritten, 0, {
    ...header,
    sizeBytes: rewritten.length,
    attributes: (header.attributes & ~COMPRESSION_BITS) | compressionNumber(batch.codec),
  })
  return rewritten
}

/** Returns the batch with record offsets 0, 1, 2 …, or the first malformed record. */
function renumbered(
  { buffer, at, end }: { buffer: Buffer; at: number; end: number },
  options: { codec: Codec; decompressedBytesMax: number },
): { buffer: Buffer } | { index: number; fault: RecordFault } {
  const blob = buffer.subarray(at + BATCH_OVERHEAD, end)
  const section = decompress(options.codec, blob, { maxBytes: options.decompressedBytesMax })
  const count = batchRecordCount(buffer, at)
  const builder = new BatchBuilder({ codec: options.codec, bytesMax: Number.MAX_SAFE_INTEGER })
  const cursor = new RecordCursor(section, 0, section.length)
  for (let index = 0; index < count; index++) {
    if (!cursor.next()) return { index, fault: cursor.fault ?? 'records-missing' }
    const appended = builder.append({
      // The base timestamp is added below, without loss of precision.
      timestampMs: cursor.timestampDelta,
      key: cursor.key(),
      value: cursor.value(),
      headers: cursor.headers(),
    })
    assert(appended, 'A batch builder without a size limit must accept every record')
  }
  if (cursor.position !== section.length) return { index: count, fault: 'bytes-left' }
  const attributes = batchAttributes(buffer, at)
  const built = builder.build({
    producerId: batchProducerId(buffer, at),
    producerEpoch: batchProducerEpoch(buffer, at),
    baseSequence: batchBaseSequence(buffer, at),
    transactional: isTransactional(attributes),
    // Preserve a forbidden LogAppendTime flag, so that the subsequent validation still detects it.
    ...(isLogAppendTime(attributes) ? { logAppendTimeMs: batchMaxTimestamp(buffer, at) } : {}),
  })
  const [header, baseMs] = [headerToRewrite(built, 0), headerToRewrite(buffer, at).baseTimestampMs]
  writeBatchHeader(built, 0, {
    ...header,
    baseTimestampMs: header.baseTimestampMs + baseMs,
    maxTimestampMs: header.maxTimestampMs + (isLogAppendTime(attributes) ? 0n : baseMs),
  })
  return { buffer: built }
}

/** See `UnpackedBytes` in inspection-job.ts. */
export interface UnpackingLimit {
  /** The maximum decompressed size of the next batch, given its compressed size. At least 1. */
  allowedFor(batchBytes: number): number
  /** Charges decompressed bytes to the request. An oversized or corrupt batch is charged the whole allowance. */
  unpacked(bytes: number): void
}
