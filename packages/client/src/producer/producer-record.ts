/** Owns what a program gives to `send`: the fields of a record, the check of their types, their size, and their copy. */
import type { NewRecordHeader, RecordBytes } from '@ottla/protocol/records'

export interface ProducerRecord {
  /** When left out, the key decides; records without a key are spread evenly. */
  readonly partition?: number
  readonly key?: RecordBytes | null
  readonly value: RecordBytes | null
  readonly headers?: readonly NewRecordHeader[]
  /** A whole number, in ms since 1970; −1 for none. Now when left out. */
  readonly timestampMs?: number
}

/** The most that a record needs besides its key, value and headers, including the header of the batch. */
const RECORD_OVERHEAD_BYTES = 100

/** The most that the record needs in a batch of its own, in bytes. */
export function sizeOf(record: ProducerRecord): number {
  let size = RECORD_OVERHEAD_BYTES + bytesOf(record.key ?? null) + bytesOf(record.value)
  for (const header of record.headers ?? []) size += 10 + bytesOf(header.key) + bytesOf(header.value)
  return size
}

/** For a record that has to wait. The caller may reuse its object, headers and bytes as soon as `send` has returned. */
export function copyOf(record: ProducerRecord): ProducerRecord {
  // Named one by one, because a spread leaves out the getters of a class.
  const { partition, key, value, headers, timestampMs } = record
  const copy: { -readonly [Name in keyof ProducerRecord]: ProducerRecord[Name] } = { ...record, value: ownBytes(value) }
  if (partition !== undefined) copy.partition = partition
  if (timestampMs !== undefined) copy.timestampMs = timestampMs
  if (key !== undefined) copy.key = ownBytes(key)
  if (Array.isArray(headers))
    copy.headers = headers.map((header) => ({ key: header.key, value: ownBytes(header.value) }))
  return copy
}

/** A copy of bytes. Everything else is returned as it is. */
export function ownBytes<Part>(part: Part): Part | Buffer {
  return part instanceof Uint8Array ? Buffer.from(part) : part
}

/** TypeScript checks this. But a program without types could store text such as "[object Object]", or nothing. */
export function checkTypes(topic: string, { key = null, value, headers }: ProducerRecord): void {
  if (headers !== undefined) checkHeaders(topic, headers)
  if (isTextOrBytes(key) && isTextOrBytes(value)) return
  const what = value === undefined ? 'a record without a value' : `${typeof (isTextOrBytes(key) ? value : key)}s`
  const advice = 'keys and values are text, bytes or null; JSON.stringify makes text of an object'
  throw new TypeError(`Cannot send ${what} to "${topic}": ${advice}`)
}

function checkHeaders(topic: string, headers: readonly NewRecordHeader[]): void {
  if (Array.isArray(headers) && headers.every(isHeader)) return
  const advice = "headers are a list of { key: 'NAME', value }, where the value is text, bytes or null"
  throw new TypeError(`Cannot send these headers to "${topic}": ${advice}`)
}

function isHeader(header: unknown): boolean {
  const { key, value } = (header ?? {}) as { key?: unknown; value?: unknown }
  return typeof key === 'string' && isTextOrBytes(value)
}

function isTextOrBytes(part: unknown): boolean {
  return typeof part === 'string' || part === null || part instanceof Uint8Array
}

function bytesOf(bytes: RecordBytes | null): number {
  if (bytes === null) return 0
  return typeof bytes === 'string' ? Buffer.byteLength(bytes) : bytes.length
}
