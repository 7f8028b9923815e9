import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { test } from 'node:test'
import type { ClientEvent } from '@ottla/client'
import { createAcls, createPartitions, createTopics, deleteAcls } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { type Gateway, gatewayFixture } from '../testing/gateway-fixture.ts'
import { rejectionOfQueue } from './job-routes.ts'

interface Job {
  readonly receipt: string
  readonly attempt: number
  readonly lockMs: number
  readonly record: { readonly value: string }
}

const WAIT = 'waitMs=20000'

async function take(gateway: Gateway, query = ''): Promise<Job[]> {
  const { status, json } = await gateway.request(`/queues/q/take?${query}`, { method: 'POST' })
  assert.equal(status, 200, json.message)
  return json.jobs
}

function acknowledge(gateway: Gateway, type: string, jobs: readonly Job[]) {
  return gateway.request(`/queues/q/${type}`, {
    body: JSON.stringify({ receipts: jobs.map(({ receipt }) => receipt) }),
  })
}

const shown = (jobs: readonly Job[]): string[] => jobs.map(({ record, attempt }) => `${record.value} x${attempt}`)

test('a gateway can accept, release, reject and renew jobs that another gateway delivered', async () => {
  await using fixture = await gatewayFixture()
  const [first, second] = [fixture.gateway, await fixture.openGateway()]
  await first.postLines(
    '/topics/q/records',
    [...'abcd'].map((value) => ({ value })),
  )
  const jobs = await take(first, `limit=3&${WAIT}`)
  assert.deepEqual(shown(jobs), ['a x1', 'b x1', 'c x1'])
  assert.equal((await acknowledge(second, 'renew', jobs)).status, 200)
  for (const [i, type] of ['accept', 'release', 'reject'].entries())
    assert.deepEqual((await acknowledge(second, type, [jobs[i]!])).json, { acknowledged: [jobs[i]!.receipt] })
  const rest = await take(second, 'limit=10')
  assert.deepEqual(shown(rest), ['b x2', 'd x1'])
  const stale = await acknowledge(first, 'accept', [jobs[1]!, ...rest])
  assert.deepEqual([stale.status, stale.json.failed.length, stale.json.acknowledged.length], [409, 1, 2])
  assert.equal((await acknowledge(first, 'renew', [jobs[0]!])).status, 409)
  assert.deepEqual(await take(first), [])
  const [, dead] = await (await first.follow('/topics/dlq.q/records?from=beginning')).take(2)
  assert.equal(dead!.data.value, 'c')
  assert.equal((await first.request('/queues/q/accept', { body: '{"receipts":["x"]}' })).status, 400)
})

test('a postponed job comes again after its delay with the same attempt, and only its holder can postpone it', async () => {
  await using fixture = await gatewayFixture()
  const [first, second] = [fixture.gateway, await fixture.openGateway()]
  await first.postLines('/topics/q/records', [{ value: 'a' }, { value: 'b' }])
  await acknowledge(first, 'release', await take(first, WAIT))
  const jobs = await take(first, 'limit=2')
  assert.deepEqual(shown(jobs), ['a x2', 'b x1'])
  assert.equal((await acknowledge(second, 'postpone?delayMs=soon', jobs)).status, 400)
  assert.equal((await acknowledge(second, 'postpone?delayMs=31000000000', [jobs[1]!])).status, 200)
  assert.equal((await acknowledge(second, 'postpone?delayMs=0', [jobs[0]!])).status, 200)
  assert.equal((await acknowledge(second, 'postpone?delayMs=0', jobs)).status, 409)
  const again = await take(first, `limit=9&${WAIT}`)
  assert.deepEqual(shown(again), ['a x2'])
  await acknowledge(first, 'release', again)
  assert.deepEqual(shown(await take(first, 'limit=9')), ['a x3'])
  assert.equal((await first.request('/topics/q/records')).lines.length, 4)
})

test('a job that is postponed between its attempts is dead after the last one', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  await gateway.postLines('/topics/q/records', [{ value: 'a' }])
  for (let attempt = 1; attempt <= 5; attempt++) {
    for (const type of ['postpone?delayMs=0', 'release']) {
      const jobs = await take(gateway, WAIT)
      assert.deepEqual(shown(jobs), [`a x${attempt}`])
      assert.equal((await acknowledge(gateway, type, jobs)).status, 200)
    }
  }
  assert.deepEqual(await take(gateway), [])
  const [, dead] = await (await gateway.follow('/topics/dlq.q/records?from=beginning')).take(2)
  assert.equal(dead!.data.value, 'a')
})

test('a job is not postponed beyond a retention that would delete it', async () => {
  await using fixture = await gatewayFixture()
  const { gateway, admin } = fixture
  await createTopics(admin, [{ name: 'q', configs: { 'retention.ms': '3600000' } }])
  await gateway.postLines('/topics/q/records', [{ value: 'a' }])
  const jobs = await take(gateway, WAIT)
  const { status, json } = await acknowledge(gateway, 'postpone?delayMs=3600000', jobs)
  assert.equal(status, 400)
  assert.match(json.message, /retention.ms of 3600000 would delete/)
  assert.equal((await acknowledge(gateway, 'postpone?delayMs=3599999', jobs)).status, 200)
})

