import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { nextTurn, systemTimers } from '@ottla/base/time'
import type { SchemaRules } from '@ottla/broker/options'
import { RegisteredIds } from './registered-ids.ts'

function fixture(value: SchemaRules['value'] = 'TopicNameStrategy') {
  const registry = { subjects: ['t-value'], alias: '', isDown: false, queries: 0, nowMs: 0 }
  const query = async (url: string): Promise<unknown> => {
    registry.queries++
    if (registry.isDown) throw new Error('unavailable')
    return url === '/config/t-value' ? { alias: registry.alias } : registry.subjects
  }
  const ids = new RegisteredIds({ query, clock: { monotonicMs: () => registry.nowMs }, logger: new MemoryLogger() })
  return { registry, check: () => ids.check({ batchIndex: 0, part: 'value', id: 1 }, { topic: 't', key: null, value }) }
}

test('concurrent validations share one registry query, and a valid schema id is cached until its deletion is detected', async () => {
  const { registry, check } = fixture()
  assert.deepEqual([await Promise.all([check(), check()]), check(), registry.queries], [[null, null], null, 1])
  Object.assign(registry, { subjects: [], nowMs: 10_000 })
  assert.equal(check(), null)
  await nextTurn(systemTimers)
  assert.match((await check())!, /not registered under the subject "t-value"/)
})

test('a cached schema id stays valid for the first ten minutes of a registry outage, after which validation fails as unavailable', async () => {
  const { registry, check } = fixture()
  await check()
  Object.assign(registry, { isDown: true, nowMs: 599_000 })
  assert.equal(check(), null)
  await nextTurn(systemTimers)
  registry.nowMs = 600_000
  await assert.rejects(check()!, /unavailable/)
})

test('schema validation resolves a topic’s subject that is an alias of another subject', async () => {
  const { registry, check } = fixture()
  Object.assign(registry, { subjects: ['shared'], alias: 'other' })
  assert.match((await check())!, /not registered/)
  registry.alias = 'shared'
  assert.equal(await check(), null)
})

test('each subject name strategy accepts only the subjects that match it', async () => {
  const subjects = ['t-value', 't-key', 'shop.Order', 't-shop.Order', 't-dlq-shop.Order']
  const expected = {
    TopicNameStrategy: ['t-value'],
    RecordNameStrategy: ['shop.Order'],
    TopicRecordNameStrategy: ['t-shop.Order'],
  }
  for (const [strategy, valid] of Object.entries(expected)) {
    for (const subject of subjects) {
      const { registry, check } = fixture(strategy as SchemaRules['value'])
      registry.subjects = [subject]
      assert.equal((await check()) === null, valid.includes(subject), `${strategy} ${subject}`)
    }
  }
})
