import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JsonKind } from '@ottla/schemas/json'
import { type JsonForm, jsonEncoder } from './json-encoder.ts'
import { type Detail, decoderOf, type SchemaDecoder } from './schemas.ts'

const FILES = 'syntax = "proto3"; message A { int32 n = 1; } message File { bytes digest = 1; }'
const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
})
const PARTS = record('Row', { parts: { type: 'array', items: ['null', 'bytes'] }, size: 'double' })
const DECIMAL = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }
const TIME = { type: 'long', logicalType: 'timestamp-millis' }
const STATE = { type: 'enum', name: 'shop.State', symbols: ['PAID'] }
const VARIABLE = record('io.debezium.data.VariableScaleDecimal', { scale: 'int', value: 'bytes' })
const optionNames = { protobufJson: 'PROTOJSON', message: 'MESSAGE' }

function schemaOf(type: string, source: unknown) {
  return { id: 1, type, text: type === 'PROTOBUF' ? String(source) : JSON.stringify(source), references: [] }
}

async function hexOf(type: string, schema: unknown, json: string, form: Partial<JsonForm> = {}): Promise<string> {
  const { parse, encode } = await jsonEncoder(schemaOf(type, schema), { ...form, optionNames })
  return encode(parse(json)).toString('hex', 5)
}

async function shown(type: string, schema: unknown, hex: string, detail: Detail = 'all'): Promise<string> {
  return ((await decoderOf(schemaOf(type, schema))) as SchemaDecoder).read(Buffer.from(hex, 'hex'), undefined, detail)
}

test('an object with base64 is bytes, at any depth, unless the schema takes it as it is', async () => {
  const json = '{"parts":[{"base64":"QQ=="},null,"0x42"],"size":1.0000000000000000001}'
  assert.equal(await hexOf('AVRO', PARTS, json), '060202410002024200000000000000f03f')
  const [map, base64] = [{ type: 'map', values: 'string' }, '{"base64":"QQ=="}']
  assert.equal(await hexOf('AVRO', map, base64), '020c6261736536340851513d3d00')
  assert.equal(await hexOf('AVRO', ['bytes', map], base64), '02020c6261736536340851513d3d00')
  for (const other of [[], [record('A', {})], [record('A', {}), record('B', {})]])
    assert.equal(await hexOf('AVRO', ['bytes', 'string', ...other], base64), '000241')
  const wrapped =
    'syntax = "proto3"; import "google/protobuf/wrappers.proto"; message M { google.protobuf.BytesValue b = 1; }'
  assert.equal(await hexOf('PROTOBUF', wrapped, `{"b":${base64}}`), '000a030a0141')
  await assert.rejects(hexOf('AVRO', 'bytes', '{"base64":"Q"}'), /expected base64/)
  await assert.rejects(hexOf('AVRO', ['int', { type: 'fixed', name: 'F', size: 2 }], base64), /int or F/)
  await assert.rejects(hexOf('JSON', { type: 'string' }, base64), /string/)
  await assert.rejects(hexOf('JSON', { properties: { base64: { type: 'number' } } }, base64), /number/)
  await assert.rejects(hexOf('AVRO', 'bytes', `${'['.repeat(3000)}${']'.repeat(3000)}`), /expected a Buffer/)
})

test('text in a field of bytes has the form that the caller has chosen', async () => {
  assert.equal(await hexOf('AVRO', 'bytes', '"0x41"'), '41')
  await assert.rejects(hexOf('AVRO', 'bytes', '"41"', { protobufJson: true }), /got "41"$/)
  assert.equal(await hexOf('AVRO', 'bytes', '"41"', { bytes: 'hex' }), '41')
  assert.equal(await hexOf('AVRO', 'bytes', '"41"', { bytes: 'raw' }), '3431')
  const file = (form: Partial<JsonForm>) => hexOf('PROTOBUF', FILES, '{"digest":"QUJD"}', { message: 'File', ...form })
  assert.equal(await file({ protobufJson: true }), '02020a03414243')
  await assert.rejects(file({}), /digest: expected bytes like .*use PROTOJSON$/)
})

test("a JSON schema gets each number as it was written, and Avro's long all of its digits", async () => {
  for (const json of ['7', '1.10', '1e400', '12345678901234567890', '{"a":[1.0,2]}', '"x"'])
    assert.equal(await hexOf('JSON', {}, json, { bytes: 'hex' }), Buffer.from(json).toString('hex'))
  await assert.rejects(hexOf('JSON', {}, 'Infinity'), SyntaxError)
  assert.equal(await hexOf('AVRO', 'long', '9223372036854775807'), 'feffffffffffffffff01')
})