test('delivers each committed job once, and does not count a delivery attempt for a disconnected worker', async () => {
  await using fixture = await gatewayFixture()
  const { gateway, admin } = fixture
  assert.deepEqual(await take(gateway), [])
  assert.equal(gateway.metric('limit_used\\{limit="queues"\\}'), 1)
  const leaving = new AbortController()
  const left = gateway.request(`/queues/q/take?${WAIT}`, { method: 'POST', signal: leaving.signal })
  const waiting = Promise.all(Array.from({ length: 5 }, () => take(gateway, WAIT)))
  await using producer = new Producer(admin, { transactionalId: 'a' })
  const abort = producer.transaction(async (transaction) => {
    await transaction.send('q', { value: 'aborted' })
    throw new Error('planted')
  })
  await assert.rejects(abort, /planted/)
  leaving.abort()
  for (const value of 'abcde') await producer.transaction((transaction) => transaction.send('q', { value }))
  assert.deepEqual(
    shown((await waiting).flat()).toSorted(),
    [...'abcde'].map((value) => `${value} x1`),
  )
  await left
})

test('never reports a lock duration longer than the idle timeout of a connection', async () => {
  const hour = '3600000'
  const brokerSettings = {
    'group.share.max.record.lock.duration.ms': hour,
    'group.share.record.lock.duration.ms': hour,
  }
  await using fixture = await gatewayFixture({ brokerSettings })
  await fixture.gateway.request('/topics/q/records', { body: 'a' })
  const [job] = await take(fixture.gateway, WAIT)
  assert.equal(job!.lockMs, 9 * 60_000)
})

test('a client that holds a job lock is not evicted when the caller limit is exceeded', async () => {
  const visitors = ['ann', 'bob']
  await using fixture = await gatewayFixture({ users: visitors, callersMax: 2 })
  const [first, second] = [fixture.gateway, await fixture.openGateway()]
  const visit = async (gateway: Gateway): Promise<void> => {
    for (const user of visitors) assert.equal((await gateway.request('/openapi.json', { user })).status, 200)
  }
  const user = 'admin'
  await first.request('/topics/q/records', { body: 'a', user })
  const [job] = (await first.request('/queues/q/take?waitMs=20000', { method: 'POST', user })).json.jobs
  const body = JSON.stringify({ receipts: [job.receipt] })
  await visit(first)
  assert.equal((await second.request('/queues/q/renew', { body, user })).status, 200)
  await visit(second)
  assert.equal((await first.request('/queues/q/accept', { body, user })).status, 200)
})

test('delivers the jobs of a new partition after the worker’s group ACL was temporarily revoked', async () => {
  const brokerSettings = { 'group.share.min.heartbeat.interval.ms': '20', 'group.share.heartbeat.interval.ms': '20' }
  await using fixture = await gatewayFixture({ users: ['ada'], brokerSettings })
  const { gateway, admin } = fixture
  const poll = (query = '') => gateway.request(`/queues/q/take?${query}`, { method: 'POST', user: 'ada' })
  const all = { patternType: 'literal', resourceName: '*', principal: 'User:ada', host: '*', operation: 'all' } as const
  const [topics, groups] = (['topic', 'group'] as const).map((resourceType) => ({
    ...all,
    resourceType,
    permission: 'allow' as const,
  }))
  await createAcls(admin, [topics!, groups!])
  assert.equal((await poll()).status, 200)
  const failed = Promise.withResolvers<void>()
  const onEvent = (event: unknown): void => {
    if ((event as ClientEvent).type === 'consumer-failed') failed.resolve()
  }
  subscribe('ottla:client', onEvent)
  await deleteAcls(admin, [{ resourceType: 'group' }])
  await failed.promise
  unsubscribe('ottla:client', onEvent)
  await createAcls(admin, [groups!])
  await createPartitions(admin, [{ name: 'q', total: 2 }])
  await gateway.request('/topics/q/records?partition=1', { body: 'a', user: 'ada' })
  assert.deepEqual(shown((await poll(WAIT)).json.jobs), ['a x1'])
})

test('a job whose registry is unavailable does not block other jobs, and its delivery count is not incremented', async () => {
  await using fixture = await gatewayFixture({ call: async () => ({ status: 503, body: '{}' }) })
  const { gateway } = fixture
  const encoded = '\0\0\0\0\x07a'
  await gateway.postLines(
    '/topics/q/records',
    [encoded, 'a', 'b', 'c'].map((value) => ({ value })),
  )
  assert.deepEqual(shown(await take(gateway, `decode=true&${WAIT}`)), ['a x1'])
  assert.deepEqual(shown(await take(gateway, 'decode=true&limit=5')), ['b x1', 'c x1'])
  assert.equal((await gateway.request('/queues/q/take?decode=true', { method: 'POST' })).status, 503)
  assert.deepEqual(shown(await take(gateway)), [`${encoded} x1`])
})

test('jobs with a schema that the worker may not read are delivered undecoded, so they never block the queue', async () => {
  for (const settings of [{}, { 'console.masked.fields': 'password' }]) {
    await using fixture = await gatewayFixture({ settings, call: async () => ({ status: 403, body: '{}' }) })
    const values = [...Array(30).fill('\0\0\0\0\x07secret'), 'plain']
    await fixture.gateway.postLines(
      '/topics/q/records',
      values.map((value) => ({ value })),
    )
    const query = `limit=31&decode=${!('console.masked.fields' in settings)}&${WAIT}`
    const { text, json } = await fixture.gateway.request(`/queues/q/take?${query}`, { method: 'POST' })
    assert.deepEqual(
      json.jobs.map(({ record }: { record: object }) => 'undecoded' in record),
      values.map((value) => value !== 'plain'),
    )
    assert.equal(text.includes('secret'), !('console.masked.fields' in settings))
  }
})

test('while all callers together have too many queues, each can still open a few', () => {
  for (const [ownCount, allCount, status] of [
    [99, 3_999, undefined],
    [100, 100, 429],
    [3, 4_000, undefined],
    [4, 4_000, 503],
  ] as const)
    assert.equal(rejectionOfQueue(ownCount, allCount)?.status, status)
})
