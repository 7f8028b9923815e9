/** Maps an Iceberg schema to a Parquet schema with field ids, as appendix A of Iceberg's specification prescribes. */
import type { SchemaElement } from 'hyparquet-writer'
import { decimalOf, type Field, type PrimitiveType, type StructType, type Type } from '../format/schema.ts'

/** A column chunk of each row group. */
export interface Leaf {
  readonly id: number
  readonly type: PrimitiveType
  /** The elements from the top-level column down to the leaf. */
  readonly path: readonly Step[]
}

export interface Step {
  readonly element: SchemaElement
  /** The index in a row or the name in a struct at which the value is. Null if it is the value of the step before. */
  readonly key: string | number | null
}

export interface ParquetSchema {
  readonly elements: SchemaElement[]
  readonly leaves: readonly Leaf[]
}

type Member = Field & Pick<Step, 'key'>

const INT32_DIGITS_MAX = 9
const INT64_DIGITS_MAX = 18
const ELEMENTS: Readonly<Record<string, Omit<SchemaElement, 'name'>>> = {
  boolean: { type: 'BOOLEAN' },
  int: { type: 'INT32' },
  long: { type: 'INT64' },
  float: { type: 'FLOAT' },
  double: { type: 'DOUBLE' },
  date: { type: 'INT32', converted_type: 'DATE', logical_type: { type: 'DATE' } },
  time: { type: 'INT64', logical_type: { type: 'TIME', isAdjustedToUTC: false, unit: 'MICROS' } },
  timestamp: { type: 'INT64', logical_type: { type: 'TIMESTAMP', isAdjustedToUTC: false, unit: 'MICROS' } },
  timestamptz: {
    type: 'INT64',
    converted_type: 'TIMESTAMP_MICROS',
    logical_type: { type: 'TIMESTAMP', isAdjustedToUTC: true, unit: 'MICROS' },
  },
  string: { type: 'BYTE_ARRAY', converted_type: 'UTF8', logical_type: { type: 'STRING' } },
  uuid: { type: 'FIXED_LEN_BYTE_ARRAY', type_length: 16, logical_type: { type: 'UUID' } },
  binary: { type: 'BYTE_ARRAY' },
}

/**
 * Parquet has no empty group, but another engine can drop the last field of a struct. Such a column is left out of a
 * file.
 */
function isStorable(type: Type): boolean {
  if (typeof type === 'string') return true
  if (type.type === 'struct') return type.fields.some((field) => isStorable(field.type))
  return isStorable(type.type === 'list' ? type.element : type.value)
}

export function parquetSchemaOf({ fields }: StructType): ParquetSchema {
  const elements: SchemaElement[] = []
  const leaves: Leaf[] = []
  const extended = (path: readonly Step[], element: SchemaElement, key: Step['key']): Step[] => {
    elements.push(element)
    return [...path, { element, key }]
  }
  const add = (above: readonly Step[], { id, name, required, type, key }: Member): void => {
    const head: SchemaElement = { name, field_id: id, repetition_type: required ? 'REQUIRED' : 'OPTIONAL' }
    if (typeof type === 'string') {
      leaves.push({ id, type, path: extended(above, { ...head, ...primitiveElement(type) }, key) })
      return
    }
    const members = membersOf(type).filter((member) => isStorable(member.type))
    const num_children = members.length
    let path: Step[]
    if (type.type === 'struct') path = extended(above, { ...head, num_children }, key)
    else {
      const [annotation, repeated] =
        type.type === 'list' ? (['LIST', 'list'] as const) : (['MAP', 'key_value'] as const)
      const outer = { ...head, num_children: 1, converted_type: annotation, logical_type: { type: annotation } }
      path = extended(extended(above, outer, key), { name: repeated, repetition_type: 'REPEATED', num_children }, null)
    }
    for (const member of members) add(path, member)
  }
  const columns = fields.map((field, key) => ({ ...field, key })).filter(({ type }) => isStorable(type))
  elements.push({ name: 'table', num_children: columns.length })
  for (const column of columns) add([], column)
  return { elements, leaves }
}

function membersOf(type: Exclude<Type, string>): Member[] {
  if (type.type === 'struct') return type.fields.map((field) => ({ ...field, key: field.name }))
  if (type.type === 'list')
    return [
      { id: type['element-id'], name: 'element', key: null, required: type['element-required'], type: type.element },
    ]
  return [
    { id: type['key-id'], name: 'key', key: 'key', required: true, type: type.key },
    { id: type['value-id'], name: 'value', key: 'value', required: type['value-required'], type: type.value },
  ]
}

function primitiveElement(type: PrimitiveType): Omit<SchemaElement, 'name'> {
  const decimal = decimalOf(type)
  if (decimal === null) return ELEMENTS[type] ?? { type: 'FIXED_LEN_BYTE_ARRAY', type_length: Number(/\d+/.exec(type)) }
  const annotations = { ...decimal, converted_type: 'DECIMAL', logical_type: { type: 'DECIMAL', ...decimal } } as const
  const { precision } = decimal
  if (precision <= INT64_DIGITS_MAX) return { ...annotations, type: precision <= INT32_DIGITS_MAX ? 'INT32' : 'INT64' }
  const bitsWithSign = (10n ** BigInt(precision)).toString(2).length + 1
  return { ...annotations, type: 'FIXED_LEN_BYTE_ARRAY', type_length: Math.ceil(bitsWithSign / 8) }
}
