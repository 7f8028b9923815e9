import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { EventLoopDelay } from './event-loop-delay.ts'

/** Creates a fixture whose clock can be advanced independently of its timers, to simulate an event loop stall. */
function stallable() {
  const time = new FakeTime()
  const stall = { ms: 0 }
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + stall.ms }
  return { time, stall, delay: new EventLoopDelay({ clock, timers: time }) }
}

test('samples 10 times per second, and records no delay if the event loop is not blocked', () => {
  const { time, delay } = stallable()
  time.advance(1000)
  assert.equal(delay.delayMs.count, 10)
  assert.equal(delay.delayMs.max, 0)
})

test('records one sample for each tick missed during an event loop stall', () => {
  const { time, stall, delay } = stallable()
  time.advance(1000)
  stall.ms = 1000
  time.advance(100)
  assert.equal(delay.delayMs.max, 1000)
  assert.equal(delay.delayMs.count, 20)
  assert.equal(delay.delayMs.sum, 5500)
  time.advance(1000)
  assert.equal(delay.delayMs.count, 30)
})

test('records at most 1,000 samples for a very long stall', () => {
  const { time, stall, delay } = stallable()
  stall.ms = 3_600_000
  time.advance(100)
  assert.equal(delay.delayMs.count, 1000)
})

test('dispose cancels the timer', () => {
  const { time, delay } = stallable()
  time.advance(25)
  delay[Symbol.dispose]()
  assert.equal(time.pendingTimers, 0)
})
