import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { HeldObjects } from '@ottla/base/testing/held-objects.ts'
import type { Client } from '@ottla/client'
import { ClusterMemory, GrowthRates } from './cluster-memory.ts'

test('does not cache a failed computation, regardless of its duration', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const failing = memory.shared('overview', async () => {
    await time.sleep(30_000)
    throw new Error('No broker answers')
  })
  const waiting = assert.rejects(failing, /No broker/)
  const together = assert.rejects(
    memory.shared('overview', async () => 'asked twice'),
    /No broker/,
  )
  await time.advance(30_000)
  await Promise.all([waiting, together])
  assert.equal(await memory.shared('overview', async () => 'well'), 'well')
})

test('cached results expire after one second when a broker is unresponsive', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const topics = memory.shared('topics', async () => {
    await time.sleep(3_000)
    return 'old'
  })
  await time.advance(3_000)
  const overview = memory.shared('overview', async () => {
    await time.sleep(3_000)
    memory.expireSoon()
    return await topics
  })
  await time.advance(3_000)
  await overview
  await time.advance(1_001)
  for (const name of ['topics', 'overview']) assert.equal(await memory.shared(name, async () => 'new'), 'new')
})

test('a result that was slow to compute expires after 30 seconds', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const first = memory.shared('overview', async () => {
    await time.sleep(20_000)
    return 'old'
  })
  await time.advance(20_000)
  await first
  const now = async () => await memory.shared('overview', async () => 'new')
  await time.advance(29_000)
  assert.equal(await now(), 'old')
  await time.advance(2_000)
  assert.equal(await now(), 'new')
})

test('evicts results that are no longer requested', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const held = new HeldObjects()
  for (let i = 0; i < 200; i++) {
    await memory.shared(`groups of ${i}`, async () => {
      const stats = [i]
      held.add(stats)
      return stats
    })
    await time.advance(2_000)
  }
  assert.equal((await held.left()).length, 1)
})

test('reports traffic as unknown rather than zero if the user is not authorized to describe the brokers', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const rates = async (traffic: { brokers: number; inBytes: number; outBytes: number } | null) => {
    const { bytesIn, bytesOut } = await memory.rates({} as Client, { topics: [], directories: [], traffic })
    await time.advance(1_000)
    return [bytesIn, bytesOut]
  }
  for (const inBytes of [1, 1_000_000]) {
    assert.deepEqual(await rates({ brokers: 1, inBytes, outBytes: 0 }), [null, null])
    assert.deepEqual(await rates(null), [null, null])
  }
})

test('computes rates per second, and ignores decreases caused by record deletion', () => {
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

test('the rate of an idle topic is zero after ten seconds', () => {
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

test('a partition that comes back online does not cause a spike in the rate', () => {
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
