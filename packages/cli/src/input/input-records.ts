/** Converts plain input lines to records. Their bytes are stored unchanged. */
import { isUtf8 } from 'node:buffer'
import type { ProducerRecord } from '@ottla/client/producer'
import { InputError } from '@ottla/insight/record-json'
import { parsePair, UsageError } from '../arguments/arguments.ts'

const WHITESPACE = [9, 10, 13, 32]

export interface LineOptions {
  /** The key of a line that has none. */
  readonly key?: string | Buffer | null
  /**
   * The separator between key and value. A line without the separator has no key. If this is null, no line has a key.
   */
  readonly keySeparator: Buffer | null
  /** A key or value that is exactly these bytes becomes null. */
  readonly nullMarker: Buffer | null
  readonly headers: readonly { readonly key: string; readonly value: string }[]
  readonly partition: number | null
}

/** Parses one line. Returns null if the line contains no record. */
export type LineParser = (line: Buffer, lineNumber: number) => ProducerRecord | null

/** A record that may span several lines of the input. */
export interface NumberedRecord {
  readonly record: ProducerRecord
  readonly line: number
  /** The line after the record. */
  readonly nextLine: number
  /** The approximate size of its key and value. */
  readonly bytes: number
}

/** Other control characters are not blank, because a short encoded value has nothing else. */
export function isBlank(line: Buffer): boolean {
  return line.every((byte) => WHITESPACE.includes(byte))
}

export function parseHeaders(texts: readonly string[]): { key: string; value: string }[] {
  return texts.map(parsePair).map(([key, value]) => ({ key, value }))
}

/** Evaluates the options once, so that the common case costs one object per line. */
export function plainLines(options: LineOptions): LineParser {
  const { key = null, keySeparator, nullMarker, headers, partition } = options
  const common = {
    ...(key === null ? {} : { key }),
    ...(headers.length === 0 ? {} : { headers }),
    ...(partition === null ? {} : { partition }),
  }
  const unmarked = (bytes: Buffer): Buffer | null => (nullMarker !== null && bytes.equals(nullMarker) ? null : bytes)
  if (keySeparator === null && nullMarker === null) return (value) => ({ value, ...common })
  if (keySeparator === null) return (value) => ({ value: unmarked(value), ...common })
  if (keySeparator.length === 0) throw new UsageError('The key separator must not be empty')
  return (line) => {
    const at = line.indexOf(keySeparator)
    if (at < 0) return { value: unmarked(line), ...common }
    return { ...common, key: unmarked(line.subarray(0, at)), value: unmarked(line.subarray(at + keySeparator.length)) }
  }
}

/**
 * Extends a parser of plain lines, so that it throws InputError for a key or value that is no text. Binary data has
 * line feeds of its own, so its lines are rarely records.
 */
export function onlyText(parse: LineParser): LineParser {
  const isText = (bytes: unknown): boolean => !Buffer.isBuffer(bytes) || (isUtf8(bytes) && !bytes.includes(0))
  return (line, number) => {
    const record = parse(line, number)
    if (isText(record?.value) && isText(record?.key)) return record
    throw new InputError(
      number,
      'it is not UTF-8 text. Name its encoding, such as --encoding windows-1252, or store the bytes of each line with --encoding raw. To copy binary records, add --json to both consume and produce',
    )
  }
}
