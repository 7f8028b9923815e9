import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RegistryConnection } from '@ottla/client/registry'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { RecordFixture } from '../testing/record-fixture.ts'
import {
  type Decoded,
  DecodingCheck,
  type DecodingCheckOptions,
  type DecodingFacts,
  wrongSetting,
} from './decoding-check.ts'
import { SOURCES_PROPERTY, type Source } from './table-columns.ts'

const QUIET: DecodingFacts = {
  registry: null,
  isEmpty: false,
  formats: ['json'],
  format: 'auto',
  decodedWithSchema: 0,
  decoded: 0,
  failed: 0,
  unknown: 0,
  repeats: 0,
}
const NEW = { isEmpty: true, formats: [] }
const unknown = (count: number) => ({ failed: count, unknown: count, repeats: count })

const CASES: readonly (readonly [name: string, facts: Partial<DecodingFacts>, wrong: string | null])[] = [
  ['only tombstones', { ...NEW }, null],
  ['a new table and one unknown schema', { ...NEW, ...unknown(1) }, 'no schema'],
  ['a new table, JSON, and a stray record', { ...NEW, decoded: 1, ...unknown(1) }, null],
  ['a new table and a damaged record', { ...NEW, failed: 1, repeats: 1 }, null],
  ['a new table whose id is that of another schema', { ...NEW, failed: 10, repeats: 10 }, 'no schema'],
  ['a table of JSON and stray records', unknown(9), null],
  ['a table of JSON whose topic now has a schema', { decoded: 5, ...unknown(10) }, 'no schema'],
  ['a table of JSON that is read without a registry', { format: 'json', ...unknown(10) }, null],
  ["the table's registry lacks a schema", { registry: 'same', ...unknown(100) }, null],
  ['a registry that decodes others lacks a schema', { decodedWithSchema: 1, ...unknown(100) }, null],
  [
    "a registry lacks the table's schema and a record's",
    { registry: 'unknown', decodedWithSchema: 1, ...unknown(1) },
    'no schema',
  ],
  ['a schema that is no longer used was deleted', { registry: 'unknown', decodedWithSchema: 1 }, null],
  [
    'the id has another schema, which decodes the records',
    { registry: 'different', decodedWithSchema: 1 },
    'other schema',
  ],
  ['a table of text is read as JSON', { formats: ['text'], failed: 1 }, 'format'],
  ['a table of text is read with --format json', { formats: ['text'], format: 'json', failed: 1 }, 'format'],
  ['a table of text gets tombstones', { formats: ['text'] }, null],
  ['a new table of bytes', { ...NEW, format: 'bytes', ...unknown(1) }, null],
  ['a table of text gets JSON', { formats: ['text'], decoded: 1 }, 'format'],
  ['a table of fields is read as text', { format: 'text', decoded: 1 }, 'format'],
  ['a table has both fields and text', { formats: ['json', 'text'], format: 'text', decoded: 1 }, null],
  ['a table of text gets invalid UTF-8', { formats: ['text'], format: 'text', ...unknown(10) }, null],
  ['a new table of text gets invalid UTF-8', { ...NEW, format: 'text', ...unknown(1) }, null],
]

test('failures are blamed on a setting only if nothing shows that it is right', () => {
  for (const [name, facts, wrong] of CASES) assert.equal(wrongSetting({ ...QUIET, ...facts }), wrong, name)
})

/** A check of a table with these sources, whose registry has `schema` under the id 1. */
function checkOf(
  schema: string | null,
  {
    sources = [] as Source[],
    properties = {},
    ...options
  }: Partial<DecodingCheckOptions> & { sources?: Source[]; properties?: object } = {},
) {
  const fake = new FakeRegistry()
  if (schema !== null) fake.register('t-value', { schema, schemaType: 'AVRO' })
  const connection = new RegistryConnection({ urls: ['http://registry'], login: null }, fake.request)
  const registry = { requestObject: connection.requestObject.bind(connection), isAssumed: true, advice: 'Advice' }
  const { state } = new RecordFixture()
  const columns = sources.map((_, i) => ({ id: 100 + i, name: `c${i}`, required: false, type: 'string' as const }))
  const byId = Object.fromEntries(sources.map((source, i) => [100 + i, source]))
  const base = {
    ...state,
    schema: { ...state.schema, fields: [...columns, ...state.schema.fields] },
    properties: { ...properties, [SOURCES_PROPERTY]: JSON.stringify(byId) },
  }
  const check = new DecodingCheck({ topic: 't', format: 'auto', registry, base, stopsFor: 'any', ...options })
  const outcome = (block: Partial<Decoded>) =>
    check
      .check({ decoded: 0, decodedWithSchema: 0, lastSchema: null, failures: [], ...block })
      .then(() => 'passed', String)
  return { fake, outcome, properties: () => check.properties() }
}

