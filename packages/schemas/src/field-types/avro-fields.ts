/** The field types of an Avro schema. */
import { type AvroType, parseAvro } from '../avro/avro-schema.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { type FieldKind, type FieldType, NULL, type RecordFields, unionOf } from './field-type.ts'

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
  return { fields: record.fields.map(({ name, aliases, type }) => ({ ...typeOf(type), names: [name, ...aliases] })) }
}

function typeOf(type: AvroType): FieldType {
  if (type.kind === 'null') return NULL
  if (type.kind === 'union') return unionOf(type.branches.map(typeOf))
  if (type.kind === 'record' && type.isDecimal) return { kind: 'decimal' }
  const logical = 'logical' in type ? type.logical : null
  if (logical === null) return { kind: KINDS[type.kind] ?? 'json' }
  if (logical.as === 'time') return { kind: logical.time.of, scale: logical.time.digits }
  return logical.as === 'decimal' ? { kind: 'decimal', scale: logical.scale } : { kind: 'symbol' }
}
