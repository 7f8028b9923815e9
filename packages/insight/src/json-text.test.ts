import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { fieldText, type JsonNode, readJson } from './json-text.ts'

/** Serializes like JSON.stringify, but writes the original text of each number. */
function written(node: JsonNode): string {
  if (node.kind === 'object')
    return `{${node.fields.map(({ name, value }) => `${JSON.stringify(name)}:${written(value)}`).join(',')}}`
  if (node.kind === 'list') return `[${node.items.map(written).join(',')}]`
  return node.kind === 'text' ? JSON.stringify(node.text) : node.text
}

test('parses numbers without losing precision', () => {
  for (const text of ['9223372036854775807', '0.10', '1E400', '-0', '{"a":1.0,"a":2}']) {
    assert.equal(written(readJson(text)!), text)
  }
})

test('parses valid JSON to the same result as JSON.parse', async () => {
  await fc.assert(
    fc.property(fc.json(), fc.boolean(), (text, isWide) => {
      const given = isWide ? JSON.stringify(JSON.parse(text), null, 2) : text
      assert.deepEqual(JSON.parse(written(readJson(given)!)), JSON.parse(text))
    }),
    { numRuns: 200 },
  )
})

test('returns null for invalid JSON', () => {
  for (const text of ['', '{', '{"a"}', '[1,]', '01', 'nul', '"a', '{"a":1} x', '"\n"', '['.repeat(100_000)]) {
    assert.equal(readJson(text), null, text.slice(0, 20))
  }
})

test('parsing truncated JSON returns the elements that are complete', () => {
  const text = '{"a":{"b":[1,2,{"c":"long"}]},"d":1}'
  const at = (length: number) => written(readJson(text.slice(0, length), { isCut: true })!)
  assert.equal(at(text.length), text)
  assert.equal(at(22), '{"a":{"b":[1,2,{}]}}')
  assert.equal(at(12), '{"a":{"b":[]}}')
  for (let length = 1; length <= text.length; length++) assert.ok(at(length).startsWith('{'), `${length}`)
})

test('looks up a nested field by its dotted path', () => {
  const node = readJson('{"customer":{"id":9223372036854775807,"tags":["a"]}}')
  assert.equal(fieldText(node, 'customer.id'), '9223372036854775807')
  assert.equal(fieldText(node, 'customer.tags.0'), 'a')
  assert.equal(fieldText(node, 'customer.tags'), '[1]')
  assert.equal(fieldText(node, 'customer.name'), null)
  const dotted = readJson('{"customer.id":17,"in":{"a.b":{"c":1}}}')
  assert.deepEqual([fieldText(dotted, 'customer.id'), fieldText(dotted, 'in.a.b.c')], ['17', '1'])
})

test('in truncated JSON, missing fields and a possibly truncated number are reported as unknown', () => {
  const text = '{"total":12345,"list":[1,2,3],"status":"failed"}'
  const fields = (length: number) => {
    const node = readJson(text.slice(0, length), { isCut: true })
    return ['total', 'list', 'status', 'list.1'].map((path) => fieldText(node, path))
  }
  assert.deepEqual(fields(11), ['…', '…', '…', '…'])
  assert.deepEqual(fields(26), ['12345', '[1+]', '…', '…'])
  assert.deepEqual(fields(40), ['12345', '[3]', '…', '2'])
})
