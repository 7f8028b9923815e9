/**
 * Owns the conversion of input lines to records. A line is either plain bytes, which are stored unchanged, or one JSON object.
 * Errors have the number of the line.
 */
import { isUtf8 } from 'node:buffer'
import { parseIsoTime } from '@ottla/base/time'
import type { ProducerRecord } from '@ottla/client/producer'
import { parsePair, UsageError } from './arguments.ts'

export interface LineOptions {
  /** The bytes between key and value. A line without them has no key. If null, no line has a key. */
  readonly keySeparator: Buffer | null
  /** A key or value that is exactly these bytes becomes null. */
  readonly nullMarker: Buffer | null
  readonly headers: readonly { readonly key: string; readonly value: string }[]
  readonly partition: number | null
}

/** Returns null for a line without a record. */
export type LineParser = (line: Buffer, lineNumber: number) => ProducerRecord | null

/** A line of the input is malformed. */
export class InputError extends Error {
  constructor(lineNumber: number, reason: string) {
    super(`Line ${lineNumber}: ${reason}`)
    this.name = 'InputError'
  }
}

export function parseHeaders(texts: readonly string[]): { key: string; value: string }[] {
  return texts.map(parsePair).map(([key, value]) => ({ key, value }))
}

/** Evaluates the options once, so that the common case costs one object per line. */
export function plainLines(options: LineOptions): LineParser {
  const { keySeparator, nullMarker, headers, partition } = options
  const common = { ...(headers.length === 0 ? {} : { headers }), ...(partition === null ? {} : { partition }) }
  const unmarked = (bytes: Buffer): Buffer | null => (nullMarker !== null && bytes.equals(nullMarker) ? null : bytes)
  if (keySeparator === null && nullMarker === null) return (value) => ({ value, ...common })
  if (keySeparator === null) return (value) => ({ value: unmarked(value), ...common })
  if (keySeparator.length === 0) throw new UsageError('The key separator must not be empty')
  return (line) => {
    const at = line.indexOf(keySeparator)
    if (at < 0) return { value: unmarked(line), ...common }
    return { key: unmarked(line.subarray(0, at)), value: unmarked(line.subarray(at + keySeparator.length)), ...common }
  }
}

/** The fields that `consume --json` writes. `topic` and `offset` only indicate where a record came from. */
const RECORD_FIELDS = ['key', 'value', 'headers', 'partition', 'timestamp', 'topic', 'offset', 'transaction']
const TRANSACTION_STATES = ['aborted', 'open'] as const
const HEADER_FIELDS = ['key', 'value']

/** A record whose transaction is not committed. */
export interface LeftOut {
  readonly transaction: (typeof TRANSACTION_STATES)[number]
  /** Topic, partition and offset, if the line has them. */
  readonly place: readonly [topic: unknown, partition: unknown, offset: unknown]
}

export interface JsonOptions extends Pick<LineOptions, 'headers' | 'partition'> {
  /** Called for each line that is skipped because its transaction is not committed. */
  readonly onLeftOut: (record: LeftOut) => void
}

/** Reads `{"key": …, "value": …, "headers": …, "partition": 1, "timestamp": …}`, as `consume --json` writes it. */
export function jsonLines(options: JsonOptions): LineParser {
  return (line, lineNumber) => {
    if (isBlank(line)) return null
    const fields = knownFields(parseObject(line, lineNumber), RECORD_FIELDS, lineNumber)
    const transaction = transactionOf(fields['transaction'], lineNumber)
    if (transaction !== null) {
      options.onLeftOut({ transaction, place: [fields['topic'], fields['partition'], fields['offset']] })
      return null
    }
    if (fields['value'] === undefined)
      throw new InputError(lineNumber, 'it has no "value"; for a tombstone, use "value": null')
    const partition = partitionOf(options.partition ?? fields['partition'], lineNumber)
    const timestampMs = timestampOf(fields['timestamp'], lineNumber)
    const headers = [...options.headers, ...headersOf(fields['headers'], lineNumber)]
    return {
      key: bytesOf(fields['key'], 'key', lineNumber),
      value: bytesOf(fields['value'], 'value', lineNumber),
      ...(headers.length === 0 ? {} : { headers }),
      ...(partition === null ? {} : { partition }),
      ...(timestampMs === null ? {} : { timestampMs }),
    }
  }
}

