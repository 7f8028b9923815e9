/**
 * Finds when records are due for share groups. A record names the time in its header `ottla-deliver-at`, in ms since 1970 as text; the last
 * one counts, as in Kafka's clients. Otherwise it is due `share.delivery.delay.ms`, a setting of its topic, after its timestamp. A header
 * that names no time counts as none.
 *
 * Brokers do not note these times when records are produced, so each batch is looked through before a share group gets it. Keys and values
 * are skipped, which is quicker than a search for the name of the header in all bytes. A compressed batch must be unpacked for it.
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
/** The end of the year 9999. A later time is a mistake, or in microseconds or nanoseconds. */
const LATEST_MS = 253_402_300_799_999
/** A fraction, as jitter produces it, is rounded up. */
const DECIMAL = /^\d{1,15}(\.\d*)?$/
const NAME = Buffer.from(DELIVER_AT_HEADER)

/** So many records of a read are looked through at a time, which takes some milliseconds. */
const WORK_MAX = 10_000
/** To unpack so many bytes takes as long as to look at a record. */
const UNPACKED_FOR_ONE = 50

export interface DueTimeRules {
  readonly nowMs: number
  /** `share.delivery.delay.ms` of the topic. */
  readonly delayMs: number
}

/** Returns the records of a batch that are not due yet. Null: there is enough for now, this batch comes with the next read. */
export type Look = (batch: Buffer) => readonly DelayedRange[] | null

export class DueTimes {
  readonly #scratch = new Scratch()
  #work = 0

  /** Looks through the batches of one read, until `recordsMax` are due, or until it has taken long. */
  looking(rules: DueTimeRules, recordsMax: number): Look {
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
      if (compressionOf(batchAttributes(batch, 0)) !== 0) this.#work += reader.cursor.buffer.length / UNPACKED_FOR_ONE
      return delayedRanges(reader, rules)
    } catch (error) {
      // The consumer finds the damage as well, and says so.
      if (isUndecodable(error)) return []
      throw error
    }
  }
}

/** Whether the error says that this broker cannot decode the records of a batch. */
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
    // Without a delay the record is due at once, also if the clock of its producer runs ahead.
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

/** Null if there is no such header, or if it names no time. */
function deliverAt(reader: RecordReader): number | null {
  const { buffer, headerCount, headersAt, position } = reader.cursor
  // Most records with headers have others, such as those of a trace. To make objects of them would take longer.
  if (headerCount === 0 || buffer.subarray(headersAt, position).indexOf(NAME) < 0) return null
  const text =
    reader.headers
      .findLast(({ key }) => key === DELIVER_AT_HEADER)
      ?.value?.toString('latin1')
      .trim() ?? ''
  const atMs = DECIMAL.test(text) ? Math.ceil(Number(text)) : Infinity
  return atMs <= LATEST_MS ? atMs : null
}
