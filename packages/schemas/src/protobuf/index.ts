/** The Protobuf schema parser, encoder and decoder. */
export { ProtobufKind } from './protobuf-kind.ts'
export { isDecimalMessage, MessageReader } from './protobuf-reader.ts'
export { messageAt, parseProtobuf, readMessageType } from './protobuf-schema.ts'
