/** The client of a schema registry. */
export { type SchemaReference, schemaOf } from './registered-schema.ts'
export { RegistryConnection } from './registry-connection.ts'
export { type RegistryFormatOptions, type SubjectOf, snapshot } from './registry-format.ts'
export {
  type AvroOptions,
  type ProtobufOptions,
  SchemaRegistry,
  type SchemaRegistryOptions,
  type SchemaSource,
} from './schema-registry.ts'
