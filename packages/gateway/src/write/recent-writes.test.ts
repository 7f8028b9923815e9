import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Counter } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { KEY_AGE_MS_MAX, REMEMBERED_BYTES_MAX, RecentWrites } from './recent-writes.ts'

const FAILED = { outcome: 'unknown' }

function open() {
  const [time, forgotten] = [new FakeTime(), new Counter()]
  const writes = new RecentWrites(time, forgotten)
  /** Writes records, of which those in `failing` fail. Resolves with the indexes of the records that were sent. */
  const write = async (key: string, { count = 3, failing = [] as number[] } = {}) => {
    const sent: number[] = []
    await writes.run({ key, scope: [], content: [] }, async (stored) =>
      Array.from({ length: count }, (_, i) => {
        if (stored(i) === null) sent.push(i)
        return failing.includes(i) ? FAILED : { partition: 0, offset: i }
      }),
    )
    return sent
  }
  return { time, forgotten, write }
}

test('a retry sends only the records that were not acknowledged, until the key expires', async () => {
  const { time, write } = open()
  assert.deepEqual(await write('a', { failing: [1] }), [0, 1, 2])
  assert.deepEqual(await write('a'), [1])
  await time.advance(KEY_AGE_MS_MAX - 1)
  assert.deepEqual(await write('a'), [])
  await time.advance(1)
  assert.deepEqual(await write('a'), [0, 1, 2])
})

test('forgets the oldest keys when its memory is full, and counts them', async () => {
  const { forgotten, write } = open()
  await write('old')
  await write('large', { count: REMEMBERED_BYTES_MAX / 16 - 30 })
  assert.deepEqual([await write('old'), forgotten.value], [[0, 1, 2], 1])
})
