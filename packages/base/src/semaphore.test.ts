import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Semaphore } from './semaphore.ts'
import { FakeTime } from './testing/fake-time.ts'

test('limits concurrency to the number of permits, and grants permits to waiters in FIFO order', async () => {
  const time = new FakeTime()
  const semaphore = new Semaphore({ permitsMax: 2 })
  const seated: string[] = []
  for (const name of ['a', 'b', 'c', 'd']) void semaphore.acquire().then(() => seated.push(name))
  await time.settle()
  assert.deepEqual(seated, ['a', 'b'])
  semaphore.release()
  await time.settle()
  assert.deepEqual(seated, ['a', 'b', 'c'])
  for (let given = 0; given < 3; given++) semaphore.release()
  await time.settle()
  assert.deepEqual(seated, ['a', 'b', 'c', 'd'])
})
