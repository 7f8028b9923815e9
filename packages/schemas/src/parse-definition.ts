/** The entry point for a schema registry. Clients and starting brokers do not load it. */
import { parseAvroDefinition } from './avro-definition/avro-definition.ts'
import {
  InvalidSchemaError,
  type ParseOptions,
  type ReferencedSchema,
  type SchemaDefinition,
  type SchemaType,
} from './definition.ts'
import { ProtobufDefinition } from './protobuf/protobuf-definition.ts'

export {
  type CompatibilityOptions,
  type Finding,
  InvalidSchemaError,
  type ParseOptions,
  type ReferencedSchema,
  type SchemaDefinition,
  type SchemaType,
} from './definition.ts'

type Parse = (text: string, references: readonly ReferencedSchema[], options: ParseOptions) => SchemaDefinition

const PARSERS: Readonly<Partial<Record<SchemaType, Parse>>> = {
  PROTOBUF: (text, references) => new ProtobufDefinition(text, references),
  AVRO: parseAvroDefinition,
}

/** Throws InvalidSchemaError if the schema or one of its references is invalid or exceeds a bound. */
export function parseDefinition(
  type: SchemaType,
  text: string,
  references: readonly ReferencedSchema[] = [],
  options: ParseOptions = {},
): SchemaDefinition {
  const parse = PARSERS[type]
  if (parse === undefined) throw new InvalidSchemaError(`The schema type ${type} is not supported`)
  return parse(text, references, options)
}
