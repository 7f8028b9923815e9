import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addJson, Shape } from '@ottla/sql/columns'
import { highestFieldId } from '../format/schema.ts'
import { columnsOf, columnsText } from '../testing/columns.ts'
import { evolve, RESERVED_NAMES } from './evolution.ts'
import type { TableColumns } from './table-columns.ts'

/** Evolves the columns for records of plain JSON. */
function evolved(before: TableColumns, records: readonly string[], { addsCompanions = true } = {}) {
  const shape = Shape.row()
  for (const record of records) addJson(shape, Buffer.from(record))
  const { columns = before, changes = [] } =
    evolve(before, { rows: [{ shape, schemaId: Number.NaN }], addsCompanions }) ?? {}
  return { columns, text: columnsText(columns), changes }
}

const ofX = (...values: string[]) => values.map((value) => `{"x":${value}}`)
const named = (count: number, value = 'int') =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`c${i}`, value]))

test('a column is kept if it holds the values, widened if Iceberg allows that, and otherwise gets a companion', () => {
  for (const [type, value, text, change] of [
    ['long', '1', 'x long', undefined],
    ['double', '1', 'x double', undefined],
    ['decimal(9, 2)', '1.5', 'x decimal(9, 2)', undefined],
    ['int', '3000000000', 'x long', 'widened x to long'],
    ['float', '0.1', 'x double', 'widened x to double'],
    ['decimal(4, 2)', '123.5', 'x decimal(5, 2)', 'widened x to decimal(5, 2)'],
    ['decimal(4, 2)', '1'.repeat(36), 'x decimal(38, 2)', 'widened x to decimal(38, 2)'],
    [['int'], '[3000000000]', 'x long[]', 'widened x[] to long'],
    [{ a: 'int' }, '{"a":3000000000}', 'x {a: long}', 'widened x.a to long'],
    [{ a: 'int' }, '{"b":{"c":1}}', 'x {a: int, b: {c: long}}', 'added x.b (struct)'],
    ['int', '0.5', 'x int, x_double double', 'added x_double (double), for the values that x cannot hold'],
    ['float', '3000000000', 'x float, x_long long', 'added x_long (long), for the values that x cannot hold'],
    ['double', '9007199254740993', 'x double, x_long long', 'added x_long (long), for the values that x cannot hold'],
    ['long', '1'.repeat(39), 'x long, x_json string', 'added x_json (string), for the values that x cannot hold'],
  ] as const) {
    const after = evolved(columnsOf({ x: type }), ofX(value))
    assert.deepEqual([after.text, after.changes.map((one) => one.text)], [text, change === undefined ? [] : [change]])
  }
  assert.equal(evolved(columnsOf({ x: 'int' }), ofX('0.5'), { addsCompanions: false }).text, 'x int')
  assert.equal(evolved(columnsOf({ x: 'int' }, { x: { isStated: true } }), ofX('3000000000')).text, 'x int')
})

test('only the first companion of an optional column of exact numbers marks it as outgrown', () => {
  const outgrown = (columns: TableColumns, value: string) =>
    evolved(columns, ofX(value)).changes.map((one) => [one.isCompanion, one.outgrown])
  const id = columnsOf({}).lastColumnId + 1
  for (const type of ['int', 'long', 'decimal(9, 0)'])
    assert.deepEqual(outgrown(columnsOf({ x: type }), '0.5'), [[true, { id, path: 'x', type: 'double' }]])
  assert.deepEqual(outgrown(columnsOf({ x: { a: 'int' } }), '{"a":0.5}'), [
    [true, { id: id + 1, path: 'x.a', type: 'double' }],
  ])
  const optional = columnsOf({ x: 'int' })
  const fields = optional.schema.fields.map((field) => ({ ...field, required: true }))
  for (const [columns, value] of [
    [{ ...optional, schema: { type: 'struct', fields } }, '0.5'],
    [columnsOf({ x: 'double' }), '9007199254740993'],
    [columnsOf({ x: ['int'] }), '[0.5]'],
    [optional, '1'.repeat(39)],
    [columnsOf({ x: 'int', y: 'long' }, { y: { fields: ['x'] } }), '0.5'],
  ] as const)
    assert.deepEqual(outgrown(columns, value), [[true, undefined]], value)
  assert.deepEqual(outgrown(columnsOf({}), '1'), [[false, undefined]])
})

test('a JSON type with less than a tenth of the values does not decide a new column', () => {
  const typeWith = (count: number) => evolved(columnsOf({}), ofX('true', ...Array(count).fill('1'))).text
  assert.deepEqual([typeWith(9), typeWith(10)], ['x string', 'x long'])
})

test('a field has at most four columns and a name of 255 characters, and a table 10,000 fields', () => {
  const ofOneField = (count: number) =>
    columnsOf(named(count), Object.fromEntries(Object.keys(named(count)).map((name) => [name, { fields: ['x'] }])))
  assert.deepEqual(
    [3, 4].map((count) => evolved(ofOneField(count), ofX('0.5')).changes.length),
    [1, 0],
  )
  assert.deepEqual(
    [255, 256].map((length) => evolved(columnsOf({}), [`{"${'a'.repeat(length)}":1}`]).changes.length),
    [1, 0],
  )
  const { columns: start } = evolved(columnsOf({}), ['{"m":{"a":1},"l":[[1]]}', '{"m":{"A":1}}'])
  const wide = columnsOf({ wide: named(10_000 - start.lastColumnId - 2) })
  const fields = [wide.schema.fields[0]!, ...start.schema.fields].map((field, i) =>
    i === 0 ? { ...field, id: 0 } : field,
  )
  const full = { ...start, schema: { type: 'struct', fields }, lastColumnId: 20_000 } as const
  assert.deepEqual(
    evolved(full, ['{"a":1,"b":2}']).changes.map(({ text }) => text),
    ['added a (long)'],
  )
})

test('new columns are optional, precede those of the record, and have the highest ids', () => {
  const { columns, text } = evolved(columnsOf({ a: 'int' }), ['{"l":[1],"m":{"a":1}}', '{"m":{"A":1}}'])
  assert.deepEqual([text, columns.lastColumnId], ['a int, l long[], m map<long>', highestFieldId(columns.schema)])
  assert.deepEqual(
    columns.schema.fields.slice(0, 4).map(({ name }) => name),
    ['a', 'l', 'm', '_key'],
  )
  assert.doesNotMatch(JSON.stringify(columns.schema), /required":true/)
  const bare = { ...columns, schema: { type: 'struct', fields: columns.schema.fields.slice(0, 1) } } as const
  assert.equal(evolved(bare, ['{"b":1}']).text, 'a int, b long')
})

test('no column takes the name of a metadata column or of the partition field, nor has a control character', () => {
  for (const name of ['_file', '_commit_snapshot_id', '_timestamp_day']) {
    assert.ok(RESERVED_NAMES.includes(name))
    assert.equal(evolved(columnsOf({}), [`{"${name}":1}`]).text, `${name}_1 long`)
  }
  assert.equal(evolved(columnsOf({ a_b: 'int', a_b_1: 'int' }), ['{"a\\nb":1}']).text, 'a_b int, a_b_1 int, a_b_2 long')
})
