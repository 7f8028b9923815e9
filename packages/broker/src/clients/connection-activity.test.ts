import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { BATCH_OVERHEAD } from '@ottla/protocol/records'
import { contextOf } from '../testing/admin-fixture.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { LOGS, ORDERS, recordedClients, sender } from '../testing/client-activity-fixture.ts'

const BATCH = { name: '', index: 0, acks: -1, records: batchOf() }
const BYTES = BATCH.records.length
const DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')
const UNKNOWN = errorCode('UNKNOWN_TOPIC_OR_PARTITION')

function start(options = {}) {
  const recorded = recordedClients(options)
  return { ...recorded, at: (receivedMs = 0, fields = {}) => recorded.clients.of(sender({ receivedMs, ...fields }))! }
}

const sessionOf = (...topics: string[]) => ({
  forEachTopic: (visit: (partitions: unknown, topic: string) => void) => {
    for (const topic of topics) visit(null, topic)
  },
})

test('a producer has a role for each combination of acks, idempotence and transactions', () => {
  const { at, entries } = start()
  const producer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }
  for (const acks of [-1, 0, 1]) at().wrote(ORDERS, { ...BATCH, acks }, 0)
  at().wrote(ORDERS, { ...BATCH, records: batchOf(producer) }, 0)
  at().wrote(ORDERS, { ...BATCH, records: batchOf({ ...producer, transactional: true }) }, 0)
  assert.deepEqual(
    entries().map(({ role }) => role),
    [
      { kind: 'write', acks: -1 },
      { kind: 'write', acks: 0 },
      { kind: 'write', acks: 1 },
      { kind: 'write', acks: -1, isIdempotent: true },
      { kind: 'write', acks: -1, isIdempotent: true, isTransactional: true },
    ],
  )
})

test('a write counts its bytes only if it was accepted, and a denied client does not write', () => {
  const { at, texts, clients } = start()
  at().wrote(ORDERS, BATCH, 0)
  at().wrote(ORDERS, { ...BATCH, acks: -1, index: 1 }, 0)
  at().wrote(LOGS, BATCH, DENIED)
  at().wrote('missing', { ...BATCH, name: 'typo' }, UNKNOWN)
  at().wrote('missing', { ...BATCH, name: 'late' }, 0)
  at().wrote('an unknown id', BATCH, UNKNOWN)
  assert.deepEqual(texts(), [
    `write orders ${2 * BYTES}`,
    'Produce TOPIC_AUTHORIZATION_FAILED logs',
    'Produce UNKNOWN_TOPIC_OR_PARTITION typo',
    'write typo 0',
    'write late 0',
  ])
  at().wrote(ORDERS, { ...BATCH, acks: 1, index: 7 }, 0)
  assert.equal(clients.unsafeWrites[1].value, 0)
})

test('a batch without a whole header, or with invalid acks, is no write', () => {
  const { at, texts } = start()
  for (const records of [null, BATCH.records.subarray(0, BATCH_OVERHEAD - 1)])
    at().wrote(LOGS, { ...BATCH, records }, 0)
  at().wrote(LOGS, { ...BATCH, acks: 2 }, 0)
  assert.deepEqual(texts(), [])
  at().wrote(LOGS, { ...BATCH, records: BATCH.records.subarray(0, BATCH_OVERHEAD) }, 0)
  assert.deepEqual(texts(), [`write logs ${BATCH_OVERHEAD}`])
})

test('the errors of a moving leader or an ending transaction are not shown', () => {
  const { at, texts } = start()
  const routine = [
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'OFFSET_NOT_AVAILABLE',
    'UNKNOWN_TOPIC_ID',
    'CONCURRENT_TRANSACTIONS',
  ] as const
  for (const error of routine) at().failed('Produce', 'orders', errorCode(error))
  assert.deepEqual(texts(), [])
})

