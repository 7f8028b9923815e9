/** What `ottla sql` exports loads again, and gives the same bytes. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { TestCluster } from '@ottla/testing'
import { ottlaAt } from '../../support/ottla-command.ts'

const cluster = await TestCluster.start()
const ottla = ottlaAt(cluster.bootstrap)
after(() => cluster[Symbol.asyncDispose]())

const TEXTS = ['', ' a\n', 'NULL', '1', 'a, b', `c'"\\`, '{"a":1}', 'k=v', '\\N', 'é']
const BYTES = [
  '',
  '0x01ff5c41',
  '0x016666',
  '0x30783031',
  ...['a \\x41', "it's", 'AQID', 'hello'].map((text) => `0x${Buffer.from(text).toString('hex')}`),
]
const DOUBLES = ['NaN', '-Infinity', 1e21, 1.209, 5e-324, 2 ** 59, 0]
const INSTANTS = ['2024-03-01T00:30:00.000001Z', '0001-01-01T00:00:00Z', '9999-12-31T23:59:59Z']

/** Builds rows that together have each of these values. */
function rowsOf(columns: Readonly<Record<string, readonly unknown[]>>): object[] {
  const count = Math.max(...Object.values(columns).map(({ length }) => length))
  const rowAt = (i: number) => Object.entries(columns).map(([name, values]) => [name, values[i % values.length]])
  return Array.from({ length: count }, (_, i) => Object.fromEntries(rowAt(i)))
}

async function assertReloads(topic: string, { type, schema, rows }: { type: string; schema: string; rows: object[] }) {
  await ottla(['topic', 'create', topic, `${topic}-csv`, `${topic}-jsonl`, '--partitions', '1'])
  await ottla(['schema', 'register', `${topic}-value`, `/schema.${type}`], { file: schema })
  await ottla(['produce', topic, '--schema', 'latest'], { file: rows.map((row) => JSON.stringify(row)).join('\n') })
  const valuesOf = async (one: string) => (await cluster.records(one)).map(({ value }) => value!.toString('latin1'))
  const query = `select * exclude (_key, _timestamp, _partition, _offset, _headers) from ${topic} order by _offset`
  for (const [format, ...options] of [
    ['csv', '--csv'],
    ['jsonl', '--bytes', 'escaped'],
  ] as const) {
    const files = {
      '/export': await ottla(['sql', query, '--format', format, ...(format === 'csv' ? ['--keep-formulas'] : [])]),
    }
    const copy = `${topic}-${format}`
    await ottla(['produce', copy, '--schema', `${topic}-value`, '--file', '/export', ...options], { files })
    assert.deepEqual(await valuesOf(copy), await valuesOf(topic), files['/export'])
  }
}

test('an export of Avro records loads again', async () => {
  const record = (name: string, fields: object) => {
    return { type: 'record', name, fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })) }
  }
  const instant = { type: 'long', logicalType: 'timestamp-micros' }
  const decimal = { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 3 }
  const schema = record('Row', {
    text: ['null', 'string'],
    bytes: ['null', 'bytes'],
    double: 'double',
    float: 'float',
    decimal,
    instant,
    local: { type: 'long', logicalType: 'local-timestamp-millis' },
    day: { type: 'int', logicalType: 'date' },
    clock: { type: 'int', logicalType: 'time-millis' },
    texts: { type: 'array', items: ['null', 'string'] },
    map: { type: 'map', values: 'bytes' },
    inner: ['null', record('Inner', { double: 'double', instant, decimal, ok: 'boolean' })],
    either: ['null', 'Inner', record('Other', { next: ['null', 'Other'], n: 'int' })],
  })
  const inner = { double: 'Infinity', instant: INSTANTS[0], decimal: '123456789012345678901234.5', ok: true }
  const rows = rowsOf({
    text: [null, ...TEXTS],
    bytes: [null, ...BYTES],
    double: DOUBLES,
    float: [1.1, 1e20, 16_777_216],
    decimal: ['1.209', '-0.001'],
    instant: INSTANTS,
    local: ['2024-03-01T00:30:00.5', '+010000-01-01T00:00:00'],
    day: ['2024-03-01', '-000001-03-01'],
    clock: ['01:02:03.5'],
    texts: [[], [null, ...TEXTS], ['1', '2']],
    map: [{}, Object.fromEntries(TEXTS.map((key, i) => [key, BYTES[i % BYTES.length]]))],
    inner: [null, inner],
    either: [null, { Inner: inner }, { Other: { n: 1, next: { n: 2, next: null } } }],
  })
  await assertReloads('avro', { type: 'avsc', schema: JSON.stringify(schema), rows })
})

test('an export of Protobuf records loads again', async () => {
  const imports = ['timestamp', 'wrappers', 'duration', 'struct'].map((one) => `import "google/protobuf/${one}.proto";`)
  const schema = `syntax = "proto3"; ${imports.join(' ')} import "google/type/date.proto";
    message Row {
      message Line { string item_name = 1; optional int32 count = 2; }
      uint64 order_id = 1; optional string text = 2; bytes raw = 3; google.protobuf.Timestamp placed = 4;
      google.protobuf.StringValue note = 5; google.protobuf.Duration took = 6; google.type.Date day = 7;
      repeated Line lines = 8; map<int32, double> ratios = 9; google.protobuf.Struct extra = 10;
    }`
  const extra = { fields: { a: { listValue: { values: [{ numberValue: 1 }, { stringValue: '}' }] } } } }
  const rows = rowsOf({
    order_id: [1, Number.MAX_SAFE_INTEGER],
    text: [null, ...TEXTS],
    raw: BYTES,
    placed: [null, ...INSTANTS],
    note: [null, { value: 'a, b' }, { value: '' }],
    took: [null, { seconds: 1, nanos: 5 }],
    day: [null, { year: 2024, month: 3, day: 1 }],
    lines: [[], [{ item_name: 'a', count: 0 }, { item_name: '' }]],
    ratios: [{}, { ...DOUBLES }],
    extra: [null, extra],
  })
  await assertReloads('proto', { type: 'proto', schema, rows })
})

test('an export of JSON Schema records loads again', async () => {
  const properties = {
    text: { type: ['string', 'null'] },
    texts: { type: 'array', items: { type: 'string' } },
    inner: { type: 'object', properties: { n: { type: 'integer' }, s: { type: 'string' } } },
  }
  const rows = rowsOf({ text: [null, ...TEXTS], texts: [[], TEXTS], inner: [{ n: 1, s: '2' }] })
  await assertReloads('json', { type: 'json', schema: JSON.stringify({ type: 'object', properties }), rows })
})

test('JSON lines with escaped bytes get an error that names the option', async () => {
  await ottla(['schema', 'register', 'escaped-value', '/schema.avsc'], { file: '"bytes"' })
  const text = await ottla(['produce', 'escaped', '--schema', 'latest'], { file: '"\\\\x01\\\\xFF"', code: 1 })
  assert.match(text, /--bytes: .*escaped/)
})
