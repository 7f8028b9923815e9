/** The field types of a Protobuf message. They describe the JSON that `protobufJsonReader` takes. */
import protobuf, { type Field } from 'protobufjs'
import { fieldNames } from '../protobuf/field-names.ts'
import { isWrapper } from '../protobuf/protobuf-json.ts'
import { isDecimalMessage } from '../protobuf/protobuf-reader.ts'
import { namedMessage, parseProtobuf } from '../protobuf/protobuf-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import type { FieldKind, RecordFields } from './field-type.ts'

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
  const { type } = namedMessage(parseProtobuf(text, references), message)
  const protoNames = fieldNames(type, 'proto')
  return {
    fields: Array.from(fieldNames(type, 'json'), ([field, name]) => ({
      names: [name, protoNames.get(field)!],
      kind: kindOf(field),
      none: canBeAbsent(field) ? 'absent' : undefined,
    })),
  }
}

/** A scalar without presence cannot be absent, because consumers would read it as 0. */
function canBeAbsent({ required, repeated, map, hasPresence, resolvedType }: Field): boolean {
  return !required && (repeated || map || hasPresence || resolvedType instanceof protobuf.Type)
}

function kindOf({ type, resolvedType, repeated, map }: Field): FieldKind {
  if (repeated || map) return 'json'
  if (resolvedType === null) return KINDS[type] ?? 'integer'
  if (!(resolvedType instanceof protobuf.Type)) return 'symbol'
  if (isWrapper(resolvedType)) return kindOf(resolvedType.fields['value']!)
  return isDecimalMessage(resolvedType) ? 'decimal' : (KINDS[resolvedType.fullName] ?? 'json')
}
