/** Derives column types from Avro, Protobuf and JSON schemas. A recursive type reference is read as JSON. */
import type { StoredTime } from '@ottla/schemas'
import type { AvroType } from '@ottla/schemas/avro'
import type protobuf from 'protobufjs'
import { KIND, type Shape } from './shape.ts'

const INT32_DIGITS = 10
const INT64_DIGITS = 19
const UINT64_DIGITS = 20

const AVRO_KINDS: Readonly<Record<string, number>> = {
  null: 0,
  boolean: KIND.boolean,
  float: KIND.float,
  double: KIND.double,
  bytes: KIND.bytes,
  fixed: KIND.bytes,
  string: KIND.text,
  enum: KIND.text,
}
const TIME_KINDS: Readonly<Record<StoredTime['of'], number>> = {
  instant: KIND.timestamp,
  local: KIND.localTimestamp,
  clock: KIND.time,
  date: KIND.date,
}

/** Adds an Avro type to `shape`. `outer` lists the enclosing record types, to detect recursion. */
export function declareAvro(shape: Shape | null | undefined, type: AvroType, outer: readonly AvroType[] = []): void {
  if (shape == null) return
  if (outer.includes(type)) shape.kinds |= KIND.json
  else if (type.kind === 'record') {
    shape.kinds |= KIND.struct
    for (const field of type.fields) declareAvro(shape.field(field.name)?.shape, field.type, [...outer, type])
  } else if (type.kind === 'array' || type.kind === 'map') {
    shape.kinds |= type.kind === 'map' ? KIND.map : KIND.list
    declareAvro(shape.items(), type.kind === 'map' ? type.values : type.items, outer)
  } else if (type.kind === 'union') {
    for (const [index, branch] of type.branches.entries()) {
      const name = type.names[index] ?? null
      if (name !== null) shape.kinds |= KIND.struct
      declareAvro(name === null ? shape : shape.field(name)?.shape, branch, outer)
    }
  } else declareAvroScalar(shape, type)
}

function declareAvroScalar(shape: Shape, type: AvroType): void {
  const logical = 'logical' in type ? type.logical : null
  if (logical?.as === 'decimal') shape.addNumber(KIND.decimal, logical.precision - logical.scale, logical.scale)
  else if (logical?.as === 'uuid') shape.kinds |= KIND.text
  else if (logical?.as === 'time')
    shape.kinds |= TIME_KINDS[logical.time.of] | (logical.time.digits === 9 ? KIND.nanos : 0)
  else if (type.kind === 'int') shape.addNumber(KIND.int32, INT32_DIGITS)
  else if (type.kind === 'long') shape.addNumber(KIND.int64, INT64_DIGITS)
  else shape.kinds |= AVRO_KINDS[type.kind]!
}

export const PROTOBUF_TIMESTAMP = '.google.protobuf.Timestamp'
const PROTOBUF_KINDS: Readonly<Record<string, number>> = {
  bool: KIND.boolean,
  float: KIND.float,
  double: KIND.double,
  bytes: KIND.bytes,
  string: KIND.text,
}

export function declareProtobuf(shape: Shape, type: protobuf.Type, outer: readonly protobuf.Type[] = []): void {
  if (type.fullName === PROTOBUF_TIMESTAMP) shape.kinds |= KIND.timestamp | KIND.nanos
  else if (outer.includes(type)) shape.kinds |= KIND.json
  else {
    shape.kinds |= KIND.struct
    for (const field of type.fieldsArray) declareField(shape.field(field.name)?.shape, field, [...outer, type])
  }
}

function declareField(shape: Shape | undefined, field: protobuf.Field, outer: readonly protobuf.Type[]): void {
  if (shape === undefined) return
  // A registry that generates the schema from a descriptor writes a map as a list of entry messages.
  const entry = field.repeated && field.resolvedType?.options?.['map_entry'] === true ? messageOf(field) : null
  if (field.map || field.repeated) shape.kinds |= field.map || entry !== null ? KIND.map : KIND.list
  const target = field.map || field.repeated ? shape.items() : shape
  if (target === null) return
  const value = entry?.fields['value'] ?? field
  const message = messageOf(value)
  if (message !== null) declareProtobuf(target, message, outer)
  else if (value.resolvedType !== null) target.kinds |= KIND.text
  else if (/^(uint|fixed)64$/.test(value.type)) target.addNumber(KIND.uint64, UINT64_DIGITS)
  else if (/64$|^(uint|fixed)32$/.test(value.type)) target.addNumber(KIND.int64, INT64_DIGITS)
  else if (value.type.endsWith('32')) target.addNumber(KIND.int32, INT32_DIGITS)
  else target.kinds |= PROTOBUF_KINDS[value.type]!
}

function messageOf({ resolvedType }: protobuf.Field): protobuf.Type | null {
  return resolvedType !== null && 'fieldsArray' in resolvedType ? resolvedType : null
}

const JSON_KINDS = new Map<unknown, number>([
  ['boolean', KIND.boolean],
  ['integer', KIND.safeInteger],
  ['number', KIND.fraction],
  ['string', KIND.text],
  ['array', KIND.list],
  ['object', KIND.struct],
])

/** Adds the types of a JSON Schema to `shape`, without resolving `$ref`. Unspecified types are inferred from the records. */
export function declareJson(shape: Shape | null | undefined, schema: unknown): void {
  if (shape == null || typeof schema !== 'object' || schema === null) return
  const { type, properties, items, oneOf, anyOf, allOf } = schema as Readonly<Record<string, unknown>>
  for (const name of [type].flat()) shape.kinds |= JSON_KINDS.get(name) ?? 0
  for (const [name, property] of Object.entries(properties ?? {})) declareJson(shape.field(name)?.shape, property)
  if (items !== undefined && shape.kinds & KIND.list) declareJson(shape.items(), items)
  for (const branch of [oneOf, anyOf, allOf].flat()) declareJson(shape, branch)
}
