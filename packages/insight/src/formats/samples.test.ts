/** Tests the samples with the encoders that the console sends them through. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonEncoder } from './json-encoder.ts'
import { sampleOf } from './samples.ts'

const NOW = '2026-03-01T12:30:05'
const nowMs = 1_772_368_205_678
const UUID = '00000000-0000-0000-0000-000000000000'

/** Returns the sample, after checking that its schema accepts it. */
async function accepted(type: string, source: unknown, message: string | null = null) {
  const schema = { type, text: type === 'PROTOBUF' ? String(source) : JSON.stringify(source), references: [] }
  const sample = await sampleOf(schema, { message, nowMs })
  for (const protobufJson of [false, true]) {
    const optionNames = { protobufJson: '', message: '' }
    const form = { message: sample.message ?? undefined, protobufJson, optionNames }
    const { parse, encode } = await jsonEncoder({ ...schema, id: 1 }, form)
    encode(parse(sample.text))
  }
  return { ...sample, value: JSON.parse(sample.text) }
}

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
})
const logical = (type: string, logicalType: string) => ({ type, logicalType, precision: 9, scale: 2 })

const AVRO: readonly [type: unknown, sample: unknown][] = [
  ['string', ''],
  ['bytes', ''],
  ['long', 0],
  [['null', 'boolean'], false],
  [{ type: 'enum', name: 'E', symbols: ['NEW', 'PAID'] }, 'NEW'],
  [{ type: 'fixed', name: 'F', size: 2 }, '0x0000'],
  [logical('bytes', 'decimal'), '0'],
  [logical('string', 'uuid'), UUID],
  [logical('int', 'date'), '2026-03-01'],
  [logical('int', 'time-millis'), '12:30:05'],
  [logical('long', 'timestamp-micros'), `${NOW}Z`],
  [logical('long', 'local-timestamp-millis'), NOW],
  [{ type: 'string', 'connect.name': 'io.debezium.time.ZonedTimestamp' }, `${NOW}Z`],
  [{ type: 'map', values: { type: 'array', items: 'double' } }, { key: [0] }],
  [['null', record('A', { a: 'int' }), record('B', {})], { A: { a: 0 } }],
  [record('Two', { x: record('P', { n: 'int' }), y: 'P' }), { x: { n: 0 }, y: { n: 0 } }],
  [record('Node', { next: ['null', 'Node'], all: { type: 'array', items: 'Node' } }), { next: null, all: [] }],
]

test('the sample of an Avro schema shows each type, and is accepted', async () => {
  for (const [type, sample] of AVRO) {
    assert.deepEqual((await accepted('AVRO', type)).value, sample)
    assert.deepEqual((await accepted('AVRO', record('Outer', { f: type }))).value, { f: sample })
  }
})

const PROTO = `syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
import "google/protobuf/struct.proto"; import "google/protobuf/any.proto"; import "google/protobuf/duration.proto";
message Created { string id = 1; }
message Refunded {
  message Line { int64 unit_cents = 1; }
  enum Reason { UNKNOWN = 0; LATE = 1; }
  repeated Line lines = 1; Reason reason = 2; bytes digest = 3; map<int32, bool> flags = 4; Refunded earlier = 5;
  oneof to { string iban = 6; string card = 7; }
  optional double rate = 8; google.protobuf.Timestamp at = 9; google.protobuf.StringValue note = 10;
  google.protobuf.Struct extra = 11; google.protobuf.Any any = 12; google.protobuf.Duration took = 13;
}`

test('the sample of a Protobuf schema is that of the chosen message, and is accepted as both kinds of JSON', async () => {
  const first = await accepted('PROTOBUF', PROTO)
  assert.deepEqual([first.message, first.value], ['shop.Created', { id: '' }])
  assert.deepEqual(first.messages, ['shop.Created', 'shop.Refunded', 'shop.Refunded.Line'])
  assert.deepEqual((await accepted('PROTOBUF', PROTO, 'shop.Refunded')).value, {
    lines: [{ unit_cents: 0 }],
    reason: 'UNKNOWN',
    digest: '',
    flags: { 0: false },
    iban: '',
    rate: 0,
    at: `${NOW}Z`,
    note: { value: '' },
    extra: {},
    any: {},
    took: { seconds: 0, nanos: 0 },
  })
  await assert.rejects(accepted('PROTOBUF', PROTO, 'Paid'), /no message "Paid"/)
})

const JSON_SCHEMAS: readonly [schema: unknown, sample: unknown][] = [
  [{}, ''],
  [{ type: ['null', 'integer'], minimum: 3, multipleOf: 2 }, 4],
  [{ type: 'integer', exclusiveMaximum: 0 }, -1],
  [{ type: 'number', exclusiveMinimum: 0, exclusiveMaximum: 1 }, 0.5],
  [{ type: 'string', minLength: 2 }, 'aa'],
  [{ type: 'string', format: 'date-time' }, `${NOW}Z`],
  [{ type: 'string', pattern: '^[A-Z]{3}$', examples: ['EUR'] }, 'EUR'],
  [{ enum: ['NEW', 'PAID'] }, 'NEW'],
  [{ type: 'array', items: { type: 'boolean' }, minItems: 2 }, [false, false]],
  [{ type: 'array', items: [{ const: null }, { type: 'integer' }] }, [null, 0]],
  [{ oneOf: [{ type: 'null' }, { properties: { a: { default: 5 }, no: false }, type: 'object' }] }, { a: 5 }],
  [
    {
      allOf: [{ $ref: '#/definitions/a' }, { required: ['b'] }],
      definitions: { a: { properties: { a: { type: 'number' } } } },
    },
    { a: 0, b: '' },
  ],
  [
    {
      type: 'object',
      properties: { next: { oneOf: [{ type: 'null' }, { $ref: '#' }] }, all: { type: 'array', items: { $ref: '#' } } },
      required: ['next', 'all'],
    },
    { next: null, all: [] },
  ],
  [{ anyOf: [{ type: 'object', properties: { not: { $ref: '#' } }, required: ['not'] }, { type: 'integer' }] }, 0],
  [
    { type: 'object', properties: { a: {}, b: {}, c: {} }, oneOf: [{ required: ['a'] }, { required: ['b'] }] },
    { a: '', c: '' },
  ],
  [{ $schema: 'http://json-schema.org/draft-04/schema#', type: 'integer', minimum: 0, exclusiveMinimum: true }, 1],
]

test('the sample of a JSON Schema satisfies its bounds, references and unions', async () => {
  for (const [schema, sample] of JSON_SCHEMAS) assert.deepEqual((await accepted('JSON', schema)).value, sample)
})

test('a schema whose values grow exponentially gets a short sample, or none', async () => {
  const doubling = (wrap: (type: unknown) => unknown) =>
    Array.from({ length: 40 }).reduce(
      (inner, _, i) => record(`R${i + 1}`, { a: wrap(inner), b: wrap(`R${i}`) }),
      record('R0', {}),
    )
  assert.ok(
    JSON.stringify(
      (
        await accepted(
          'AVRO',
          doubling((type) => ['null', type]),
        )
      ).value,
    ).length < 10_000,
  )
  const required = { type: 'AVRO', text: JSON.stringify(doubling((type) => type)), references: [] }
  assert.equal((await sampleOf(required, { message: null, nowMs })).text, '')
})
