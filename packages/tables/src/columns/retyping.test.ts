import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PrimitiveType } from '../format/schema.ts'
import { columnsOf, columnsText } from '../testing/columns.ts'
import { columnsAfterRollback, derivedColumn, type Retyped, retired, retyped, withSiblings } from './retyping.ts'
import { LAYOUT, type Source, type TableColumns } from './table-columns.ts'

// sync/column-rewrite.test.ts applies these changes to tables.
const OF_X = { fields: ['x'] }
const STATED = { isStated: true }
const JSON_TEXT = { holds: 'json' } as const

function idOf({ schema }: TableColumns, name: string): number {
  return schema.fields.find((one) => one.name === name)!.id
}

function retype(columns: TableColumns, type: PrimitiveType, source: Source = {}): Required<Retyped> {
  return retyped(columns, { id: idOf(columns, 'x'), type, source }) as Required<Retyped>
}

/** Changes a column as another engine would. Null drops it. */
function altered(
  columns: TableColumns,
  name: string,
  to: { name?: string; type?: PrimitiveType } | null,
): TableColumns {
  const id = idOf(columns, name)
  const schema = withSiblings(columns.schema, {
    id,
    change: (fields) => fields.flatMap((one) => (one.id !== id ? [one] : to === null ? [] : [{ ...one, ...to }])),
  })
  return { ...columns, schema }
}

test('a new column takes the name and the place, and only text replaces the former ones', () => {
  const withCompanion = columnsOf({ x: 'long', y: 'int', x_double: 'double' }, { x_double: OF_X })
  const cases: readonly (readonly [TableColumns, PrimitiveType, after: string, from: string])[] = [
    [columnsOf({ x: 'long', y: 'int' }), 'double', 'x double, (x_old long), y int', 'long'],
    [columnsOf({ x: 'time' }), 'string', 'x string', 'time'],
    [columnsOf({ x: 'long', X_OLD: 'int' }), 'double', 'x double, (x_old_1 long), X_OLD int', 'long'],
    [withCompanion, 'int', 'x int, (x_old long), y int, (x_double double)', 'long double'],
    [withCompanion, 'string', 'x string, y int', 'long double'],
    [columnsOf({ x: 'timestamp', x_string: 'string' }, { x_string: OF_X }), 'string', 'x string', 'string timestamp'],
    [retype(columnsOf({ x: 'int' }), 'double').columns, 'string', 'x string, (x_old int)', 'double'],
  ]
  for (const [before, type, after, from] of cases) {
    const { columns, copy } = retype(before, type)
    const id = before.lastColumnId + 1
    assert.deepEqual(
      [columnsText(columns), copy.from.map((one) => one.type).join(' '), copy.keepsFormer, copy.isRepeated],
      [after, from, type !== 'string', false],
    )
    assert.deepEqual([copy.to.id, columns.lastColumnId, idOf(columns, 'x')], [id, id, id])
  }
})

test('a nested column is named by its path, and has no statistics within a list', () => {
  for (const [given, after, isRepeated] of [
    [{ x: 'long' }, 'a {x: double, x_old: long}', false],
    [[{ x: 'long' }], 'a {x: double, x_old: long}[]', true],
  ] as const) {
    const before = columnsOf({ a: given })
    const { columns, changes, copy } = retyped(before, { id: before.lastColumnId, type: 'double' })
    assert.deepEqual(
      [columnsText(columns), changes, copy!.isRepeated],
      [after, [{ text: 'changed a.x from long to double' }], isRepeated],
    )
  }
})

test("the new column keeps the field's aliases, and knows its former types", () => {
  const before = columnsOf({ x: 'string' }, { x: { fields: ['total', 'sum'], namedBy: 7, ...JSON_TEXT } })
  const { columns, copy } = retype(retype(before, 'long').columns, 'double', STATED)
  assert.deepEqual(columns.sources.get(copy.to.id), {
    fields: ['total', 'sum'],
    namedBy: 7,
    isStated: true,
    lineage: { first: idOf(before, 'x'), formerTypes: ['string', 'long'] },
  })
})

test('a column that lacks values is also copied from its former ones', () => {
  const { columns, copy } = retype(retype(columnsOf({ x: 'double' }), 'int', { isPartial: true }).columns, 'long')
  assert.deepEqual(
    [columnsText(columns), copy.from.map(({ type }) => type), columns.sources.get(copy.to.id)!.isPartial],
    ['x long, (x_old_1 int), (x_old double)', ['int', 'double'], undefined],
  )
})

test('a retired column frees its name, and takes no values', () => {
  const before = columnsOf({ x: 'string', y: 'int' })
  assert.equal(columnsText(retired(before, [{ id: idOf(before, 'x') }]).columns), '(x_old string), y int')
})

