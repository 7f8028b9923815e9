import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { jsonShape } from './json-shape.ts'

function expectedShape(value: unknown): { depth: number; values: number } {
  if (typeof value !== 'object' || value === null) return { depth: 0, values: 1 }
  const parts = Object.values(value).map(expectedShape)
  const names = Array.isArray(value) ? 0 : parts.length
  return {
    depth: 1 + Math.max(0, ...parts.map(({ depth }) => depth)),
    values: parts.reduce((sum, { values }) => sum + values, 1 + names),
  }
}

test('reports the depth and the number of values that JSON.parse builds', async () => {
  const check = (text: string) => assert.deepEqual(jsonShape(Buffer.from(text)), expectedShape(JSON.parse(text)))
  check('{"a\\"[":"\\\\","b":["{,:"]}')
  await fc.assert(fc.property(fc.json(), check), { seed: 1, numRuns: 300 })
})

test('measures a truncated text up to its end', () => {
  assert.deepEqual(jsonShape(Buffer.from('[[[1,"a')), { depth: 3, values: 5 })
})
