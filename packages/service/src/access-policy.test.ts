import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AccessRules, rulesAt, signInSettings } from './access-policy.ts'
import type { ServiceConfig } from './service-config.ts'

const cluster = { bootstrap: 'kafka1:9092', mechanisms: [], tls: null, shortcuts: [] }
const inner = { ...cluster, bootstrap: 'kafka1:9093' }
const HOSTED: ServiceConfig = { name: 'gateway', settings: {}, cluster, listeners: { INNER: inner } }
const DEFAULTS = {
  name: 'gateway',
  anonymous: 'local',
  token: null,
  lacksTls: false,
  isLoopback: false,
  hosts: [],
  origins: [],
}
const FOR_CLIENTS = { access: { anonymous: 'clients' } } as const
const OPENED = { 'allow.anonymous': 'TRUE' }
const CLOSED = { tokenSetting: 'console.token' }

/** The listener is undefined for the `--http` address. */
const CASES: readonly (readonly [string, Partial<ServiceConfig>, string | undefined, Partial<AccessRules>])[] = [
  ['a service admits only local callers by default', {}, 'INNER', {}],
  ['a service for clients admits them on a listener', FOR_CLIENTS, 'INNER', { anonymous: 'clients' }],
  ['a service for clients admits only local callers at the --http address', FOR_CLIENTS, undefined, {}],
  ['a service keeps its own policy', { access: { anonymous: 'local', bodies: 'any' } }, 'INNER', { bodies: 'any' }],
  ['allow.anonymous opens a listener', { settings: OPENED, policy: CLOSED }, 'INNER', { anonymous: 'clients' }],
  ['allow.anonymous does not open the --http address', { settings: OPENED }, undefined, {}],
  [
    'the token of another service closes it',
    { settings: { 'allow.anonymous': 'false' }, policy: CLOSED },
    'INNER',
    { closedBy: 'console.token' },
  ],
  ['its token is required', { settings: { token: 't' } }, 'INNER', { token: 't' }],
  [
    'a secret closes it despite allow.anonymous',
    { settings: { ...OPENED, 'jwt.secret': 's' } },
    undefined,
    { jwt: { secret: 's', userInfo: null }, closedBy: 'gateway.jwt.secret' },
  ],
  [
    'the holders of tokens act as the configured user',
    { settings: { 'jwt.secret': 's', 'jwt.user.info': 'web:pw' } },
    'INNER',
    { jwt: { secret: 's', userInfo: 'web:pw' }, closedBy: 'gateway.jwt.secret' },
  ],
  [
    'a plaintext --http address lacks the TLS of the listeners',
    { policy: { isHttpWithoutTls: true } },
    undefined,
    { lacksTls: true },
  ],
  ['a plaintext --http address does not close the listeners', { policy: { isHttpWithoutTls: true } }, 'INNER', {}],
  ['a listener may be on loopback', { policy: { loopback: ['INNER'] } }, 'INNER', { isLoopback: true }],
  ['the --http address may be on loopback', { policy: { loopback: [''] } }, undefined, { isLoopback: true }],
  ['another address on loopback does not count', { policy: { loopback: [''] } }, 'INNER', {}],
  [
    'the allowed hosts and origins apply',
    { settings: { 'allowed.origins': 'https://a.example' }, policy: { allowedHosts: ['b'] } },
    'INNER',
    { origins: ['https://a.example'], hosts: ['b'] },
  ],
]

for (const [rule, config, listener, expected] of CASES) {
  test(rule, () => {
    const rules = rulesAt({ ...HOSTED, ...config }, listener)
    assert.deepEqual(rules, { ...DEFAULTS, cluster: listener === undefined ? cluster : inner, ...expected })
  })
}

test('a standalone service for clients admits them at any address', () => {
  for (const listener of [undefined, 'INNER']) {
    const rules = rulesAt({ name: 'gateway', settings: {}, cluster, ...FOR_CLIENTS }, listener)
    assert.deepEqual(rules, { ...DEFAULTS, cluster, anonymous: 'clients' })
  }
})

test('browsers sign in only at an address whose brokers accept the provider’s tokens', () => {
  const settings = { url: 'https://kafka.example/console', 'oidc.issuer': 'https://id.example' }
  const withTokens = { ...cluster, oauth: { userClaim: 'sub' } }
  const originsOf = (config: Partial<ServiceConfig>) =>
    [undefined, 'INNER'].map((listener) => rulesAt({ ...HOSTED, settings, ...config }, listener).signInOrigin)
  assert.deepEqual(originsOf({ cluster: withTokens }), ['https://kafka.example', undefined])
  assert.deepEqual(originsOf({ listeners: { INNER: withTokens } }), [undefined, 'https://kafka.example'])
  assert.deepEqual(originsOf({ cluster: withTokens, settings: { 'oidc.issuer': ' ' } }), [undefined, undefined])
})

test('each setting of the sign-in takes effect, and the scope always has openid', () => {
  const read = (more: Record<string, string>) => {
    const { url, issuer, parameters, ...rest } = signInSettings({
      url: 'https://kafka.example/console',
      'oidc.issuer': 'https://id.example/a',
      'oidc.client.id': ' id ',
      'oidc.client.secret': 'secret',
      ...more,
    })!
    return { ...rest, urls: `${url} ${issuer}`, parameters: `${parameters}` }
  }
  const common = { urls: 'https://kafka.example/console/ https://id.example/a', clientId: 'id', clientSecret: 'secret' }
  assert.deepEqual(read({}), {
    ...common,
    scope: 'openid profile',
    parameters: '',
    authMethod: null,
    logoutUrl: null,
    requiredClaims: new Map(),
  })
  assert.deepEqual(
    read({
      'oidc.scope': 'email, openid groups',
      'oidc.authorization.parameters': 'audience=kafka',
      'oidc.client.auth.method': 'client_secret_post',
      'oidc.logout.url': 'https://id.example/out',
      'oidc.required.claims': 'team=ops',
    }),
    {
      ...common,
      scope: 'openid email groups',
      parameters: 'audience=kafka',
      authMethod: 'client_secret_post',
      logoutUrl: 'https://id.example/out',
      requiredClaims: new Map([['team', ['ops']]]),
    },
  )
})
