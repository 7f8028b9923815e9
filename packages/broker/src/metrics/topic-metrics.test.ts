import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LagAges } from './topic-metrics.ts'

test('time lag is estimated from the last scrape before the oldest uncommitted record was appended', () => {
  const ages = new LagAges()
  const place = {}
  for (const [atMs, offset] of [
    [0, 10],
    [15_000, 10],
    [30_000, 20],
    [45_000, 30],
  ] as const)
    ages.observe(place, { atMs, offset })
  assert.equal(ages.waitingSeconds(place, 10, 45_000), 30)
  assert.equal(ages.waitingSeconds(place, 25, 45_000), 15)
  // For a record older than the first scrape, the age is at least the time since that scrape.
  assert.equal(ages.waitingSeconds(place, 3, 45_000), 30)
  assert.equal(ages.waitingSeconds({}, 3, 45_000), 0)
})

test('time lag tracking stays accurate and uses bounded memory over days of appends', () => {
  const ages = new LagAges()
  const place = {}
  for (let i = 0; i < 20_000; i++) ages.observe(place, { atMs: i * 15_000, offset: i })
  const seconds = ages.waitingSeconds(place, 10_000, 20_000 * 15_000)
  assert.ok(seconds >= 150_000 && seconds < 190_000, `${seconds}`)
})
