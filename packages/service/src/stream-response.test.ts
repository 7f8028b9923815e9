import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begun } from '@ottla/console/server/api/router.ts'

test('lines that nobody reads end with their answer', async () => {
  let isEnded = false
  async function* lines() {
    try {
      yield 'first'
      yield 'second'
    } finally {
      isEnded = true
    }
  }
  assert.deepEqual(await Array.fromAsync(await begun(lines())), ['first', 'second'])
  isEnded = false
  const unread = (await begun(lines()))[Symbol.asyncIterator]()
  await unread.return!()
  assert.equal(isEnded, true)
})
