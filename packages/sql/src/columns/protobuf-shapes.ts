/**
 * Derives column types from Protobuf schemas. It is a file of its own, because the Protobuf library is loaded only if a
 * topic needs it.
 */
import { isDecimalMessage } from '@ottla/schemas/protobuf'
import type protobuf from 'protobufjs'
import { type DeclareOptions, declareVariableDecimal, INT32_DIGITS, INT64_DIGITS, memberOf } from './schema-shapes.ts'
import { KIND, type Shape } from './shape.ts'

const UINT64_DIGITS = 20
const PROTOBUF_TIMESTAMP = '.google.protobuf.Timestamp'
const PROTOBUF_KINDS: Readonly<Record<string, number>> = {
  bool: KIND.boolean,
  float: KIND.float,
  double: KIND.double,
  bytes: KIND.bytes,
  string: KIND.text,
}

export function declareProtobuf(
  shape: Shape | null,
  type: protobuf.Type,
  options: DeclareOptions<protobuf.Type>,
): void {
  if (shape === null) return
  shape.isTyped = true
  if (type.fullName === PROTOBUF_TIMESTAMP) shape.kinds |= KIND.timestamp | (options.keepsNanos ? KIND.nanos : 0)
  else if (isDecimalMessage(type)) declareVariableDecimal(shape)
  else if (options.outer.includes(type)) shape.kinds |= KIND.json
  else {
    shape.kinds |= KIND.struct
    const inner = { ...options, outer: [...options.outer, type] }
    for (const field of type.fieldsArray)
      declareField(memberOf(shape, field.name, [`${type.fullName}#${field.id}`]), field, inner)
  }
}

/** Whether a message is decoded as a single value rather than as its fields. */
export function isScalarMessage(type: protobuf.Type): boolean {
  return type.fullName === PROTOBUF_TIMESTAMP || isDecimalMessage(type)
}

function declareField(shape: Shape | null, field: protobuf.Field, options: DeclareOptions<protobuf.Type>): void {
  if (shape === null) return
  // A registry that generates the schema from a descriptor writes a map as a list of entry messages.
  const entry = field.repeated && field.resolvedType?.options?.['map_entry'] === true ? messageOf(field) : null
  if (field.map || field.repeated) shape.kinds |= field.map || entry !== null ? KIND.map : KIND.list
  const target = field.map || field.repeated ? shape.items() : shape
  if (target === null) return
  target.isTyped = true
  const value = entry?.fields['value'] ?? field
  const message = messageOf(value)
  if (message !== null) declareProtobuf(target, message, options)
  else if (value.resolvedType !== null) target.kinds |= KIND.text
  else if (/^(uint|fixed)64$/.test(value.type)) target.addNumber(KIND.uint64, UINT64_DIGITS)
  else if (/64$|^(uint|fixed)32$/.test(value.type)) target.addNumber(KIND.int64, INT64_DIGITS)
  else if (value.type.endsWith('32')) target.addNumber(KIND.int32, INT32_DIGITS)
  else target.kinds |= PROTOBUF_KINDS[value.type]!
}

function messageOf({ resolvedType }: protobuf.Field): protobuf.Type | null {
  return resolvedType !== null && 'fieldsArray' in resolvedType ? resolvedType : null
}
