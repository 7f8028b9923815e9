import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WrittenNumber } from '@ottla/schemas'
import type { Type } from '../format/schema.ts'
import { RowBuilder } from './row-builder.ts'
import type { Source } from './table-columns.ts'
import { Decimal, Members, Time, type Value } from './values.ts'

const NO_LAYOUT = { schema: { type: 'struct', fields: [] }, timeColumn: [] } as const
const written = (text: string) => new WrittenNumber(text)
const object = (members: Record<string, Value>) => new Members(Object.keys(members), Object.values(members))
const listOf = (required = false): Type => ({
  type: 'list',
  'element-id': 8,
  'element-required': required,
  element: 'int',
})
const mapOf = (more = {}): Type => ({
  type: 'map',
  'key-id': 8,
  key: 'string',
  'value-id': 9,
  'value-required': false,
  value: 'int',
  ...more,
})
const STRUCT: Type = { type: 'struct', fields: [{ id: 8, name: 'a', required: false, type: 'int' }] }

/** Each type is that of one column of the field `x`. */
function builderOf(types: readonly Type[], source: Source = {}): RowBuilder {
  const fields = types.map((type, id) => ({ id, name: id === 0 ? 'x' : `x${id}`, required: false, type }))
  const sources = new Map(fields.map(({ id }) => [id, { fields: ['x'], ...source }]))
  return new RowBuilder({ schema: { type: 'struct', fields }, lastColumnId: 9, sources }, NO_LAYOUT)
}

/** Returns the value in its column, or the reason for its rejection as an error. */
function stored(
  type: Type,
  value: Value,
  { isTyped = false, ...source }: Source & { isTyped?: boolean } = {},
): unknown {
  const builder = builderOf([type], source)
  const row = builder.build([], { members: object({ x: value }), isTyped })
  return row === null ? new Error(builder.reason) : row[0]
}

function check(
  type: Type,
  cases: readonly (readonly [Value, unknown?])[],
  options?: Parameters<typeof stored>[2],
): void {
  for (const [value, expected] of cases) {
    const cell = stored(type, value, options)
    assert.deepEqual(cell instanceof Error ? undefined : cell, expected, `${JSON.stringify(type)} ${value}`)
  }
}

test('a column takes a value only if it holds it exactly', () => {
  check('boolean', [[false, false], [0], ['true']])
  check('int', [[2 ** 31 - 1, 2 ** 31 - 1], [-0, 0], [2 ** 31], [1.5], ['1'], [1n]])
  check('long', [
    [5, 5n],
    [2 ** 53],
    [0.5],
    [-(2n ** 63n), -(2n ** 63n)],
    [2n ** 63n],
    [written('1.20e1'), 12n],
    [written('1.25e1')],
    ['1'],
  ])
  check('float', [[0.5, 0.5], [Number.NaN, Number.NaN], [0.1], [1n]])
  check('double', [
    [0.1, 0.1],
    [2n ** 53n, 2 ** 53],
    [2n ** 53n + 1n],
    [written('1.50'), 1.5],
    [written('9007199254740993')],
    ['1'],
  ])
  check('binary', [[Buffer.of(1), Buffer.of(1)], ['a']])
  check('uuid', [[Buffer.alloc(16)], ['a']])
  check('decimal(4, 2)', [
    [99.99, 9999n],
    [-99.99, -9999n],
    [100],
    [-100],
    [0.001],
    [7n, 700n],
    [new Decimal(15n, 2), 15n],
    [new Decimal(15n, 1), 150n],
    [written('1500E-3'), 150n],
    [written('0.05e+02'), 500n],
    [written('0e100'), 0n],
    [written('0e101')],
    [written('0e-101')],
    [Number.NaN],
    ['1'],
  ])
})

test('a string column takes other scalars as text only from a schema, or if it is stated', () => {
  check('string', [['a', 'a'], [1], [true]])
  for (const options of [{ isTyped: true }, { isStated: true }])
    check(
      'string',
      [['1.0', '1.0'], [1, '1'], [-0, '-0'], [0, '0'], [Buffer.from('é'), 'é'], [Buffer.of(255)], [[1]], [object({})]],
      options,
    )
  check(
    'string',
    [
      ['a', '"a"'],
      [[1], '[1]'],
    ],
    { holds: 'json' },
  )
  check('string', [['a']], { holds: 'no-items' })
  check('string', [[object({ a: null }), '{"a":null}'], [object({ a: null, b: 1 })], ['a']], { holds: 'no-members' })
})

