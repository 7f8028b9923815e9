/** Takes the key and the timestamp of a record from the fields of its value, for `--key-field` and `--timestamp-field`. */
import { isUtf8 } from 'node:buffer'
import { errorMessageOf, isObject } from '@ottla/base'
import { parseIsoTime } from '@ottla/base/time'
import { InputError } from '@ottla/insight/record-json'
import type { PartEncoder } from '@ottla/insight/records'
import { fieldTypesOf } from '@ottla/schemas/field-types'
import { TextError, type TextOptions, TimeReader } from '@ottla/schemas/text'
import { UsageError } from '../arguments/arguments.ts'
import { isBlank, type LineParser } from './input-records.ts'
import { SPLIT_ADVICE } from './json-values.ts'

export interface FieldOptions extends TextOptions {
  readonly keyField?: readonly string[] | undefined
  readonly timestampField?: string | undefined
  readonly keyMessage?: string | undefined
}

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown }

/** Returns a function that converts the text of a time to a record's timestamp, and throws TextError. */
export function timestampReader(options: TextOptions): (text: string) => number {
  let times: TimeReader
  try {
    times = new TimeReader(options)
  } catch (cause) {
    throw new UsageError(errorMessageOf(cause), { cause })
  }
  return (text) => {
    const timeMs = parseIsoTime(times.read(text, 'instant').replace(/(\.\d{3})\d+/, '$1'))!
    if (timeMs < 0) throw new TextError("is before 1970, which a record's timestamp cannot be")
    return timeMs
  }
}

/** Extends a parser of lines whose values are JSON objects. It skips blank lines, and leaves tombstones as they are. */
export async function withFields(
  parse: LineParser,
  { options, keySchema }: { readonly options: FieldOptions; readonly keySchema: PartEncoder | undefined },
): Promise<LineParser> {
  const { timestampField } = options
  const names = options.keyField?.flatMap((list) => list.split(',')) ?? []
  const isRecord =
    keySchema !== undefined && 'fields' in (await fieldTypesOf(keySchema.schema, options.keyMessage ?? null))
  if (names.length > 1 && !isRecord)
    throw new UsageError('A key of several fields needs a --key-schema with those fields')
  const timestampOf = timestampReader(options)
  const keyOf = (values: readonly unknown[]): string | null => {
    const [first] = values
    if (values.length === 1 && first === null) return null
    if (isRecord && (values.length > 1 || !JSON.stringify(first).startsWith('{')))
      return JSON.stringify(Object.fromEntries(names.map((name, i) => [name, values[i]])))
    return keySchema === undefined ? textOf(first) : JSON.stringify(first)
  }
  return (line, number) => {
    const record = isBlank(line) ? null : parse(line, number)
    if (record?.value == null) return record
    const field = fieldReader(record.value, number)
    const key = names.length === 0 ? null : keyOf(names.map(field))
    const keyed = key === null ? record : { ...record, key }
    if (timestampField === undefined) return keyed
    const text = textOf(field(timestampField))
    try {
      return { ...keyed, timestampMs: timestampOf(text) }
    } catch (error) {
      if (!(error instanceof TextError)) throw error
      throw new InputError(number, `${JSON.stringify(text)} in the field "${timestampField}" ${error.message}`)
    }
  }
}

/** Numbers keep their digits. Both functions throw InputError. */
function fieldReader(json: string | Uint8Array, line: number): (name: string) => unknown {
  let fields: unknown
  try {
    const text = typeof json === 'string' ? json : isUtf8(json) ? json.toString() : ''
    fields = JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) =>
      typeof value === 'number' ? rawJSON(source) : value,
    )
  } catch {
    throw new InputError(line, `the value is not JSON, so it has no fields. For a CSV file, add --csv. ${SPLIT_ADVICE}`)
  }
  return (name) => {
    if (isObject(fields) && Object.hasOwn(fields, name)) return fields[name]
    throw new InputError(line, `the value has no field "${name}"${Array.isArray(fields) ? `. ${SPLIT_ADVICE}` : ''}`)
  }
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}
