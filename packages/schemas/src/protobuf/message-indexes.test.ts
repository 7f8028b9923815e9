import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader } from '../byte-reader.ts'
import { parseProtobuf, readMessageType } from './protobuf-schema.ts'

const schema = parseProtobuf(
  'syntax = "proto3"; message A { message B { message C { message D {} } } } message E {}',
  [],
)

function read(...bytes: number[]): [name: string, bytesLeft: number] {
  const from = new ByteReader(Buffer.from(bytes))
  return [readMessageType(schema, from, from).name, from.left]
}

test('decodes a record without message indexes as the first message type, but uses the indexes if they are valid', () => {
  assert.deepEqual(read(8, 5), ['A', 2])
  assert.deepEqual(read(10, 2, 8, 1), ['A', 4])
  assert.deepEqual(read(2, 2, 8, 5), ['E', 2])
  assert.deepEqual(read(8, 0, 0, 0, 0), ['D', 0])
  assert.throws(() => read(2, 4), /no message at index 2/)
})
