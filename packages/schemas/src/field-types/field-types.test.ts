import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ReferencedSchema } from '../schema-kind.ts'
import { type FieldType, fieldTypesOf, type RecordFields } from './index.ts'

function textOf({ kind, scale, none }: FieldType): string {
  return [kind, scale, none].filter((part) => part !== undefined).join(' ')
}

/** Returns the type of each field by its names, and that of other fields as `*`. */
async function typesOf(type: string, schema: unknown, references: readonly ReferencedSchema[] = []) {
  const text = type === 'PROTOBUF' ? String(schema) : JSON.stringify(schema)
  const types = await fieldTypesOf({ type, text, references }, null)
  if (!('fields' in types)) return textOf(types)
  const named = Object.fromEntries(types.fields.map((field) => [field.names.join(' '), textOf(field)]))
  return types.others === undefined ? named : { ...named, '*': textOf(types.others) }
}

test('Avro: a union with null is optional, and one with a string keeps text', async () => {
  const decimal = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }
  const cases: [schema: unknown, expected: string][] = [
    ['long', 'integer'],
    ['null', 'null null'],
    [['null'], 'null null'],
    [['null', decimal], 'decimal 2 null'],
    [['int', 'long'], 'integer'],
    [['null', 'long', 'double'], 'number null'],
    [['int', 'string'], 'text'],
    [['int', 'boolean'], 'json'],
    [[{ type: 'record', name: 'R', fields: [] }, 'int'], 'json'],
    [{ type: 'string', logicalType: 'uuid' }, 'symbol'],
    [{ type: 'long', logicalType: 'local-timestamp-micros' }, 'local 6'],
    [{ type: 'map', values: 'int' }, 'json'],
    [{ type: 'array', items: 'int' }, 'json'],
  ]
  for (const [schema, expected] of cases) assert.equal(await typesOf('AVRO', schema), expected, JSON.stringify(schema))
})

test('Avro: the fields of an optional record have their aliases, and the types of references', async () => {
  const state = { name: 'State', text: '{"type":"enum","name":"State","symbols":["PAID"]}' }
  const inner = { name: 'inner', type: { type: 'record', name: 'Inner', fields: [] } }
  const order = { type: 'record', name: 'Order', fields: [{ name: 'state', aliases: ['was'], type: 'State' }, inner] }
  assert.deepEqual(await typesOf('AVRO', ['null', order], [state]), { 'state was': 'symbol', inner: 'json' })
})

test("Avro: Debezium's record of a scale and a value is a decimal", async () => {
  const fields = Object.entries({ scale: 'int', value: 'bytes' }).map(([name, type]) => ({ name, type }))
  const total = { name: 'total', type: { type: 'record', name: 'io.debezium.data.VariableScaleDecimal', fields } }
  assert.deepEqual(await typesOf('AVRO', { type: 'record', name: 'Order', fields: [total] }), { total: 'decimal' })
})

test('Protobuf: only a field with presence can be absent', async () => {
  const schema = `syntax = "proto3"; import "google/protobuf/wrappers.proto"; import "confluent/type/decimal.proto";
    message M {
      enum E { A = 0; }
      int64 order_id = 1; optional string s = 2; E e = 3; repeated int32 r = 4; map<string, int32> m = 5; M inner = 6;
      google.protobuf.FloatValue f = 7; confluent.type.Decimal d = 8; oneof o { bool b = 9; }
    }`
  assert.deepEqual(await typesOf('PROTOBUF', schema), {
    'orderId order_id': 'integer',
    's s': 'text absent',
    'e e': 'symbol',
    'r r': 'json absent',
    'm m': 'json absent',
    'inner inner': 'json absent',
    'f f': 'float absent',
    'd d': 'decimal absent',
    'b b': 'boolean absent',
  })
  assert.deepEqual(await typesOf('PROTOBUF', 'message M { required int32 a = 1; optional int32 b = 2; }'), {
    'a a': 'integer',
    'b b': 'integer absent',
  })
})

