import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/time/fake-time.ts'
import { GrowthRates } from './growth-rates.ts'

test('a rate is what was added in a second, and deleted records do not count', () => {
  const time = new FakeTime()
  const rates = new GrowthRates(time)
  assert.equal(rates.of('orders', 1_000, 1), null)
  time.advance(2_000)
  assert.equal(rates.of('orders', 1_500, 1), 250)
  time.advance(2_000)
  assert.equal(rates.of('orders', 100, 1), 125)
  time.advance(2_000)
  assert.equal(rates.of('orders', 800, 1), 200)
})

test('a topic that has become quiet has no rate after ten seconds', () => {
  const time = new FakeTime()
  const rates = new GrowthRates(time)
  rates.of('orders', 0, 1)
  let rate: number | null = null
  for (let i = 0; i < 7; i++) {
    time.advance(2_000)
    rate = rates.of('orders', 5_000, 1)
  }
  assert.equal(rate, 0)
})

test('a partition whose leader is back is no growth', () => {
  const time = new FakeTime()
  const rates = new GrowthRates(time)
  const counts = [
    [1_000_000, 2],
    [1_000_010, 2],
    [10, 1],
    [1_000_020, 2],
    [1_000_030, 2],
  ].map(([count, partitions]) => {
    time.advance(1_000)
    return rates.of('orders', count!, partitions!)
  })
  assert.deepEqual(counts, [null, 10, null, null, 10])
})
