/** Encodes and decodes Protobuf values whose schemas are in a schema registry. */
import { getOrInsert } from '@ottla/base'
import protobuf from 'protobufjs'
import { type ByteReader, FormatError } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import type { Input } from '../json-input.ts'
import { plainValuesOf } from '../plain-values.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { compiled, type Decode, type KindOptions, type SchemaKind, type SchemaWriter } from '../schema-kind.ts'
import { firstMessageWriter, jsonWriter } from './protobuf-json.ts'
import { type Check, resolutionCheck } from './protobuf-match.ts'
import { isMapEntry, MessageReader } from './protobuf-reader.ts'
import { namedMessage, parseProtobuf, readMessageType } from './protobuf-schema.ts'
import { MessageWriter } from './protobuf-writer.ts'

export class ProtobufKind implements SchemaKind {
  readonly type = 'PROTOBUF'
  readonly #input: Input
  readonly #message: string | null
  readonly #reader: MessageReader<unknown>
  readonly #wanted: protobuf.Type | null

  constructor(options: KindOptions) {
    const { wanted, message, fieldNames = 'legacy', input = 'values', connectTypes = false } = options
    this.#input = input
    this.#message = message
    this.#reader = new MessageReader(plainValuesOf(options), { names: fieldNames, showsEmpty: true, connectTypes })
    this.#wanted = wanted === null ? null : namedMessage(parseProtobuf(wanted.text, wanted.references), message).type
  }

  writer(schema: RegisteredSchema): SchemaWriter {
    const parsed = parseProtobuf(schema.text, schema.references)
    const { type, messageIndexes } = namedMessage(parsed, this.#message)
    return {
      recordName: type.fullName.replace(/^\./, ''),
      messageIndexes: encodeIndexes(messageIndexes),
      indexesDependOnText: isNestedInTypeWithMap(type),
      encode: this.#encoderOf(type, parsed.messages),
    }
  }

  #encoderOf(type: protobuf.Type, messages: readonly protobuf.Type[]): SchemaWriter['encode'] {
    const input = this.#input
    if (input !== 'values')
      return this.#message === null ? firstMessageWriter(messages, input) : jsonWriter(type, input)
    const writer = new MessageWriter(input)
    return (value) => writer.write(type, value)
  }

  reader(written: RegisteredSchema): Decode {
    const schema = compiled(() => parseProtobuf(written.text, written.references))
    const checks = new Map<protobuf.Type, Check>()
    const wanted = this.#wanted
    return (head: ByteReader, body: ByteReader) => {
      const type = readMessageType(schema, head, body)
      if (wanted !== null && wanted.fullName !== type.fullName) {
        throw new FormatError(
          `the message is ${type.fullName.slice(1)}, but the reader schema has ${wanted.fullName.slice(1)}`,
        )
      }
      const bytes = body.take(body.left)
      if (wanted !== null) getOrInsert(checks, type, () => resolutionCheck(type, wanted))(bytes)
      return this.#reader.read(wanted ?? type, bytes)
    }
  }
}

/**
 * A map entry type occupies a message index if the schema declares it as a message, but not if the schema uses
 * `map<K, V>`.
 */
function isNestedInTypeWithMap({ parent }: protobuf.Type): boolean {
  if (!(parent instanceof protobuf.Type)) return false
  return parent.fieldsArray.some((field) => field.map || isMapEntry(field)) || isNestedInTypeWithMap(parent)
}

/** Encodes the message indexes. The indexes for the first message in a file are encoded as a single 0. */
function encodeIndexes(messageIndexes: readonly number[]): Buffer {
  if (messageIndexes.length === 1 && messageIndexes[0] === 0) return Buffer.alloc(1)
  const to = new ByteWriter()
  for (const number of [messageIndexes.length, ...messageIndexes]) to.zigzag(number)
  return to.take()
}
