import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { hexJson } from '../display/json-values.ts'
import { BYTES_FORMS, type BytesForm, exportedForm, jsonBytesReader, unambiguousBlob } from './bytes.ts'

const read = jsonBytesReader(undefined, '. ADVICE')

test('a string that does not begin with 0x is rejected, unless its form is named', () => {
  const cases: readonly (readonly [text: string, form: BytesForm, hex: string])[] = [
    ['3q2+7w==', 'base64', 'deadbeef'],
    ['3q2-7w', 'base64', 'deadbeef'],
    ['AAAAAAAAAAAAAAAAAAAAAQ', 'base64', `${'00'.repeat(15)}01`],
    ['AQI=', 'base64', '0102'],
    ['-_-_', 'base64', 'fbffbf'],
    ['dead', 'base64', '75e69d'],
    ['dead', 'hex', 'dead'],
    ['01FF02', 'hex', '01ff02'],
    ['\\x01ff', 'hex', '01ff'],
    ['\\x01\\xFFa', 'escaped', '01ff61'],
    ['\\001\\377A', 'octal', '01ff41'],
    ['a\\\\b', 'octal', '615c62'],
    ['hello', 'raw', '68656c6c6f'],
    ['\u00ff\u0001', 'raw', 'c3bf01'],
    ['0x1ff', 'raw', '3078316666'],
  ]
  for (const [text, form, hex] of cases) {
    assert.throws(() => read(text), /expected bytes like "0x01ff" or .*, got ".*\. ADVICE$/, text)
    assert.equal(jsonBytesReader(form)(text).toString('hex'), hex)
  }
  assert.throws(() => BYTES_FORMS.octal('\\9'), /escapes like \\377/)
})

test('printed bytes are not taken for base64', () => {
  assert.throws(() => jsonBytesReader('base64')('0x01ff'), /looks like hex/)
  assert.equal(String(jsonBytesReader('raw')('0x01ff')), '0x01ff')
})

test('all bytes are printed so that they are read back', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 6 }), (given) => {
      const bytes = Buffer.from(given)
      assert.deepEqual(read(JSON.parse(hexJson(bytes))), bytes)
    }),
  )
  assert.deepEqual(['hi', '\\x00a', '\\x01ff', ''].map(unambiguousBlob), [
    '\\x68\\x69',
    '\\x00a',
    '\\x01\\x66\\x66',
    '',
  ])
})

test('base64 may be in lines, and lack its padding', () => {
  const bytes = Buffer.from(Array.from({ length: 100 }, (_, index) => index * 37))
  const inLines = (width: number, end: string) =>
    bytes
      .toString('base64')
      .match(RegExp(`.{1,${width}}`, 'g'))!
      .join(end)
  for (const text of [
    inLines(76, '\n'),
    `${inLines(64, '\r\n')}\r\n`,
    `${inLines(999, '')}\n`,
    bytes.toString('base64url'),
  ])
    assert.deepEqual(BYTES_FORMS.base64(text), bytes)
  assert.throws(() => BYTES_FORMS.base64('some\nword\n'), /expected base64/)
})

test('a text that does not have the chosen form is rejected whole', () => {
  for (const text of ['414', '4g', '0x4', '410x42']) assert.throws(() => BYTES_FORMS.hex(text), /hex digits/, text)
  for (const text of ['é', '\\x4', '\\n']) assert.throws(() => BYTES_FORMS.escaped(text), /escapes like \\xFF/, text)
  for (const text of ['QUJDR', 'QQ==x', '!QQ==', 'QQ===', 'Q=='])
    assert.throws(() => BYTES_FORMS.base64(text), /base64/, text)
})

test("a database's export is recognized only if all of the text fits it", () => {
  const texts = ['\\x01ff', 'ab\\x01cd', '\\x41\\x42', 'ab\\x41', "\\x01'", 'ab']
  assert.deepEqual(texts.map(exportedForm), ['hex', 'escaped', 'escaped', null, null, null])
})
