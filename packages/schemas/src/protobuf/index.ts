/** The Protobuf schema parser, encoder and decoder. */
export { ProtobufKind } from './protobuf-kind.ts'
export { MessageReader } from './protobuf-reader.ts'
export { messageAt, parseProtobuf, readMessageType } from './protobuf-schema.ts'
