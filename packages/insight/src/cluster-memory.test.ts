import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { HeldObjects } from '@ottla/base/testing/held-objects.ts'
import type { Client } from '@ottla/client'
import { ClusterMemory, GrowthRates } from './cluster-memory.ts'

test('figures that failed are computed again for the next request, however long the failure took', async () => {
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

test('figures that took long because a broker was silent are computed again after a second, with all that they were made from', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const topics = memory.shared('topics', async () => {
    await time.sleep(3_000)
    return 'old'
  })
  await time.advance(3_000)
  const overview = memory.shared('overview', async () => {
    await time.sleep(3_000)
    memory.doubt()
    return await topics
  })
  await time.advance(3_000)
  await overview
  await time.advance(1_001)
  for (const name of ['topics', 'overview']) assert.equal(await memory.shared(name, async () => 'new'), 'new')
})

test('figures that took long are computed again after half a minute', async () => {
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

test('what nobody asks for any more is forgotten', async () => {
  const time = new FakeTime()
  const memory = new ClusterMemory(time)
  const held = new HeldObjects()
  for (let i = 0; i < 200; i++) {
    await memory.shared(`groups of ${i}`, async () => {
      const figures = [i]
      held.add(figures)
      return figures
    })
    await time.advance(2_000)
  }
  assert.equal((await held.left()).length, 1)
})

test('a user without the right to see the state of the brokers sees no traffic, and not that there is none', async () => {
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
