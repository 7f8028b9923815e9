import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpClient } from '@ottla/base/http'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { ClientTls } from '@ottla/base/tls'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import { OpenIdProvider, type ProviderOptions, STALE } from './openid-provider.ts'

const ISSUER = 'https://login.example.com'
const CHALLENGE = { state: 'state', nonce: 'nonce', verifier: 'v'.repeat(43), codeChallenge: 'challenge' }
const signer = new TestProvider('one', 'RS256')

interface Script {
  readonly issuer?: string
  readonly metadata?: object
  readonly claims?: object
  readonly tokens?: object
  readonly status?: number
  readonly options?: Partial<ProviderOptions>
}

function providerWith({ issuer = ISSUER, metadata, claims, tokens, status = 200, options }: Script = {}) {
  const time = new FakeTime()
  const requests: Parameters<HttpClient>[0][] = []
  const id_token = signer.token({
    iss: issuer,
    aud: 'console',
    sub: 'a',
    iat: 0,
    exp: 2 ** 32,
    nonce: 'nonce',
    ...claims,
  })
  const endpoints = {
    authorization_endpoint: `${issuer}/auth`,
    token_endpoint: `${issuer}/token`,
    jwks_uri: `${issuer}/keys`,
  }
  const http: HttpClient = async (request) => {
    requests.push(request)
    const { pathname } = request.url
    if (pathname === '/keys') return { status: 200, body: signer.keySet() }
    if (pathname !== '/token') return { status: 200, body: JSON.stringify({ issuer, ...endpoints, ...metadata }) }
    return { status, body: JSON.stringify({ access_token: 'access', token_type: 'Bearer', id_token, ...tokens }) }
  }
  const provider = new OpenIdProvider({
    issuer: new URL(issuer),
    clientId: 'console',
    clientSecret: 'secret',
    scope: 'openid',
    parameters: new URLSearchParams(),
    authMethod: null,
    logoutUrl: null,
    requiredClaims: new Map(),
    redirectUri: 'https://kafka.example.com/oidc/callback',
    tls: undefined,
    http,
    clock: time,
    ...options,
  })
  return {
    time,
    provider,
    requests,
    complete: (query = 'code=code') => provider.complete(new URLSearchParams(`state=state&${query}`), CHALLENGE),
    discoveries: () => requests.filter(({ url }) => url.pathname.startsWith('/.well-known/')).length,
  }
}

test('concurrent requests share a discovery, and the exchange of a code reuses it for ten minutes', async () => {
  const { time, provider, complete, discoveries } = providerWith()
  time.advance(1_000)
  await Promise.all([1, 2, 3].map(() => provider.signInUrl(CHALLENGE, { asksAgain: false })))
  time.advance(10 * 60_000)
  await complete()
  assert.equal(discoveries(), 1)
  time.advance(1)
  await complete()
  assert.equal(discoveries(), 2)
})

test('every request uses the configured TLS settings, and only the token request has a body', async () => {
  const tls = {} as ClientTls
  const { complete, requests } = providerWith({ options: { tls } })
  await complete()
  assert.ok(requests.every((request) => request.tls === tls))
  assert.deepEqual(
    requests.map(({ body }) => body !== undefined),
    [false, true, false],
  )
})

test('a provider on this machine may use plaintext', async () => {
  const issuer = 'http://localhost'
  assert.equal((await providerWith({ issuer }).complete()).accessToken, 'access')
  const metadata = { token_endpoint: `${ISSUER}/token` }
  assert.equal((await providerWith({ issuer, metadata }).complete()).accessToken, 'access')
})

for (const endpoint of ['authorization_endpoint', 'token_endpoint', 'jwks_uri']) {
  test(`a provider whose ${endpoint} is missing or plaintext gets no user`, async () => {
    for (const url of [undefined, 'http://localhost/a']) {
      const { provider } = providerWith({ metadata: { [endpoint]: url } })
      await assert.rejects(provider.signInUrl(CHALLENGE, { asksAgain: false }), { status: 502 })
    }
  })
}

