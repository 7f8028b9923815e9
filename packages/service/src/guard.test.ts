import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { gatewayToken } from '@ottla/client/gateway-token'
import { type AccessRules, rulesAt } from './access-policy.ts'
import { admitsToSignIn, type Credentials, guard, isGuess } from './guard.ts'
import { HttpError, INVALID_TOKEN } from './http-error.ts'
import type { ServiceRequest } from './service-config.ts'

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
  for (const host of ['127.0.0.1:8092', '[::1]:8092', 'localhost', 'ottla.localhost:80', '0.0.0.0:1', '[::]:1']) {
    assert.equal(statusOf(OPEN, { host }), 200, host)
  }
  for (const host of ['example.com', 'example.com:8092', 'localhost.example.com', '127.0.0.1.example.com']) {
    assert.equal(statusOf(OPEN, { host }), 403, host)
  }
})

test('a local proxy without forwarding headers admits nobody, unless the caller has a token or all are admitted', () => {
  const proxied = [
    [{}, { isHttp10: true }],
    [{ host: '192.0.2.1' }, {}],
    [{ host: '10.20.30.7:8443' }, {}],
    [{ host: '[2001:db8::1]:80' }, {}],
  ] as const
  for (const [headers, request] of proxied) {
    assert.equal(statusOf(OPEN, headers, request), 403)
    assert.equal(statusOf(WITH_TOKEN, { ...headers, ...basic('a:secret') }, request), 200)
    assert.equal(statusOf({ ...OPEN, anonymous: 'clients', isLoopback: true }, headers, request), 200)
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

const tokenOf = (header: object, claims: object): string =>
  `${[header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')}.c2lnbmVk`
const OAUTH = { userClaim: 'name' }
const YEAR_3000 = 32_503_680_000

test('passes a provider’s token to the brokers, with or without passwords and the gateway’s own tokens', () => {
  const token = tokenOf({ alg: 'RS256' }, { name: ' alice ', exp: YEAR_3000 })
  const request = { method: 'GET', url: '/', isLocal: false, body: new Uint8Array() }
  const both = { ...WITH_SASL, cluster: { ...WITH_SASL.cluster, oauth: OAUTH } }
  const only = { ...OPEN, cluster: { ...OPEN.cluster, lacksPasswords: true, oauth: OAUTH } }
  for (const rules of [both, only, { ...both, jwt: { secret: 'x'.repeat(32), userInfo: 'holders:pw' } }]) {
    assert.deepEqual(guard({ ...request, headers: { authorization: `bearer ${token}` } }, rules), {
      login: { token, user: 'alice', expiresMs: YEAR_3000 * 1000 },
      grant: null,
    })
    assert.equal(statusOf(rules, {}), 401)
    assert.equal(statusOf(rules, { authorization: `Bearer ${tokenOf({ alg: 'RS256' }, { exp: 1 })}` }), 401)
    assert.equal(statusOf(rules, { authorization: 'Bearer a\x01logicalCluster=b' }), 401)
    assert.equal(statusOf({ ...rules, isForWebApps: true }, {}, { url: `/?access_token=${token}` }), 401)
  }
  assert.deepEqual([statusOf(both, basic('alice:pw')), statusOf(only, basic('alice:pw'))], [200, 401])
  assert.equal(statusOf(WITH_SASL, { authorization: `Bearer ${token}` }), 401)
})

test('passes a browser to the sign-in only if it has no credentials, and is not sent by another site', () => {
  const rules = { ...WITH_SASL, signInOrigin: 'https://kafka.example.com' }
  const request = { method: 'POST', url: '/', isLocal: false, body: new Uint8Array() }
  const admits = (headers = {}, more = {}) => admitsToSignIn({ ...request, headers, ...more }, rules)
  assert.deepEqual([admits(), admits({ origin: rules.signInOrigin, host: 'brokers' })], [true, true])
  assert.equal(admitsToSignIn({ ...request, headers: {} }, WITH_SASL), false)
  assert.deepEqual([admits(basic('a:b')), admits({}, { caller: { principal: 'User:CN=ann' } })], [false, false])
  assert.throws(() => admits({ origin: 'https://other.example', host: 'brokers' }), { status: 403 })
  assert.throws(() => admits({ 'sec-fetch-site': 'same-site' }), { status: 403 })
  assert.throws(() => admits({ 'content-type': 'text/plain' }, { body: new Uint8Array(1) }), { status: 415 })
  for (const closed of [{ lacksTls: true }, { cluster: { ...rules.cluster, lacksCertificate: true } }])
    assert.throws(() => admitsToSignIn({ ...request, headers: {} }, { ...rules, ...closed }), { status: 403 })
})

test('tokens that name no user are not taken for the same user', () => {
  const rules = { ...WITH_SASL, cluster: { ...WITH_SASL.cluster, oauth: OAUTH } }
  const request = { method: 'GET', url: '/', isLocal: false, body: new Uint8Array() }
  const tokens = ['opaque-1', 'opaque-2', tokenOf({}, { sub: 'a' }), tokenOf({}, { name: 7 })]
  const users = tokens.map(
    (token) => guard({ ...request, headers: { authorization: `Bearer ${token}` } }, rules).login!.user,
  )
  assert.equal(new Set(users).size, tokens.length)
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

type Request = Partial<Omit<ServiceRequest, 'headers'>> & { readonly headers?: Record<string, string> }

function requestOf({ headers, ...fields }: Request): ServiceRequest {
  const request = { method: 'GET', url: '/', isLocal: true, body: new Uint8Array(), ...fields }
  return { ...request, headers: { host: 'localhost:8092', ...headers } }
}

/** Returns the user and the scope with which the caller acts, or the status, code and message of the rejection. */
function outcomeOf(rules: AccessRules, request: Request): string {
  try {
    const { login, grant } = guard(requestOf(request), rules)
    return `${login === null ? 'no user' : `${login.user}/${(login as Credentials).password}`}, ${grant === null ? 'no limit' : grant.scope}`
  } catch (error) {
    assert.ok(error instanceof HttpError)
    return `${error.status} ${error.code}: ${error.message}`
  }
}

const JWT = SIGNED.authorization.slice('Bearer '.length)
const jwt = { secret, userInfo: 'web:pw' }
const WEB_APP: AccessRules = { ...WITH_TOKEN, isForWebApps: true, origins: ['https://app.example'] }
const WITH_JWT: AccessRules = { ...WEB_APP, jwt }
const NEEDS_CERTIFICATE = { ...WITH_TOKEN, cluster: { ...OPEN.cluster, bootstrap: 'a:1,b:2', lacksCertificate: true } }
const CERTIFIED = { address: '192.0.2.7', principal: 'User:ann', signed: new Uint8Array() }
const FROM_APP = { origin: 'https://app.example', 'sec-fetch-site': 'cross-site' }
const LINK = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' }
const ADMITTED = /^no user, no limit$/
const BAD_TOKEN = new RegExp(`^401 ${INVALID_TOKEN}`)
const auth = (authorization: string) => ({ headers: { authorization } })
const typed = (type: string) => ({ body: Buffer.from('{}'), headers: { 'content-type': type } })

const CASES: readonly (readonly [string, AccessRules, Request, RegExp])[] = [
  ['an address without TLS serves nobody', { ...WITH_TOKEN, lacksTls: true }, { caller: CERTIFIED }, /^403.*no TLS/],
  ['a token does not replace a certificate', NEEDS_CERTIFICATE, auth('Bearer secret'), /^403.*open https:..a:1 in/],
  ['a certificate suffices', NEEDS_CERTIFICATE, { caller: CERTIFIED }, ADMITTED],
  [
    'a signed token limits a caller with a certificate',
    WITH_JWT,
    { caller: CERTIFIED, headers: SIGNED },
    /^no user, read:a$/,
  ],
  ['a signed token limits its holder', WITH_JWT, { headers: SIGNED }, /^no user, read:a$/],
  [
    'a signed token limits a call from a service',
    WITH_JWT,
    { headers: SIGNED, isFromService: true },
    /^no user, read:a$/,
  ],
  ['an altered token is invalid', WITH_JWT, auth(`Bearer ${JWT}x`), BAD_TOKEN],
  ['a missing signed token is invalid', { ...OPEN, jwt, closedBy: 'gateway.jwt.secret' }, {}, BAD_TOKEN],
  ['a secret alone closes the service', { ...OPEN, jwt }, {}, BAD_TOKEN],
  ['the token of the service has no limit', WITH_JWT, auth('Bearer secret'), ADMITTED],
  ['the token of the service may look signed', { ...WITH_JWT, token: 'eyA.b.c' }, auth('Bearer eyA.b.c'), ADMITTED],
  ['a password may have two dots', { ...WITH_SASL, jwt }, { headers: basic('ann:a.b.c') }, /^ann.a.b.c, no limit$/],
  ['a password may begin as a JWT does', { ...WITH_SASL, jwt }, { headers: basic('ann:eye') }, /^ann.eye, no limit$/],
  ['the user name may be empty', WITH_TOKEN, { headers: basic(':secret') }, ADMITTED],
  ['credentials need a colon', WITH_SASL, { headers: basic('ann') }, /^401/],
  ['Bearer may be in any case, before several spaces', WITH_TOKEN, auth('bearer  secret'), ADMITTED],
  ['Basic may be in any case, before several spaces', WITH_TOKEN, auth(`basic  ${btoa('a:secret')}`), ADMITTED],
  ...['xBearer secret', 'Bearer secret x', `xBasic ${btoa('a:secret')}`, `Basic ${btoa('a:secret')} x`].map(
    (header) => [`"${header}" is no token`, WITH_TOKEN, auth(header), /^401/] as const,
  ),
  ['a web app may send the token in the URL', WEB_APP, { url: '/?access_token=secret' }, ADMITTED],
  ['other services ignore a token in the URL', WITH_TOKEN, { url: '/?access_token=secret' }, /^401/],
  [
    'the header overrides an unsigned token in the URL',
    WEB_APP,
    { url: '/?access_token=old', ...auth('Bearer secret') },
    ADMITTED,
  ],
  ['an invalid URL has no token', WEB_APP, { url: '//[?access_token=secret' }, /^401/],
  [
    'an allowed origin may cross sites',
    WEB_APP,
    { headers: { ...FROM_APP, authorization: 'Bearer secret' } },
    ADMITTED,
  ],
  ['an allowed origin still needs the token', WEB_APP, { headers: FROM_APP }, /^401/],
  [
    'another origin may not cross sites',
    WEB_APP,
    { headers: { ...FROM_APP, origin: 'https://b.example' } },
    /^403.*allowed.origins$/,
  ],
  ['a service without web apps allows no origin', OPEN, { headers: FROM_APP }, /^403.*not allowed$/],
  [
    'an allowed origin may use any host name of a public listener',
    { ...FOR_CLIENTS, origins: [FROM_APP.origin] },
    { headers: { ...FROM_APP, host: 'kafka1' } },
    ADMITTED,
  ],
  [
    'a page may not use any host name of a public listener',
    FOR_CLIENTS,
    { headers: { 'sec-fetch-site': 'same-origin', host: 'kafka1' } },
    /^403.*host name kafka1/,
  ],
  ['a typed URL is not cross-site', OPEN, { headers: { 'sec-fetch-site': 'none' } }, ADMITTED],
  ['a link may be followed with HEAD', OPEN, { method: 'HEAD', headers: LINK }, ADMITTED],
  ['a fetch of a document is no link', OPEN, { headers: { ...LINK, 'sec-fetch-mode': 'cors' } }, /^403.*Cross-site/],
  [
    'the browser, not a rewritten Host, says what is the same origin',
    WITH_TOKEN,
    { headers: { 'sec-fetch-site': 'same-origin', origin: 'https://b.example', authorization: 'Bearer secret' } },
    ADMITTED,
  ],
  [
    'a link to the API reveals no proxy',
    OPEN,
    { url: '/api/v1', headers: { ...LINK, referer: 'https://b.example/' } },
    ADMITTED,
  ],
  ['a body needs a media type', OPEN, { body: Buffer.from('{}') }, /^415/],
  ['a streamed body needs a media type', OPEN, { body: { length: 0 } as never }, /^415/],
  ['a media type may have spaces and parameters', OPEN, typed('application/json ; charset=utf-8'), ADMITTED],
  ['a parameter is no media type', OPEN, typed('text/plain; application/json'), /^415/],
  [
    'a proxy may add every forwarding header',
    OPEN,
    { headers: { forwarded: 'for=::1', 'x-forwarded-for': '::1', 'x-real-ip': '::1', via: '1.1 a' } },
    /^403.*came through a proxy/,
  ],
  [
    'several headers may name this machine',
    OPEN,
    { headers: { 'x-forwarded-for': '::1', 'x-real-ip': '127.0.0.1' } },
    ADMITTED,
  ],
  ['a request without a Host header is not from a browser', OPEN, { headers: { host: undefined as never } }, ADMITTED],
  ['a local proxy is named as such', OPEN, { headers: { via: '1.1 proxy' } }, /^403.*came through a proxy/],
  ...['127.10.20.30:4711', '[::1]:4711'].map(
    (caller) => [`${caller} is this machine`, OPEN, { headers: { 'x-real-ip': caller } }, ADMITTED] as const,
  ),
  ...['2001:db8::1', '::1f', '127.0.0.1.example'].map(
    (caller) => [`${caller} is remote`, OPEN, { headers: { 'x-real-ip': caller } }, /^403.*remote address/] as const,
  ),
  ...['', '127.0.10.20', 'a.b.localhost'].map(
    (host) => [`the host "${host}" cannot be rebound`, OPEN, { headers: { host } }, ADMITTED] as const,
  ),
  ...['notlocalhost', 'a10.0.0.1', 'a[::1]', '[::1]a', 'local:1host'].map(
    (host) => [`the host "${host}" could be rebound`, OPEN, { headers: { host } }, /^403.*host name/] as const,
  ),
]

for (const [rule, rules, request, expected] of CASES)
  test(rule, () => assert.match(outcomeOf(rules, request), expected))

test('a signed token expires by the wall clock', (t) => {
  const { grant } = guard(requestOf({ headers: SIGNED }), WITH_JWT)
  t.mock.method(systemClock, 'wallMs', () => grant!.expiresMs)
  assert.match(outcomeOf(WITH_JWT, { headers: SIGNED }), /^401.*has expired$/)
})

for (const [rule, rules, request, expected] of [
  ['a token in the header', WITH_TOKEN, auth('Bearer a'), true],
  ['a token in the URL', WEB_APP, { url: '/?access_token=a' }, true],
  ['a request without a token', WEB_APP, { url: '/?from=0' }, false],
  ['a signed token', WITH_JWT, { headers: SIGNED }, false],
  ['a signed token for a service without a secret', WITH_TOKEN, { headers: SIGNED }, true],
  ['a token for a service that has none', OPEN, auth('Bearer a'), false],
  ['a password for SASL', { ...WITH_SASL, token: 'secret' }, auth('Bearer a'), false],
  ['the token of a calling service', WITH_TOKEN, { ...auth('Bearer a'), isFromService: true }, false],
] as const) {
  test(`${rule} ${expected ? 'counts' : 'does not count'} as a guess`, () => {
    assert.equal(isGuess(requestOf(request), rules), expected)
  })
}

test('on a listener with SASL, each kind of token leads to its own user or rejection', () => {
  const secret = 's'.repeat(32)
  const signed = gatewayToken({ secret, read: ['t'], expiresInMs: 86_400_000 })
  const issued = (exp: number) =>
    [{ alg: 'RS256' }, { sub: 'ann', exp }, {}]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.')
  const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })
  const oauth = { userClaim: 'sub' }
  const invalid = { status: 401, code: INVALID_TOKEN }
  for (const [listener, sent, expected] of [
    [{ oauth }, bearer(signed), 'web'],
    [{ oauth, lacksPasswords: true }, bearer(signed), { status: 403, message: /mechanism with passwords/ }],
    [{ isInterBroker: true }, bearer(signed), { status: 403, message: /inter-broker listener/ }],
    [{ oauth }, bearer(issued(2 ** 33)), 'ann'],
    [{}, bearer(issued(2 ** 33)), invalid],
    [{ oauth }, bearer(issued(10 ** 9)), invalid],
    [{ oauth }, bearer('a,b'), invalid],
    [{ oauth }, { url: `/?access_token=${issued(2 ** 33)}` }, invalid],
    [{ oauth }, {}, { status: 401, message: /username and password/ }],
  ] as const) {
    const rules = {
      ...OPEN,
      isForWebApps: true,
      jwt: { secret, userInfo: 'web:pw' },
      cluster: { ...WITH_SASL.cluster, ...listener },
    }
    const request = { method: 'GET', url: '/', headers: {}, isLocal: true, body: new Uint8Array(), ...sent }
    if (typeof expected === 'string') assert.equal(guard(request, rules).login?.user, expected)
    else assert.throws(() => guard(request, rules), expected)
  }
})

test('a caller without credentials is offered tokens if the brokers take them, but not by the console', () => {
  for (const [name, more, offersTokens] of [
    ['gateway', { oauth: OAUTH }, true],
    ['gateway', {}, false],
    ['console', { oauth: OAUTH }, false],
  ] as const) {
    const rules = { ...WITH_SASL, name, cluster: { ...WITH_SASL.cluster, ...more } }
    assert.throws(() => guard(requestOf({}), rules), { status: 401, offersTokens })
  }
})
