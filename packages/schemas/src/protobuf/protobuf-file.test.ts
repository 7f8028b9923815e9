import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { ByteReader } from '../byte-reader.ts'
import type { KindOptions } from '../schema-kind.ts'
import { ProtobufKind } from './protobuf-kind.ts'
import { parseProtobuf } from './protobuf-schema.ts'
import { RANDOM_REFERENCES, randomProto } from './testing/random-proto.ts'
import { TOLERATED_PROTOS, VALID_PROTOS } from './testing/written-protos.ts'

const P3 = 'syntax = "proto3";'

function codec(text: string, options: Partial<KindOptions> = {}) {
  const schema = { type: 'PROTOBUF', text, references: [] }
  const kind = new ProtobufKind({ wanted: null, longs: 'number', message: null, ...options })
  const { messageIndexes, encode } = kind.writer(schema)
  const moved = (value: object) => {
    const from = new ByteReader(Buffer.concat([messageIndexes, encode(value)]))
    return kind.reader(schema)(from, from) as Record<string, unknown>
  }
  return { moved, hex: (value: object) => Buffer.from(encode(value)).toString('hex') }
}

const ADDRESS = `${P3} message M { string address_line_1 = 1; string zip_Code = 2; string town = 3 [json_name = "city"]; }`

test('fields have the JSON names of protoc', () => {
  const { moved } = codec(ADDRESS, { fieldNames: 'json' })
  const value = { addressLine1: 'a', zipCode: 'b', city: 'c' }
  assert.deepEqual(moved(value), value)
  assert.deepEqual(moved({ address_line_1: 'a', zip_Code: 'b', town: 'c' }), value)
  assert.equal(moved({ ...value, addressLine_1: 'new' })['addressLine1'], 'new')
  assert.throws(() => moved({ addressLine2: 'a' }), /did you mean "addressLine1"/)
})

test('by default, the JSON names can be read, changed and sent', () => {
  const { moved } = codec(ADDRESS)
  const decoded = moved({ addressLine1: 'a', zipCode: 'b', city: 'c' })
  assert.deepEqual([decoded['addressLine1'], decoded['zipCode'], decoded['city']], ['a', 'b', 'c'])
  assert.equal(moved({ ...decoded, addressLine1: 'new' })['addressLine1'], 'new')
  assert.equal(moved({ ...decoded, addressLine1: null })['addressLine1'], '')
  decoded['city'] = 'changed'
  assert.equal(moved(decoded)['town'], 'changed')
})

test('a program written for Ottla 0.2.0 sees the same keys when it copies, serializes or renames fields', () => {
  const { moved } = codec(ADDRESS)
  const old = { addressLine_1: 'a', zip_Code: 'b', town: 'c' }
  const decoded = moved(old)
  for (const copy of [decoded, { ...decoded }, structuredClone(decoded)]) assert.deepEqual(copy, old)
  assert.equal(JSON.stringify(decoded), JSON.stringify(old))
  assert.equal(moved({ ...decoded, addressLine_1: 'new' })['addressLine_1'], 'new')
  decoded['addressLine1'] = decoded['addressLine_1']
  delete decoded['addressLine_1']
  assert.deepEqual(decoded, { zip_Code: 'b', town: 'c', addressLine1: 'a' })
})

test('no name refers to two fields', () => {
  const text = `message M { optional int32 a_1 = 1; optional int32 a1 = 2; optional int32 b = 3 [json_name = "c"];
    optional int32 c = 4 [json_name = "b"]; optional int32 d_2 = 5; optional int32 d__2 = 6; }`
  const value = { a_1: 1, a1: 2, b: 3, c: 4, d_2: 5, d__2: 6 }
  assert.deepEqual(codec(text).moved(value), value)
  assert.equal(codec(text).hex(value), '080110021803200428053006')
})

test('encodes with the constructs that the parser of protobufjs rejects', () => {
  const rule = 'message R { R inner = 1; string text = 2; } extend google.protobuf.FieldOptions { R rule = 50000; }'
  const cases: readonly (readonly [text: string, value: object, hex: string])[] = [
    [`${P3} message M { string a = 1; } package shop;`, { a: 'x' }, '0a0178'],
    [
      `${P3} import "google/protobuf/descriptor.proto"; message M { string a = 1 [(rule) = { inner < text: "a" > }]; } ${rule}`,
      { a: 'x' },
      '0a0178',
    ],
    ['message M { oneof o { group G = 1 { oneof p { int32 a = 2; } extensions 9; } } }', { g: { a: 1 } }, '0b10010c'],
    ['edition = "2023"; message M { M m = 1 [features = { message_encoding: DELIMITED }]; }', { m: {} }, '0b0c'],
  ]
  for (const [text, value, hex] of cases) {
    assert.equal(codec(text).hex(value), hex)
    assert.deepEqual(codec(text).moved(value), value)
  }
})

test('a field or type that is named like a member of Object is an ordinary one', () => {
  for (const name of ['constructor', 'toString', 'hasOwnProperty', 'toJSON', 'valueOf', 'length']) {
    const cases = [
      [`repeated string ${name}`, ['a'], { [name]: [] }],
      [`map<string, int32> ${name}`, { a: 1 }, { [name]: {} }],
      [`int32 ${name}`, 1, { [name]: 0 }],
      [`${name} ${name}`, { a: 1 }, {}],
    ] as const
    for (const [field, value, empty] of cases) {
      const { moved } = codec(`${P3} message M { ${field} = 1; } message ${name} { int32 a = 1; }`)
      assert.deepEqual(moved({ [name]: value }), { [name]: value }, field)
      assert.deepEqual(moved({}), empty, field)
    }
  }
})

test('compiles every file that the registry accepts, or names the construct', () => {
  const random = seededRandom(1)
  for (const text of [
    ...VALID_PROTOS,
    ...TOLERATED_PROTOS.map(([one]) => one),
    ...Array.from({ length: 100 }, () => randomProto(random)),
  ]) {
    const compile = () => parseProtobuf(text, RANDOM_REFERENCES).messages.map((type) => type.setup())
    if (text.includes('__proto__')) assert.throws(compile, /the name __proto__ cannot be used/)
    else assert.doesNotThrow(compile, text)
  }
  assert.throws(() => codec('CgFh'), /For a registered descriptor, pass its id/)
  assert.throws(() => codec(`${P3}\nmessage M { int32 a = 1 `), /Line 2/)
})

test('still reads a file that only protobufjs accepts', () => {
  assert.deepEqual(codec(`${P3} message M { int32 a = 1 { option deprecated = true; } }`).moved({ a: 1 }), { a: 1 })
})
