import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { BYTES_FORMS, type BytesForm, exportedForm, strictBytes, unambiguousBlob, unambiguousText } from './bytes.ts'

const read = (text: string): Buffer => strictBytes(text, '--bytes base64')

test('a string with a second reading is rejected, and the option that the error names gives that reading', () => {
  const cases: readonly (readonly [text: string, form: BytesForm, hex: string])[] = [
    ['3q2+7w==', 'base64', 'deadbeef'],
    ['AQI=', 'base64', '0102'],
    ['-_-_', 'base64', 'fbffbf'],
    ['dead', 'base64', '75e69d'],
    ['dead', 'hex', 'dead'],
    ['01FF02', 'hex', '01ff02'],
    ['\\x01ff', 'hex', '01ff'],
    ['\\x01\\xFFa', 'escaped', '01ff61'],
    ['\\001\\377A', 'octal', '01ff41'],
    ['a\\\\b', 'octal', '615c62'],
  ]
  for (const [text, form, hex] of cases) {
    assert.throws(() => read(text), new RegExp(`--bytes raw or .*--bytes ${form}`), text)
    assert.equal(BYTES_FORMS[form](text).toString('hex'), hex)
  }
  assert.throws(() => BYTES_FORMS.octal('\\9'), /escapes like \\377/)
})

test('a string with one reading is its text, or hex after 0x', () => {
  for (const text of ['', 'hello', 'a b ', 'abc', 'AQJ=', 'AR==', 'é\\001', 'C:\\temp', 'Ab'])
    assert.deepEqual(read(text), Buffer.from(text), text)
  assert.deepEqual(read('0x01ff02'), Buffer.of(1, 255, 2))
})

test('all bytes are printed so that they are read back', async () => {
  const pieces = ['A', 'Q', 'ab', '=', '0x', '01', '\\', '\\x', '377', ' ', 'é', '\0']
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...pieces), { maxLength: 6 }), (parts) => {
      const bytes = Buffer.from(parts.join(''))
      assert.deepEqual(read(unambiguousText(bytes)), bytes)
    }),
    { numRuns: 2_000 },
  )
  assert.equal(unambiguousText(Buffer.from('hello')), 'hello')
  assert.deepEqual(['hello', '\\x00a', 'AQIz'].map(unambiguousBlob), ['hello', '\\x00a', '\\x41\\x51\\x49\\x7A'])
})

test('base64 in lines, or long and without padding, has two readings too', () => {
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
  ]) {
    assert.throws(() => read(text), /--bytes base64/)
    assert.deepEqual(BYTES_FORMS.base64(text), bytes)
    assert.equal(String(read(unambiguousText(Buffer.from(text)))), text)
  }
  for (const text of ['test\n', 'some\nword\n', 'abc', 'a-name-in-the-lower-row', 'AnIdentifierInCamelCase'])
    assert.equal(String(read(text)), text)
  assert.throws(() => read(`${'A'.repeat(76)}\n`.repeat(100_000)), /--bytes base64/)
})

for (const [kind, text] of [
  ['is short', '3q2-7w'],
  ['has one letter case', 'AAAAAAAAAAAAAAAAAAAAAQ'],
] as const) {
  test(`base64 without padding that ${kind} is not taken for text`, (t) => {
    assert.equal(BYTES_FORMS.base64(text).toString('base64url'), text)
    t.todo('Base64 without padding can be stored as text in a bytes field')
    assert.throws(() => read(text), /--bytes base64/)
  })
}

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
