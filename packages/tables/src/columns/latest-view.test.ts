import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DuckDBInstance } from '@duckdb/node-api'
import { columnsOf } from '../testing/columns.ts'
import { latestViewOf, type ViewOptions } from './latest-view.ts'
import { REJECTED_LAYOUT, SOURCES_PROPERTY, sourcesText, type TableColumns } from './table-columns.ts'

// tests/e2e/cli/table.test.ts runs such views in DuckDB.
const ROW = { id: 'long', total: 'double' }
const CHANGE = { before: ROW, after: ROW, op: 'string' }

function viewOf(columns: TableColumns, options: Partial<ViewOptions> = {}): string {
  const state = {
    topicId: 'topic',
    offsets: new Map(),
    snapshotId: 1,
    pinnedIds: new Set<number>(),
    schema: { ...columns.schema, 'schema-id': 0 },
    lastColumnId: columns.lastColumnId,
    properties: { [SOURCES_PROPERTY]: sourcesText(columns) },
  }
  const rejected = { location: 's3://lake/a.b_rejected', schema: REJECTED_LAYOUT.schema }
  return latestViewOf(state, {
    engine: 'trino',
    table: 'a.b',
    location: 's3://lake/a.b',
    rejected,
    namespace: null,
    ...options,
  })
}

function withField(columns: TableColumns, name: string, renamed: string | null): TableColumns {
  const fields = columns.schema.fields.flatMap((one) =>
    one.name !== name ? [one] : renamed === null ? [] : [{ ...one, name: renamed }],
  )
  return { ...columns, schema: { type: 'struct', fields } }
}

