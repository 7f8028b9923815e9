import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ancestry,
  changed,
  currentSchema,
  currentSnapshot,
  daySpec,
  firstMetadata,
  metadataFrom,
  numberProperty,
  type PartitionSpec,
  parseJson,
  printJson,
  type Snapshot,
  schemaWith,
  type TableMetadata,
} from './metadata.ts'
import type { Field, Schema } from './schema.ts'

const FIELD: Field = { id: 4, name: 'a b', required: false, type: 'decimal(9, 2)', doc: 'c d' }
const SCHEMA: Schema = { type: 'struct', fields: [FIELD], 'schema-id': 0 }
const BY_DAY = { 'source-id': 1, 'field-id': 1000, name: 'day', transform: 'day' }
const SPEC: PartitionSpec = { 'spec-id': 3, fields: [BY_DAY] }
const FIRST = firstMetadata(
  { schema: SCHEMA, spec: SPEC, properties: { a: '1' } },
  { uuid: 'u', location: 'l', nowMs: 50 },
)

function snapshotOf(id: number, parent: number | null = id - 1 || null): Snapshot {
  return {
    'snapshot-id': id,
    'parent-snapshot-id': parent,
    'sequence-number': 10 + id,
    'timestamp-ms': 100 * id,
    'manifest-list': '',
  }
}

const withSnapshots = (...snapshots: Snapshot[]): TableMetadata =>
  snapshots.reduce((base, snapshot) => changed(base, { snapshot }, 0), FIRST)

test('an integer becomes a bigint exactly if it is not safe, wherever it stands, and is printed as it was read', () => {
  const [safe, large] = [Number.MAX_SAFE_INTEGER, 2n ** 53n + 1n]
  for (const [text, value] of [
    [`{"a":${large}}`, { a: large }],
    [`[${-large}]`, [-large]],
    [`[${safe},${large},"${large}",0.5,1e+30,null]`, [safe, large, `${large}`, 0.5, 1e30, null]],
    [`[1,${large}]`, [1, large]],
  ] as const) {
    assert.deepEqual(parseJson(text), value)
    assert.equal(printJson(value), text)
  }
  assert.deepEqual(parseJson(`{"a" : \n ${large}}`), { a: large })
})

test('metadata gets its optional fields, and the branch main if it has only a current snapshot', () => {
  const bare = { 'format-version': 2, location: 'l' }
  const read = (more: object) => metadataFrom(() => ({ ...bare, ...more }), 'v1.json')
  assert.deepEqual(read({}), { ...bare, properties: {}, snapshots: [], refs: {} })
  assert.deepEqual(read({ 'current-snapshot-id': -1 }).refs, {})
  assert.deepEqual(read({ 'current-snapshot-id': 1 }).refs, { main: { 'snapshot-id': 1, type: 'branch' } })
  for (const wrong of [{ 'format-version': '2' }, { location: null }])
    assert.throws(() => read(wrong), { name: 'TableError', message: /v1\.json.*not table metadata/ })
})

test('a new table has every field that the specification requires', () => {
  assert.deepEqual(FIRST, {
    'format-version': 2,
    'table-uuid': 'u',
    location: 'l',
    'last-sequence-number': 0,
    'last-updated-ms': 50,
    'last-column-id': 4,
    schemas: [SCHEMA],
    'current-schema-id': 0,
    'partition-specs': [SPEC],
    'default-spec-id': 3,
    'last-partition-id': 1000,
    'sort-orders': [{ 'order-id': 0, fields: [] }],
    'default-sort-order-id': 0,
    properties: { a: '1' },
    'current-snapshot-id': -1,
    refs: {},
    snapshots: [],
  })
})

test('a table that lacks its current schema, its current snapshot or its spec by day is refused', () => {
  assert.throws(() => currentSchema({ ...FIRST, 'current-schema-id': 1 }), /current schema is missing/)
  assert.throws(
    () => currentSnapshot({ ...withSnapshots(snapshotOf(1)), snapshots: [snapshotOf(2)] }),
    /current snapshot is missing/,
  )
  const others = [[], [BY_DAY, BY_DAY], [{ ...BY_DAY, 'field-id': 1001 }], [{ ...BY_DAY, transform: 'void' }]].map(
    (fields) => ({ 'spec-id': 0, fields }),
  )
  assert.throws(() => daySpec({ ...FIRST, 'partition-specs': others }), { failure: 'unusable' })
  assert.equal(daySpec({ ...FIRST, 'partition-specs': [...others, SPEC] }), SPEC)
})

