/** The field types of a Protobuf message. They describe the JSON that `protobufJsonReader` takes. */
import protobuf, { type Field } from 'protobufjs'
import { fieldNames } from '../protobuf/field-names.ts'
import { isWrapper } from '../protobuf/protobuf-json.ts'
import { isDecimalMessage, isMapEntry } from '../protobuf/protobuf-reader.ts'
import { namedMessage, parseProtobuf } from '../protobuf/protobuf-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { type FieldKind, type FieldType, once, type RecordFields } from './field-type.ts'

const KINDS: Readonly<Record<string, FieldKind>> = {
  string: 'text',
  bytes: 'text',
  bool: 'boolean',
  float: 'float',
  double: 'double',
  '.google.protobuf.Timestamp': 'instant',
  '.google.protobuf.Duration': 'symbol',
  '.google.protobuf.FieldMask': 'symbol',
  '.google.type.Date': 'date',
}

export function protobufFields({ text, references }: RegisteredSchema, message: string | null): RecordFields {
  return fieldsOf(namedMessage(parseProtobuf(text, references), message).type)
}

function fieldsOf(type: protobuf.Type): RecordFields {
  const protoNames = fieldNames(type, 'proto')
  return {
    fields: Array.from(fieldNames(type, 'json'), ([field, name]) => ({
      ...typeOf(field),
      names: [name, protoNames.get(field)!],
      none: canBeAbsent(field) ? 'absent' : undefined,
    })),
  }
}

/** A scalar without presence cannot be absent, because consumers would read it as 0. */
function canBeAbsent({ required, repeated, map, hasPresence, resolvedType }: Field): boolean {
  return !required && (repeated || map || hasPresence || resolvedType instanceof protobuf.Type)
}

function typeOf(field: Field): FieldType {
  const item = field.map ? field : isMapEntry(field) ? field.resolvedType.fields['value']! : null
  if (item !== null) return { kind: 'json', parts: once(() => ({ fields: [], others: singleType(item) })) }
  return field.repeated ? { kind: 'json', parts: once(() => ({ items: singleType(field) })) } : singleType(field)
}

function singleType({ type, resolvedType }: Field): FieldType {
  if (resolvedType === null) return { kind: KINDS[type] ?? 'integer', isBytes: type === 'bytes' }
  if (!(resolvedType instanceof protobuf.Type)) return { kind: 'symbol' }
  if (isDecimalMessage(resolvedType)) return { kind: 'decimal' }
  const parts = once(() => fieldsOf(resolvedType))
  if (isWrapper(resolvedType)) return { ...singleType(resolvedType.fields['value']!), parts }
  const kind = KINDS[resolvedType.fullName] ?? 'json'
  return kind === 'instant' ? { kind } : { kind, parts }
}
