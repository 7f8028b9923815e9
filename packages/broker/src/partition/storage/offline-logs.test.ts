import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { OfflineLogs } from './offline-logs.ts'

test('attempts between two retries neither postpone the next one nor raise the backoff', async () => {
  const time = new FakeTime()
  const startMs = time.monotonicMs()
  const retries: Record<string, number[]> = { quiet: [], changing: [] }
  const onDue = (keys: readonly string[]): void => {
    for (const key of keys) {
      retries[key]!.push(time.monotonicMs() - startMs)
      logs.failed(key)
    }
  }
  using logs = new OfflineLogs({ clock: time, timers: time, onFailed: () => {}, onDue })
  logs.failed('quiet')
  for (let change = 0; change < 40; change++) {
    logs.failed('changing')
    await time.run(100)
  }
  assert.deepEqual(retries, { quiet: [500, 1500, 3500], changing: [500, 1500, 3500] })
  assert.equal(logs.count, 2)
})
