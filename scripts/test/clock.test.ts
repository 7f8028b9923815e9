import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { StallFreeTime } from './clock.ts'

function fixture() {
  const source = new FakeTime()
  const time = new StallFreeTime(source)
  const startMs = time.monotonicMs()
  return { source, time, elapsedMs: () => time.monotonicMs() - startMs }
}

test('without a stall, the clock and the timers are those of the system', async () => {
  const { source, time, elapsedMs } = fixture()
  const firedMs: number[] = []
  time.after(1_234, () => firedMs.push(elapsedMs()))
  await source.until(time.sleep(5_000))
  assert.deepEqual([firedMs, elapsedMs()], [[1_234], 5_000])
})

test('a stall of a minute expires no timer, and the timers then fire in order after the rest of their delay', async () => {
  const { source, time, elapsedMs } = fixture()
  const firedMs: number[] = []
  time.after(3_000, () => firedMs.push(elapsedMs()))
  void time.sleep(2_000).then(() => firedMs.push(elapsedMs()))
  await source.run(1_000)
  source.stall(60_000)
  await source.run(0)
  assert.deepEqual([firedMs, elapsedMs()], [[], 1_250])
  await source.run(5_000)
  assert.deepEqual(firedMs, [2_000, 3_000])
})

test('a timer that a stall has postponed can still be cancelled, and a sleep aborted', async () => {
  const { source, time } = fixture()
  const timer = time.after(1_000, () => assert.fail('cancelled'))
  const abort = new AbortController()
  const sleep = assert.rejects(time.sleep(1_000, { signal: abort.signal }), { name: 'AbortError' })
  source.stall(60_000)
  await source.run(100)
  timer.cancel()
  abort.abort()
  await source.run(5_000)
  await sleep
})
