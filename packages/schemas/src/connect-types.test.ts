import assert from 'node:assert/strict'
import { test } from 'node:test'
import avro from 'avsc'
import { AvroKind } from './avro/avro-kind.ts'
import { ByteReader } from './byte-reader.ts'
import { ProtobufKind } from './protobuf/protobuf-kind.ts'
import type { KindOptions } from './schema-kind.ts'

function codec(schema: string | object, options: Partial<KindOptions> = {}) {
  const isAvro = typeof schema === 'object'
  const registered = {
    type: isAvro ? 'AVRO' : 'PROTOBUF',
    text: isAvro ? JSON.stringify(schema) : schema,
    references: [],
  }
  const kind = new (isAvro ? AvroKind : ProtobufKind)({ wanted: null, longs: 'number', message: null, ...options })
  return {
    encode: (value: unknown) => Buffer.from(kind.writer(registered).encode(value)),
    decode: (bytes: Buffer) => kind.reader(registered)(new ByteReader(Buffer.alloc(1)), new ByteReader(bytes)),
  }
}

const record = (fields: object, name = 'Value') => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
})
const named = (type: string, name: string) => ({ type, 'connect.name': `io.debezium.time.${name}` })
const DECIMAL = record({ scale: 'int', value: 'bytes' }, 'io.debezium.data.VariableScaleDecimal')

/** The stored values are those that Debezium 3.7 wrote for these values of PostgreSQL. */
const CASES: readonly (readonly [type: object, stored: unknown, shown: string])[] = [
  [named('int', 'Date'), 20_574, '2026-05-01'],
  [named('int', 'Date'), -735_160, '-000043-03-15'],
  [named('int', 'Date'), 3_663_382, '+012000-01-01'],
  [named('int', 'Date'), 2_146_033_979, 'infinity'],
  [named('int', 'Date'), -2_147_472_691, '-infinity'],
  [named('int', 'Time'), 43_200_123, '12:00:00.123'],
  [named('long', 'MicroTime'), 86_400_000_000, '24:00:00'],
  [named('long', 'Timestamp'), 1_777_636_800_123, '2026-05-01T12:00:00.123'],
  [named('long', 'MicroTimestamp'), 1_777_636_800_123_456, '2026-05-01T12:00:00.123456'],
  [named('string', 'ZonedTimestamp'), '2026-05-01T10:00:00.123456Z', '2026-05-01T10:00:00.123456Z'],
  [DECIMAL, { scale: 3, value: Buffer.from('01e240', 'hex') }, '123.456'],
  [DECIMAL, { scale: 3, value: Buffer.from('ff', 'hex') }, '-0.001'],
]

test("Debezium's types are converted on request, in both directions", () => {
  for (const [type, stored, shown] of CASES) {
    const schema = record({ x: ['null', type] })
    const bytes = avro.Type.forSchema(schema as avro.Schema).toBuffer({ x: stored })
    assert.deepEqual(codec(schema).decode(bytes), { x: stored })
    assert.deepEqual(codec(schema, { connectTypes: true }).decode(bytes), { x: shown })
    // `ottla produce` takes what `ottla consume --decode` prints, and what earlier releases printed.
    for (const options of [{ connectTypes: true }, { input: { bytesOf: Buffer.from } }]) {
      for (const x of [shown, stored]) assert.deepEqual(codec(schema, options).encode({ x }), bytes, shown)
    }
  }
})

test('a decimal may have a negative scale, but not one that would exhaust the memory', () => {
  const { encode, decode } = codec(DECIMAL, { connectTypes: true })
  assert.equal(decode(encode({ scale: -2, value: Buffer.of(5) })), '500')
  assert.throws(() => decode(encode({ scale: -(2 ** 31), value: Buffer.of(5) })), /has the scale/)
})

test('one field of nanoseconds is a bigint, and the other longs stay numbers', () => {
  const value = { id: 1, ts_ns: 1_798_441_990_300_048_968n, source: { lsn: 2, ts_ns: 3n } }
  const schema = record({
    id: 'long',
    ts_ns: ['null', 'long'],
    source: record({ lsn: 'long', ts_ns: 'long' }, 'Source'),
  })
  const bytes = codec(schema).encode(value)
  assert.throws(() => codec(schema).decode(bytes), /name its field in bigints/)
  for (const options of [{ connectTypes: true }, { bigints: ['ts_ns'] }])
    assert.deepEqual(codec(schema, options).decode(bytes), value)
  const { encode, decode } = codec('syntax = "proto3"; message M { int64 id = 1; int64 at_ns = 2; }', {
    bigints: ['atNs'],
  })
  assert.deepEqual(decode(encode({ id: 1, atNs: value.ts_ns })), { id: 1, atNs: value.ts_ns })
})

test("the decimals of Confluent's ProtobufConverter are converted on request", () => {
  const schema = `syntax = "proto3"; import "confluent/type/decimal.proto";
    message Value { confluent.type.Decimal price = 1; VariableScaleDecimal n = 2; VariableScaleDecimal zero = 3;
      message VariableScaleDecimal { int32 scale = 1; bytes value = 2; } }`
  const value = { price: '12.50', n: '-0.001', zero: '0' }
  const bytes = codec(schema).encode(value)
  assert.deepEqual(codec(schema, { connectTypes: true }).decode(bytes), value)
  const { price } = codec(schema).decode(bytes) as { price: unknown }
  assert.deepEqual(price, { value: Buffer.from('04e2', 'hex'), precision: 4, scale: 2 })
})
