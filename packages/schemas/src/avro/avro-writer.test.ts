import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../byte-writer.ts'
import type { Input } from '../json-input.ts'
import { BYTES_FORMS, jsonBytesReader } from '../text/bytes.ts'
import { parseAvro } from './avro-schema.ts'
import { avroWriter } from './avro-writer.ts'

function hexOf(schema: unknown, value: unknown, input: Input = { bytesOf: jsonBytesReader(undefined) }): string {
  const to = new ByteWriter()
  avroWriter(parseAvro(JSON.stringify(schema)), input)(to, value)
  return to.take().toString('hex')
}

const record = (name: string) => ({ type: 'record', name, fields: [{ name: 'n', type: 'int' }] })
const DATE = { type: 'int', logicalType: 'date' }

test('a form of JSON selects a branch only if no branch takes the value as it is', () => {
  assert.equal(hexOf(['int', 'bytes'], '0x41'), '020241')
  assert.equal(hexOf(['bytes', 'string'], 'A'), '020241')
  assert.equal(hexOf(['string', 'bytes'], '0x41'), '000830783431')
  assert.equal(hexOf(['float', 'int', 'double'], 'Infinity'), '04000000000000f07f')
  assert.equal(hexOf(['double', 'float'], 'Infinity'), '00000000000000f07f')
  assert.equal(hexOf(['int', 'bytes'], '41', { bytesOf: BYTES_FORMS.hex }), '020241')
  assert.deepEqual([hexOf('bytes', '0x41'), hexOf('bytes', '41', { bytesOf: BYTES_FORMS.hex })], ['41', '41'])
  assert.throws(() => hexOf(['int', 'bytes'], '0x41', 'values'), /int or bytes/)
  assert.throws(() => hexOf(['int', 'bytes'], true), /int or bytes/)
})

test('a number in a field of dates is read only on request, also in a union', () => {
  const input = { bytesOf: BYTES_FORMS.raw, timeOf: () => '1970-01-03' }
  assert.deepEqual([hexOf(DATE, 5, input), hexOf(['boolean', DATE], 5, input)], ['04', '0204'])
  assert.equal(hexOf(['boolean', DATE], '1970-01-02', input), '0202')
})

test('an optional value that does not match names the union, unless the mistake is within the value', () => {
  assert.deepEqual(
    [hexOf(['null', 'int'], null), hexOf(['int', 'null'], 1), hexOf(['null'], null)],
    ['00', '0002', '00'],
  )
  assert.equal(hexOf(['null', 'int', 'string'], 'A'), '040241')
  assert.throws(() => hexOf(['null'], 1), /null/)
  assert.throws(() => hexOf(['null', 'int'], 'x'), /null or int/)
  assert.throws(
    () => hexOf([record('A'), 'null'], { n: 'x' }),
    (error: Error) => !/ or null/.test(error.message),
  )
})

test("in JSON, a union's other records may be present as null", () => {
  const union = [record('A'), record('B')]
  assert.deepEqual([hexOf(union, { B: { n: 1 } }), hexOf(union, { A: null, B: { n: 1 } })], ['0202', '0202'])
  assert.throws(() => hexOf(union, { A: null, B: { n: 1 } }, 'values'), /one of/)
  assert.throws(() => hexOf(union, { A: { n: 1 }, B: { n: 1 } }), /one of/)
  assert.throws(
    () => hexOf(union, { A: null }),
    (error: Error) => !/one of/.test(error.message),
  )
})