test('a stated column also takes numbers and times that are written as text', () => {
  const isStated = true
  check('double', [['1.5', 1.5], [new Decimal(15n, 1), 1.5], [2, 2], ['x'], [[1]]], { isStated })
  check('date', [['1970-01-03', 2]], { isStated })
  check('time', [['00:00:01', 1_000_000n]], { isStated })
  check('timestamp', [['1970-01-01T00:00:01', 1_000_000n]], { isStated })
  check('timestamptz', [['1970-01-01T00:00:01Z', 1_000_000n]], { isStated })
  check(listOf(), [[[1], [1]], ['1']], { isStated })
})

test('a time needs a column of its kind, and nanoseconds need a further column', () => {
  const timeOf = (value: bigint, digits: 6 | 9) => new Time(value, { of: 'local', digits })
  check('timestamp', [[timeOf(5_000n, 9), 5n], [timeOf(2n ** 63n, 6)], [5]])
  check('timestamptz', [[timeOf(5n, 6)]])
  assert.deepEqual(
    stored('timestamp', timeOf(5_001n, 9)),
    new Error('the column "x" of type timestamp cannot hold this time'),
  )
  const row = builderOf(['timestamp', 'string', 'int']).build([], {
    members: object({ x: timeOf(5_001n, 9) }),
    isTyped: true,
  })
  assert.deepEqual(row, [5n, `${timeOf(5_001n, 9)}`, null])
})

test('a rejection names the column and the kind of the value, but never the value', () => {
  const cases: [Type, Value, string][] = [
    ['int', object({}), 'the column "x" of type int cannot hold an object'],
    ['int', [1], 'the column "x" of type int cannot hold a list'],
    ['int', Buffer.of(1), 'the column "x" of type int cannot hold bytes'],
    ['boolean', 1n, 'the column "x" of type boolean cannot hold this number'],
    [listOf(), true, 'the column "x" of type list cannot hold a boolean'],
    [listOf(), [1, 'a'], 'the column "x[]" of type int cannot hold a string'],
    [listOf(true), [1, null], 'the column "x" cannot hold a null'],
    [mapOf(), [], 'the column "x" of type map cannot hold a list'],
    [mapOf({ key: 'int' }), object({}), 'the column "x" of type map cannot hold an object'],
    [mapOf(), new Members(['a', 'a'], [1, 2]), 'the map "x" has a duplicate key'],
    [mapOf(), object({ a: 'b' }), 'the column "x[]" of type int cannot hold a string'],
    [mapOf({ 'value-required': true }), object({ a: null }), 'the column "x" cannot hold a null'],
    [STRUCT, [], 'the column "x" of type struct cannot hold a list'],
    [STRUCT, object({ a: 'b' }), 'the column "x.a" of type int cannot hold a string'],
    [STRUCT, object({ b: 1 }), 'the table has no room for the field "x.b"'],
    [STRUCT, new Members(['a', 'a'], [1, 2]), 'the field "x.a" occurs twice'],
    [
      { ...STRUCT, fields: [{ ...STRUCT.fields[0]!, required: true }] },
      object({ b: null }),
      'the required column "x.a" has no value',
    ],
  ]
  for (const [type, value, reason] of cases) assert.deepEqual(stored(type, value), new Error(reason))
  check(listOf(true), [[[1], [1]]])
})

test('a row counts as its columns, the items of its lists, and eight values for each object', () => {
  const countOf = (type: Type, value: Value): number => {
    const builder = builderOf([type])
    builder.build([], { members: object({ x: value }), isTyped: false })
    return builder.valueCount
  }
  assert.deepEqual(
    [countOf(listOf(), [1, null]), countOf(STRUCT, object({ a: 1 })), countOf(mapOf(), object({ a: 1, b: 2 }))],
    [3, 10, 19],
  )
})