test('a provider without an endpoint for signing out has no address for it', async () => {
  assert.equal(await providerWith().provider.signOutUrl({ idToken: 'id', returnUrl: ISSUER }), null)
})

for (const [supported, authMethod, isBasic] of [
  [['client_secret_post'], null, false],
  [['client_secret_post', 'client_secret_basic'], null, true],
  [['client_secret_post'], 'client_secret_basic', true],
] as const) {
  test(`with the methods ${supported} and the setting ${authMethod}, the secret is in the ${isBasic ? 'header' : 'body'}`, async () => {
    const metadata = { token_endpoint_auth_methods_supported: supported }
    const { complete, requests } = providerWith({ metadata, options: { authMethod } })
    await complete()
    const { headers, body } = requests[1]!
    assert.deepEqual(['authorization' in headers!, body!.includes('client_secret=secret')], [isBasic, !isBasic])
  })
}

test('the name is the first claim that has one, and the lifetime is unlimited unless it is stated', async () => {
  const nameIn = async (claims: object) => (await providerWith({ claims }).complete()).name
  assert.equal(await nameIn({ name: ' ', preferred_username: 'ann', email: 'mail' }), 'ann')
  assert.equal(await nameIn({ name: 7, email: 'mail' }), 'mail')
  assert.equal(await nameIn({}), null)
  assert.equal((await providerWith().complete()).lifetimeMs, Number.POSITIVE_INFINITY)
})

test('only an expired code or sign-in page is worth another attempt, and a server error is an outage', async () => {
  const refusal = (error: string, status = 400) => providerWith({ status, tokens: { error } }).complete()
  const failures = await Promise.all(
    [
      refusal('invalid_grant'),
      providerWith().complete('error=temporarily_unavailable&error_description=authentication_expired'),
      refusal('invalid_client'),
      refusal('x'.repeat(500)),
      refusal('invalid_grant', 500),
      providerWith({ tokens: { token_type: 'unknown' } }).complete(),
    ].map((completion) => completion.catch((error) => error)),
  )
  assert.deepEqual(
    failures.map(({ status, code }) => `${status} ${code === STALE}`),
    ['400 true', '400 true', '400 false', '400 false', '503 false', '400 false'],
  )
  assert.match(failures[2].message, /: invalid_client\. .*client_secret_post$/)
  assert.match(failures[3].message, /: x{200}$/)
})

test('max_age is checked only if it is a whole number', async () => {
  const outcomes = ['60', '-60', '60s', ''].map((max_age) =>
    providerWith({ options: { parameters: new URLSearchParams({ max_age }) } })
      .complete()
      .then(
        () => 'accepted',
        ({ status }) => status,
      ),
  )
  assert.deepEqual(await Promise.all(outcomes), [400, 'accepted', 'accepted', 'accepted'])
})

test('the addresses for signing in and out have the parameters of the protocol', async () => {
  const { provider } = providerWith({ metadata: { end_session_endpoint: `${ISSUER}/out?own=1` } })
  const queryOf = (url: string | null) => Object.fromEntries(new URL(url!).searchParams)
  assert.deepEqual(queryOf(await provider.signInUrl(CHALLENGE, { asksAgain: false })), {
    client_id: 'console',
    response_type: 'code',
    redirect_uri: 'https://kafka.example.com/oidc/callback',
    scope: 'openid',
    state: 'state',
    nonce: 'nonce',
    code_challenge: 'challenge',
    code_challenge_method: 'S256',
  })
  assert.deepEqual(queryOf(await provider.signOutUrl({ idToken: null, returnUrl: 'back' })), {
    own: '1',
    client_id: 'console',
    post_logout_redirect_uri: 'back',
    logout_uri: 'back',
  })
})
