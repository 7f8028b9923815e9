import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gatewayToken } from '@ottla/client/gateway-token'
import { type AccessRules, rulesAt } from './access-policy.ts'
import { guard, isGuess } from './guard.ts'
import { HttpError } from './http-error.ts'

const OPEN: AccessRules = {
  name: 'console',
  token: null,
  cluster: { bootstrap: '127.0.0.1:9092', mechanisms: [], tls: null, shortcuts: [] },
}
const WITH_TOKEN = { ...OPEN, token: 'secret' }
const WITH_SASL: AccessRules = { ...OPEN, cluster: { ...OPEN.cluster, mechanisms: ['PLAIN'] } }

const basic = (text: string) => ({ authorization: `Basic ${Buffer.from(text).toString('base64')}` })

function statusOf(settings: AccessRules, headers: Record<string, string>, request = {}): number {
  try {
    guard(
      {
        method: 'GET',
        url: '/',
        headers: { host: 'localhost:8092', ...headers },
        isLocal: true,
        body: new Uint8Array(),

        ...request,
      },
      settings,
    )
    return 200
  } catch (error) {
    assert.ok(error instanceof HttpError)
    return error.status
  }
}

test('accepts only local callers if neither SASL nor a token is configured', () => {
  assert.equal(statusOf(OPEN, {}), 200)
  assert.equal(statusOf(OPEN, {}, { isLocal: false }), 403)
  assert.equal(statusOf(OPEN, basic('a:b'), { isLocal: false }), 403)
})

test('rejects a Host header that would allow DNS rebinding', () => {
  for (const host of ['127.0.0.1:8092', '[::1]:8092', 'localhost', 'ottla.localhost:80', '10.0.0.7:1']) {
    assert.equal(statusOf(OPEN, { host }), 200, host)
  }
  for (const host of ['example.com', 'example.com:8092', 'localhost.example.com', '127.0.0.1.example.com']) {
    assert.equal(statusOf(OPEN, { host }), 403, host)
  }
})

test('does not treat a remote caller as local when the request passes through a local proxy', () => {
  const by = (caller: string) => ({ 'x-forwarded-for': caller, 'x-forwarded-proto': 'https' })
  assert.equal(statusOf(OPEN, by('192.0.2.7')), 403)
  assert.equal(statusOf(OPEN, by('127.0.0.1, 192.0.2.7')), 403)
  assert.equal(statusOf(OPEN, { 'x-real-ip': '2001:db8::7' }), 403)
  for (const forwarded of ['for=192.0.2.7', 'proto=https; For="[2001:db8::7]:4711"', 'for=127.0.0.1, for=192.0.2.7']) {
    assert.equal(statusOf(OPEN, { forwarded }), 403, forwarded)
  }
  assert.equal(statusOf(OPEN, { forwarded: 'for="[::1]:4711";proto=http' }), 200)
  assert.equal(statusOf(OPEN, { via: '1.1 proxy' }), 403)
  for (const local of ['127.0.0.1', '::1', '::ffff:127.0.0.1', '127.0.0.1:4711, ::1'])
    assert.equal(statusOf(OPEN, by(local)), 200, local)
  assert.equal(statusOf(WITH_TOKEN, { ...basic('me:secret'), ...by('192.0.2.7') }), 200)
})

test('requires the token for browser requests through a proxy that adds no forwarding header', () => {
  // By default, nginx sets the Host header to the broker's address, while the browser uses another host name.
  const page = 'https://console.example.com/topics'
  const api = { url: '/api/v1/topics' }
  assert.equal(statusOf(OPEN, { referer: page, 'sec-fetch-site': 'same-origin' }, api), 403)
  assert.equal(statusOf(OPEN, { referer: page }, api), 403)
  const origin = 'https://console.example.com'
  assert.equal(statusOf(OPEN, { origin, 'sec-fetch-site': 'same-origin' }, { method: 'POST' }), 403)
  assert.equal(statusOf(OPEN, { referer: 'http://localhost:8092/topics', 'sec-fetch-site': 'same-origin' }, api), 200)
  const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' }
  assert.equal(statusOf(OPEN, { referer: 'https://wiki.example.com/', ...link }), 200)
  assert.equal(statusOf(OPEN, { referer: 'https://wiki.example.com/' }), 200)
  assert.equal(statusOf(WITH_TOKEN, { ...basic('me:secret'), referer: page }, api), 200)
})