test('zeros after the point and an exponent matter only to a decimal that stores its scale', async () => {
  for (const json of ['100', '100.00', '1e2']) {
    for (const schema of ['int', ['double', 'long'], ['string', DECIMAL], DECIMAL, TIME])
      assert.equal(await hexOf('AVRO', schema, json), await hexOf('AVRO', schema, '100'))
    assert.equal(await hexOf('PROTOBUF', FILES, `{"n":${json}}`), '000864')
    assert.equal(await shown('AVRO', VARIABLE, await hexOf('AVRO', VARIABLE, json)), json)
  }
  await assert.rejects(hexOf('AVRO', 'int', '1.50'), /32-bit integer/)
})

test("a union's value names its branch only if it would be encoded in another", async () => {
  const map = { type: 'map', values: 'string' }
  for (const [union, hex, json] of [
    [['string', TIME], '0202', '{"long":"1970-01-01T00:00:00.001Z"}'],
    [['double', DECIMAL], '020407c6', '{"bytes":19.90}'],
    [['long', 'double'], '020000000000003440', '{"double":20}'],
    [['long', 'double'], '020000000000803440', '20.5'],
    [['long', 'double'], '0028', '20'],
    [['null', 'float'], '0200000080', '-0'],
    [['null', 'string', STATE], '0400', '{"shop.State":"PAID"}'],
    [['string', 'bytes'], '020241', '{"bytes":"0x41"}'],
    [['bytes', 'double'], '02000000000000f07f', '{"double":"Infinity"}'],
    [['string', map], '02020c737472696e67027800', '{"map":{"string":"x"}}'],
    [['null', map], '0202066d6170027800', '{"map":"x"}'],
    [['null', record('a', { a: 'int' })], '0202', '{"a":1}'],
    [['null', 'bytes'], '020241', '"0x41"'],
  ] as const) {
    assert.equal(await shown('AVRO', union, hex), json)
    assert.equal(await hexOf('AVRO', union, json), hex)
  }
})

test("an optional value may name its branch, as in Avro's own JSON", async () => {
  assert.equal(await hexOf('AVRO', ['null', 'string'], '{"string":"x"}'), '020278')
  assert.equal(await hexOf('AVRO', ['null', record('shop.A', { n: 'int' })], '{"shop.A":{"n":1}}'), '0202')
  await assert.rejects(hexOf('AVRO', ['null', 'string'], '{"int":1}'), /expected null or string/)
  await assert.rejects(hexOf('AVRO', ['null', 'bytes'], '{"bytes":"\\u00ff"}'), /expected bytes like/)
})

test("Protobuf's unknown fields and a decimal's scale and precision are printed, and encoded again", async () => {
  const schema = `syntax = "proto3"; import "confluent/type/decimal.proto"; import "google/protobuf/timestamp.proto";
    message M { confluent.type.Decimal d = 1; M m = 2; google.protobuf.Timestamp t = 3; }`
  for (const [hex, json, named] of [
    ['000a080a0207d010041802', '{"d":20.00}', '{"d":20.00}'],
    ['000a080a0207d0100a1802', '{"d":{"value":20.00,"precision":10}}', '{"d":20.00}'],
    ['000a060a0207d01802', '{"d":{"value":20.00,"precision":0}}', '{"d":20.00}'],
    ['001202480152017a', '{"m":{"@unknown":"0x4801"},"@unknown":"0x52017a"}', '{"m":{}}'],
    ['001a0408014801', '{"t":{"seconds":1,"nanos":0,"@unknown":"0x4801"}}', '{"t":"1970-01-01T00:00:01.000000000Z"}'],
  ] as const) {
    assert.deepEqual(
      [await shown('PROTOBUF', schema, hex, 'exact'), await shown('PROTOBUF', schema, hex, 'named')],
      [json, named],
    )
    assert.equal(await hexOf('PROTOBUF', schema, json), hex)
  }
  for (const [unknown, error] of [
    ['"0x1200"', /M has a field with the number 2\. Set m instead/],
    ['"0x52"', /not Protobuf fields/],
    ['"SAE="', /expected bytes like/],
  ] as const)
    await assert.rejects(hexOf('PROTOBUF', schema, `{"@unknown":${unknown}}`), error)
})