const WITH_SCHEMA = { decoded: 1, decodedWithSchema: 1, lastSchema: 'ids/1' }
const failuresOf = (count: number, schema = 'ids/7') => Array(count).fill({ reason: 'Why', schema, isUnknown: true })

test('a table remembers its last schema, whatever its white space, and stores it only if that is news', async () => {
  const first = checkOf('{"type":"int"}')
  await first.outcome(WITH_SCHEMA)
  await first.outcome({})
  const properties = await first.properties()
  assert.match(properties['ottla.schema']!, /^\{"schema":"ids\/1","digest":"[\da-f]{16}"\}$/)
  const same = checkOf('{ "type": "int" }', { properties })
  assert.deepEqual([await same.outcome(WITH_SCHEMA), await same.properties()], ['passed', {}])
  for (const [stopsFor, expected] of [
    ['any', /has another schema ids\/1/],
    ['wrong rows', /has another schema/],
    ['nothing', /^passed$/],
  ] as const)
    assert.match(await checkOf('"long"', { properties, stopsFor }).outcome(WITH_SCHEMA), expected)
  assert.equal(await checkOf('"long"', { properties }).outcome({ decoded: 1 }), 'passed')
  const forgotten = checkOf(null)
  assert.deepEqual([await forgotten.outcome(WITH_SCHEMA), await forgotten.properties()], ['passed', {}])
})

test('a table of 0.5.0 knows only the highest id that has named a column', async () => {
  const sources = [{ fields: ['a'], namedBy: 1 }, { fields: ['b'] }]
  const block = { ...WITH_SCHEMA, failures: failuresOf(1) }
  assert.equal(await checkOf('"int"', { sources }).outcome(block), 'passed')
  assert.match(await checkOf(null, { sources }).outcome(block), /cannot decode the records of "t": Why/)
  assert.equal(await checkOf(null, { sources, stopsFor: 'wrong rows' }).outcome(block), 'passed')
})

test('a table is new while it has only stated columns, and has whole values if its only field is _value', async () => {
  const [unnamed, whole] = [[{ reason: 'Why' }], { fields: ['_value'] }]
  for (const [sources, failures, expected] of [
    [[{ fields: ['a'], isStated: true }], failuresOf(1), /cannot decode the records/],
    [[whole], unnamed, /as text. Pass --format text as before/],
    [[whole, { holds: 'json' }], unnamed, /^passed$/],
    [[{ ...whole, namedBy: 1 }], unnamed, /^passed$/],
    [[], [{ reason: 'Why', schema: 'ids/1', isUnknown: false }], /^passed$/],
    [[{ fields: ['a'] }], [...failuresOf(9), ...failuresOf(9, 'ids/8'), ...Array(10).fill(unnamed[0])], /^passed$/],
    [[{ fields: ['a'] }], [{ reason: 'Other' }, ...failuresOf(10), ...failuresOf(1, 'ids/8')], /records of "t": Why/],
  ] as [Source[], Decoded['failures'], RegExp][])
    assert.match(await checkOf('"int"', { sources }).outcome({ failures }), expected)
})

test('a record that an earlier block has decoded shows that the settings are right', async () => {
  for (const [earlier, count] of [
    [{ decoded: 1 }, 1],
    [WITH_SCHEMA, 10],
  ] as const) {
    const { outcome } = checkOf('"int"')
    await outcome(earlier)
    assert.equal(await outcome({ failures: failuresOf(count) }), 'passed')
  }
})

test('a registry that cannot answer is not taken for one that lacks the table’s schema', async () => {
  const { fake, outcome } = checkOf('"int"', { sources: [{ fields: ['a'], namedBy: 1 }] })
  fake.intercept = () => ({ status: 401, body: { error_code: 401, message: 'Unauthorized' } })
  assert.match(await outcome(WITH_SCHEMA), /^SchemaRegistryError/)
})
