import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resultText } from './result-text.ts'

async function csvOf(type: string, cells: readonly string[], keepsFormulas = false): Promise<string[]> {
  const result = {
    columns: [{ name: 'a', type, isNumeric: false }],
    rows: async function* () {
      yield cells.map((cell) => [cell])
    },
  }
  const style = { format: 'csv', keepsFormulas, isTerminal: false, signal: new AbortController().signal } as const
  return (await Array.fromAsync(resultText(result as never, style))).join('').split('\n').slice(1, -1)
}

test('in CSV, a formula becomes text unless it is wanted, and a signed number stays', async () => {
  const cells = ['-42', '+10.25', '-1+2', '=1', '-1.', '@a1']
  assert.deepEqual(await csvOf('VARCHAR', cells), ['-42', '+10.25', "'-1+2", "'=1", "'-1.", "'@a1"])
  assert.deepEqual(await csvOf('VARCHAR', cells, true), cells)
})

test("only a BLOB's text is rewritten so that it cannot be read as hex", async () => {
  const cell = String.raw`\x1234`
  assert.deepEqual(await csvOf('VARCHAR', [cell]), [cell])
  assert.deepEqual(await csvOf('BLOB', [cell]), [String.raw`\x12\x33\x34`])
})
