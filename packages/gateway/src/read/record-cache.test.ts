import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { CACHE_LENGTH_MAX, type Chunk, RecordCache } from './record-cache.ts'

function chunk(from: number, until: number, json = ''): Chunk {
  return { from, until, records: Array.from({ length: until - from }, (_, i) => ({ offset: from + i, json })) }
}

test('caches each offset in exactly one chunk when fetches overlap', () => {
  const [cache, list] = [new RecordCache(new FakeTime()), []]
  for (const one of [chunk(4, 6), chunk(0, 9), chunk(5, 7), chunk(6, 9)]) cache.add(list, one)
  assert.deepEqual(list, [chunk(0, 4), chunk(4, 6), chunk(6, 9)])
  assert.deepEqual(
    [3, 4, 8, 9].map((offset) => cache.find(list, offset)?.from),
    [0, 4, 6, undefined],
  )
})

test('evicts the oldest chunks when the cache is full, and evicts all chunks when they expire', async () => {
  const time = new FakeTime()
  const [cache, list] = [new RecordCache(time), []]
  const json = 'x'.repeat(CACHE_LENGTH_MAX / 4)
  for (let offset = 0; offset < 10; offset++) cache.add(list, chunk(offset, offset + 1, json))
  assert.ok(cache.length <= CACHE_LENGTH_MAX)
  assert.deepEqual([cache.find(list, 6), cache.find(list, 7)?.from], [null, 7])
  await time.run(30_000)
  cache.expire()
  assert.deepEqual([cache.length, list], [0, []])
})

test('retains an oversized chunk until the next chunk is added, so that readers make progress', () => {
  const [cache, list] = [new RecordCache(new FakeTime()), []]
  cache.add(list, chunk(0, 1, 'x'.repeat(CACHE_LENGTH_MAX)))
  cache.expire()
  assert.equal(cache.find(list, 0)?.from, 0)
  cache.add(list, chunk(1, 2))
  assert.deepEqual(list, [chunk(1, 2)])
})
