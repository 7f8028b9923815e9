import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selfSigned, testClientTls } from '@ottla/base/testing/certificates.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createAcls } from '@ottla/client/admin'
import type { ClusterOverview, GroupSummary, TopicFigures } from '../api.ts'
import { TestConsole } from '../testing/console-fixture.ts'
import { ROUTES } from './api/router.ts'

const SETTINGS = {
  'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.plaintext.plain.sasl.jaas.config': 'a.PlainLoginModule required user_admin="one" user_guest="two";',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin',
}

const as = (text: string) => ({ headers: { authorization: `Basic ${Buffer.from(text).toString('base64')}` } })

test('applies each user’s own permissions, even immediately after a request from another user', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
  await using console = new TestConsole(broker.bootstrap, { mechanisms: ['SCRAM-SHA-256', 'PLAIN'] })
  await console.get('/topics', { ...as('admin:one'), body: { name: 'secret' } })
  assert.equal((await console.get<ClusterOverview>('/cluster', as('admin:one'))).user, 'admin')
  assert.equal((await console.get<unknown[]>('/topics', as('admin:one'))).length, 1)
  assert.deepEqual(await console.get('/topics', as('guest:two')), [])
  const denied = await console.request('/api/v1/topics/secret/records', as('guest:two'))
  assert.deepEqual([denied.status, JSON.parse(denied.text).code], [403, 'TOPIC_AUTHORIZATION_FAILED'])
  const guests = await console.get<ClusterOverview>('/cluster', as('guest:two'))
  assert.deepEqual([guests.user, guests.topics], ['guest', 0])
})

test('a user with Describe but not Read permission can view all statistics except those that require reading records', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
  await using console = new TestConsole(broker.bootstrap, { mechanisms: ['PLAIN'] })
  const sasl = { mechanism: 'PLAIN', username: 'admin', password: 'one' } as const
  await using client = await openClient({ bootstrap: broker.bootstrap, sasl })
  const names = ['closed', 'open', 'other']
  for (const name of names) {
    await console.get('/topics', { ...as('admin:one'), body: { name } })
    await console.get(`/topics/${name}/records`, { ...as('admin:one'), body: { key: null, value: { text: 'x' } } })
  }
  const offsets = names.map((topic) => ({ topic, partition: 0, offset: 0 }))
  await alterGroupOffsets(client, 'billing', { offsets })
  const right = { principal: 'User:guest', host: '*', permission: 'allow', patternType: 'literal' } as const
  await createAcls(client, [
    { ...right, resourceType: 'topic', resourceName: '*', operation: 'describe' },
    { ...right, resourceType: 'topic', resourceName: 'open', operation: 'read' },
    { ...right, resourceType: 'group', resourceName: '*', operation: 'describe' },
  ])
  const query = names.map((name) => `name=${name}`).join('&')
  const stats = await console.get<TopicFigures[]>(`/topic-figures?${query}`, as('guest:two'))
  assert.deepEqual(
    stats.map(({ name, records, newestMs }) => [name, records, newestMs !== null]),
    [
      ['closed', 1, false],
      ['open', 1, true],
      ['other', 1, false],
    ],
  )
  const [group] = await console.get<GroupSummary[]>('/groups', as('guest:two'))
  assert.deepEqual([group!.lag, group!.verdict], [3, null])
  assert.equal((await console.request('/api/v1/topics/closed/records', as('guest:two'))).text.includes('"x"'), false)
})

test('the broker logs a SASL mechanism mismatch, not a wrong password, when the console falls back to another mechanism', async () => {
  const logger = new MemoryLogger()
  const settings = { ...SETTINGS, 'sasl.enabled.mechanisms': 'SCRAM-SHA-256,SCRAM-SHA-512' }
  const addScram = ['SCRAM-SHA-512=[name=admin,password=one]']
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings, addScram, ports: { logger } })
  await using console = new TestConsole(broker.bootstrap, { mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'] })
  assert.deepEqual(await console.get('/topics', as('admin:one')), [])
  const failures = logger.lines
    .map(({ message }) => message)
    .filter((message) => message.startsWith('Authentication failed'))
  assert.deepEqual(failures, [
    'Authentication failed for user "admin" at 127.0.0.1: the user only has a credential for SCRAM-SHA-512',
  ])
})

test('responds to a wrong password with status 401 and a Basic challenge, and never echoes the password', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
  await using console = new TestConsole(broker.bootstrap, { mechanisms: ['PLAIN'] })
  const { status, headers, text } = await console.request('/api/v1/cluster', as('admin:wrong-one'))
  assert.deepEqual([status, headers['www-authenticate']], [401, 'Basic realm="Ottla", charset="UTF-8"'])
  assert.doesNotMatch(text, /wrong-one/)
})

test('an untrusted broker certificate results in status 502 instead of a password prompt', async () => {
  const [own, other] = [selfSigned('broker'), selfSigned('other')]
  const settings = {
    listeners: 'SASL_SSL://127.0.0.1:0',
    'inter.broker.listener.name': 'SASL_SSL',
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.key': own.key,
    'ssl.keystore.certificate.chain': own.chain,
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_ssl.plain.sasl.jaas.config': 'a.PlainLoginModule required user_alice="right";',
  }
  await using broker = await Broker.start({ storage: 'memory', settings })
  await using console = new TestConsole(broker.bootstrap, { mechanisms: ['PLAIN'], tls: testClientTls(other) })
  const { status, headers, text } = await console.request('/api/v1/cluster', as('alice:right'))
  assert.deepEqual([status, headers['www-authenticate']], [502, undefined])
  assert.match(JSON.parse(text).message, /peer's certificate is not trusted/)
})

test('read-only mode rejects changes, but allows previews of changes', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using console = new TestConsole(broker.bootstrap, { settings: { 'read.only': 'true' } })
  assert.equal((await console.request('/api/v1/topics', { body: { name: 'a' } })).status, 403)
  assert.equal((await console.request('/api/v1/topics/a', { method: 'DELETE' })).status, 403)
  assert.equal((await console.request('/api/v1/topics/a/records', { body: { key: null, value: null } })).status, 403)
  assert.equal((await console.request('/api/v1/groups/a/offsets/plan', { body: { to: { at: 'end' } } })).status, 404)
  assert.equal((await console.get<ClusterOverview>('/cluster')).readOnly, true)
  assert.deepEqual(await console.get('/topics'), [])
})

test('read-only mode rejects every route but those that are known to change nothing', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using console = new TestConsole(broker.bootstrap, { settings: { 'read.only': 'true' } })
  const permitted: string[] = []
  for (const { method, path } of ROUTES.filter((route) => route.method !== 'GET')) {
    const { status, text } = await console.request(`/api/v1${path.replaceAll(/\{\w+\}/g, '1')}`, { method, body: {} })
    if (status !== 403 || !text.includes('read-only mode')) permitted.push(`${method} ${path}`)
  }
  assert.deepEqual(permitted.toSorted(), [
    'DELETE /topics/{name}/downloads/{id}',
    'POST /acls/plan',
    'POST /brokers/{id}/settings/plan',
    'POST /groups/{name}/offsets/plan',
    'POST /subjects/{name}/check',
    'POST /topics/{name}/records/resend-plan',
    'POST /topics/{name}/records/search',
    'POST /topics/{name}/settings/plan',
  ])
})
