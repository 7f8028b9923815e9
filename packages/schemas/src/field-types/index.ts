/** The types of a schema's fields. The parser of each schema type is loaded on first use. */
import type { RegisteredSchema } from '../schema-kind.ts'
import type { FieldType, RecordFields } from './field-type.ts'

export type { FieldKind, FieldType, NamedField, RecordFields } from './field-type.ts'

/** Returns the fields of a record, or the type of a schema that is no record. `message` selects a Protobuf message. */
export async function fieldTypesOf(
  schema: RegisteredSchema,
  message: string | null,
): Promise<RecordFields | FieldType> {
  if (schema.type === 'JSON') return (await import('./json-fields.ts')).jsonFields(schema)
  if (schema.type === 'PROTOBUF') return (await import('./protobuf-fields.ts')).protobufFields(schema, message)
  return (await import('./avro-fields.ts')).avroFields(schema)
}
