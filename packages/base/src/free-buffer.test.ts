import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freeBuffer } from './free-buffer.ts'

test('immediately frees a buffer of any size that owns its memory', () => {
  for (const bytes of [1, 4096, 100_000]) {
    const own = Buffer.allocUnsafeSlow(bytes)
    freeBuffer(own)
    assert.equal(own.length, 0)
    freeBuffer(own)
  }
  freeBuffer(Buffer.alloc(0))
})

test('does not free memory that is shared with other buffers', () => {
  const sizes = [1, 10_000, 20_000, Buffer.poolSize / 2 - 1]
  const others = sizes.map((bytes) => Buffer.allocUnsafe(bytes).fill('x'))
  for (const bytes of sizes) {
    const freed = Buffer.allocUnsafe(bytes)
    others.push(Buffer.allocUnsafe(bytes).fill('x'))
    freeBuffer(freed)
  }
  for (const [index, other] of others.entries()) {
    assert.deepEqual(other, Buffer.alloc(sizes[index % sizes.length]!, 'x'))
  }
})
