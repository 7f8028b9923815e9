/**
 * The registry's interface to a schema of any type: its validity, its stored text, and its compatibility with other
 * schemas.
 */

export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF'

/** A referenced schema. The caller passes the transitive closure, dependencies first. */
export interface ReferencedSchema {
  /** The Avro full name, the `$ref`, or the import path. */
  readonly name: string
  readonly text: string
}

/**
 * Thrown if the schema is invalid or exceeds a limit. The message gives the location, the violated rule and the remedy.
 */
export class InvalidSchemaError extends Error {
  override readonly name = 'InvalidSchemaError'
}

export interface ParseOptions {
  /**
   * Whether the schema is already registered. Avro's rules for names and defaults, and those against ambiguous Protobuf
   * files, are then not enforced, because other registries do not always enforce them.
   */
  readonly isStored?: boolean
}

export interface Finding {
  /** A stable code, such as `TYPE_MISMATCH`. */
  readonly rule: string
  /** The location in the schema. */
  readonly path: string
  readonly message: string
  /** A warning does not make the schemas incompatible. */
  readonly severity: 'error' | 'warning'
}

export interface CompatibilityOptions {
  /**
   * STRICT is the default. LENIENT is Confluent's policy that lets open JSON objects gain and lose optional properties.
   */
  readonly policy: 'STRICT' | 'LENIENT'
  /** Whether the reader is the earlier version, which may lack the enum values that the writer has added. */
  readonly isForward?: boolean
}

export interface SchemaDefinition {
  readonly type: SchemaType
  /** The text to store without normalization, as Confluent prints it. */
  readonly text: string
  /**
   * The violations of the schema language's rules that Confluent's registry tolerates, and that other tools may reject.
   */
  readonly warnings: readonly string[]
  /** Returns the text to store with normalization. */
  normalizedText(): string
  /**
   * Two schemas with equal references share an id across subjects if their identities are equal. Its hash is stored, so
   * it must not change.
   */
  identity(): string
  /**
   * A subject's version matches a request if their keys are equal. For Avro, the key ignores the order of properties,
   * and inlines references.
   */
  lookupKey(): string
  /** Returns the names of the fields of the outermost record, messages or object. */
  topLevelFields(): string[]
  /**
   * Returns the schema in the format that the `format` query parameter requests, or `text` if the schema type lacks
   * that format.
   */
  format(name: string): string
  /**
   * Returns the reasons why a reader with this schema cannot read data that was written with `writer`, which must have
   * the same type. The schemas are compatible if no finding is an error. A check that exceeds its work budget returns
   * an error.
   */
  checkCanRead(writer: SchemaDefinition, options: CompatibilityOptions): Finding[]
}
