import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonValues, onlyJson } from './json-values.ts'

async function valuesOf(text: string, chunkBytes: number): Promise<string[]> {
  const bytes = Buffer.from(text)
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  return (await Array.fromAsync(jsonValues(chunks()))).flat().map(String)
}

test('each value keeps its text, wherever the chunks end', async () => {
  const values = ['{\r\n "a": [1.0, {"b": "]}"}]\n}', '"à\\"[,\\\\"', '12.50', 'null', '""', '{}']
  for (const chunkBytes of [1, 2, 3, 1000]) {
    for (const text of [`[${values}]`, values.join('\r'), ` [\n${values.join(' ,\n')}\n]\n[]`])
      assert.deepEqual(await valuesOf(text, chunkBytes), values)
    assert.deepEqual(await valuesOf('[[1],[]] 7', chunkBytes), ['[1]', '[]', '7'])
  }
})

test('a value may be much longer than a chunk', async () => {
  const value = JSON.stringify('x'.repeat(3_000_000))
  assert.deepEqual(await valuesOf(`[${value},1]`, 65_536), [value, '1'])
})

test('input that is cut off, or is not JSON, is an error', async () => {
  for (const text of ['[1,2', '{"a":1', '"a', '"a\\']) await assert.rejects(valuesOf(text, 2), /ends within/, text)
  assert.deepEqual(await valuesOf('1,}{}', 2), ['1', ',', '}', '{}'])
  const parse = onlyJson((value) => ({ value }))
  assert.throws(() => parse(Buffer.from(','), 2), /Line 2: it is not JSON/)
  assert.deepEqual(parse(Buffer.from('1'), 1), { value: Buffer.from('1') })
})
