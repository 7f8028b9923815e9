/**
 * Determines when records are due for share groups. The `ottla-deliver-at` header gives the time as text, in ms since the Unix epoch; if
 * there are several, the last one applies, as in Kafka's clients. Without the header, a record is due at its timestamp plus the topic's
 * `share.delivery.delay.ms`. An invalid header is ignored.
 *
 * Brokers do not index these times on produce, so each batch is scanned before it is delivered to a share group. The scan skips keys and
 * values, which is faster than searching all bytes for the header name. A compressed batch must be decompressed first.
 */
import {
  batchAttributes,
  batchRecordCount,
  compressionOf,
  DecompressionError,
  MissingModuleError,
  RecordFormatError,
  RecordReader,
  Scratch,
} from '@ottla/protocol/records'
import { type DelayedRange, RANGE_OFFSETS_MIN } from './due-index.ts'

export const DELIVER_AT_HEADER = 'ottla-deliver-at'
/** The latest valid due time: the end of the year 9999. A larger value is a mistake, such as a time in microseconds or nanoseconds. */
const LATEST_MS = 253_402_300_799_999
/** The format of the header value. A fractional part, which results from adding random jitter, is accepted and rounded up. */
const DECIMAL = /^\d{1,15}(\.\d*)?$/
const NAME = Buffer.from(DELIVER_AT_HEADER)

/** Maximum number of records scanned per read, which takes a few milliseconds. */
const WORK_MAX = 10_000
/**
 * The number of decompressed bytes that are charged as one record against the scan limit, because decompressing them costs about as much as
 * scanning one record.
 */
const DECOMPRESSED_BYTES_PER_RECORD = 50

export interface DueTimeRules {
  readonly nowMs: number
  /** `share.delivery.delay.ms` of the topic. */
  readonly delayMs: number
}

/**
 * Returns the records of a batch that are not due yet, or null if the scan has reached its limit and the batch is deferred to the next
 * read.
 */
export type BatchScan = (batch: Buffer) => readonly DelayedRange[] | null

export class DueTimes {
  readonly #scratch = new Scratch()
  #work = 0

  /** Scans the batches of one read until `recordsMax` records are due or the work limit is reached. */
  dueScanner(rules: DueTimeRules, recordsMax: number): BatchScan {
    let [left, isFirst] = [recordsMax, true]
    this.#work = 0
    return (batch) => {
      if (!isFirst && (left <= 0 || this.#work >= WORK_MAX)) return null
      isFirst = false
      const delayed = this.#delayedIn(batch, rules)
      left -= batchRecordCount(batch, 0) - delayed.reduce((sum, { first, last }) => sum + last - first + 1, 0)
      return delayed
    }
  }

  #delayedIn(batch: Buffer, rules: DueTimeRules): readonly DelayedRange[] {
    this.#work += batchRecordCount(batch, 0)
    try {
      const reader = new RecordReader(batch, { scratch: this.#scratch })
      if (compressionOf(batchAttributes(batch, 0)) !== 0)
        this.#work += reader.cursor.buffer.length / DECOMPRESSED_BYTES_PER_RECORD
      return delayedRanges(reader, rules)
    } catch (error) {
      // Treat the records of an undecodable batch as due. The consumer detects and reports the corruption itself.
      if (isUndecodable(error)) return []
      throw error
    }
  }
}

/** Whether the error indicates that this broker cannot decode the records of a batch. */
export function isUndecodable(error: unknown): boolean {
  return (
    error instanceof DecompressionError || error instanceof RecordFormatError || error instanceof MissingModuleError
  )
}

function delayedRanges(reader: RecordReader, { nowMs, delayMs }: DueTimeRules): readonly DelayedRange[] {
  const ranges: DelayedRange[] = []
  let isNext = false
  while (reader.next()) {
    const { offset, timestamp } = reader
    // Without a delay the record is due immediately, even if the producer's clock is ahead.
    const dueMs = deliverAt(reader) ?? (delayMs === 0 ? nowMs : timestamp + delayMs)
    if (dueMs <= nowMs || dueMs > LATEST_MS) {
      isNext = false
      continue
    }
    const before = isNext ? ranges.at(-1) : undefined
    const isJoined = before !== undefined && offset - before.first < RANGE_OFFSETS_MIN
    if (isJoined) ranges[ranges.length - 1] = { ...before, last: offset, dueMs: Math.min(before.dueMs, dueMs) }
    else ranges.push({ first: offset, last: offset, dueMs })
    isNext = true
  }
  return ranges
}

/** Returns the time in the `ottla-deliver-at` header, or null if the header is missing or invalid. */
function deliverAt(reader: RecordReader): number | null {
  const { buffer, headerCount, headersAt, position } = reader.cursor
  // Search the raw bytes for the header name first. Most headers are unrelated, such as tracing headers, and searching is faster than
  // decoding them into objects.
  if (headerCount === 0 || buffer.subarray(headersAt, position).indexOf(NAME) < 0) return null
  const text =
    reader.headers
      .findLast(({ key }) => key === DELIVER_AT_HEADER)
      ?.value?.toString('latin1')
      .trim() ?? ''
  const atMs = DECIMAL.test(text) ? Math.ceil(Number(text)) : Infinity
  return atMs <= LATEST_MS ? atMs : null
}
