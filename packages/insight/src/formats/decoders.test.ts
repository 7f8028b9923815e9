import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ExtData, encode } from '@msgpack/msgpack'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { messagePackJson } from '@ottla/schemas/display'
import avsc from 'avsc'
import protobuf from 'protobufjs'
import { avroDecoder, protobufDecoder } from './schemas.ts'

async function avroJson(schema: unknown, bytes: Buffer, references: readonly unknown[] = []): Promise<string> {
  const others = references.map((reference, index) => ({ name: String(index), text: JSON.stringify(reference) }))
  return (await avroDecoder(JSON.stringify(schema), others))(bytes)
}

/** Represents 64-bit integers as bigints. */
const LONG = avsc.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => bytes.readBigInt64LE(),
  toBuffer: (value: bigint) => {
    const bytes = Buffer.alloc(8)
    bytes.writeBigInt64LE(value)
    return bytes
  },
  fromJSON: BigInt,
  toJSON: Number,
  isValid: (value: unknown) => typeof value === 'bigint',
  compare: (a: bigint, b: bigint) => Number(a - b),
})

function encoded(schema: avsc.Schema, value: unknown): Buffer {
  const typeHook = (one: avsc.Schema): avsc.Type | undefined =>
    one === 'long' || (typeof one === 'object' && 'type' in one && one.type === 'long') ? LONG : undefined
  return avsc.Type.forSchema(schema, { typeHook, wrapUnions: true }).toBuffer(value)
}

test('shows an Avro UUID in canonical form, whether stored as a string or as bytes', async () => {
  const uuid = '6ba7b810-9dad-11d1-80b4-00c04fd430c8'
  const schema = { type: 'fixed', size: 16, name: 'Id', logicalType: 'uuid' }
  assert.equal(await avroJson(schema, Buffer.from(uuid.replaceAll('-', ''), 'hex')), `"${uuid}"`)
  assert.equal(await avroJson({ ...schema, logicalType: 'other' }, Buffer.alloc(16, 1)), `"0x${'01'.repeat(16)}"`)
})

test('shows Avro numbers at full precision, timestamps as dates, and bytes in hex', async () => {
  const schema = {
    type: 'record',
    name: 'shop.Order',
    fields: [
      { name: 'id', type: 'long' },
      { name: 'low', type: 'long' },
      { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 } },
      { name: 'at', type: { type: 'long', logicalType: 'timestamp-micros' } },
      { name: 'day', type: { type: 'int', logicalType: 'date' } },
      { name: 'rate', type: 'float' },
      { name: 'raw', type: 'bytes' },
      { name: 'note', type: 'bytes' },
      { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'PAID'] } },
      { name: 'tags', type: { type: 'map', values: { type: 'array', items: 'int' } } },
      { name: 'next', type: ['null', 'Order'] },
    ],
  }
  const order = {
    id: 9_223_372_036_854_775_807n,
    low: -9_223_372_036_854_775_808n,
    price: Buffer.from('ff0000000000000001', 'hex'),
    at: 1_767_225_600_123_456n,
    day: -1,
    rate: 1.1,
    raw: Buffer.from([1, 255]),
    note: Buffer.from('hé'),
    state: 'PAID',
    tags: { a: [1, -2] },
  }
  const bytes = encoded(schema as avsc.Schema, { ...order, next: { 'shop.Order': { ...order, next: null } } })
  const expected = (next: string): string =>
    '{"id":9223372036854775807,"low":-9223372036854775808,"price":-184467440737095516.15,' +
    '"at":"2026-01-01T00:00:00.123456Z","day":"1969-12-31","rate":1.1,"raw":"0x01ff","note":"0x68c3a9","state":"PAID",' +
    `"tags":{"a":[1,-2]},"next":${next}}`
  assert.equal(await avroJson(schema, bytes), expected(expected('null')))
})

test('shows the value of an Avro union, and its type name if the branches are ambiguous', async () => {
  const card = { type: 'record', name: 'pay.Card', fields: [{ name: 'no', type: 'string' }] }
  const cash = { type: 'record', name: 'pay.Cash', fields: [] }
  assert.equal(await avroJson(['null', 'long'], Buffer.from([2, 14])), '7')
  assert.equal(await avroJson(['pay.Card', 'pay.Cash'], Buffer.from([0, 2, 0x31]), [card, cash]), '{"Card":{"no":"1"}}')
})

