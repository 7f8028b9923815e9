/** The audit trail of the console, the schema registry and the HTTP gateway, in their threads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lineOf, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { SECRET, saslOf } from '@ottla/broker/testing/audited-apis.ts'
import { openClient } from '@ottla/client'
import { createAcls } from '@ottla/client/admin'
import { gatewayToken } from '@ottla/client/gateway-token'
import { ROUTES as CONSOLE } from '@ottla/console/testing/reference.ts'
import { ROUTES as GATEWAY } from '@ottla/gateway/testing/reference.ts'
import { ROUTES as REGISTRY } from '@ottla/registry/testing/reference.ts'
import { SERVICES } from '@ottla/server/services'
import {
  ADMINISTRATIVE_ROUTES,
  administerOverHttp,
  basic,
  CALLER_ADDRESS,
  JWT_SECRET,
  send,
  startWithServices,
} from '@ottla/server/testing/audited-routes.ts'
import { cookieName, SealedCookies, sealSession } from '@ottla/service/testing/internals.ts'
import { TestCluster } from '@ottla/testing'
import { IdentityProvider } from '../support/identity-provider.ts'

const TABLES: Readonly<Record<string, readonly { method: string; path: string }[]>> = {
  console: CONSOLE,
  gateway: GATEWAY,
  registry: REGISTRY,
}

/** These routes only read, or produce and consume records. */
const NOT_ADMINISTRATIVE = [
  /^\w+ (?:GET|OPTIONS) /,
  /^console POST \/(?:groups\/\{name\}\/(?:jobs\/retry|offsets\/plan)|topics\/\{name\}\/records(?:\/search)?)$/,
  /^console POST \/topics\/\{name\}\/records\/resend(?:-plan)?$/,
  /^console POST \/(?:acls|topics\/\{name\}\/settings|brokers\/\{id\}\/settings)\/plan$/,
  /^console DELETE \/topics\/\{name\}\/downloads\/\{id\}$/,
  /^console PATCH \/groups\/\{name\}\/jobs$/,
  /^console POST \/subjects\/\{name\}\/check$/,
  /^gateway POST \/queues\/\{name\}\/\w+$/,
  /^registry POST \/(?:subjects\/:subject$|compatibility\/)/,
]

test('every route is known to be administrative or not', () => {
  const routes = SERVICES.flatMap(({ name }) => TABLES[name]!.map(({ method, path }) => `${name} ${method} ${path}`))
  const administrative = routes.filter((route) => !NOT_ADMINISTRATIVE.some((pattern) => pattern.test(route)))
  assert.deepEqual(new Set(administrative), new Set(ADMINISTRATIVE_ROUTES.map(([route]) => route)))
})

test('every administrative route leaves an event with its caller, and so do denials and failed logins', async () => {
  await using started = await startWithServices()
  const { broker } = started
  await using client = await openClient({ bootstrap: broker.bootstrap, sasl: saslOf('root') })
  await administerOverHttp(broker)
  const register = (as: string) => send(broker, 'POST /registry/subjects/b/versions', { body: { schema: '"int"' }, as })
  assert.deepEqual([(await register(basic('root'))).status, (await register(basic('root'))).status], [200, 200])
  assert.equal((await register(basic('ann'))).status, 403)
  const token = gatewayToken({ secret: JWT_SECRET, expiresInMs: 600_000, write: ['new'], subject: 'page-7' })
  assert.equal((await send(broker, 'POST /topics/new/records', { body: 1, as: `Bearer ${token}` })).status, 200)
  assert.equal((await send(broker, `GET /topics/other/records?access_token=${token}`, { as: '' })).status, 403)
  assert.equal((await send(broker, 'GET /topics/new/records', { as: `Bearer ${token.slice(0, -4)}AAAA` })).status, 401)

  const events = await untilAudited(client, 'User:ANONYMOUS Logon HTTP Failure')
  const lines = events.map(lineOf)
  const expected = [
    ...ADMINISTRATIVE_ROUTES.map(([, , , event]) => `User:root ${event}`),
    'User:root POST /subjects/:subject/versions subject b Success',
    'User:ann POST route /subjects/b/versions 403',
    'User:root POST /topics/{name}/records topic new Success',
    'User:root GET topic other 403',
  ]
  assert.deepEqual(
    lines.filter((line) => expected.includes(line)),
    expected,
    lines.join('\n'),
  )
  assert.ok(lines.includes('Service:registry CreateTopics topic _schemas Success'))
  assert.deepEqual(
    lines.filter((line) => /^Service:.*AUTHORIZATION_FAILED/.test(line)),
    [],
  )
  assert.deepEqual(events[lines.indexOf(expected.at(-2)!)]!.resources![0]!.data, { holder: 'sub page-7' })
  const addresses = events.filter((event) => expected.includes(lineOf(event))).map((event) => event.src_endpoint!.ip)
  assert.deepEqual([...new Set(addresses)], [CALLER_ADDRESS])
  assert.doesNotMatch(JSON.stringify(events), new RegExp(`${SECRET}|${token.slice(0, 20)}`))
})