test('accepts remote callers only if they present the token', () => {
  for (const isLocal of [true, false]) {
    assert.equal(statusOf(WITH_TOKEN, {}, { isLocal }), 401)
    assert.equal(statusOf(WITH_TOKEN, basic('me:wrong'), { isLocal }), 401)
    assert.equal(statusOf(WITH_TOKEN, basic('me:secret'), { isLocal }), 200)
    assert.equal(statusOf(WITH_TOKEN, { authorization: 'Bearer secret', host: 'example.com' }, { isLocal }), 200)
  }
})

test('an empty token does not authenticate any caller', () => {
  const empty = { ...OPEN, token: '' }
  for (const isLocal of [true, false]) assert.equal(statusOf(empty, basic('me:'), { isLocal }), 401)
})

test('accepts a caller authenticated by a client certificate', () => {
  const caller = { address: '192.0.2.7', principal: 'User:ann', told: new Uint8Array() }
  for (const settings of [OPEN, WITH_TOKEN]) {
    assert.equal(statusOf(settings, { host: 'kafka1:9093' }, { isLocal: false, caller }), 200)
    assert.equal(statusOf(settings, { 'sec-fetch-site': 'cross-site' }, { isLocal: false, caller }), 403)
    assert.notEqual(statusOf(settings, {}, { isLocal: false, caller: { ...caller, principal: null } }), 200)
  }
})

test('passes the caller’s credentials to a cluster with SASL', () => {
  assert.equal(statusOf(WITH_SASL, {}), 401)
  const request = { method: 'GET', url: '/', isLocal: false, body: new Uint8Array() }
  assert.deepEqual(guard({ ...request, headers: basic('alice:a:b') }, WITH_SASL).login, {
    user: 'alice',
    password: 'a:b',
  })
})

test('does not prompt for a password if no SASL mechanism uses passwords', () => {
  const settings = { ...WITH_TOKEN, cluster: { ...OPEN.cluster, lacksPasswords: true } }
  assert.equal(statusOf(settings, {}), 403)
  assert.equal(statusOf(settings, basic('a:secret')), 403)
})

