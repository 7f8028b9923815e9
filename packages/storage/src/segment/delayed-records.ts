/**
 * Determines when records are due for share groups. The `ottla-deliver-at` header gives the time as text, in ms since
 * the Unix epoch; if there are several, the last one applies, as in Kafka's clients. Without the header, a record is
 * due at its timestamp plus the topic's `share.delivery.delay.ms`. An invalid header is ignored.
 */
import type { RecordHeader, RecordReader } from '@ottla/protocol/records'

export const DELIVER_AT_HEADER = 'ottla-deliver-at'
/**
 * The latest valid due time: the end of the year 9999. A larger value is a mistake, such as a time in microseconds or
 * nanoseconds.
 */
const LATEST_MS = 253_402_300_799_999
/**
 * The format of the header value. A fractional part, which results from adding random jitter, is accepted and rounded
 * up.
 */
const DECIMAL = /^\d{1,15}(\.\d*)?$/
/**
 * The headers of a record that has more are not decoded, because each becomes an object, and a compressed batch can
 * hold millions.
 */
export const HEADERS_MAX = 100_000
const NO_HEADERS: readonly RecordHeader[] = []
const NAME = Buffer.from(DELIVER_AT_HEADER)

export interface DueTimeRules {
  readonly nowMs: number
  /** `share.delivery.delay.ms` of the topic. */
  readonly delayMs: number
  /** Consecutive delayed records are joined into ranges of up to this many offsets. */
  readonly rangeOffsetsMax: number
}

export interface DelayedRecords {
  readonly first: number
  readonly last: number
  /** The earliest due time in the range. */
  readonly dueMs: number
}

export function delayedRanges(
  reader: RecordReader,
  { nowMs, delayMs, rangeOffsetsMax }: DueTimeRules,
): DelayedRecords[] {
  const ranges: DelayedRecords[] = []
  let isNext = false
  while (reader.next()) {
    const { offset, timestamp } = reader
    const dueMs = dueMsOf({ headers: headersToSearch(reader), timestampMs: timestamp }, delayMs)
    if (dueMs <= nowMs) {
      isNext = false
      continue
    }
    const before = isNext ? ranges.at(-1) : undefined
    const isJoined = before !== undefined && offset - before.first < rangeOffsetsMax
    if (isJoined) ranges[ranges.length - 1] = { ...before, last: offset, dueMs: Math.min(before.dueMs, dueMs) }
    else ranges.push({ first: offset, last: offset, dueMs })
    isNext = true
  }
  return ranges
}

/** Returns when a record is due, or −Infinity if it is not delayed. `delayMs` is the topic's `share.delivery.delay.ms`. */
export function dueMsOf(record: { headers: readonly RecordHeader[]; timestampMs: number }, delayMs: number): number {
  // Without a delay the record is due immediately, even if the producer's clock is ahead.
  const dueMs = deliverAt(record.headers) ?? (delayMs === 0 ? -Infinity : record.timestampMs + delayMs)
  return dueMs > LATEST_MS ? -Infinity : dueMs
}

/** Returns no headers unless the record may have the header `ottla-deliver-at`. */
function headersToSearch(reader: RecordReader): readonly RecordHeader[] {
  const { buffer, headerCount, headersAt, position } = reader.cursor
  // Search the raw bytes for the header name first. Most headers are unrelated, such as tracing headers, and searching
  // is faster than decoding them into objects.
  if (headerCount === 0 || headerCount > HEADERS_MAX || buffer.subarray(headersAt, position).indexOf(NAME) < 0)
    return NO_HEADERS
  return reader.headers
}

/** Returns the time in the `ottla-deliver-at` header, or null if the header is missing or invalid. */
function deliverAt(headers: readonly RecordHeader[]): number | null {
  if (headers.length === 0) return null
  const text =
    headers
      .findLast(({ key }) => key === DELIVER_AT_HEADER)
      ?.value?.toString('latin1')
      .trim() ?? ''
  const atMs = DECIMAL.test(text) ? Math.ceil(Number(text)) : Infinity
  return atMs <= LATEST_MS ? atMs : null
}