type JsonObject = Readonly<Record<string, unknown>>

function isBlank(line: Buffer): boolean {
  return line.length === 0 || (line[0]! <= 32 && line.every((byte) => byte <= 32))
}

function parseObject(line: Buffer, lineNumber: number): JsonObject {
  if (!isUtf8(line))
    throw new InputError(lineNumber, 'it is not UTF-8; specify its encoding, for example --encoding windows-1252')
  let parsed: unknown
  try {
    parsed = JSON.parse(line.toString('utf8'))
  } catch (error) {
    const cause = error instanceof Error ? error.message : error
    throw new InputError(lineNumber, `it is not a JSON object (${cause}); each line must contain a whole object`)
  }
  if (!isObject(parsed))
    throw new InputError(lineNumber, 'it is not a JSON object; each line must contain a whole object')
  return parsed
}

/** Field names are case-insensitive, because C# and Go applications write `Key` and `Value`. */
function knownFields(parsed: JsonObject, known: readonly string[], lineNumber: number): JsonObject {
  const names = Object.keys(parsed)
  if (names.every((name) => known.includes(name))) return parsed
  const fields: Record<string, unknown> = {}
  for (const name of names) {
    const field = name.toLowerCase()
    if (!known.includes(field)) {
      const given = JSON.stringify(name)
      throw new InputError(lineNumber, `${given} is not one of ${known.join(', ')}; to store other JSON, omit --json`)
    }
    if (field in fields) throw new InputError(lineNumber, `it has "${field}" twice`)
    fields[field] = parsed[name]
  }
  return fields
}

const BASE64 = /^[\w+/-]*={0,2}$/

function bytesOf(value: unknown, what: string, lineNumber: number): string | Buffer | null {
  if (value === undefined || value === null) return null
  if (typeof value === 'string') {
    if (value.isWellFormed()) return value
    throw new InputError(lineNumber, `${what} contains an unpaired surrogate (\\ud800 to \\udfff)`)
  }
  if (isObject(value) && typeof value['base64'] === 'string' && Object.keys(value).length === 1) {
    if (BASE64.test(value['base64'])) return Buffer.from(value['base64'], 'base64')
    throw new InputError(lineNumber, `${what} is not base64`)
  }
  throw new InputError(lineNumber, `${what} is not a string, null or {"base64": "…"}; put other JSON into a string`)
}

/** Accepts a list of {key, value}, which keeps order and duplicates, or an object, which is shorter to write. */
function headersOf(value: unknown, lineNumber: number): { key: string; value: string | Buffer | null }[] {
  if (value === undefined || value === null) return []
  const pairs = Array.isArray(value)
    ? value.map((item) => pairOf(item, lineNumber))
    : isObject(value)
      ? Object.entries(value)
      : null
  if (pairs === null) throw new InputError(lineNumber, 'headers are not an object or a list of {"key", "value"}')
  return pairs.map(([key, bytes]) => ({ key, value: bytesOf(bytes, `header ${key}`, lineNumber) }))
}

function pairOf(item: unknown, lineNumber: number): [string, unknown] {
  const { key, value } = isObject(item) ? knownFields(item, HEADER_FIELDS, lineNumber) : {}
  if (typeof key === 'string') return [key, value]
  throw new InputError(lineNumber, 'a header is not {"key": "…", "value": …}')
}

function partitionOf(value: unknown, lineNumber: number): number | null {
  if (value === undefined || value === null) return null
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new InputError(lineNumber, 'partition is not a whole number of at least 0')
}

function transactionOf(value: unknown, lineNumber: number): LeftOut['transaction'] | null {
  if (value === undefined || value === null) return null
  const state = TRANSACTION_STATES.find((one) => one === value)
  if (state !== undefined) return state
  throw new InputError(lineNumber, `transaction is not one of ${TRANSACTION_STATES.join(', ')}`)
}

function timestampOf(value: unknown, lineNumber: number): number | null {
  if (value === undefined || value === null) return null
  const timeMs = typeof value === 'string' ? parseIsoTime(value) : value
  if (typeof timeMs === 'number' && Number.isSafeInteger(timeMs)) return timeMs
  throw new InputError(lineNumber, 'timestamp is not a whole number of milliseconds or an ISO time')
}

function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
