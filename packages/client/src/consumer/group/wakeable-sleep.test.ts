import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { WakeableSleep } from './wakeable-sleep.ts'

const { signal } = new AbortController()

test('a sleep whose time has passed needs no timer, and a wake ends only one sleep', async () => {
  const time = new FakeTime()
  const due = new WakeableSleep(time)
  for (const delayMs of [-1, 0]) {
    const sleeping = due.sleep(delayMs, signal)
    assert.equal(time.pendingTimers, 0)
    await sleeping
  }
  due.wake()
  const endsMs = await Array.fromAsync([100, 100], (delayMs) =>
    time.until(due.sleep(delayMs, signal).then(() => time.monotonicMs())),
  )
  assert.deepEqual(endsMs, [0, 100])
  await assert.rejects(due.sleep(0, AbortSignal.abort(new Error('Left'))), /Left/)
})
