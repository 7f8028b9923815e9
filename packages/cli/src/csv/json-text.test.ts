import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonText, verbatim } from './json-text.ts'

test('text is written as JSON.stringify writes it', () => {
  for (const text of ['', 'plain é €', '"', '\\', '\n', '\x1f', 'a"b', '[ ]!#'])
    assert.equal(jsonText(text), JSON.stringify(text))
})

test('values keep their structure, and numbers of a cell keep their digits', () => {
  const value = { 'a"': [1, null, true, 2n ** 64n], b: { c: verbatim('1.10'), d: 'x' } }
  assert.equal(jsonText(value), '{"a\\"":[1,null,true,18446744073709551616],"b":{"c":1.10,"d":"x"}}')
  assert.equal(jsonText(verbatim('{"a":\r\n12345678901234567890}')), '{"a":  12345678901234567890}')
  assert.deepEqual([verbatim('null'), verbatim('"a"')], [null, 'a'])
})

test('a cell that only contains a number is no JSON', () => {
  for (const text of ['1x', 'x1', '1.', '1.x', 'x', '-']) assert.throws(() => verbatim(text), SyntaxError, text)
})
