import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { md5Of } from './content-hash.ts'

test('content is hashed in slices of 1 MiB, with a turn of the event loop between two of them', async () => {
  for (const [bytes, hasYielded] of [
    [2 ** 20, false],
    [2 ** 20 + 1, true],
  ] as const) {
    const content = Buffer.alloc(bytes, 'abc')
    let hasTurned = false
    setImmediate(() => (hasTurned = true))
    assert.deepEqual([await md5Of(content), hasTurned], [hash('md5', content, 'base64'), hasYielded])
  }
})
