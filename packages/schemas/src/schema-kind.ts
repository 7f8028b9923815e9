/**
 * The interface that each schema type implements to encode and decode the part of a record after the schema id. Each
 * type has its own folder.
 */
import type { ByteReader } from './byte-reader.ts'
import type { Input } from './json-input.ts'
import type { Longs } from './plain-values.ts'

export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF'

export interface ReferencedSchema {
  readonly name: string
  readonly text: string
}

export interface RegisteredSchema {
  /** A value of SchemaType, or a custom type that the registry supports. */
  readonly type: string
  readonly text: string
  /** The referenced schemas in dependency order, so that each schema follows its own references. */
  readonly references: readonly ReferencedSchema[]
}

export interface KindOptions {
  /** The reader schema, or null to read each value with its writer schema. */
  readonly wanted: RegisteredSchema | null
  readonly longs: Longs
  /** The names of the fields whose 64-bit integers are bigints. */
  readonly bigints?: readonly string[] | undefined
  /** Whether the logical types of Kafka Connect and Debezium are converted. Default: false. */
  readonly connectTypes?: boolean | undefined
  /** The message to use from a Protobuf file, or null for the first. */
  readonly message: string | null
  /** The names of decoded Protobuf fields. Default: `legacy`. */
  readonly fieldNames?: 'json' | 'legacy' | undefined
  /**
   * Whether an Avro schema that is only a decimal has a length prefix, as in Ottla 0.2.0. See
   * legacy/prefixed-decimal.ts.
   */
  readonly decimalPrefix?: boolean | undefined
  /** Default: `values`. */
  readonly input?: Input | undefined
}

export interface SchemaWriter {
  /** The record name, used in subject names. Null if the schema has none. */
  readonly recordName: string | null
  /** The bytes between the id and the value: the Protobuf message indexes. */
  readonly messageIndexes: Uint8Array
  /**
   * Whether the message indexes can differ between equivalent texts of a schema. If so, they are computed from the text
   * in the registry.
   */
  readonly indexesDependOnText?: boolean
  /** Throws an error that describes the mismatch. */
  encode(value: unknown): Uint8Array
}

/**
 * `head` is positioned after the schema id, at the message indexes. It is the same as `body` unless the id is in a
 * header. Throws for invalid bytes.
 */
export type Decode = (head: ByteReader, body: ByteReader) => unknown

export interface SchemaKind {
  readonly type: SchemaType
  writer(schema: RegisteredSchema): SchemaWriter
  /**
   * The text to register instead of the schema's own, unless the subject already has that. Null if they are the same.
   */
  textForNewSubject?(schema: RegisteredSchema): string | null
  /** Throws UnusableSchemaError, or FormatError if the schema is incompatible with the reader schema. */
  reader(written: RegisteredSchema): Decode
}

/** Thrown if a registered schema cannot be compiled. The records that use the schema may still be valid. */
export class UnusableSchemaError extends Error {}

/** Returns the result of `compile`. Throws UnusableSchemaError. */
export function compiled<Schema>(compile: () => Schema): Schema {
  try {
    return compile()
  } catch (cause) {
    throw new UnusableSchemaError((cause as Error).message, { cause })
  }
}

export const NO_MESSAGE_INDEXES: Uint8Array = Buffer.alloc(0)
