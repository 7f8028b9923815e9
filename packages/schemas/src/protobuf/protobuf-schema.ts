/**
 * Parses Protobuf schemas (`.proto` files), and finds a record's message type. Only lazily loaded code may import this
 * file, because protobufjs is large.
 */
import protobuf from 'protobufjs'
import { type ByteReader, FormatError } from '../byte-reader.ts'
import type { ReferencedSchema } from '../schema-kind.ts'
import { parseProto } from './compiler/parser.ts'
import type { SourceFile } from './compiler/source-file.ts'
import { type AddedFile, addFile } from './protobuf-file.ts'
import { type FileImports, resolveTypes } from './protobuf-types.ts'
import { addFileLeniently } from './protobufjs-parser.ts'
import { addGoogleTypes } from './well-known-imports.ts'
import { wellKnownText } from './well-known-texts.ts'

export interface ProtobufSchema {
  /** The messages that the file itself declares, in declaration order. */
  readonly messages: readonly protobuf.Type[]
}

/** Throws if the schema is invalid, or a required import is missing. */
export function parseProtobuf(schema: string, references: readonly ReferencedSchema[] = []): ProtobufSchema {
  const root = new protobuf.Root()
  const imported = new Map(references.map(({ name, text }) => [name, text]))
  const files = new Map<string, FileImports>()
  const parse = (filename: string, text: string): AddedFile => {
    const file = addText(root, text, filename)
    files.set(filename, file.imports)
    return file
  }
  const { messages, imports } = parse('', schema)
  const known = new Set<string>()
  const add = (names: readonly string[]): void => {
    for (const name of names) {
      if (known.has(name)) continue
      known.add(name)
      const text = imported.get(name) ?? wellKnownText(name)
      if (text === null) addGoogleTypes(root, name)
      else add(parse(name, text).imports.all)
    }
  }
  add(imports.all)
  resolveTypes(root, files)
  return { messages }
}

/** If neither parser accepts the text, throws the error of Ottla's parser, which has a position and a remedy. */
function addText(root: protobuf.Root, text: string, filename: string): AddedFile {
  let file: SourceFile
  try {
    file = parseProto(text)
  } catch (error) {
    try {
      return addFileLeniently(root, text, filename)
    } catch {
      if (/[;{]/.test(text)) throw error
      throw new FormatError('the schema is not the text of a .proto file. For a registered descriptor, pass its id')
    }
  }
  return addFile(root, file, filename)
}

/** Whether the enum is closed, as proto2 enums are. Readers skip a number that a closed enum does not declare. */
export function isClosed(type: protobuf.Enum): boolean {
  return (type as unknown as { _features: { enum_type?: string } })._features.enum_type === 'CLOSED'
}

function messagesOf(namespace: protobuf.NamespaceBase): protobuf.Type[] {
  return namespace.nestedArray.filter((one): one is protobuf.Type => one instanceof protobuf.Type)
}

/** Reads the message indexes: the path to a message in its schema. A single 0 denotes the first message. */
function readIndexes(from: ByteReader): readonly number[] {
  const count = from.expect(Math.abs(Number(from.zigzag())))
  return count === 0 ? [0] : Array.from({ length: count }, () => Number(from.zigzag()))
}

/**
 * Reads the message indexes of a record, and returns its message. `head` and `body` are the same reader unless the id
 * is in a header. `@kafkajs/confluent-schema-registry` writes the first message without indexes, so that message is
 * assumed if a field tag comes first.
 */
export function readMessageType(schema: ProtobufSchema, head: ByteReader, body: ByteReader): protobuf.Type {
  return messageAt(schema, head === body && lacksIndexes(schema, head) ? [0] : readIndexes(head))
}

/**
 * Whether the record has no message indexes. The smallest field tag is 8, which as an index count would denote a
 * message at depth 4. If such a message exists, the bytes are read as indexes.
 */
function lacksIndexes({ messages }: ProtobufSchema, from: ByteReader): boolean {
  const first = from.peek() ?? 0
  if (first < 8) return false
  if (first % 2 === 1) return true
  let candidates = messages
  for (let depth = 1; depth <= first / 2; depth++) {
    const byte = from.peek(depth)
    // An index of 64 or more takes several bytes, so `readPlace` handles it.
    if (byte !== undefined && byte >= 128 && candidates.length > 64) return false
    const type = byte === undefined ? undefined : candidates[byte / 2]
    if (type === undefined) return true
    candidates = messagesOf(type)
  }
  return false
}

export function messageAt({ messages }: ProtobufSchema, messageIndexes: readonly number[]): protobuf.Type {
  let type: protobuf.Type | undefined
  for (const index of messageIndexes) type = (type === undefined ? messages : messagesOf(type))[index]
  if (type === undefined) throw new FormatError(`the schema has no message at index ${messageIndexes.join('.')}`)
  return type
}

export interface NamedMessage {
  readonly type: protobuf.Type
  readonly messageIndexes: readonly number[]
}

/**
 * Returns the message with this simple or qualified name, or the first message if the name is null. A match that
 * includes all enclosing messages takes precedence over a partial match. Throws FormatError if there is no such
 * message.
 */
export function namedMessage(schema: ProtobufSchema, name: string | null): NamedMessage {
  const all = allMessages(schema)
  const matches = all.filter(({ type }) => name === null || `.${type.fullName}`.endsWith(`.${name}`))
  const found =
    matches.find(({ messageIndexes }) => messageIndexes.length <= (name ?? '').split('.').length) ?? matches[0]
  if (found !== undefined) return found
  const names = all.map(({ type }) => type.fullName.slice(1)).join(', ')
  throw new FormatError(
    name === null ? 'the schema has no message' : `the schema has no message "${name}"; it defines ${names}`,
  )
}

/** The messages of the file, each followed by those that are nested in it. */
export function allMessages({ messages }: ProtobufSchema): NamedMessage[] {
  return messages.flatMap((type, index) => withNested({ type, messageIndexes: [index] }))
}

function withNested(message: NamedMessage): NamedMessage[] {
  const nested = messagesOf(message.type).map((type, index) => ({
    type,
    messageIndexes: [...message.messageIndexes, index],
  }))
  return [message, ...nested.flatMap(withNested)]
}
