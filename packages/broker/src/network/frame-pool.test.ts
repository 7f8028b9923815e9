import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FramePool } from './frame-pool.ts'

test('a pooled buffer has at least the requested size, and its length matches capacityOf', () => {
  const pool = new FramePool({ bytesMax: 1 << 24 })
  for (const size of [0, 1, 4095, 4096, 4097, 100_000, 1 << 22, (1 << 22) + 1]) {
    const buffer = pool.take(size)
    assert.ok(buffer.length >= size)
    assert.equal(buffer.length, pool.capacityOf(size))
  }
})

test('a returned buffer is reused, unless it is too large for the pool', () => {
  const pool = new FramePool({ bytesMax: 1 << 24 })
  const buffer = pool.take(5000)
  pool.give(buffer)
  assert.equal(pool.pooledBytes, 8192)
  assert.equal(pool.take(8192), buffer)
  assert.equal(pool.pooledBytes, 0)
  pool.give(pool.take((1 << 22) + 1))
  assert.equal(pool.pooledBytes, 0)
})

test('the pool retains buffers up to its size limit', () => {
  const pool = new FramePool({ bytesMax: 3 * 4096 })
  const buffers = Array.from({ length: 4 }, () => pool.take(1))
  for (const buffer of buffers) pool.give(buffer)
  assert.equal(pool.pooledBytes, 3 * 4096)
})

test('frees buffers above the limit immediately', () => {
  const pool = new FramePool({ bytesMax: 1 << 20 })
  const [pooled, freed] = [pool.take(1 << 20), pool.take(1 << 20)]
  pool.give(pooled)
  pool.give(freed)
  assert.deepEqual([pooled.length, freed.length], [1 << 20, 0])
})

test('frees the buffers allocated during a burst after an idle period', () => {
  const pool = new FramePool({ bytesMax: 1 << 24 })
  const burst = Array.from({ length: 10 }, () => pool.take(1 << 20))
  for (const buffer of burst) pool.give(buffer)
  pool.freeIdle()
  assert.equal(pool.pooledBytes, 10 << 20, 'all buffers were in use until now')
  pool.give(pool.take(1 << 20))
  pool.freeIdle()
  assert.equal(pool.pooledBytes, 1 << 20)
  assert.equal(burst.filter(({ length }) => length > 0).length, 1)
})
