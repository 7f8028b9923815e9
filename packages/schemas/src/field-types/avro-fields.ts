/** The field types of an Avro schema. */
import { type AvroType, parseAvro, type RecordType, type UnionType } from '../avro/avro-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import {
  type FieldKind,
  type FieldType,
  type NamedField,
  NULL,
  once,
  type RecordFields,
  unionOf,
} from './field-type.ts'

const KINDS: Readonly<Partial<Record<AvroType['kind'], FieldKind>>> = {
  string: 'text',
  bytes: 'text',
  fixed: 'text',
  enum: 'symbol',
  boolean: 'boolean',
  int: 'integer',
  long: 'integer',
  float: 'float',
  double: 'double',
}

export function avroFields({ text, references }: RegisteredSchema): RecordFields | FieldType {
  const texts = references.map((reference) => reference.text)
  const root = parseAvro(text, texts)
  const present = root.kind === 'union' ? root.branches.filter(({ kind }) => kind !== 'null') : [root]
  const [record] = present
  if (present.length > 1 || record?.kind !== 'record') return typeOf(root)
  return fieldsOf(record)
}

function fieldsOf({ fields }: RecordType): RecordFields {
  return { fields: fields.map(({ name, aliases, type }) => ({ ...typeOf(type), names: [name, ...aliases] })) }
}

function typeOf(type: AvroType): FieldType {
  switch (type.kind) {
    case 'null':
      return NULL
    case 'union':
      return unionType(type)
    case 'array':
      return { kind: 'json', parts: once(() => ({ items: typeOf(type.items) })) }
    case 'map':
      return { kind: 'json', parts: once(() => ({ fields: [], others: typeOf(type.values) })) }
    case 'record':
      return type.isDecimal ? { kind: 'decimal' } : { kind: 'json', parts: once(() => fieldsOf(type)) }
  }
  const logical = 'logical' in type ? type.logical : null
  if (logical === null) return { kind: KINDS[type.kind]!, isBytes: type.kind === 'bytes' || type.kind === 'fixed' }
  if (logical.as === 'time') return { kind: logical.time.of, scale: logical.time.digits, time: logical.time }
  return logical.as === 'decimal' ? { kind: 'decimal', scale: logical.scale } : { kind: 'symbol' }
}

/** In a union of records, the value is wrapped in the name of its branch. */
function unionType({ branches, names }: UnionType): FieldType {
  const types = branches.map(typeOf)
  const fields = types.flatMap((type, i): NamedField[] => {
    return names[i] == null ? [] : [{ ...type, names: [names[i]], none: 'absent' }]
  })
  const union = unionOf(types)
  return fields.length > 0 && union.kind === 'json' ? { ...union, parts: () => ({ fields }) } : union
}
