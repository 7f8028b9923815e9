import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { QuotaEntity } from '@ottla/protocol'
import { ClientQuotas } from './client-quotas.ts'
import { MutationQuotas } from './mutation-quotas.ts'

const WINDOWS = { windows: 11, windowMs: 1000 }
const STRICT = { user: 'a', clientId: 'c', isStrict: true }
const PERMISSIVE = { ...STRICT, isStrict: false }

/** Creates a fixture with a quota of `perSecond` partition mutations per second. */
function fixture(perSecond: number, entity: QuotaEntity = { user: null }) {
  const time = new FakeTime()
  const quotas = new ClientQuotas({ windows: () => WINDOWS })
  const limit = (value: number) =>
    quotas.publish(new Map([['', { entity, values: new Map([['controller_mutation_rate', value]]) }]]))
  limit(perSecond)
  return { time, limit, mutations: new MutationQuotas({ quotas, windows: () => WINDOWS, clock: time }) }
}

test('accepts the first mutation that exceeds the quota, and rejects subsequent mutations until the throttle time has passed', async () => {
  const { time, mutations } = fixture(2)
  const bill = mutations.usageOf(STRICT)
  assert.deepEqual([bill.take(22), bill.take(5), bill.pauseMs], [true, true, 0], '11 windows may be used at once')
  assert.deepEqual([bill.take(1), bill.pauseMs], [false, 2500])
  await time.run(1000)
  assert.equal(bill.pauseMs, 1500, 'the duration of the request is deducted')
  await time.run(1500)
  assert.equal(mutations.usageOf(STRICT).take(100), true)
})

test('a client that does not support THROTTLING_QUOTA_EXCEEDED is throttled, but its partitions are always created', async () => {
  const { time, mutations } = fixture(2)
  const bill = mutations.usageOf(PERMISSIVE)
  assert.deepEqual([bill.take(22), bill.pauseMs], [true, 0])
  assert.deepEqual([bill.take(3), bill.pauseMs], [true, 1500])
  assert.deepEqual([bill.take(3), bill.pauseMs], [true, 3000])
  assert.equal(mutations.usageOf(STRICT).take(1), false, 'both kinds of requests share one quota')
  await time.run(60_000)
  assert.deepEqual([bill.take(22), bill.pauseMs], [true, 0], 'the bucket holds at most 11 windows')
  assert.deepEqual([bill.take(1), bill.pauseMs], [true, 500])
})

test('clients without a quota can create any number of partitions', () => {
  const { mutations } = fixture(1, { user: 'b' })
  const bill = mutations.usageOf(STRICT)
  for (let i = 0; i < 5; i++) assert.equal(bill.take(1_000_000), true)
  assert.equal(bill.pauseMs, 0)
})

test('a changed quota takes effect immediately, and retains the usage recorded so far', () => {
  const { limit, mutations } = fixture(1)
  assert.equal(mutations.usageOf(STRICT).take(16), true)
  limit(10)
  const bill = mutations.usageOf(STRICT)
  assert.deepEqual([bill.take(1), bill.pauseMs], [false, 500])
})

test('a client’s excess usage expires after an hour without mutations', async () => {
  const { time, mutations } = fixture(1)
  assert.equal(mutations.usageOf(STRICT).take(100_000), true)
  await time.run(3_600_000)
  assert.equal(mutations.usageOf(STRICT).take(1), false)
  await time.run(1)
  assert.equal(mutations.usageOf(STRICT).take(1), true)
})
