import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SampledRate } from './sampled-rate.ts'

const WINDOWS = { windows: 11, windowMs: 1000 }

test('a first burst of 20,000 bytes with a quota of 1,000 per second is throttled for 10 seconds, as in Kafka', () => {
  const rate = new SampledRate()
  rate.record(20_000, WINDOWS, 5000)
  assert.equal(rate.waitMs(1000, WINDOWS, 5000), 10_000)
})

test('does not throttle usage that stays within the quota over the measurement window', () => {
  const rate = new SampledRate()
  rate.record(10_000, WINDOWS, 0)
  assert.equal(rate.waitMs(1000, WINDOWS, 0), 0)
  rate.record(1, WINDOWS, 0)
  assert.equal(rate.waitMs(1000, WINDOWS, 0), 1)
})

test('a client that honours its throttle times stays within the quota on average', () => {
  const rate = new SampledRate()
  let [nowMs, sent] = [0, 0]
  while (nowMs < 100_000) {
    rate.record(50_000, WINDOWS, nowMs)
    sent += 50_000
    nowMs += 1 + rate.waitMs(100_000, WINDOWS, nowMs)
  }
  assert.ok(sent / (nowMs / 1000) > 95_000 && sent / (nowMs / 1000) < 110_000, `${sent} bytes in ${nowMs} ms`)
})

test('ignores usage that is older than the oldest sample window', () => {
  const rate = new SampledRate()
  rate.record(1_000_000, WINDOWS, 0)
  assert.ok(!rate.isOver(WINDOWS, 10_999))
  assert.ok(rate.isOver(WINDOWS, 11_000))
  assert.equal(rate.waitMs(1, WINDOWS, 11_000), 0)
})
