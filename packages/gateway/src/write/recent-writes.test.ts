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

test('concurrent retries store a record once, even if the first attempt outlasts the age of its key', async () => {
  const time = new FakeTime()
  const writes = new RecentWrites(time, new Counter())
  const slow = Promise.withResolvers<void>()
  let attempts = 0
  const write = () =>
    writes.run({ key: 'k', scope: [], content: [] }, async (stored) => {
      if (stored(0) !== null) return [stored(0)!]
      const offset = ++attempts
      await slow.promise
      return [offset === 1 ? FAILED : { partition: 3, offset }]
    })
  const first = write()
  await time.run(KEY_AGE_MS_MAX)
  const retries = [write(), write()]
  await time.settle()
  assert.equal(attempts, 1)
  slow.resolve()
  const position = { partition: 3, offset: 2 }
  assert.deepEqual(await Promise.all([first, ...retries]), [[FAILED], [position], [position]])
})

test('a key belongs to its scope, and to its content once a record is stored', async () => {
  const writes = new RecentWrites(new FakeTime(), new Counter())
  const steps = [
    [['ann', 't'], ['wrong'], 'fails'],
    [['ann', 't'], ['a', 'b'], 'sent'],
    [['ann', 't'], ['a', 'b'], 'known'],
    [['ann', 't'], ['ab', ''], 422],
    [['bob', 't'], ['a', 'b'], 'sent'],
    [['ann', 'u'], ['c'], 'sent'],
  ] as const
  for (const [scope, content, expected] of steps) {
    let outcome = 'fails'
    const writing = writes.run({ key: 'k', scope, content }, async (stored) => {
      if (expected === 'fails') return [FAILED]
      outcome = stored(0) === null ? 'sent' : 'known'
      return [{ partition: 0, offset: 0 }]
    })
    assert.equal(
      await writing.then(
        () => outcome,
        ({ status }) => status,
      ),
      expected,
    )
  }
})
