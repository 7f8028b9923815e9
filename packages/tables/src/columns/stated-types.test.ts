import assert from 'node:assert/strict'
import { test } from 'node:test'
import { highestFieldId } from '../format/schema.ts'
import { columnsOf, columnsText } from '../testing/columns.ts'
import { parseStatedType, type StatedType, withStatedType } from './stated-types.ts'
import type { TableColumns } from './table-columns.ts'

// sync/column-rewrite.test.ts applies the types to tables.
test('a stated type names a path and a type, or its problem is returned', () => {
  assert.partialDeepStrictEqual(parseStatedType('a.b[].c=d=LIST<Decimal(9, 2)>'), {
    parents: [
      { name: 'a', isList: false },
      { name: 'b', isList: true },
    ],
    name: 'c=d',
    container: 'list',
    scalar: 'decimal(9, 2)',
  })
  const problems = {
    total: /expected FIELD=TYPE/,
    'x=varchar': /the types are/,
    'x=decimal(39,0)': /at most 38 digits/,
    'x=decimal(2,3)': /the types are/,
    'x=map<list<int>>': /the types are/,
    'x=decimal(0,0)': /the types are/,
    'x=alist<int>': /the types are/,
    'x=list<int>s': /the types are/,
    'x=int=': /expected FIELD=TYPE/,
    'a..b=int': /is empty/,
    '_offset=int': /not a field of the value/,
    'x[]=int': /x=list<TYPE>/,
  }
  for (const [text, problem] of Object.entries(problems)) assert.match(parseStatedType(text) as string, problem)
})

test('each scalar can be stated, and a decimal up to its limits', () => {
  const scalars = ['boolean', 'int', 'long', 'double', 'date', 'time', 'timestamp', 'timestamptz', 'string', 'json']
  for (const scalar of [...scalars, 'decimal(38, 38)', 'decimal(1, 0)']) {
    const text = `a[]b=${scalar}`
    assert.deepEqual(parseStatedType(text), { text, parents: [], name: 'a[]b', container: null, scalar })
  }
})

const state = (columns: TableColumns, text: string) => withStatedType(columns, parseStatedType(text) as StatedType)

test('a missing column is added after its siblings, within the parents that it lacks, and is then stated', () => {
  for (const [given, text, expected] of [
    [{}, 'x=int', 'x int'],
    [{ a: 'int', b: 'int' }, 'x=list<date>', 'a int, b int, x date[]'],
    [{ a: 'int' }, 'x=map<json>', 'a int, x map<string>'],
    [{ a: { b: 'int' }, z: 'int' }, 'a.c[].d.e=json', 'a {b: int, c: {d: {e: string}}[]}, z int'],
    [{ a: [{ b: 'int' }] }, 'a[].c=long', 'a {b: int, c: long}[]'],
  ] as const) {
    const { columns, copy, changes } = state(columnsOf(given), text)!
    assert.deepEqual([columnsText(columns), copy, changes], [expected, undefined, [{ text: `added ${text}` }]])
    const json = JSON.stringify(columns.schema)
    const ids = json.match(/(?<=id":)\d+/g)!
    assert.deepEqual([new Set(ids).size, columns.lastColumnId], [ids.length, highestFieldId(columns.schema)])
    assert.doesNotMatch(json, /required":true/)
    assert.equal(columns.schema.fields.at(-1)!.name, '_tombstone')
    assert.equal(state(columns, text), null)
  }
})

test('a column is promoted in place where Iceberg allows that, and is otherwise copied', () => {
  for (const [type, source, stated, outcome] of [
    ['int', {}, 'int', 'x int'],
    [['int'], {}, 'list<int>', 'x int[]'],
    ['int', {}, 'long', 'x long'],
    ['float', {}, 'double', 'x double'],
    ['decimal(9,2)', {}, 'decimal(9,2)', 'x decimal(9,2)'],
    ['decimal(9,2)', {}, 'decimal(10,2)', 'x decimal(10, 2)'],
    ['string', { holds: 'json' }, 'json', 'x string'],
    ['int', { isPartial: true }, 'long', 'copied'],
    ['long', {}, 'int', 'copied'],
    ['int', {}, 'double', 'copied'],
    ['float', {}, 'long', 'copied'],
    ['decimal(9,2)', {}, 'decimal(8,2)', 'copied'],
    ['decimal(9,2)', {}, 'decimal(10,3)', 'copied'],
    ['decimal(9,2)', {}, 'long', 'copied'],
    ['long', {}, 'decimal(38,0)', 'copied'],
    ['string', {}, 'json', 'copied'],
  ] as const) {
    const { columns, copy } = state(columnsOf({ x: type, y: 'int' }, { x: source }), `x=${stated}`)!
    assert.equal(copy === undefined ? columnsText(columns) : 'copied', outcome.replace(/^x.*/, '$&, y int'), stated)
    assert.equal(state(columns, `x=${stated}`), null)
  }
})

test('a column is found by its own name before that of its field, and a retired one is not', () => {
  const promoted = (sources: Parameters<typeof columnsOf>[1]) =>
    columnsText(state(columnsOf({ a: 'int', x: 'int' }, sources), 'x=long')!.columns)
  assert.equal(promoted({ a: { fields: ['x'] }, x: { fields: ['other'] } }), 'a int, x long')
  assert.equal(promoted({ a: { fields: ['x'] }, x: { fields: [] } }), 'a long, (x int)')
})

test('a type that the table cannot get is refused with the reason', () => {
  for (const [given, text, message] of [
    [{ a: 'int' }, 'a.b=int', /"a" is not a struct/],
    [{ a: [{ b: 'int' }] }, 'a.b=int', /"a" is not a struct/],
    [{ a: { b: 'int' } }, 'a[].b=int', /"a" is not a list of structs/],
    [{ a: ['int'] }, 'a[].b=int', /"a" is not a list of structs/],
    [{ a: ['int'] }, 'a=int', /"a" has the type list/],
    [{ a: ['int'] }, 'a=list<long>', /"a" has the type list/],
    [{ a: ['int'] }, 'a=map<int>', /"a" has the type list/],
    [{ a: { b: 'int' } }, 'a=json', /"a" has the type struct/],
    [{ a: 'int' }, 'a=list<int>', /"a" has the type int/],
    [{ A: 'int' }, 'a=int', /another column has the name "a"/],
  ] as const)
    assert.throws(() => state(columnsOf(given), text), { failure: 'unusable', message })
  const columns = columnsOf({ a: 'long' })
  const fields = columns.schema.fields.map((field) => ({ ...field, required: true }))
  assert.throws(() => state({ ...columns, schema: { type: 'struct', fields } }, 'a=int'), /"a" is required/)
  assert.throws(
    () => state(columnsOf({ a: 'int', b: ['int'] }, { b: { fields: ['a'] } }), 'a=int'),
    /"b" has the type list/,
  )
})