test('rejects cross-site requests, except for top-level navigation', () => {
  const cross = { 'sec-fetch-site': 'cross-site' }
  const link = { ...cross, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' }
  assert.equal(statusOf(OPEN, cross), 403)
  assert.equal(statusOf(OPEN, { 'sec-fetch-site': 'same-site' }), 403)
  assert.equal(statusOf(OPEN, link), 200)
  assert.equal(statusOf(OPEN, link, { method: 'POST' }), 403)
  assert.equal(statusOf(OPEN, { ...link, 'sec-fetch-dest': 'iframe' }), 403)
  assert.equal(statusOf(OPEN, { 'sec-fetch-site': 'same-origin' }, { method: 'POST' }), 200)
  assert.equal(statusOf(OPEN, { origin: 'http://localhost:8092' }, { method: 'POST' }), 200)
  assert.equal(statusOf(OPEN, { origin: 'http://localhost:9999' }, { method: 'POST' }), 403)
  assert.equal(statusOf(OPEN, { origin: 'null' }, { method: 'POST' }), 403)
  const body = Buffer.from('{}')
  assert.equal(statusOf(OPEN, { 'content-type': 'text/plain' }, { method: 'POST', body }), 415)
  assert.equal(statusOf(OPEN, { 'content-type': 'application/json' }, { method: 'POST', body }), 200)
  assert.equal(statusOf(OPEN, { 'content-type': 'Application/JSON' }, { method: 'POST', body }), 200)
})

const FOR_CLIENTS: AccessRules = { ...OPEN, anonymous: 'clients' }

test('a service that allows anonymous clients accepts remote callers, proxies and any Host header', () => {
  const headers = { host: 'kafka1.example.com:9092', 'x-forwarded-for': '192.0.2.7', 'sec-fetch-mode': 'cors' }
  const request = { method: 'POST', isLocal: false }
  assert.equal(statusOf(FOR_CLIENTS, headers, request), 200)
  assert.equal(statusOf({ ...FOR_CLIENTS, token: 'secret' }, headers, request), 401)
  assert.equal(statusOf({ ...FOR_CLIENTS, cluster: WITH_SASL.cluster }, headers, request), 401)
})

test('a service that allows anonymous clients rejects cross-site writes, even after DNS rebinding', () => {
  const rebound = { host: 'rebound.example:9092', origin: 'http://rebound.example:9092' }
  for (const method of ['POST', 'PUT', 'DELETE']) {
    assert.equal(statusOf(FOR_CLIENTS, { origin: 'http://other.example' }, { method }), 403)
    assert.equal(statusOf(FOR_CLIENTS, rebound, { method }), 403)
    assert.equal(statusOf(FOR_CLIENTS, { ...rebound, 'sec-fetch-site': 'same-origin' }, { method }), 403)
    assert.equal(statusOf(FOR_CLIENTS, { origin: 'http://localhost:8092' }, { method }), 200)
  }
})

test('a hosted service allows anonymous remote access only on Kafka client listeners', () => {
  const { cluster } = OPEN
  const alone = { name: 'sample', settings: {}, access: { anonymous: 'clients' }, cluster } as const
  const hosted = { ...alone, listeners: { PLAINTEXT: cluster } }
  const rules = [rulesAt(alone, undefined), rulesAt(hosted, 'PLAINTEXT'), rulesAt(hosted, undefined)]
  assert.deepEqual(
    rules.map((one) => statusOf(one, {}, { isLocal: false })),
    [200, 200, 403],
  )
})

test('accepts the media types that the service declares', () => {
  const post = { method: 'POST', body: Buffer.from('{}') }
  const listed = { ...OPEN, bodies: ['application/vnd.sample+json'] }
  assert.equal(statusOf(listed, { 'content-type': 'application/vnd.sample+json; charset=utf-8' }, post), 200)
  assert.equal(statusOf(listed, { 'content-type': 'application/json' }, post), 415)
  const form = { 'content-type': 'application/x-www-form-urlencoded' }
  assert.equal(statusOf({ ...OPEN, bodies: 'any' }, form, post), 200)
  assert.equal(statusOf({ ...OPEN, bodies: 'any' }, { ...form, origin: 'http://other.example' }, post), 403)
})

test('a token of any service closes the others, unless they are opened by name', () => {
  const base = { name: 'registry', access: { anonymous: 'clients' }, cluster: OPEN.cluster } as const
  const policy = { tokenSetting: 'console.token' }
  const rulesWith = (settings: Record<string, string>) => rulesAt({ ...base, policy, settings }, undefined)
  const settings = [{}, { 'allow.anonymous': 'true' }, { token: 'own' }]
  assert.deepEqual(
    settings.map((one) => statusOf(rulesWith(one), {})),
    [403, 200, 401],
  )
  assert.equal(statusOf(rulesWith({}), { authorization: 'Bearer any' }), 403)
  assert.equal(statusOf(rulesWith({ token: 'own' }), {}, { isFromService: true }), 200)
  assert.equal(statusOf(WITH_SASL, {}, { isFromService: true }), 401)
})

test('a loopback listener checks the Host header of every anonymous request', () => {
  const rules = { ...FOR_CLIENTS, isLoopback: true, hosts: ['kafka.example.com'] }
  const hosts = ['rebound.example:9092', 'Kafka.example.com:9092', '127.0.0.1:9092']
  assert.deepEqual(
    hosts.map((host) => statusOf(rules, { host })),
    [403, 200, 200],
  )
})

const secret = 's'.repeat(32)
const SIGNED = { authorization: `Bearer ${gatewayToken({ secret, expiresInMs: 3_600_000, read: ['a'] })}` }

test('a secret for signed tokens closes the service to anonymous callers', () => {
  const rules = rulesAt(
    {
      name: 'gateway',
      settings: { 'jwt.secret': secret, 'allow.anonymous': 'true' },
      access: { isForWebApps: true },
      cluster: OPEN.cluster,
    },
    undefined,
  )
  assert.equal(statusOf(rules, {}), 401)
  assert.equal(statusOf(rules, SIGNED, { isLocal: false }), 200)
  assert.equal(statusOf(rules, { authorization: `${SIGNED.authorization}x` }), 401)
  assert.equal(statusOf(WITH_TOKEN, SIGNED), 401)
  const url = `/?access_token=${SIGNED.authorization.slice('Bearer '.length)}`
  assert.equal(statusOf(rules, { authorization: 'Bearer of-the-sender' }, { url }), 200)
})

test('with SASL, the holder of a signed token acts as the configured user', () => {
  const request = { method: 'GET', url: '/', headers: SIGNED, isLocal: false, body: new Uint8Array() }
  const { login, grant } = guard(request, { ...WITH_SASL, jwt: { secret, userInfo: 'web:pw' } })
  assert.deepEqual([login, grant?.scope], [{ user: 'web', password: 'pw' }, ['read:a']])
  assert.equal(statusOf({ ...WITH_SASL, jwt: { secret, userInfo: null } }, SIGNED), 403)
  assert.equal(isGuess(request, { ...WITH_TOKEN, jwt: { secret, userInfo: null } }), false)
})
