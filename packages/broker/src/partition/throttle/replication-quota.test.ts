import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { ReplicationQuota } from './replication-quota.ts'

const SETTINGS = { bytesPerSecond: 1000, windows: 11, windowMs: 1000 }

function quotaOf(settings: Partial<typeof SETTINGS> = {}): ReplicationQuota {
  const quota = new ReplicationQuota()
  quota.configure({ ...SETTINGS, ...settings })
  return quota
}

test('allows a burst of one quota window after an idle period, and then limits transfers to the configured rate', () => {
  const quota = quotaOf()
  assert.equal(quota.availableBytes(50_000), 1000)
  quota.record(1000, 50_000)
  assert.equal(quota.availableBytes(50_000), 0)
  assert.equal(quota.availableBytes(51_500), 1500)
  quota.record(1500, 51_500)
  assert.equal(quota.availableBytes(51_600), 100)
})

test('unused quota accumulates for up to replication.quota.window.num windows', () => {
  const quota = quotaOf({ windows: 2 })
  quota.record(1000, 0)
  assert.equal(quota.availableBytes(1999), 1999)
  assert.equal(quota.availableBytes(2000), 1000)
})

test('after a quota violation, blocks transfers until the average rate is back within the quota', () => {
  const quota = quotaOf({ windows: 2 })
  quota.record(10_000, 0)
  for (const atMs of [1000, 2000, 5000, 9000]) assert.ok(quota.availableBytes(atMs) <= 0, `${atMs}`)
  assert.ok(quota.availableBytes(9001) > 0)
})

test('waitMs returns the remaining throttle time', () => {
  const quota = quotaOf()
  quota.record(4321, 100)
  const waitMs = quota.waitMs(200)
  assert.ok(quota.availableBytes(200 + waitMs - 5) <= 0)
  assert.ok(quota.availableBytes(200 + waitMs) > 0)
  assert.equal(quota.waitMs(200 + waitMs), 0)
})

test('a rate of 0 blocks all transfers, and a rate increase is not applied retroactively', () => {
  const quota = quotaOf({ bytesPerSecond: 0 })
  assert.deepEqual([quota.availableBytes(1_000_000), quota.waitMs(1_000_000)], [0, Number.POSITIVE_INFINITY])
  quota.configure(SETTINGS)
  quota.availableBytes(1_000_001)
  assert.equal(quota.availableBytes(1_000_501), 500)
})

test('throttles nothing if no rate is configured', () => {
  const quota = new ReplicationQuota()
  quota.record(1e12, 0)
  assert.deepEqual([quota.availableBytes(0), quota.waitMs(0)], [Number.POSITIVE_INFINITY, 0])
  assert.equal(quota.throttledBytes.value, 1e12)
})

/** Transfers a batch whenever the quota allows it, as replication does. */
function greedy(settings: typeof SETTINGS, options: { batchBytes: number; stepMs: number; forMs: number }): number {
  const quota = quotaOf(settings)
  for (let nowMs = 0; nowMs < options.forMs; nowMs += options.stepMs)
    while (quota.availableBytes(nowMs) > 0) quota.record(options.batchBytes, nowMs)
  return quota.throttledBytes.value
}

test('a replica that fetches as fast as its quota allows averages the configured rate, regardless of batch size', async () => {
  await fc.assert(
    fc.property(
      fc.record({ bytesPerSecond: fc.integer({ min: 1, max: 10_000 }), windows: fc.integer({ min: 1, max: 11 }) }),
      fc.record({ batchBytes: fc.integer({ min: 500, max: 100_000 }), stepMs: fc.integer({ min: 7, max: 900 }) }),
      (settings, { batchBytes, stepMs }) => {
        const forMs = 200_000
        const moved = greedy({ ...settings, windowMs: 1000 }, { batchBytes, stepMs, forMs })
        const due = (settings.bytesPerSecond * forMs) / 1000
        assert.ok(moved <= due + batchBytes + settings.bytesPerSecond, `${moved} of ${due}`)
        assert.ok(moved >= due - batchBytes - settings.bytesPerSecond, `${moved} of ${due}`)
      },
    ),
    { numRuns: 60 },
  )
})