test('the console authorizes and records the changes that it makes in an external registry', async () => {
  await using external = await TestCluster.start()
  await using started = await startWithServices({
    'console.schema.registry.url': external.registryUrl,
    'console.shared.changes': 'schemas',
  })
  const { broker } = started
  await using client = await openClient({ bootstrap: broker.bootstrap, sasl: saslOf('root') })
  const acl = { principal: 'User:ann', host: '*', permission: 'allow', patternType: 'literal' } as const
  await send(broker, 'POST /api/v1/topics', { body: { name: 'a' } })
  await createAcls(client, [{ ...acl, operation: 'write', resourceType: 'topic', resourceName: 'a' }])
  const register = async (body: object) => {
    const sent = { body: { type: 'AVRO', ...body }, as: basic('ann') }
    return (await send(broker, 'POST /api/v1/subjects/a-value/versions', sent)).status
  }
  assert.equal(await register({ schema: '"int"' }), 200)
  assert.equal(await register({ schema: '"string"' }), 409)
  assert.equal(await register({ schema: '"Secret"', references: [{ name: 'Secret', subject: 'b', version: 1 }] }), 403)
  assert.equal((await send(broker, 'DELETE /api/v1/subjects/a-value', { as: basic('ann') })).status, 403)
  assert.equal((await send(broker, 'DELETE /api/v1/subjects/a-value')).status, 204)

  const last = 'User:root DELETE /subjects/{name} subject a-value Success'
  const lines = (await untilAudited(client, last)).map(lineOf).filter((line) => / subject a-value /.test(line))
  const registered = 'User:ann POST /subjects/{name}/versions subject a-value'
  assert.deepEqual(lines, [`${registered} Success`, `${registered} 409`, last])
})

test('the events of a console session and of a token at the registry have the user, the groups and the address', async () => {
  await using provider = await IdentityProvider.start()
  const [consoleUrl, issuer] = [new URL('http://localhost/'), new URL(provider.urlOf('keys')).origin]
  await using started = await startWithServices({
    'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': provider.urlOf('keys'),
    'sasl.oauthbearer.expected.audience': 'kafka',
    'sasl.oauthbearer.expected.issuer': issuer,
    'sasl.oauthbearer.groups.claim.name': 'groups',
    'console.url': consoleUrl.href,
    'console.oidc.issuer': issuer,
    'console.oidc.client.id': 'console',
    'console.oidc.client.secret': JWT_SECRET,
  })
  const { broker } = started
  await using client = await openClient({ bootstrap: broker.bootstrap, sasl: saslOf('root') })
  const acl = { principal: 'Group:payments', host: '*', permission: 'allow', operation: 'all' } as const
  await createAcls(client, [{ ...acl, resourceType: 'topic', patternType: 'prefixed', resourceName: 'pay-' }])
  const accessToken = provider.token('alice', { iss: issuer, groups: ['payments'] })
  const cookies = new SealedCookies(consoleUrl, JWT_SECRET)
  const lifetimeMs = 600_000
  const times = { begunMs: 0, issuedMs: 0, expiresMs: Date.now() + lifetimeMs, renewMs: Date.now() + lifetimeMs }
  const [value] = await sealSession({ accessToken, idToken: null, user: 'alice', name: 'Alice A.', ...times }, cookies)
  const cookie = cookies.set(cookieName(0), { value: value!, lifetimeMs }).split(';')[0]!
  const register = { body: { schema: '"int"' }, as: `Bearer ${accessToken}` }
  assert.ok((await send(broker, 'POST /api/v1/topics', { body: { name: 'pay-in' }, cookie })).status < 300)
  assert.equal((await send(broker, 'POST /api/v1/topics', { body: { name: 'salaries' }, cookie })).status, 403)
  assert.equal((await send(broker, 'GET /oidc/callback?code=used&state=used', { cookie })).status, 400)
  assert.equal((await send(broker, 'POST /registry/subjects/pay-in-value/versions', register)).status, 200)

  const events = await untilAudited(client, 'User:alice POST /subjects/:subject/versions subject pay-in-value Success')
  assert.ok(events.map(lineOf).includes('User:ANONYMOUS Logon HTTP Failure'))
  const ofAlice = events.filter((event) => lineOf(event).startsWith('User:alice'))
  assert.deepEqual(
    ofAlice.map((event) => [lineOf(event), (event.actor?.user ?? event.user)!.groups?.map(({ name }) => name)]),
    [
      ['User:alice Logon OAUTHBEARER Success', ['Group:payments']],
      ['User:alice CreateTopics topic pay-in Success', ['Group:payments']],
      ['User:alice CreateTopics topic salaries TOPIC_AUTHORIZATION_FAILED', ['Group:payments']],
      ['User:alice POST route /api/v1/topics 403', undefined],
      ['User:alice POST /subjects/:subject/versions subject pay-in-value Success', ['Group:payments']],
    ],
  )
  assert.deepEqual([...new Set(ofAlice.map(({ src_endpoint }) => src_endpoint!.ip))], [CALLER_ADDRESS])
  assert.ok(!JSON.stringify(events).includes(accessToken.split('.')[2]!))
})
