import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Field, PrimitiveType, Type } from '../format/schema.ts'
import { parquetSchemaOf } from './parquet-schema.ts'

const fieldOf = (id: number, type: Type, required = false): Field => ({ id, name: `f${id}`, required, type })
const structOf = (...fields: Field[]) => ({ type: 'struct', fields }) as const
const listOf = (element: Type): Type => ({ type: 'list', 'element-id': 5, 'element-required': true, element })
const mapOf = (value: Type): Type => ({
  type: 'map',
  'key-id': 6,
  key: 'int',
  'value-id': 7,
  'value-required': false,
  value,
})

test('each primitive type is stored as appendix A of the specification prescribes', () => {
  const timeOf = (type: string, isAdjustedToUTC: boolean) => ({
    type: 'INT64',
    logical_type: { type, isAdjustedToUTC, unit: 'MICROS' },
  })
  const decimalOf = (precision: number, physical: object): [PrimitiveType, object] => [
    `decimal(${precision}, 2)`,
    {
      ...physical,
      precision,
      scale: 2,
      converted_type: 'DECIMAL',
      logical_type: { type: 'DECIMAL', precision, scale: 2 },
    },
  ]
  const fixedOf = (bytes: number) => ({ type: 'FIXED_LEN_BYTE_ARRAY', type_length: bytes })
  const cases: [PrimitiveType, object][] = [
    ['boolean', { type: 'BOOLEAN' }],
    ['int', { type: 'INT32' }],
    ['long', { type: 'INT64' }],
    ['float', { type: 'FLOAT' }],
    ['double', { type: 'DOUBLE' }],
    ['date', { type: 'INT32', converted_type: 'DATE', logical_type: { type: 'DATE' } }],
    ['time', timeOf('TIME', false)],
    ['timestamp', timeOf('TIMESTAMP', false)],
    ['timestamptz', { ...timeOf('TIMESTAMP', true), converted_type: 'TIMESTAMP_MICROS' }],
    ['string', { type: 'BYTE_ARRAY', converted_type: 'UTF8', logical_type: { type: 'STRING' } }],
    ['uuid', { ...fixedOf(16), logical_type: { type: 'UUID' } }],
    ['binary', { type: 'BYTE_ARRAY' }],
    ['fixed[12]', fixedOf(12)],
    decimalOf(9, { type: 'INT32' }),
    decimalOf(10, { type: 'INT64' }),
    decimalOf(18, { type: 'INT64' }),
    decimalOf(19, fixedOf(9)),
    decimalOf(38, fixedOf(16)),
  ]
  for (const [type, element] of cases) {
    assert.deepEqual(parquetSchemaOf(structOf(fieldOf(1, type))).elements, [
      { name: 'table', num_children: 1 },
      { name: 'f1', field_id: 1, repetition_type: 'OPTIONAL', ...element },
    ])
  }
})

test('lists and maps have three levels, with the names that other readers expect', () => {
  const outer = (id: number, type: string) => ({
    name: `f${id}`,
    field_id: id,
    num_children: 1,
    converted_type: type,
    logical_type: { type },
  })
  assert.deepEqual(parquetSchemaOf(structOf(fieldOf(1, listOf('int'), true), fieldOf(2, mapOf('int')))).elements, [
    { name: 'table', num_children: 2 },
    { ...outer(1, 'LIST'), repetition_type: 'REQUIRED' },
    { name: 'list', repetition_type: 'REPEATED', num_children: 1 },
    { name: 'element', field_id: 5, repetition_type: 'REQUIRED', type: 'INT32' },
    { ...outer(2, 'MAP'), repetition_type: 'OPTIONAL' },
    { name: 'key_value', repetition_type: 'REPEATED', num_children: 2 },
    { name: 'key', field_id: 6, repetition_type: 'REQUIRED', type: 'INT32' },
    { name: 'value', field_id: 7, repetition_type: 'OPTIONAL', type: 'INT32' },
  ])
})

test('a struct without fields is left out, with whatever holds nothing else', () => {
  const empty = structOf()
  const partly = structOf(fieldOf(8, empty), fieldOf(9, 'int'))
  const { elements, leaves } = parquetSchemaOf(
    structOf(fieldOf(1, empty), fieldOf(2, listOf(empty)), fieldOf(3, mapOf(empty)), fieldOf(4, partly)),
  )
  assert.deepEqual(
    elements.map(({ name, num_children }) => [name, num_children]),
    [
      ['table', 1],
      ['f4', 1],
      ['f9', undefined],
    ],
  )
  assert.deepEqual(
    leaves.map(({ path }) => path.map(({ key }) => key)),
    [[3, 'f9']],
  )
})