test('a stored value is copied exactly, or is reported', () => {
  const LOST = Symbol('lost')
  const text = (value: string): Buffer => Buffer.from(value)
  const cases: readonly (readonly [from: string, cell: unknown, to: string, copied: unknown])[] = [
    ['long', null, 'double', null],
    ['long', 30n, 'double', 30],
    ['long', 2n ** 60n, 'double', 2 ** 60],
    ['long', 2n ** 53n + 1n, 'double', LOST],
    ['long', 30n, 'int', 30],
    ['long', 2n ** 31n, 'int', LOST],
    ['long', 30n, 'timestamptz', LOST],
    ['long', 2n ** 53n + 1n, 'string', '9007199254740993'],
    ['int', -3, 'decimal(4, 2)', -300n],
    ['int', 100, 'decimal(4, 2)', LOST],
    ['double', 12.95, 'decimal(4, 2)', 1295n],
    ['double', 12.955, 'decimal(4, 2)', LOST],
    ['double', Number.NaN, 'long', LOST],
    ['decimal(4, 2)', -1295n, 'decimal(38, 18)', -1295n * 10n ** 16n],
    ['decimal(4, 2)', 1295n, 'double', 12.95],
    ['decimal(4, 2)', 1200n, 'long', 12n],
    ['decimal(4, 2)', 1295n, 'long', LOST],
    ['boolean', false, 'string', 'false'],
    ['date', 1, 'string', '1970-01-02'],
    ['time', 32_400_000_001n, 'string', '09:00:00.000001'],
    ['timestamp', 1n, 'timestamptz', LOST],
    ['binary', text('é'), 'string', 'é'],
    ['binary', Buffer.of(255), 'string', LOST],
    ['string', text('-7'), 'long', -7n],
    ['string', text('n/a'), 'long', LOST],
    ['string', text('1970-01-01T01:00:01+01:00'), 'timestamptz', 1_000_000n],
    ['string', text('7'), 'json', '"7"'],
    ['json', text('"7"'), 'string', '7'],
    ['json', text('7'), 'long', 7n],
    ['json', text('true'), 'boolean', true],
    ['json', text('{"a":1}'), 'string', '{"a":1}'],
    ['json', text('{"a":1}'), 'json', '{"a":1}'],
  ]
  const slotOf = (type: string): [PrimitiveType, Source] =>
    type === 'json' ? ['string', JSON_TEXT] : [type as PrimitiveType, {}]
  for (const [from, cell, to, copied] of cases) {
    const [[fromType, fromSource], [toType, toSource]] = [slotOf(from), slotOf(to)]
    const change = retype(columnsOf({ x: fromType }, { x: fromSource }), toType, { ...STATED, ...toSource })
    let losses = 0
    const value = derivedColumn(change, () => losses++).convert([cell])
    assert.deepEqual([value, losses], copied === LOST ? [null, 1] : [copied, 0], `${from} ${cell} to ${to}`)
  }
})

test('a value is taken from the first column whose value fits', () => {
  const change = retype(columnsOf({ x: 'long', x_string: 'string' }, { x_string: OF_X }), 'int', STATED)
  let losses = 0
  const { convert } = derivedColumn(change, () => losses++)
  const rows = [
    [Buffer.from('1'), null],
    [Buffer.from('0x2'), 2n],
    [null, 3n],
    [Buffer.from('n/a'), null],
  ]
  assert.deepEqual([rows.map(convert), losses], [[1, 2, 3, null], 1])
})

test('after a rollback, a retyped field has the columns that the restored files have', () => {
  const first = columnsOf({ x: 'int', y: 'int', x_double: 'double' }, { x_double: OF_X })
  const once = retype(first, 'decimal(9, 2)').columns
  const twice = retype(once, 'double').columns
  const text = retype(first, 'string').columns
  const undone = columnsAfterRollback(once, first.schema)
  const [FIRST, ONCE] = ['x int, y int, x_double double', 'x decimal(9, 2), y int, (x_old int), (x_double double)']
  const cases: Record<string, readonly [now: TableColumns, restored: TableColumns, after: string | null]> = {
    'nothing was retyped': [first, first, null],
    'it was retyped before the restored snapshot': [once, once, null],
    'the field is newer than the restored snapshot': [once, { ...first, schema: LAYOUT.schema }, null],
    'the new column was dropped': [altered(once, 'x', null), once, null],
    'one rewrite is taken back': [once, first, FIRST],
    'both rewrites are taken back': [twice, first, FIRST],
    'the last rewrite is taken back': [twice, once, ONCE],
    'text has replaced the columns': [text, first, FIRST],
    'the former column was dropped': [altered(once, 'x_old', null), first, FIRST],
    'a column without current values stays dropped': [
      altered(twice, 'x_old', null),
      once,
      'x decimal(9, 2), y int, (x_double double)',
    ],
    'the rollback is itself taken back': [undone, once, ONCE],
    'other changes stay': [
      altered(altered(altered(once, 'y', null), 'x', { name: 'z' }), 'x_old', { type: 'long' }),
      first,
      'z long, x_double double',
    ],
  }
  for (const [name, [now, restored, after]] of Object.entries(cases)) {
    const columns = columnsAfterRollback(now, restored.schema)
    assert.equal(columns === now ? null : columnsText(columns), after, name)
    assert.equal(columns.lastColumnId, now.lastColumnId)
  }
  assert.equal(idOf(undone, 'x'), idOf(first, 'x'))
})