test('without a chosen message, a value must fit the first one, and no other', async () => {
  const schema = `syntax = "proto3"; package shop;
    message Customer { string id = 1; string name = 2; int32 age = 3; }
    message Order { string name = 1; string id = 2; int64 cents = 3; string age = 4; }`
  const encode = (json: string, message?: string) => hexOf('PROTOBUF', schema, json, { message })
  await assert.rejects(
    encode('{"id":"1","age":null}'),
    /it fits shop.Customer and shop.Order\. Choose its message with MESSAGE$/,
  )
  await assert.rejects(encode('{"cents":1}'), /it fits only shop.Order, which is not the first message/)
  await assert.rejects(encode('{"ages":1}'), /Customer has no such field/)
  assert.deepEqual(
    [await encode('{"age":1}'), await encode('{"id":"1"}', 'Customer'), await encode('{"id":"1"}', 'Order')],
    ['001801', '000a0131', '0202120131'],
  )
  await assert.rejects(hexOf('AVRO', 'int', '1', { message: 'M' }), /not Protobuf, so it has no message "M"/)
})

test("a decimal's precision is printed for a copy if Confluent's readers round to it", async () => {
  const schema = 'syntax = "proto3"; import "confluent/type/decimal.proto"; message M { confluent.type.Decimal d = 1; }'
  const json = '{"d":{"value":19.99,"precision":3}}'
  assert.equal(await shown('PROTOBUF', schema, '000a080a0207cf10031802'), json)
  assert.equal(await hexOf('PROTOBUF', schema, json), '000a080a0207cf10031802')
  for (const hex of ['000a080a0207cf10041802', '000a080a0207cf100a1802', '000a060a0207cf1802'])
    assert.equal(await shown('PROTOBUF', schema, hex), '{"d":19.99}')
})

test("the times, bytes and decimals of Kafka Connect's JSON Schemas are stored as they were meant, or rejected", async () => {
  const bytes = { type: 'string', 'connect.type': 'bytes', 'connect.index': 0 }
  const properties = {
    at: { type: 'integer', 'connect.type': 'int64', title: 'org.apache.kafka.connect.data.Timestamp' },
    data: bytes,
    price: { ...bytes, title: 'org.apache.kafka.connect.data.Decimal', 'connect.parameters': { scale: '2' } },
  }
  const stored = async (json: string, form: Partial<JsonForm> = {}) =>
    Buffer.from(await hexOf('JSON', { type: 'object', properties }, json, form), 'hex').toString()
  for (const [json, expected] of [
    ['{"at":1777636800000,"data":"Af8=","price":"BOI="}', '{"at":1777636800000,"data":"Af8=","price":"BOI="}'],
    ['{"data":{"base64":"Af8"},"price":"12.50"}', '{"data":"Af8=","price":"BOI="}'],
  ] as const)
    assert.equal(await stored(json), expected)
  assert.equal(await stored('{"at":1777636800}', { dateFormat: 'unix' }), '{"at":1777636800000}')
  for (const [json, error] of [
    ['{"at":1777636800}', /at: .*1970/],
    ['{"at":1777636800.0}', /at: .*1970/],
    ['{"data":"0x01ff"}', /data: .*base64/],
    ['{"data":"0x01"}', /data: .*base64/],
    ['{"data":"hello"}', /data: .*base64/],
    ['{"price":"1250"}', /price: .*as a number/],
  ] as const)
    await assert.rejects(stored(json), error)
})

test("the client's strings in the bytes fields of Kafka Connect's JSON Schemas are the stored form", () => {
  const properties = { data: { type: 'string', 'connect.type': 'bytes', 'connect.index': 0 } }
  const kind = new JsonKind({ wanted: null, longs: 'number', message: null, connectTypes: true })
  const { encode } = kind.writer(schemaOf('JSON', { type: 'object', properties }))
  assert.equal(Buffer.from(encode({ data: '0x01' })).toString(), '{"data":"0x01"}')
})

test('the parts of a value that is built from cells are converted from ProtoJSON', async () => {
  const form = { message: 'File', protobufJson: true, isBuilt: true, optionNames }
  const { convert, encode } = await jsonEncoder(schemaOf('PROTOBUF', FILES), form)
  assert.equal(encode(convert!({ digest: 'QQ==' })).toString('hex', 5), '02020a0141')
})

test('the error for a value in a named branch is that of the branch', async () => {
  await assert.rejects(hexOf('AVRO', ['null', 'string'], '{"string":1}'), /expected a string/)
})
