/**
 * Owns the way between values of a program and the bytes of keys and values: text, JSON, or any other format, checked by
 * a schema if there is one.
 */
import type { NewRecordHeader, RecordBytes, RecordHeader } from '@ottla/protocol/records'

/** `In` is what a program gives to be sent, `Out` what it gets. They differ if a schema converts values. */
export interface Format<In, Out = In> {
  /** Throws if the value has another form. */
  encode(value: In): RecordBytes
  /** Throws if the bytes have another form. */
  decode(bytes: Buffer): Out
}

/** Where the bytes belong. */
export interface RecordPart<Header = RecordHeader> {
  readonly topic: string
  readonly part: 'key' | 'value'
  readonly headers: readonly Header[]
}

/** The same of a record that is not sent yet: the format may add headers. */
export interface NewRecordPart extends RecordPart<NewRecordHeader> {
  readonly headers: NewRecordHeader[]
}

/** A format that may have to wait, as for a schema registry. A topic with such a format encodes and decodes with promises. */
export interface AsyncFormat<In, Out = In> {
  readonly isAsync: true
  /** Answers at once if it can. Throws or rejects if the value has another form. */
  encode(value: In, part: NewRecordPart): RecordBytes | Promise<RecordBytes>
  /**
   * Rejects with SchemaRegistryError if nobody knows whether the bytes have the right form: the record is not skipped then. All other
   * errors say that they do not have it.
   */
  decode(bytes: Buffer, part: RecordPart): Promise<Out>
}

/** @deprecated Use AsyncFormat. */
export interface LateFormat<In, Out = In> extends Omit<AsyncFormat<In, Out>, 'isAsync'> {
  readonly isLate: true
}

/** A schema of Zod, Valibot, ArkType or another library with this interface (standardschema.dev). */
export interface StandardSchema<In = unknown, Out = In> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Out> | Promise<SchemaResult<Out>>
    readonly types?: { readonly input: In; readonly output: Out } | undefined
  }
}

type SchemaResult<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Bytes as they are. */
const bytes: Format<RecordBytes, Buffer> = { encode: (value) => value, decode: (value) => value }

/** UTF-8. */
const text: Format<string> = { encode: (value) => value, decode: (value) => UTF8.decode(value) }

/**
 * JSON. Without a schema nothing checks that a value has the type. With one, values are checked when they are sent and when
 * they are read. The schema must answer at once, not with a promise.
 */
function json<T = unknown>(): Format<T>
function json<In, Out>(schema: StandardSchema<In, Out>): Format<In, Out>
function json(schema?: StandardSchema): Format<unknown> {
  return {
    encode: (value) => {
      if (schema !== undefined) validated(schema, value)
      const encoded = JSON.stringify(value)
      if (encoded === undefined) throw new TypeError(`JSON has no form for a value of the type ${typeof value}`)
      return encoded
    },
    decode: (encoded) => {
      const value: unknown = JSON.parse(UTF8.decode(encoded))
      return schema === undefined ? value : validated(schema, value)
    },
  }
}

/**
 * - `formats.json<T>()` is JSON, without a check. `formats.json(schema)` checks values when they are sent and when they are read.
 * - `formats.text` is UTF-8.
 * - `formats.bytes` leaves the bytes as they are.
 */
export const formats = { bytes, text, json } as const

function validated<Out>(schema: StandardSchema<unknown, Out>, value: unknown): Out {
  const result = schema['~standard'].validate(value)
  if ('then' in result) throw new TypeError('The schema answers with a promise: use one that answers at once')
  if (result.issues === undefined) return result.value
  throw new TypeError(result.issues.map(issueText).join('; '))
}

function issueText({ message, path = [] }: SchemaIssue): string {
  const names = path.map((part) => String(typeof part === 'object' ? part.key : part))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