test('selects the Protobuf message type by its message indexes, and resolves imports', async () => {
  const schema = `syntax = "proto3"; package shop; import "money.proto"; import "google/protobuf/timestamp.proto";
    import "confluent/meta.proto";
    message First {}
    message Outer { message Order {
      int64 id = 1; uint64 big = 2; Money price = 3; google.protobuf.Timestamp at = 4; State state = 5;
      map<int64, float> rates = 6; repeated sint64 some = 7; bytes raw = 8; bool is_paid = 9; optional int32 none = 10;
      oneof how { string card = 11; string cash = 12; } } }
    enum State { OPEN = 0; PAID = 1; }`
  const money = { name: 'money.proto', text: 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }' }
  const own = protobuf.parse(schema.replaceAll(/import "\w+\/\w+\.proto";/g, ''), { keepCase: true }).root
  protobuf.parse(money.text, own)
  own.addJSON(protobuf.common.get('google/protobuf/timestamp.proto')!.nested!)
  const order = own.lookupType('shop.Outer.Order').encode({
    id: '9223372036854775807',
    big: '18446744073709551615',
    price: { cents: -5 },
    at: { seconds: 1767225600, nanos: 5 },
    state: 1,
    rates: { [protobuf.util.longToHash(-7)]: 1.1 },
    some: ['-9223372036854775808'],
    raw: Buffer.from([255]),
    cash: '',
  })
  const { read } = await protobufDecoder(schema, [money])
  assert.equal(
    read(Buffer.concat([Buffer.from([4, 2, 0]), order.finish()])),
    '{"id":9223372036854775807,"big":18446744073709551615,"price":{"cents":-5},"at":"2026-01-01T00:00:00.000000005Z",' +
      '"state":"PAID","rates":{"-7":1.1},"some":[-9223372036854775808],"raw":"0xff","is_paid":false,"cash":""}',
  )
  assert.equal(read(Buffer.from([0])), '{}')
  assert.throws(() => read(Buffer.from([2, 16])), /no message at index 8/)
})

test('detects MessagePack only if the whole payload is a single map', async () => {
  const value = {
    id: 9_223_372_036_854_775_807n,
    low: -3n,
    a: [1, 'x', null, true],
    at: new ExtData(-1, Buffer.from([0, 0, 0, 5])),
    f: 1.5,
  }
  const bytes = Buffer.from(encode(value, { useBigInt64: true }))
  const expected = '{"id":9223372036854775807,"low":-3,"a":[1,"x",null,true],"at":"1970-01-01T00:00:05Z","f":1.5}'
  assert.equal(messagePackJson(bytes), expected)
  for (const other of [Buffer.concat([bytes, Buffer.from([0])]), bytes.subarray(0, 20), Buffer.from([0x81, 1, 1])]) {
    assert.equal(messagePackJson(other), null)
  }
  assert.equal(messagePackJson(Buffer.from(encode([1, 2]))), null)
})

test('decodes any MessagePack value to its JSON equivalent', async () => {
  const names = fc.string({ unit: 'grapheme-ascii', minLength: 1 })
  const value = fc.dictionary(names, fc.jsonValue(), { minKeys: 1, noNullPrototype: true })
  await fc.assert(
    fc.property(value, (one) => {
      const json = messagePackJson(Buffer.from(encode(one)))
      // Skip values that the decoder rejects with null, such as those with an unprintable string.
      if (json !== null) assert.deepEqual(JSON.parse(json), JSON.parse(JSON.stringify(one)))
    }),
    { numRuns: 200 },
  )
})

test('immediately rejects a short payload that declares a huge length', async () => {
  const nulls = { type: 'array', items: 'null' }
  for (const hex of ['feffffff0f', 'feffffffffffffffff01', 'ffffffff0f00']) {
    await assert.rejects(avroJson(nulls, Buffer.from(hex, 'hex')), /item count exceeds/)
    await assert.rejects(
      avroJson({ type: 'array', items: 'string' }, Buffer.from(hex, 'hex')),
      /item count exceeds|unexpected end/,
    )
  }
  const list = { type: 'record', name: 'L', fields: [{ name: 'next', type: ['null', 'L'] }] }
  await assert.rejects(avroJson(list, Buffer.alloc(100_000, 2)), /nested too deeply/)
  const nested = Buffer.concat([Buffer.from([0x81, 0xa1, 0x61]), Buffer.alloc(500, Buffer.from('dd000fffff', 'hex'))])
  assert.equal(messagePackJson(nested), null)
})

test('arbitrary bytes are either decoded or rejected, and never crash a decoder', async () => {
  const schema = { type: 'array', items: ['null', 'string', { type: 'map', values: 'double' }] }
  const avro = await avroDecoder(JSON.stringify(schema), [])
  const { read: proto } = await protobufDecoder(
    'syntax="proto3"; message A { repeated A a = 1; map<string, int64> m = 2; }',
    [],
  )
  const bytes = fc.uint8Array({ maxLength: 60 }).map((one) => Buffer.from(one))
  await fc.assert(
    fc.property(bytes, (one) => {
      for (const read of [avro, proto]) {
        let json = 'null'
        try {
          json = read(one)
        } catch (error) {
          assert.ok(error instanceof Error)
        }
        JSON.parse(json)
      }
      JSON.parse(messagePackJson(one) ?? 'null')
    }),
    { numRuns: 2_000 },
  )
})
