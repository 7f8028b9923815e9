/**
 * Confluent's wire format, and the code that all schema types share. Each type has its own entry point, because its
 * parser is large.
 */
export { ByteReader, FormatError } from './byte-reader.ts'
export { ByteWriter } from './byte-writer.ts'
export { decimalText } from './decimal-text.ts'
export { isInstance, tagOf } from './exact-values.ts'
export type { JsonInput } from './json-input.ts'
export { type Longs, plainValues } from './plain-values.ts'
export {
  type Decode,
  type KindOptions,
  type ReferencedSchema,
  type RegisteredSchema,
  type SchemaKind,
  type SchemaType,
  type SchemaWriter,
  UnusableSchemaError,
} from './schema-kind.ts'
export { isInRange, timeFromText, timeText } from './time-text.ts'
export { type StoredTime, type Temporal, uuidText, type ValueMaker } from './value-maker.ts'
export { guidHeader, readSchema, schemaHeader, splitSchemaId, withId } from './wire-format.ts'
export { parseExact, WrittenNumber } from './written-number.ts'
