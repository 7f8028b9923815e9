import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { formats } from '@ottla/client'
import { type Acl, createAcls, deleteAcls } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { type GatewayTokenOptions, gatewayToken } from '@ottla/client/gateway-token'
import { Producer } from '@ottla/client/producer'
import { Queue, QueueHost } from '@ottla/client/queue'
import { gatewayFixture } from './testing/gateway-fixture.ts'

const URL = '/topics/t/records'
const WORK = [
  'topic t read',
  'group t read',
  'topic t describeConfigs',
  'topic dlq.t describeConfigs',
  'group t describeConfigs',
]

/** The ACLs of each user, and the operations that they allow. */
const TABLE: Readonly<Record<string, readonly [acls: readonly string[], allowed: string]>> = {
  stranger: [[], ''],
  describer: [['topic t describe'], ''],
  writer: [['topic t write'], 'write'],
  reader: [['topic t read'], 'read follow'],
  neighbor: [['topic u all'], ''],
  denied: [['topic t all', 'topic t read deny'], 'write'],
  remote: [['topic t all allow 192.0.2.7'], ''],
  worker: [WORK, 'read follow work'],
  groupless: [WORK.filter((acl) => acl !== 'group t read'), 'read follow'],
  topicless: [[...WORK.filter((acl) => acl !== 'topic t read'), 'topic t describe'], ''],
}

function aclOf(user: string, text: string): Acl {
  const [resourceType, resourceName, operation, permission = 'allow', host = '*'] = text.split(' ')
  return {
    resourceType,
    resourceName,
    patternType: 'literal',
    principal: `User:${user}`,
    host,
    operation,
    permission,
  } as Acl
}

async function allowedOf(operations: Readonly<Record<string, () => Promise<boolean>>>): Promise<string> {
  const allowed = await Array.fromAsync(Object.entries(operations), async ([name, run]) =>
    (await run()) ? [name] : [],
  )
  return allowed.flat().join(' ')
}

function overKafka(client: Client): Promise<string> {
  const allows = (run: () => Promise<unknown>) => () =>
    run().then(
      () => true,
      (error) => (/_AUTHORIZATION_FAILED$/.test(error.error) ? false : Promise.reject(error)),
    )
  const producer = new Producer(client)
  const read = allows(async () => {
    await using consumer = await AssignedConsumer.open(client, {
      assignments: [{ topic: 't', partition: 0, from: 0, until: 1 }],
    })
    await consumer.forEach(() => {})
  })
  const work = allows(async () => {
    const closing = new AbortController()
    const host = new QueueHost({
      client: async () => client,
      timers: client.ports.timers,
      producer: {},
      closing: closing.signal,
    })
    const working = new Queue(host, 't', { value: formats.bytes }).work(() => closing.abort(), {
      signal: closing.signal,
    })
    await working.catch((error) => (closing.signal.aborted ? undefined : Promise.reject(error)))
  })
  return allowedOf({ write: allows(() => producer.send('t', { value: 'v' })), read, follow: read, work })
}

test('ACLs apply identically over HTTP and over the Kafka protocol', async () => {
  await using fixture = await gatewayFixture({ users: Object.keys(TABLE) })
  const { gateway, admin } = fixture
  await createAcls(
    admin,
    Object.entries(TABLE).flatMap(([user, [acls]]) => acls.map((text) => aclOf(user, text))),
  )
  await gateway.request('/queues/t/take', { method: 'POST', user: 'admin' })
  await gateway.postLines(URL, Array(10).fill({ value: 'v' }), { user: 'admin' })
  // At this point, the records are already cached for another user.
  await (await gateway.follow(`${URL}?from=beginning`, { user: 'admin' })).take(11)
  for (const [user, [, expected]] of Object.entries(TABLE)) {
    const allows = async (reply: Promise<{ status: number; text: string }>): Promise<boolean> => {
      const { status, text } = await reply
      assert.ok(status === 200 || status === 403, `${user}: ${text}`)
      return status === 200
    }
    const overHttp = await allowedOf({
      write: () => allows(gateway.postLines(URL, [{ value: 'v' }, { value: 'w' }], { user })),
      read: () => allows(gateway.request(URL, { user })),
      follow: () =>
        gateway.follow(URL, { user }).then(
          () => true,
          ({ actual }) => allows(Promise.resolve({ status: actual, text: `${actual}` })),
        ),
      work: () => allows(gateway.request('/queues/t/take', { method: 'POST', user })),
    })
    assert.deepEqual(
      { user, overHttp, overKafka: await overKafka(await fixture.clientOf(user)) },
      { user, overHttp: expected, overKafka: expected },
    )
  }
})