test('JSON Schema: a field has the narrowest type of all that apply to it', async () => {
  const connect = (title: string, stored: string) => ({ type: 'integer', title, 'connect.type': stored })
  const properties = {
    id: { type: ['number', 'null'] },
    any: {},
    self: { $ref: '#/properties/self' },
    cycle: { anyOf: [{ $ref: '#/properties/cycle' }, { type: 'integer' }] },
    money: { anyOf: [{ $ref: 'money.json' }, { type: 'null' }] },
    fee: { $ref: 'money.json' },
    at: { allOf: [{ type: 'string' }, { type: 'string', format: 'date-time' }] },
    level: { enum: [1, null] },
    yes: { const: true },
    pair: { const: [1, 2] },
    list: { type: 'array', format: 'date' },
    day: connect('org.apache.kafka.connect.data.Date', 'int32'),
    ms: connect('org.apache.kafka.connect.data.Timestamp', 'int64'),
  }
  const schema = { properties, allOf: [{ properties: { id: { type: 'integer' } }, required: ['id'] }] }
  assert.deepEqual(await typesOf('JSON', schema, [{ name: 'money.json', text: '{"type":"number"}' }]), {
    id: 'integer',
    any: 'text null',
    self: 'text null',
    cycle: 'text null',
    money: 'number null',
    fee: 'number absent',
    at: 'instant absent',
    level: 'number null',
    yes: 'boolean absent',
    pair: 'json absent',
    list: 'json absent',
    day: 'date 0 absent',
    ms: 'instant 3 absent',
    '*': 'text null',
  })
})

test('JSON Schema: other fields are allowed unless the object is closed', async () => {
  const closed = { type: 'object', additionalProperties: false }
  assert.deepEqual(await typesOf('JSON', { allOf: [{}, closed] }), {})
  assert.deepEqual(await typesOf('JSON', { ...closed, patternProperties: { a: {} } }), { '*': 'text null' })
  assert.deepEqual(await typesOf('JSON', { additionalProperties: { type: 'integer' } }), { '*': 'integer absent' })
  assert.equal(await typesOf('JSON', { type: 'integer' }), 'integer')
})

/** Shows a type with its parts, such as `{a: [integer]}`. */
function shapeOf(type: FieldType | RecordFields): string {
  const parts = 'kind' in type ? type.parts?.() : type
  const own = 'kind' in type ? `${type.kind}${type.isBytes ? ' bytes' : ''}${type.isMixed ? ' mixed' : ''}` : 'json'
  if (parts === undefined) return own
  if ('items' in parts) return `${own === 'json' ? '' : own}[${shapeOf(parts.items)}]`
  const fields = parts.fields.map((one) => `${one.names[0]}${one.none === 'absent' ? '?' : ''}: ${shapeOf(one)}`)
  return `${own === 'json' ? '' : own}{${[...fields, ...(parts.others ? [`*: ${shapeOf(parts.others)}`] : [])].join(', ')}}`
}

test('lists, maps, records and unions have the types of their parts', async () => {
  const shape = async (type: string, schema: unknown) => {
    const text = type === 'PROTOBUF' ? String(schema) : JSON.stringify(schema)
    return shapeOf(await fieldTypesOf({ type, text, references: [] }, null))
  }
  const record = (name: string) => ({ type: 'record', name, fields: [{ name: 'a', type: 'int' }] })
  const avro: [unknown, string][] = [
    [{ type: 'array', items: { type: 'map', values: record('R') } }, '[{*: {a: integer}}]'],
    [{ type: 'fixed', name: 'F', size: 1 }, 'text bytes'],
    [['null', record('A'), record('B')], '{A?: {a: integer}, B?: {a: integer}}'],
    [['string', record('A'), record('B')], 'text mixed'],
    [['int', 'boolean'], 'json'],
    [['bytes', { type: 'fixed', name: 'F', size: 1 }], 'text bytes'],
    [['bytes', 'string'], 'text'],
  ]
  for (const [schema, expected] of avro) assert.equal(await shape('AVRO', schema), expected)

  const properties = {
    list: { type: 'array', items: { type: 'integer' } },
    any: { type: 'array' },
    tuple: { type: 'array', prefixItems: [true], items: { type: 'integer' } },
    record: { type: 'object', properties: { a: { type: 'boolean' } }, required: ['a'], additionalProperties: false },
    either: { anyOf: [{ type: 'string' }, {}] },
  }
  const closed = { required: Object.keys(properties), additionalProperties: false }
  assert.equal(
    await shape('JSON', { type: 'object', properties, ...closed }),
    '{list: [integer], any: [text mixed], tuple: [text mixed], record: {a: boolean}, either: text mixed}',
  )

  const protobuf = `syntax = "proto3";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message M {
      message PairsEntry { option map_entry = true; string key = 1; bool value = 2; }
      repeated bytes list = 1; map<string, N> map = 2; repeated PairsEntry pairs = 3;
      google.protobuf.Timestamp at = 4; google.protobuf.Int32Value count = 5;
    }
    message N { string a = 1; }`
  assert.equal(
    await shape('PROTOBUF', protobuf),
    '{list?: [text bytes], map?: {*: {a: text}}, pairs?: {*: boolean}, at?: instant, count?: integer{value: integer}}',
  )
})