test('a session marks the topics that it may read every ten seconds, by name or by id', () => {
  const { at, texts, entries } = start()
  const reader = contextOf(12, [['read', 'topic', 'secret']])
  at(5).fetches(sessionOf('logs', 'secret'), false, reader)
  at(10_004).fetches(sessionOf('early'), false, reader)
  at(10_005).fetches(sessionOf(ORDERS.id, LOGS.id, 'id-deleted'), true, reader)
  assert.deepEqual(texts(), ['read logs 0', 'read orders 0'])
  assert.deepEqual([entries()[0]!.firstMs, entries()[0]!.lastMs], [5, 10_005])
})

test('a fetch counts its bytes, and has an error unless it only probes a permission', () => {
  const { at, texts } = start()
  const named = (topicName: string) => ({ topicId: '', topicName })
  at().read(named('orders'), 10, 0)
  at().read({ topicId: ORDERS.id, topicName: '' }, 5, 0)
  at().read({ topicId: 'id-deleted', topicName: '' }, 5, 0)
  at().read(named('orders'), 0, UNKNOWN)
  at().read(named('typo'), 0, UNKNOWN)
  at().read(named('logs'), 0, DENIED)
  assert.deepEqual(texts(), [
    'read orders 15',
    'read typo 0',
    'Fetch UNKNOWN_TOPIC_OR_PARTITION typo',
    'Fetch TOPIC_AUTHORIZATION_FAILED logs',
  ])
})

test('a share fetch names its group, and counts the bytes of all its parts', () => {
  const { at, texts } = start()
  const row = (topicId: string, errorCode: number, ...lengths: number[]) => ({
    topicId,
    row: { errorCode, records: lengths.map((length) => ({ length })) },
  })
  at().fetchesShared('jobs', [{ id: { topicId: 'id-deleted' } }, { id: { topicId: ORDERS.id } }])
  assert.deepEqual(texts(), ['share-read orders 0', 'group jobs orders'])
  at().readShared([row('id-deleted', 0, 1), row(ORDERS.id, 0, 3, 4), row(ORDERS.id, 0, 10), row(LOGS.id, DENIED)])
  assert.deepEqual(texts(), ['share-read orders 17', 'group jobs orders', 'ShareFetch TOPIC_AUTHORIZATION_FAILED logs'])
})

test('throttling is counted for a client that has an entry', () => {
  const { at, entries } = start()
  at(1).throttled(900)
  at(2).wrote(ORDERS, BATCH, 0)
  at(3).throttled(100)
  at(4).throttled(200)
  const { throttledRequests, lastThrottleMs, throttledAtMs } = entries()[0]!.client
  assert.deepEqual([throttledRequests, lastThrottleMs, throttledAtMs], [2, 200, 4])
})

test('a connection counts once, however many entries it has and however often it is closed', () => {
  const { at, entries } = start()
  const [first, second, idle] = [1, 2, 3].map((connectionId) => at(0, { connectionId }))
  for (const topic of [ORDERS, LOGS]) for (const activity of [first!, second!]) activity.wrote(topic, BATCH, 0)
  assert.equal(entries()[0]!.client.connections, 2)
  for (const activity of [first!, first!, idle!]) activity.close()
  assert.equal(entries()[0]!.client.connections, 1)
})

test('a link that finds the start of its source has no error, unlike one that has fallen behind, or a consumer', () => {
  for (const [clientId, readOffset, error, hasError] of [
    ['ottla-link-a', 0, 'OFFSET_OUT_OF_RANGE', false],
    ['ottla-link-a', 5, 'OFFSET_OUT_OF_RANGE', true],
    ['ottla-link-a', 0, 'TOPIC_AUTHORIZATION_FAILED', true],
    ['billing', 0, 'OFFSET_OUT_OF_RANGE', true],
  ] as const) {
    const { at, texts } = start()
    at(0, { clientId }).read({ topicId: '', topicName: 'orders', readOffset }, 0, errorCode(error))
    assert.equal(texts().includes(`Fetch ${error} orders`), hasError)
  }
})
