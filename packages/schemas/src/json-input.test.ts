import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromJson } from './json-input.ts'
import { BYTES_FORMS, jsonBytesReader } from './text/bytes.ts'

test('text stands for bytes and for numbers that JSON lacks, unless the input is values', () => {
  const base64 = { bytesOf: BYTES_FORMS.base64 }
  const json = { bytesOf: jsonBytesReader(undefined) }
  for (const [type, given, input, expected] of [
    ['bytes', '0x41', json, Buffer.from('A')],
    ['fixed', 'QQ==', base64, Buffer.from('A')],
    ['bytes', { base64: 'QQ==' }, json, Buffer.from('A')],
    ['bytes', 1, json, 1],
    ['string', '0x41', json, '0x41'],
    ['float', '-Infinity', base64, Number.NEGATIVE_INFINITY],
    ['double', 5n, json, 5],
    ['double', '5', json, '5'],
    ['bytes', '0x41', 'values', '0x41'],
    ['double', 'NaN', 'values', 'NaN'],
  ] as const)
    assert.deepEqual(fromJson(type, given, input), expected, `${type} ${given}`)
})