test('a schema that the table has had keeps its id, whatever the spaces in its types, and any other gets the next id', () => {
  const schemas = [SCHEMA, { ...SCHEMA, fields: [], 'schema-id': 5 }]
  const idOf = (more: Partial<Field>, base = { ...FIRST, schemas, 'current-schema-id': 5 }) =>
    schemaWith(base, [{ ...FIELD, ...more }])['schema-id']
  assert.deepEqual(
    [idOf({ type: 'decimal(9,2)' }), idOf({ name: 'ab' }), idOf({ doc: 'cd' }), idOf({ type: 'long' })],
    [0, 6, 6, 6],
  )
  const identified = [SCHEMA, { ...schemas[1]!, 'identifier-field-ids': [4] }]
  assert.equal(idOf({}, { ...FIRST, schemas: identified, 'current-schema-id': 5 }), 6)
})

test('an ancestry ends at the first snapshot, at an expired one, and in a cycle', () => {
  const idsOf = (...snapshots: Snapshot[]) => {
    const metadata = withSnapshots(...snapshots)
    return Array.from(ancestry(metadata, currentSnapshot(metadata)), (one) => one['snapshot-id'])
  }
  assert.deepEqual(idsOf(), [])
  assert.deepEqual(idsOf(snapshotOf(1), snapshotOf(2, null)), [2])
  assert.deepEqual(idsOf(snapshotOf(1), snapshotOf(2, null), snapshotOf(3)), [3, 2])
  assert.deepEqual(idsOf(snapshotOf(1), snapshotOf(3), snapshotOf(4)), [4, 3])
  assert.deepEqual(idsOf(snapshotOf(1, 2), snapshotOf(2), snapshotOf(3)), [3, 2, 1])
})

test('a property is a number only if it is a whole one', () => {
  const numbers = [' 12 ', '1x', 'x1', '-1', '1.5', ''].map((a) => numberProperty({ properties: { a } }, 'a'))
  assert.deepEqual(numbers, [12, ...Array(5).fill(undefined)])
  assert.equal(numberProperty(FIRST, 'b'), undefined)
})

test('a change never lowers the time or the last column id, adds a schema once, and removes a null property', () => {
  const times = [changed(FIRST, {}, 40), changed(FIRST, {}, 60), changed(FIRST, { snapshot: snapshotOf(1) }, 60)]
  assert.deepEqual(
    times.map((one) => one['last-updated-ms']),
    [50, 60, 100],
  )
  const wider = { ...SCHEMA, fields: [{ ...FIELD, id: 7 }], 'schema-id': 1 }
  const back = changed(changed(FIRST, { schema: wider }, 0), { schema: SCHEMA, properties: { a: null, b: '2' } }, 0)
  assert.deepEqual(back, { ...FIRST, schemas: [SCHEMA, wider], 'last-column-id': 7, properties: { b: '2' } })
})

test('a snapshot becomes the head of main, which keeps its retention settings', () => {
  const base = withSnapshots(snapshotOf(1))
  const tag = { 'snapshot-id': 1, type: 'tag' } as const
  const main = { 'snapshot-id': 1, type: 'branch', 'min-snapshots-to-keep': 9 } as const
  assert.deepEqual(changed({ ...base, refs: { main, tag } }, { snapshot: snapshotOf(2) }, 0), {
    ...FIRST,
    'last-updated-ms': 200,
    'last-sequence-number': 12,
    'current-snapshot-id': 2,
    refs: { main: { ...main, 'snapshot-id': 2 }, tag },
    snapshots: [snapshotOf(1), snapshotOf(2)],
    'snapshot-log': [1, 2].map((id) => ({ 'snapshot-id': id, 'timestamp-ms': 100 * id })),
  })
})

test('an expired snapshot takes its statistics along, and the entries of the log before it', () => {
  const base = withSnapshots(...[1, 2, 3].map((id) => snapshotOf(id)))
  const all = [1, 2, 3].map((id) => ({ 'snapshot-id': id }))
  const refs = { ...base.refs, old: base.refs['main']! }
  const kept = [all[0], all[2]]
  assert.deepEqual(
    changed(
      { ...base, refs, statistics: all, 'partition-statistics': all },
      { expired: { snapshots: [2], refs: ['old'] } },
      0,
    ),
    {
      ...base,
      snapshots: [snapshotOf(1), snapshotOf(3)],
      'snapshot-log': [{ 'snapshot-id': 3, 'timestamp-ms': 300 }],
      statistics: kept,
      'partition-statistics': kept,
    },
  )
})
