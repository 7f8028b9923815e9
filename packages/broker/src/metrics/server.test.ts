import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { SlicedTexts } from './server.ts'

test('concurrent scrapes share one time budget per event loop iteration, and all complete', async () => {
  const time = new FakeTime()
  let nowMs = 0
  let made = 0
  // Each chunk takes two milliseconds to generate.
  function* parts() {
    for (const part of 'ABCDEFG') {
      nowMs += 2
      made++
      yield part
    }
  }
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  let before = 0
  const endOfTurn = (callback: () => void): void =>
    time.endOfTurn(() => {
      assert.ok(made - before <= 3, `${made - before} parts were rendered in one event loop turn`)
      before = made
      callback()
    })
  const texts = new SlicedTexts({ clock, timers: { endOfTurn } })
  const reading = Array.from({ length: 20 }, async () => (await Array.fromAsync(texts.read(parts()))).join(''))
  await time.settle()
  assert.deepEqual(new Set(await Promise.all(reading)), new Set(['ABCDEFG']))
  assert.equal(made, 140)
})
