/** Who has read and written a topic, according to the audit trail, on each path to its records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lineOf, type StoredEvent, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { saslOf } from '@ottla/broker/testing/audited-apis.ts'
import { formats, openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { basic, CALLER_ADDRESS, send, startWithServices } from '@ottla/server/testing/audited-routes.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { waitUntil } from '../support/wait-until.ts'

const TOPICS = ['salaries', 'pay-in', 'pay-jobs', 'pay-empty', 'news']
const TOMBSTONE = { key: { text: '17' }, value: null }

async function start(settings: Readonly<Record<string, string>> = {}) {
  const started = await startWithServices({ 'group.initial.rebalance.delay.ms': '0', ...settings })
  const { bootstrap } = started.broker
  const client = started.use(await openClient({ bootstrap, sasl: saslOf('root') }))
  const create = (names: readonly string[]) =>
    createTopics(
      client,
      names.map((name) => ({ name })),
    )
  await create(TOPICS)
  let marks = 0
  return Object.assign(started, {
    kafkaOf: (user: string) => started.use(new Kafka({ brokers: bootstrap, sasl: saslOf(user) })),
    async allow(principal: string, operation: 'read' | 'write' | 'describe', resourceName: string, host = '*') {
      const acl = { principal, host, permission: 'allow', patternType: 'literal', resourceType: 'topic' } as const
      await createAcls(client, [{ ...acl, operation, resourceName }])
    },
    /** The events so far with one of these activities. A later change proves that they have all been stored. */
    async events(...activities: string[]): Promise<StoredEvent[]> {
      const mark = `mark-${++marks}`
      await create([mark])
      const all = await untilAudited(client, `User:root CreateTopics topic ${mark} Success`)
      return all.filter(({ activity_name }) => activities.includes(activity_name))
    },
  })
}

test('the chosen topics get one event for each principal and direction, on every path', async () => {
  await using one = await start({ 'audit.access.topics': 'salaries,pay-*' })
  const root = one.kafkaOf('root')
  await using producer = await root.producer()
  for (let i = 0; i < 20; i++) for (const topic of ['salaries', 'news']) await producer.send(topic, { value: `${i}` })
  await using unacknowledged = await root.producer({ acks: 0 })
  await unacknowledged.send('pay-in', { value: '1' })
  for (const topic of ['salaries', 'salaries', 'news', 'pay-empty'])
    assert.equal((await send(one.broker, `GET /topics/${topic}/records?from=beginning`)).status, 200)
  await one.allow('User:ann', 'read', 'salaries')
  await send(one.broker, 'GET /topics/salaries/records?from=beginning', { as: basic('ann') })
  await send(one.broker, 'GET /topics/pay-in/records?from=beginning', { as: basic('ann') })
  await using denied = await one.kafkaOf('ann').producer({ acks: 1 })
  await assert.rejects(denied.send('salaries', { value: 'raise' }), /TOPIC_AUTHORIZATION_FAILED/)
  const queue = root.queue('pay-jobs', { value: formats.json<number>() })
  await queue.add(1)
  const isTaken = async () =>
    (await send(one.broker, 'POST /queues/pay-jobs/take?waitMs=1000')).body.includes('receipt')
  await waitUntil('a job', isTaken)
  assert.deepEqual((await one.events('Read', 'Write')).map(lineOf).sort(), [
    'User:ann Fetch topic salaries Success',
    'User:root Fetch topic salaries Success',
    'User:root Produce topic pay-in Success',
    'User:root Produce topic pay-jobs Success',
    'User:root Produce topic salaries Success',
    'User:root ShareFetch topic pay-jobs Success',
  ])
})

