import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { RETENTION_MS } from '../clients/fair-entries.ts'
import { call, contextOf, type Denied } from '../testing/admin-fixture.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { IMAGE, LOGS, ORDERS, recordedClients, sender } from '../testing/client-activity-fixture.ts'
import { describeClients } from './10070-describe-clients.ts'

function start(options = {}) {
  const { time, clients } = recordedClients(options)
  const { handle } = describeClients({ clients, clock: time, image: () => IMAGE })
  const describe = async (request = {}, denied: Denied = []) =>
    (await handle(contextOf(0, denied), { topic: null, cursor: 0, ...request }))!
  const activity = () => clients.of(sender({ receivedMs: time.monotonicMs(), clientSoftwareName: 'n' }))!
  return { time, clients, describe, activity }
}

test('an entry has its client, its role, its traffic and its ages', async () => {
  const { time, describe, activity } = start()
  const records = batchOf({ producerId: 1, producerEpoch: 0, baseSequence: 0, transactional: true })
  await time.advance(100)
  activity().wrote(ORDERS, { name: '', index: 0, acks: -1, records }, 0)
  await time.advance(200)
  activity().wrote(ORDERS, { name: '', index: 0, acks: -1, records }, 0)
  activity().throttled(70)
  activity().readsForGroup('g', LOGS.name)
  activity().failed('Fetch', 'typo', 3)
  await time.advance(400)
  const { entries, ...page } = await describe()
  assert.deepEqual(page, {
    errorCode: 0,
    nextCursor: -1,
    retentionMs: RETENTION_MS,
    uptimeMs: 700,
    evictedAgeMs: -1,
    removedBrokerId: -1,
    removedAgeMs: -1,
    hasHiddenTopics: false,
  })
  const name = { principal: 'User:ANONYMOUS', clientId: 'test', address: '127.0.0.1', softwareName: 'n' }
  const client = {
    softwareVersion: '',
    connections: 1,
    throttledRequests: 1,
    lastThrottleMs: 70,
    throttleAgeMs: 400,
    idleCloseAgeMs: -1,
  }
  const role = { acks: 0, isIdempotent: false, isTransactional: false, isReplicated: false, groupId: '' }
  const traffic = { firstAgeMs: 400, lastAgeMs: 400, bytes: 0, bytesPerSecond: 0, lastErrorCode: 0, lastErrorApi: '' }
  const plain = { ...name, ...client, ...role, ...traffic }
  const written = { firstAgeMs: 600, bytes: 2 * records.length, bytesPerSecond: 2 * records.length }
  const safe = { acks: -1, isIdempotent: true, isTransactional: true, isReplicated: true }
  assert.deepEqual(entries, [
    { ...plain, ...written, ...safe, kind: 'write', topic: 'orders' },
    { ...plain, kind: 'group', topic: 'logs', groupId: 'g' },
    { ...plain, kind: 'error', topic: 'typo', lastErrorCode: 3, lastErrorApi: 'Fetch' },
  ])
})

test('a caller gets the topics that it asks for and may describe, and the errors that concern no topic', async () => {
  const { describe, activity } = start()
  for (const topic of ['orders', 'logs', '']) activity().failed('Fetch', topic, 3)
  const shown = async (request: object, ...denied: Denied) => {
    const page = await describe(request, denied)
    return page.errorCode || [page.entries!.map(({ topic }) => topic || 'none').join(), page.hasHiddenTopics]
  }
  assert.deepEqual(await shown({ topic: 'logs' }, ['describe', 'topic', 'orders']), ['logs,none', false])
  assert.deepEqual(await shown({}, ['describe', 'topic', 'orders']), ['logs,none', true])
  assert.deepEqual(await shown({}, ...['orders', 'logs', ''].map((name) => ['describe', 'topic', name] as const)), [
    'none',
    true,
  ])
  assert.equal(await shown({ topic: 'logs' }, ['describe', 'topic', 'logs']), errorCode('TOPIC_AUTHORIZATION_FAILED'))
  assert.equal(await shown({}, ['describe', 'cluster', 'kafka-cluster']), errorCode('CLUSTER_AUTHORIZATION_FAILED'))
})

test('a caller that may describe only one topic can ask for all, and gets that one', async () => {
  const { time, clients, activity } = start()
  for (const topic of ['orders', 'logs']) activity().failed('Fetch', topic, 3)
  const authorize = (_: string, type: string, name: string) => type === 'cluster' || name === 'logs'
  const served = describeClients({ clients, clock: time, image: () => IMAGE })
  const { entries, hasHiddenTopics } = await call(served, { version: 0, request: {}, client: { authorize } })
  assert.deepEqual([entries.map(({ topic }) => topic), hasHiddenTopics], [['logs'], true])
})

test('an entry is listed until its retention has passed', async () => {
  const { time, describe, activity } = start()
  activity().failed('Fetch', 'orders', 3)
  await time.advance(RETENTION_MS)
  assert.equal((await describe()).entries!.length, 1)
  await time.advance(1)
  assert.deepEqual((await describe()).entries, [])
})

test('pages have each entry once, and report an eviction and an unregistered broker', async () => {
  const { time, clients, describe, activity } = start({ entriesMax: 700 })
  for (let i = 0; i <= 700; i++) activity().failed('Fetch', `${i}`, 3)
  await time.advance(30)
  for (const ids of [[1, 2], [1]]) clients.publish({ brokers: new Map(ids.map((id) => [id, {} as never])) })
  await time.advance(20)
  const first = await describe()
  const second = await describe({ cursor: first.nextCursor! })
  assert.deepEqual(
    [...first.entries!, ...second.entries!].map(({ topic }) => Number(topic)),
    Array.from({ length: 700 }, (_, i) => i + 1),
  )
  const { nextCursor, evictedAgeMs, removedBrokerId, removedAgeMs } = second
  assert.deepEqual([nextCursor, evictedAgeMs, removedBrokerId, removedAgeMs], [-1, 50, 2, 20])
})

test('a request that fails gets the error, and no entries', () => {
  const { failedReply } = describeClients({} as never)
  assert.deepEqual(failedReply({ topic: null, cursor: 0 }, { code: 7 } as never), { errorCode: 7 })
})
