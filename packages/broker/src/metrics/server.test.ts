import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { pacedText } from './server.ts'

test('concurrent scrapes share one time budget per event loop iteration, and all complete', async () => {
  const time = new FakeTime()
  // Each chunk takes two milliseconds to generate.
  function* parts() {
    for (const part of 'ABCDEFG') {
      time.stall(2)
      yield part
    }
  }
  const reading = Array.from({ length: 20 }, async () =>
    (await Array.fromAsync(pacedText(time.scheduler, parts()))).join(''),
  )
  assert.ok((await time.longestTurnMs()) <= 6)
  assert.deepEqual(new Set(await Promise.all(reading)), new Set(['ABCDEFG']))
})
