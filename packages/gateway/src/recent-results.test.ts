import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { RecentResults } from './recent-results.ts'

test('a result is shared by its key until it is too old, however often it is used, and a failure is not', async () => {
  const time = new FakeTime()
  const results = new RecentResults<number>(time, 100)
  let lookups = 0
  const get = (key: string) => results.get(key, async () => ++lookups)
  await assert.rejects(results.get('a', () => Promise.reject(new Error('denied'))))
  assert.deepEqual(await Promise.all([get('a'), get('a'), get('b')]), [1, 1, 2])
  await time.run(99)
  assert.equal(await get('a'), 1)
  await time.run(1)
  assert.deepEqual([await get('a'), await get('a')], [3, 3])
  results.clear()
  assert.equal(await get('a'), 4)
})
