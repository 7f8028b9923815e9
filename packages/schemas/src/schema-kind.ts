/**
 * What a schema of each kind can do: encode and decode the part of a record behind the id of its schema. The kinds are in folders of their
 * own.
 */
import type { ByteReader } from './byte-reader.ts'
import type { Longs } from './plain-values.ts'

export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF'

export interface ReferencedSchema {
  readonly name: string
  readonly text: string
}

export interface RegisteredSchema {
  /** One of SchemaType, or another one that this registry has. */
  readonly type: string
  readonly text: string
  /** In dependency order: a schema follows those that it references. */
  readonly references: readonly ReferencedSchema[]
}

export interface KindOptions {
  /** The schema that values are read as. Null: each one as it was written. */
  readonly wanted: RegisteredSchema | null
  readonly longs: Longs
  /** The message of a Protobuf file with several ones; null for the first. */
  readonly message: string | null
}

export interface SchemaWriter {
  /** For the names of subjects. Null if the schema has none. */
  readonly recordName: string | null
  /** What stands between the id and the value: the place of a message in its Protobuf file. */
  readonly place: Uint8Array
  /** Throws an error that says what does not fit. */
  encode(value: unknown): Uint8Array
}

/** `head` is behind the id of the schema, and has the place. It is the same as `body` unless the id is in a header. Throws an error. */
export type Decode = (head: ByteReader, body: ByteReader) => unknown

export interface SchemaKind {
  readonly type: SchemaType
  writer(schema: RegisteredSchema): SchemaWriter
  /** Throws InvalidSchemaError, or FormatError if the schema does not fit the wanted one. */
  reader(written: RegisteredSchema): Decode
}

/** A schema of the registry cannot be compiled. Its records are not to blame. */
export class InvalidSchemaError extends Error {}

/** Returns what `compile` returns. Throws InvalidSchemaError. */
export function compiled<Schema>(compile: () => Schema): Schema {
  try {
    return compile()
  } catch (cause) {
    throw new InvalidSchemaError((cause as Error).message, { cause })
  }
}

export const NO_PLACE: Uint8Array = Buffer.alloc(0)
