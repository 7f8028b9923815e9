/** The sample of a Protobuf message. It has no bytes, so it means the same with and without `--protobuf-json`. */
import protobuf, { type Field } from 'protobufjs'
import { fieldNames } from '../protobuf/field-names.ts'
import { isDecimalMessage, isMapEntry } from '../protobuf/protobuf-reader.ts'
import { allMessages, namedMessage, parseProtobuf } from '../protobuf/protobuf-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { listOf, objectOf, type Sampling } from './sampling.ts'

const SCALARS: Readonly<Record<string, unknown>> = { string: '', bytes: '', bool: false }
const MAP_KEYS: Readonly<Record<string, string>> = { string: 'key', bool: 'false' }
/** These types hold arbitrary data, so their own fields would tell a user nothing. */
const DYNAMIC = /^\.google\.protobuf\.(Any|Struct|Value|ListValue)$/

export function protobufSample({ text, references }: RegisteredSchema, message: string | null, sampling: Sampling) {
  const schema = parseProtobuf(text, references)
  const { type } = namedMessage(schema, message)
  const own = allMessages(schema).filter((one) => one.type.options?.['map_entry'] !== true)
  return {
    value: messageValue(type, sampling),
    message: type.fullName.slice(1),
    messages: own.map((one) => one.type.fullName.slice(1)),
  }
}

function messageValue(type: protobuf.Type, sampling: Sampling): unknown {
  return sampling.value(type, () => {
    if (type.fullName === '.google.protobuf.Timestamp') return sampling.times.instant
    if (DYNAMIC.test(type.fullName)) return {}
    if (isDecimalMessage(type)) return '0'
    // Only one field of a oneof can be set.
    const shown = [...fieldNames(type, 'proto')].filter(([field]) => (field.partOf?.fieldsArray[0] ?? field) === field)
    return objectOf(
      shown.map(([field, name]) => {
        const generate = () => fieldValue(field, sampling)
        return { name, value: field.required ? generate() : sampling.optional(generate), isRequired: field.required }
      }),
    )
  })
}

function fieldValue(field: Field, sampling: Sampling): unknown {
  if (field instanceof protobuf.MapField) return { [MAP_KEYS[field.keyType] ?? '0']: singleValue(field, sampling) }
  if (isMapEntry(field)) {
    const { key, value } = (field.resolvedType as protobuf.Type).fields
    return { [MAP_KEYS[key!.type] ?? '0']: singleValue(value!, sampling) }
  }
  return field.repeated ? listOf(singleValue(field, sampling)) : singleValue(field, sampling)
}

function singleValue(field: Pick<Field, 'type' | 'resolvedType'>, sampling: Sampling): unknown {
  const { type, resolvedType } = field
  if (resolvedType instanceof protobuf.Type) return messageValue(resolvedType, sampling)
  return sampling.value(field, () =>
    resolvedType === null ? (SCALARS[type] ?? 0) : Object.keys(resolvedType.values)[0],
  )
}