test('revoking an ACL ends the event stream of the affected caller only', async () => {
  await using fixture = await gatewayFixture({ users: ['ada'] })
  const { gateway, admin } = fixture
  await fixture.create({ name: 't' })
  await createAcls(admin, [aclOf('ada', 'topic t read')])
  const [revoked, other] = [await gateway.follow(URL, { user: 'ada' }), await gateway.follow(URL, { user: 'admin' })]
  const events = revoked.take(2)
  await deleteAcls(admin, [{ principal: 'User:ada' }])
  const [, last] = await events
  assert.deepEqual([last!.type, last!.data.code], ['failure', 'TOPIC_AUTHORIZATION_FAILED'])
  await gateway.request(URL, { body: 'v', user: 'admin' })
  assert.equal((await other.take(2))[1]!.data.value, 'v')
})

test('a new deny ACL also applies to records that are already cached for the user', async () => {
  await using fixture = await gatewayFixture({ users: ['ada'] })
  const { gateway, admin } = fixture
  await fixture.create({ name: 't' })
  await createAcls(admin, [aclOf('ada', 'topic t read')])
  await gateway.request(URL, { body: 'v', user: 'admin' })
  await (await gateway.follow(`${URL}?from=beginning`, { user: 'ada' })).take(2)
  await createAcls(admin, [aclOf('ada', 'topic t read deny 127.0.0.1')])
  assert.equal((await gateway.request(URL, { user: 'ada' })).status, 403)
})

test('the gateway inherits the console’s access restrictions unless gateway restrictions are configured', async () => {
  const statusesWith = async (settings: Record<string, string>): Promise<number[]> => {
    await using fixture = await gatewayFixture({ settings })
    await fixture.create({ name: 't' })
    const headers = { authorization: 'Bearer own' }
    return [
      (await fixture.gateway.request(URL, { headers })).status,
      (await fixture.gateway.request(URL, { body: 'v', headers })).status,
    ]
  }
  assert.deepEqual(await statusesWith({ token: 'own', 'console.read.only': 'true' }), [200, 403])
  assert.deepEqual(await statusesWith({ 'console.read.only': 'true', 'read.only': 'false' }), [200, 200])
})

const secret = 's'.repeat(32)
const bearer = (options: Partial<GatewayTokenOptions>) => ({
  headers: { authorization: `Bearer ${gatewayToken({ secret, expiresInMs: 3_600_000, ...options })}` },
})

test('a signed token permits only its scope, within the ACLs of the configured user', async () => {
  const settings = { 'jwt.secret': secret, 'jwt.user.info': 'web:web' }
  await using fixture = await gatewayFixture({ users: ['web'], settings })
  for (const name of ['pub.a', 'pub.b', 'private']) await fixture.create({ name })
  const acl = { resourceType: 'topic', resourceName: 'pub.', patternType: 'prefixed', host: '*' } as const
  await createAcls(fixture.admin, [{ ...acl, principal: 'User:web', operation: 'all', permission: 'allow' }])
  const token = bearer({ read: ['pub.a', 'private'], write: ['pub.b'] })
  const requests = [
    ...['pub.a', 'pub.b', 'private'].flatMap((name) =>
      ['GET', 'POST'].map((method) => `${method} /topics/${name}/records`),
    ),
    'POST /queues/pub.a/take',
    'POST /queues/pub.b/accept',
  ]
  const permitted: string[] = []
  for (const request of requests) {
    const [method, url] = request.split(' ') as [string, string]
    const { status } = await fixture.gateway.request(url, { ...token, method })
    if (status !== 403) permitted.push(`${request} ${status}`)
  }
  assert.deepEqual(permitted, ['GET /topics/pub.a/records 200', 'POST /topics/pub.b/records 200'])
})

test('an event stream ends when its token expires, and the token is then rejected', async (t) => {
  await using fixture = await gatewayFixture({ settings: { 'jwt.secret': secret } })
  await fixture.create({ name: 't' })
  // The token must not expire before the stream has begun.
  const nowMs = systemClock.wallMs()
  const stoppedClock = t.mock.method(systemClock, 'wallMs', () => nowMs)
  const token = bearer({ read: ['t'], expiresInMs: 1_000 })
  const stream = await fixture.gateway.follow('/topics/t/records', token)
  const position = await stream.next()
  stoppedClock.mock.restore()
  const failure = await stream.next()
  assert.deepEqual([position.type, failure.type, failure.data.code], ['position', 'failure', 'INVALID_TOKEN'])
  const { status, headers } = await fixture.gateway.request('/topics/t/records', token)
  assert.deepEqual([status, headers['www-authenticate']], [401, 'Bearer error="invalid_token"'])
})
