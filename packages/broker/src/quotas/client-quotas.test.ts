import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { QuotaEntity } from '@ottla/protocol'
import { ClientQuotas } from './client-quotas.ts'

const NAME = 'producer_byte_rate'

function quotasOf(...limits: readonly (readonly [entity: QuotaEntity, limit: number])[]): ClientQuotas {
  const quotas = new ClientQuotas({ windows: () => ({ windows: 2, windowMs: 1000 }) })
  quotas.publish(new Map(limits.map(([entity, limit], i) => [`${i}`, { entity, values: new Map([[NAME, limit]]) }])))
  return quotas
}

test('the quota of the most specific entity takes precedence, in the same order as in Kafka', () => {
  const inOrder: QuotaEntity[] = [
    { user: 'a', 'client-id': 'c' },
    { user: 'a', 'client-id': null },
    { user: 'a' },
    { user: null, 'client-id': 'c' },
    { user: null, 'client-id': null },
    { user: null },
    { 'client-id': 'c' },
    { 'client-id': null },
  ]
  for (const first of inOrder.keys()) {
    const limits = inOrder.slice(first).map((entity, i) => [entity, first + i + 1] as const)
    const found = quotasOf(...limits.reverse()).burstOf(NAME, { user: 'a', clientId: 'c' })
    assert.equal(found, first + 1, JSON.stringify(inOrder[first]))
  }
})

test('all client ids of a user share the user’s quota, and a default user quota applies to each user separately', () => {
  const quotas = quotasOf([{ user: null }, 100])
  const charge = (user: string, clientId: string) => quotas.charge(NAME, { user, clientId }, { amount: 100, nowMs: 0 })
  assert.deepEqual([charge('a', '1'), charge('b', '1')], [0, 0])
  assert.equal(charge('a', '2'), 1000)
})

test('client id quotas do not apply to a client with an empty id', () => {
  const quotas = quotasOf([{ 'client-id': null }, 1])
  assert.equal(quotas.burstOf(NAME, { user: 'a', clientId: '' }), Number.POSITIVE_INFINITY)
})

test('a changed quota takes effect immediately, and retains the usage recorded so far', () => {
  const quotas = quotasOf([{ user: 'a' }, 1000])
  const client = { user: 'a', clientId: '' }
  assert.equal(quotas.charge(NAME, client, { amount: 1000, nowMs: 0 }), 0)
  quotas.publish(new Map([['0', { entity: { user: 'a' }, values: new Map([[NAME, 100]]) }]]))
  assert.equal(quotas.charge(NAME, client, { amount: 0, nowMs: 0 }), 9000)
})

test('evicts the usage of inactive client ids to bound memory', () => {
  const quotas = quotasOf([{ 'client-id': null }, 100])
  const charge = (clientId: string, nowMs: number) =>
    quotas.charge(NAME, { user: 'a', clientId }, { amount: 200, nowMs })
  for (let i = 0; i < 12_000; i++) charge(`${i}`, i * 10)
  assert.ok(quotas.rates < 5000, `${quotas.rates} rates`)
  assert.equal(charge('11999', 119_990), 3000, 'recent usage is not evicted')
})

test('limits the number of tracked client ids even if all of them are active at once', () => {
  const quotas = quotasOf([{ 'client-id': null }, 100])
  for (let i = 0; i < 60_000; i++) {
    quotas.charge(NAME, { user: 'a', clientId: `${i}` }, { amount: 1, nowMs: 0 })
    assert.ok(quotas.rates <= 50_000)
  }
})

test('usage is tracked separately for long client ids that are stored as hashes', () => {
  const long = 'x'.repeat(2000)
  const quotas = quotasOf([{ 'client-id': null }, 100], [{ 'client-id': `${long}1` }, 1])
  const charge = (clientId: string) => quotas.charge(NAME, { user: 'a', clientId }, { amount: 100, nowMs: 0 })
  assert.deepEqual([charge(`${long}1`), charge(`${long}2`), charge(`${long}3`)], [99_000, 0, 0])
})
