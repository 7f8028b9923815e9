import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Input } from '../json-input.ts'
import { jsonBytesReader } from '../text/bytes.ts'
import { ProtobufKind } from './protobuf-kind.ts'

const TEXT = `syntax = "proto3"; import "google/protobuf/struct.proto";
  message M { int64 id = 1; bytes raw = 2; google.protobuf.Struct extra = 3; google.protobuf.Value any = 4; }`

function encoderOf(input: Input): (value: unknown) => string {
  const kind = new ProtobufKind({ wanted: null, longs: 'number', message: null, input })
  const { encode } = kind.writer({ type: 'PROTOBUF', text: TEXT, references: [] })
  return (value) => Buffer.from(encode(value)).toString('hex')
}

test("JSON input may be that of Protobuf's libraries, but its bytes are never guessed", () => {
  const encode = encoderOf({ bytesOf: jsonBytesReader(undefined) })
  assert.throws(() => encode({ id: '17', raw: 'AQID' }), /raw: expected bytes like/)
  assert.equal(encode({ id: '17' }), '0811')
  assert.equal(encode({ id: '17', raw: '' }), encode({ id: 17, raw: '' }))
  assert.equal(encode({ id: '17', raw: '0x41' }), '0811120141')
  assert.throws(() => encode({ raw: '0x41', id: 'x' }), /id: expected a 64-bit integer/)
})

test('a Struct or a Value that has another meaning in each kind of JSON is never guessed', () => {
  const encode = encoderOf({ bytesOf: jsonBytesReader(undefined) })
  const spelledOut = { fields: { a: { stringValue: 'x' } } }
  assert.equal(encode({ id: '17', extra: { a: 'x' } }), encode({ id: 17, extra: spelledOut }))
  assert.throws(() => encode({ id: '17', extra: spelledOut }), /"fields" may be a key of your object/)
  assert.throws(() => encode({ any: { numberValue: '1' } }), /"numberValue" may be a key of your object/)
})

test("an application's value cannot have an integer as a string", () => {
  assert.throws(() => encoderOf('values')({ id: '17' }), /id: expected a 64-bit integer/)
})