test('the view shows the fields of a row, and leaves out the deletions that its format has', () => {
  const cases: Record<string, readonly [TableColumns, shown: string, deleted: string]> = {
    'plain values': [columnsOf(ROW), '_key id total', ''],
    'only tombstones': [columnsOf({}), '_key', ''],
    'a retyped column, and a companion': [
      columnsOf({ x: 'double', x_old: 'long', x_json: 'string' }, { x_old: { fields: [] }, x_json: { fields: ['x'] } }),
      '_key x x_json',
      '',
    ],
    "Connect's envelope": [columnsOf({ payload: ROW }), '_key payload.id payload.total', ''],
    'a payload among other fields': [columnsOf({ id: 'long', payload: ROW }), '_key id payload', ''],
    'a payload of text': [columnsOf({ payload: 'string' }), '_key payload', ''],
    'change events': [columnsOf(CHANGE), 'after.id after.total', "op 'd'"],
    'change events in the envelope': [
      columnsOf({ payload: CHANGE }),
      'payload.after.id payload.after.total',
      "payload.op 'd'",
    ],
    'change events in the envelope, and a stray record': [
      columnsOf({ payload: CHANGE, test: 'boolean' }),
      'payload.after.id payload.after.total',
      "payload.op 'd'",
    ],
    'change events whose columns were renamed': [
      columnsOf({ row: ROW, kind: 'string' }, { row: { fields: ['after'] }, kind: { fields: ['op'] } }),
      'row.id row.total',
      "kind 'd'",
    ],
    'only deletions so far': [columnsOf({ before: ROW, op: 'string' }), '_key before op', "op 'd'"],
    "MongoDB's documents, which are text": [columnsOf({ after: 'string', op: 'string' }), '_key after op', "op 'd'"],
    'a field op of other data': [columnsOf({ op: 'string', id: 'long' }), '_key op id', ''],
    'a number in op': [columnsOf({ op: 'long', after: ROW }), '_key op after', ''],
    'flattened events': [columnsOf({ id: 'long', __deleted: 'string' }), '_key id', "__deleted 'true'"],
    'flattened events with a boolean': [columnsOf({ id: 'long', __deleted: 'boolean' }), '_key id', '__deleted true'],
    'flattened events in the envelope, and a stray record': [
      columnsOf({ payload: { id: 'long', __deleted: 'string' }, test: 'boolean' }),
      '_key payload.id',
      "payload.__deleted 'true'",
    ],
  }
  for (const [name, [columns, shown, deleted]] of Object.entries(cases)) {
    const sql = viewOf(columns).replace(/\bt\.(?=")|"/g, '')
    const [, selected, conditions] = /SELECT\n {2}(.*?)\nFROM.*\nWHERE _rank = 1 AND NOT _tombstone(.*);\n$/s.exec(sql)!
    assert.deepEqual(
      [selected!.replaceAll(',\n ', ''), conditions!.replace(/^ AND (\S+) IS DISTINCT FROM/, '$1')],
      [shown, deleted],
      name,
    )
  }
})

test('the view and its table are named as the engine needs it', () => {
  const inCatalog = { namespace: ['x', 'y'], catalog: 'c' }
  const cases: readonly (readonly [Partial<ViewOptions>, view: string, source: string])[] = [
    [{ engine: 'spark' }, 'TEMPORARY VIEW `a_b_latest`', '`a.b`'],
    [{ engine: 'spark', catalog: 'c`' }, 'TEMPORARY VIEW `a_b_latest`', '`c```.`a.b`'],
    [{ engine: 'spark', ...inCatalog }, 'VIEW `c`.`x`.`y`.`a_b_latest`', '`c`.`x`.`y`.`a.b`'],
    [{ engine: 'trino', namespace: ['x"'] }, 'VIEW "x"""."a_b_latest"', '"x"""."a.b"'],
    [{ engine: 'trino', ...inCatalog }, 'VIEW "c"."x.y"."a_b_latest"', '"c"."x.y"."a.b"'],
    [{ engine: 'duckdb' }, 'VIEW "a_b_latest"', "iceberg_scan('s3://lake/a.b')"],
    [{ engine: 'duckdb', location: "file:///it's/a.b" }, 'VIEW "a_b_latest"', "iceberg_scan('/it''s/a.b')"],
    [{ engine: 'duckdb', ...inCatalog }, 'VIEW "a_b_latest"', '"c"."x.y"."a.b"'],
  ]
  for (const [options, view, source] of cases) {
    const sql = viewOf(columnsOf(ROW), options)
    assert.deepEqual([/^CREATE OR REPLACE (.*) AS\n/.exec(sql)![1], / {8}FROM (.*) a\n/.exec(sql)![1]], [view, source])
    if (options.location === undefined)
      assert.equal(/FULL JOIN (.*) r ON/.exec(sql)![1], source.replace('a.b', 'a.b_rejected'))
  }
})

/** Returns the keys that the view shows, if the table of rejected records has these columns. */
async function keysWith(fields: typeof REJECTED_LAYOUT.schema.fields | null): Promise<string> {
  const instance = await DuckDBInstance.create(':memory:', { threads: '1' })
  const duckdb = await instance.connect()
  // The keys a and b have a schema, and the rejected record of b has another version of it.
  await duckdb.run(`create table lake as select *, 0 _kafka_partition, 0 _timestamp, false _tombstone, _offset id
      from (values ('a', 'A1'::blob, 0), ('b', 'B1', 1), ('c', null, 2), ('d', null, 3)) v(_key, _key_bytes, _offset);
    create table rejected as select *, 0 _kafka_partition, 0 _timestamp
      from (values ('a', 'A1'::blob, 4), ('b', 'B2', 5), ('c', 'c', 6), ('d', 'd', 3)) v(_key_text, _key, _offset)`)
  try {
    const rejected = fields && { location: 'rejected', schema: { type: 'struct', fields } as const }
    const sql = viewOf(columnsOf({ id: 'long' }), { engine: 'duckdb', location: 'lake', rejected })
    await duckdb.run(sql.replaceAll(/iceberg_scan\('(\w+)'\)/g, '$1'))
    return (await duckdb.runAndReadAll('select _key from a_b_latest order by 1')).getRows().join('')
  } finally {
    duckdb.closeSync()
    instance.closeSync()
  }
}

const WITHOUT_KEY_TEXT = REJECTED_LAYOUT.schema.fields.filter(({ name }) => name !== '_key_text')

test('a rejected record hides its key by its bytes, or by its text if the table of rejected records has that', async () => {
  assert.deepEqual([await keysWith(REJECTED_LAYOUT.schema.fields), await keysWith(null)], ['d', 'abcd'])
  assert.match(await keysWith(WITHOUT_KEY_TEXT), /^b?d$/)
  assert.match(viewOf(columnsOf(ROW)), /to_utf8\(a\."_key"\)/)
})

test('a rejected record in a table of 1.1.0 hides a key that it encodes with another schema', async (t) => {
  const keys = await keysWith(WITHOUT_KEY_TEXT)
  t.todo('The view of a table of 1.1.0 can show a key whose rejected record has another key schema')
  assert.equal(keys, 'd')
})

test('the view follows renamed columns of the record, avoids the names of fields, and names a dropped column', () => {
  const columns = columnsOf({ _RANK: 'long' })
  assert.match(
    viewOf(withField(columns, '_offset', 'position')),
    /coalesce\(a."position", r."_offset"\).*WHERE _rank_1 = 1/s,
  )
  assert.throws(() => viewOf(withField(columns, '_offset', null)), {
    failure: 'unusable',
    message: 'Cannot make a view of "a.b": its column _offset was dropped',
  })
})
