/** The Avro schema parser, encoder and decoder. */
export { AvroKind } from './avro-kind.ts'
export { avroReader } from './avro-reader.ts'
export { type AvroType, parseAvro } from './avro-schema.ts'
export { avroWriter, jsonInBranch } from './avro-writer.ts'