test('the console records reads and sends without a setting, but no view that shows no record', async () => {
  await using one = await start()
  const records = '/api/v1/topics/salaries/records'
  for (let i = 0; i < 3; i++) await send(one.broker, `POST ${records}`, { body: TOMBSTONE })
  await send(one.broker, `GET ${records}?search=secret-term`)
  await send(one.broker, `GET ${records}/0/1`)
  await one.allow('User:ann', 'describe', 'salaries')
  for (const path of [records, `${records}/0/1`, '/api/v1/topics/salaries', '/api/v1/topics'])
    await send(one.broker, `GET ${path}`, { as: basic('ann') })
  await send(one.broker, 'POST /api/v1/topics/news/records', { body: {} })
  await send(one.broker, 'GET /api/v1/topics/salaries')
  await send(one.broker, 'GET /topics/salaries/records?from=beginning')
  const events = await one.events('Read', 'Write')
  assert.deepEqual(events.map(lineOf), [
    'User:root POST /topics/{name}/records topic salaries Success',
    'User:root GET /topics/{name}/records topic salaries Success',
    'User:root GET /topics/{name}/records/{partition}/{offset} topic salaries Success',
  ])
  assert.deepEqual(events[0]!.resources![0]!.data, { partitions: [{ topic: 'salaries', partition: 0, offset: 0 }] })
  assert.doesNotMatch(JSON.stringify(events), /secret-term/)
})

test('a denial over HTTP names the topic, the permission and the route', async () => {
  await using one = await start()
  await one.allow('User:ann', 'read', 'salaries')
  const paths = ['/topics/salaries/records', '/api/v1/topics/sal%61ries/records']
  for (const path of paths)
    assert.equal((await send(one.broker, `POST ${path}`, { body: TOMBSTONE, as: basic('ann') })).status, 403)
  const topic = { type: 'topic', name: 'salaries', data: { permission: 'write' } }
  assert.deepEqual(
    (await one.events('Denied')).map(({ resources }) => resources),
    paths.map((name) => [topic, { type: 'route', name }]),
  )
})

for (const isTrusted of [true, false]) {
  test(`events have the name in the token, and the address that a proxy ${isTrusted ? 'names' : 'has'}`, async () => {
    await using provider = await IdentityProvider.start()
    await using one = await start({
      'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url': provider.urlOf('keys'),
      'sasl.oauthbearer.allow.unverified.issuer': 'true',
      'sasl.oauthbearer.expected.audience': 'kafka',
      'audit.access.topics': 'salaries',
      'http.trusted.proxies': isTrusted ? '127.0.0.0/8' : '192.0.2.0/24',
    })
    await one.allow('User:3f2b', 'write', 'salaries')
    await one.allow('User:3f2b', 'write', 'news', '198.51.100.7')
    const as = `Bearer ${provider.token('3f2b', { name: 'Ann Lee' })}`
    const headers = { 'x-forwarded-for': '203.0.113.1, 198.51.100.7' }
    const post = async (path: string) =>
      (await send(one.broker, `POST ${path}`, { body: TOMBSTONE, as, headers })).status
    assert.equal(await post('/topics/salaries/records'), 200)
    assert.equal(await post('/api/v1/topics/salaries/records'), 200)
    assert.equal(await post('/topics/pay-in/records'), 403)
    assert.equal(await post('/topics/news/records'), isTrusted ? 200 : 403)
    const events = (await one.events('Write', 'Denied', 'Logon')).filter((event) => lineOf(event).includes('3f2b'))
    assert.equal(new Set(events.map(({ activity_name }) => activity_name)).size, 3)
    const origins = events.map(
      ({ actor, user, src_endpoint }) => `${(actor?.user ?? user)!.full_name} ${src_endpoint!.ip}`,
    )
    assert.deepEqual(new Set(origins), new Set([`Ann Lee ${isTrusted ? '198.51.100.7' : CALLER_ADDRESS}`]))
    const challenge = (await fetch(`http://${one.broker.bootstrap}/registry/subjects`)).headers.get('www-authenticate')
    assert.match(challenge!, /^Basic .*, Bearer realm/)
  })
}
