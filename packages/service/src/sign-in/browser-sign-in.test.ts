import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { HttpClient, HttpResponse } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import { AuthenticationError } from '@ottla/client/errors'
import { signInSettings } from '../access-policy.ts'
import { jwtPart } from '../bearer-token.ts'
import { HttpError, INVALID_TOKEN } from '../http-error.ts'
import { errorResponse } from '../responses.ts'
import type { TokenAudiences } from '../service-config.ts'
import { ATTEMPTS_MAX } from './attempts.ts'
import { BrowserSignIn, WARNINGS_PER_MINUTE_MAX } from './browser-sign-in.ts'
import { TOKEN_REQUESTS_MAX } from './openid-provider.ts'

const ISSUER = 'https://login.example.com'
const SETTINGS = {
  url: 'https://kafka.example.com',
  'oidc.issuer': ISSUER,
  'oidc.client.id': 'console',
  'oidc.client.secret': 's'.repeat(32),
}
const MINUTE_MS = 60_000
const PAGE = { accept: 'text/html' }
const FROM_PAGE = { 'sec-fetch-site': 'same-origin' }
const signer = new TestProvider('one', 'RS256')

const groupsOf = (count: number): string[] =>
  Array.from({ length: count }, (_, i) =>
    createHash('md5')
      .update(`${i}`)
      .digest('hex')
      .replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  )

/** A browser, a provider, and a console that is created anew for each request, as if another broker served it. */
class World {
  readonly time = new FakeTime()
  readonly logger = new MemoryLogger()
  readonly jar = new Map<string, string>()
  settings: Record<string, string>
  metadata: object = { end_session_endpoint: `${ISSUER}/logout` }
  accessToken = signer.token({ sub: 'alice' })
  idClaims: object = {}
  idSigner = signer
  keySet = signer.keySet()
  isProviderDown = false
  isTokenRejected = false
  areBrokersDown = false
  user = 'alice'
  tokenEndMs = Number.POSITIVE_INFINITY
  expiresIn = 300
  audiences: TokenAudiences | undefined = undefined
  hasPasswords = true
  /** The tokens that the brokers were asked about, and how the console has authenticated at the provider. */
  readonly verified: string[] = []
  readonly clientCredentials: string[] = []
  tokenGate = Promise.resolve()
  readonly #codes = new Map<string, URLSearchParams>()

  constructor(settings: Record<string, string> = {}) {
    this.settings = { ...SETTINGS, ...settings }
  }

  readonly #http: HttpClient = async ({ url, body, headers }) => {
    if (this.isProviderDown) throw new NetworkError('connection refused', 'ECONNREFUSED')
    const reply = (status: number, json: object) => ({ status, body: JSON.stringify(json) })
    const endpoints = {
      authorization_endpoint: `${ISSUER}/auth`,
      token_endpoint: `${ISSUER}/token`,
      jwks_uri: `${ISSUER}/keys`,
    }
    if (url.pathname === '/keys') return { status: 200, body: this.keySet }
    if (url.pathname !== '/token') return reply(200, { issuer: ISSUER, ...endpoints, ...this.metadata })
    await this.tokenGate
    const form = new URLSearchParams(body)
    this.clientCredentials.push(form.get('client_secret') ?? atob(headers!['authorization']!.slice('Basic '.length)))
    const asked = this.#codes.get(form.get('code')!)
    this.#codes.delete(form.get('code')!)
    const challenge = createHash('sha256').update(form.get('code_verifier')!).digest('base64url')
    if (asked?.get('code_challenge') !== challenge) return reply(400, { error: 'invalid_grant' })
    assert.deepEqual(form.getAll('resource'), asked.getAll('resource'))
    const claims = {
      iss: ISSUER,
      aud: 'console',
      sub: 'a',
      name: 'Alice',
      iat: 0,
      exp: 2 ** 32,
      nonce: asked.get('nonce'),
    }
    const id_token = this.idSigner.token({ ...claims, ...this.idClaims })
    return reply(200, { access_token: this.accessToken, token_type: 'Bearer', expires_in: this.expiresIn, id_token })
  }

  console(): BrowserSignIn {
    const ports = { tls: undefined, audiences: this.audiences, clock: this.time, logger: this.logger, http: this.#http }
    return new BrowserSignIn(signInSettings(this.settings)!, ports)
  }

  get cookie(): string {
    return Array.from(this.jar, ([name, value]) => `${name}=${value}`).join('; ')
  }

  async send(
    line: string,
    { headers = {}, json = {} as unknown, console = this.console() } = {},
  ): Promise<HttpResponse> {
    const [method, url] = line.split(' ') as [string, string]
    const request = {
      method,
      url,
      headers: { cookie: this.cookie, ...headers },
      isLocal: false,
      body: new Uint8Array(),
    }
    const verify = async (token: string) => {
      this.verified.push(token)
      if (this.areBrokersDown) throw new HttpError(503, 'No broker is available')
      const isForOthers = jwtPart(token, 1)['aud'] === 'console' && this.audiences === undefined
      const options = { code: INVALID_TOKEN, cause: new AuthenticationError('Invalid token') }
      if (this.isTokenRejected || isForOthers) throw new HttpError(401, 'The brokers have rejected the token', options)
      return { user: this.user, expiresMs: this.tokenEndMs }
    }
    const serve = async ({ name, accessToken }: { name: string; accessToken: string }) => {
      await verify(accessToken)
      return { status: 200, contentType: 'text/plain', body: `${name} ${accessToken}` }
    }
    const response = await console
      .respond(request, { verify, serve, hasPasswords: this.hasPasswords, readJson: async () => json })
      .catch(errorResponse)
    const head = [...Object.entries(response.headers ?? {}).flat(), ...(response.cookies ?? [])].join(': \r\n')
    assert.ok(head.length < 3_800, `the headers have ${head.length} bytes`)
    for (const cookie of response.cookies ?? []) {
      const [, name, value] = /^([^=]+)=([^;]*)/.exec(cookie)!
      if (value === '') this.jar.delete(name!)
      else this.jar.set(name!, value!)
    }
    return response
  }

  /** Starts a sign-in, and returns the request with which the provider sends the browser back. */
  async begin(next = '/'): Promise<string> {
    const { headers } = await this.send(`GET /oidc/sign-in?${new URLSearchParams({ next })}`)
    return this.authorize(headers!['location']!)
  }

  authorize(url: string): string {
    const [asked, code] = [new URL(url).searchParams, `code-${this.time.wallMs()}`]
    this.#codes.set(code, asked)
    this.time.advance(1)
    return `GET /oidc/callback?code=${code}&state=${asked.get('state')}`
  }

  /** Resolves with the address at which the browser arrives. */
  async signIn(next = '/'): Promise<string> {
    const { status, headers, body } = await this.send(await this.begin(next))
    if (status === 303) return headers!['location']!
    assert.equal(status, 200, `${body}`)
    const rest = restIn(body)
    for (let index = 1; index <= rest.length; index++) await this.send('POST /oidc/session', { json: { rest, index } })
    return /data-next="([^"]+)"/.exec(`${body}`)![1]!
  }

  async signOut(): Promise<URL> {
    return new URL(JSON.parse(`${(await this.send('POST /oidc/sign-out')).body}`).url)
  }

  async statusOfApi(): Promise<number> {
    return (await this.send('GET /api/v1/topics')).status
  }
}

const restIn = (page: unknown): string[] => /data-parts="([^"]+)"/.exec(`${page}`)![1]!.split(' ')

test('a browser signs in with PKCE, and returns to its page, whatever the request’s headers say', async () => {
  const world = new World({ url: 'https://example.com/kafka' })
  const headers = { ...PAGE, host: 'other.example', 'x-forwarded-host': 'other.example' }
  const first = await world.send('GET /topics/a%2Fb?search=x', { headers })
  assert.equal(
    first.headers!['location'],
    'https://example.com/kafka/oidc/sign-in?next=%2Ftopics%2Fa%252Fb%3Fsearch%3Dx',
  )
  const second = await world.send('GET /oidc/sign-in', { headers })
  const { state, nonce, code_challenge, ...fixed } = Object.fromEntries(
    new URL(second.headers!['location']!).searchParams,
  )
  assert.deepEqual([state!.split('.').length, nonce!.length, code_challenge!.length], [5, 43, 43])
  assert.deepEqual(fixed, {
    client_id: 'console',
    response_type: 'code',
    redirect_uri: 'https://example.com/kafka/oidc/callback',
    scope: 'openid profile',
    code_challenge_method: 'S256',
  })
  assert.match(second.cookies![0]!, /^__Secure-ottla-.*; Path=\/kafka\/; HttpOnly; SameSite=Lax; Secure$/)
  assert.equal(await world.signIn('/topics/a%2Fb?search=x'), 'https://example.com/kafka/topics/a%2Fb?search=x')
  assert.equal((await world.send('GET /api/v1/topics')).body, `Alice ${world.accessToken}`)
  assert.equal(await world.signIn(`/topics?search=${'x'.repeat(600)}`), 'https://example.com/kafka/topics')
})

test('a session ends with its token, and a page renews it a little earlier', async () => {
  const world = new World()
  const { headers } = await world.send('GET /api/v1/topics', { headers: FROM_PAGE })
  assert.equal(headers!['www-authenticate'], 'Bearer realm="Ottla"')
  await world.signIn()
  assert.match(world.cookie, /^__Host-ottla-\w+-session-0=[^;]+$/)
  const statuses = async () => [(await world.send('GET /', { headers: PAGE })).status, await world.statusOfApi()]
  assert.deepEqual(await statuses(), [200, 200])
  world.time.advance(5 * MINUTE_MS - 1)
  assert.deepEqual(await statuses(), [303, 200])
  world.time.advance(1)
  assert.deepEqual(await statuses(), [303, 401])
})

test('every token survives its cookies, and one with 200 groups fits nginx’s limits', async () => {
  const large = signer.token({ sub: 'alice', about: randomBytes(300).toString('hex'), groups: groupsOf(200) })
  for (const token of [large, 'opaque', 'a.b.c', 'a.eyJ9.c.d.e', signer.token({ name: '张"\n' })]) {
    const world = new World()
    Object.assign(world, { accessToken: token, idClaims: { groups: groupsOf(200) } })
    await world.signIn(`/${'x'.repeat(499)}`)
    assert.equal((await world.send('GET /api/v1/topics')).body, `Alice ${token}`)
    // Other tabs wait at the provider's page.
    for (let tab = 0; tab <= ATTEMPTS_MAX; tab++) await world.begin(`/${'x'.repeat(499)}`)
    assert.ok(world.cookie.length < 8_150, `${world.cookie.length}`)
    world.accessToken = 'small'
    await world.signIn()
    assert.equal((await world.send('GET /api/v1/topics')).body, 'Alice small')
  }
  const world = new World()
  world.accessToken = signer.token({ groups: groupsOf(1_500) })
  assert.match(`${(await world.send(await world.begin())).body}`, /too large for cookies/)
})

test('further cookies are set only for the browser that has the first, and only with their own values', async () => {
  const [world, other] = [new World(), new World()]
  world.accessToken = signer.token({ groups: groupsOf(200) })
  const rest = restIn((await world.send(await world.begin())).body)
  const statusOf = async (one: World, json: unknown) => (await one.send('POST /oidc/session', { json })).status
  await other.signIn()
  const before = other.cookie
  assert.equal(await statusOf(new World(), { rest, index: 1 }), 400)
  await statusOf(other, { rest, index: 1 })
  assert.equal(other.cookie, before)
  const padded = { rest: [...rest, 'planted'], index: rest.length + 1 }
  for (const json of [
    null,
    padded,
    { rest, index: 9 },
    { rest, index: 'length' },
    { rest: rest.toReversed(), index: 1 },
  ])
    assert.equal(await statusOf(world, json), 400)
  assert.equal(await world.statusOfApi(), 401)
})

test('refuses a cookie that is changed, has another purpose, or is from another console', async () => {
  const world = new World()
  await world.signIn()
  const [name, value] = [...world.jar][0]!
  const attempt = (await world.begin()).split('state=')[1]!
  const changed = value.slice(0, 200) + (value[200] === 'A' ? 'B' : 'A') + value.slice(201)
  for (const wrong of [changed, value.slice(0, -5), `1.${attempt}`, '0.a', '1.e30....', '99.a']) {
    world.jar.set(name, wrong)
    assert.equal(await world.statusOfApi(), 401)
  }
  world.jar.set(name, value)
  assert.equal(await world.statusOfApi(), 200)
  world.settings['oidc.client.secret'] = 't'.repeat(32)
  assert.equal(await world.statusOfApi(), 401)
})

const REFUSED: Readonly<Record<string, [(world: World, callback: string) => unknown, number, RegExp]>> = {
  'another state': [(_, callback) => `${callback}x`, 400, /has not started/],
  'no state': [(_, callback) => callback.split('&')[0], 400, /has not started/],
  'another verifier in its cookie': [({ jar }) => jar.set([...jar.keys()][0]!, 'v'.repeat(43)), 400, /has not started/],
  'another issuer in the response': [
    (_, callback) => `${callback}&iss=https://other.example`,
    400,
    /unexpected &quot;iss/,
  ],
  'an error': [(_, callback) => `${callback}&error=<b>denied`, 400, /refused the sign-in: &lt;b&gt;denied/],
  'another nonce': [(world) => (world.idClaims = { nonce: 'other' }), 400, /nonce/],
  'an ID token for another client': [(world) => (world.idClaims = { aud: 'other' }), 400, /audience/],
  'an ID token of another issuer': [(world) => (world.idClaims = { iss: 'https://other.example' }), 400, /issuer/],
  'an ID token with another signature': [
    (world) => (world.idSigner = new TestProvider('one', 'RS256')),
    400,
    /signature/,
  ],
  'a token that the brokers reject': [
    (world) => (world.isTokenRejected = true),
    403,
    /rejected the token\. .* the audience/,
  ],
  'an unreachable provider': [(world) => (world.isProviderDown = true), 503, /provider is unavailable/],
  'the metadata of another issuer': [(world) => (world.metadata = { issuer: 'https://other.example' }), 502, /issuer/],
  'a plaintext endpoint': [(world) => (world.metadata = { token_endpoint: 'http://localhost/token' }), 502, /https/],
  'a script as endpoint': [(world) => (world.metadata = { end_session_endpoint: 'javascript:1' }), 502, /scheme/],
}

for (const [name, [spoil, status, message]] of Object.entries(REFUSED)) {
  test(`refuses a callback with ${name}`, async () => {
    const world = new World()
    const callback = await world.begin()
    const spoiled = spoil(world, callback)
    const response = await world.send(typeof spoiled === 'string' ? spoiled : callback)
    assert.equal(response.status, status)
    assert.match(`${response.body}`, message)
    assert.doesNotMatch(world.cookie, /session/)
    assert.deepEqual(
      world.logger.lines.map(({ fields }) => fields['event']),
      ['service.sign-in-failed'],
    )
  })
}

test('refuses a replayed callback, also with its cookie, and the code of another browser', async () => {
  const [world, thief] = [new World(), new World()]
  const callback = await world.begin()
  const headers = { cookie: world.cookie }
  assert.equal((await world.send(callback)).status, 303)
  const before = world.cookie
  assert.deepEqual([(await world.send(callback)).headers!['location'], world.cookie], [`${SETTINGS.url}/`, before])
  const replayed = await world.send(callback, { headers })
  assert.ok(replayed.headers!['location']!.startsWith(`${ISSUER}/auth?`))
  assert.doesNotMatch(`${replayed.cookies}`, /session/)
  const injected = `${(await world.begin()).split('&')[0]}&${(await thief.begin()).split('&')[1]}`
  const again = thief.authorize((await thief.send(injected, { console: world.console() })).headers!['location']!)
  // A code that is rejected starts the sign-in again, but only once.
  assert.match(`${(await thief.send(again.replace('code=code', 'code=other'))).body}`, /invalid_grant/)
  assert.doesNotMatch(thief.cookie, /session/)
})

test('refuses a redirect target outside the console', async () => {
  const world = new World({ url: 'https://example.com/kafka/' })
  const foreign = ['https://other.example', '//other.example', '/\\other.example', 'javascript:1', '', '@other.example']
  for (const next of [...foreign, '/../other', '/%2e%2e/other', '/a/../../other']) {
    const { status, cookies } = await world.send(`GET /oidc/sign-in?${new URLSearchParams({ next })}`)
    assert.deepEqual([status, cookies], [400, undefined], next)
  }
  assert.equal(await world.signIn('/\t/other.example\r\nx: y'), 'https://example.com/kafka//other.examplex:%20y')
  assert.equal(await world.signIn('/oidc/sign-in'), 'https://example.com/kafka/')
})

test('tabs that a browser restores at the same moment all sign in', async () => {
  const world = new World()
  const pages = Array.from({ length: 2 * ATTEMPTS_MAX }, (_, i) => `/topics/${i}`)
  const callbacks = await Promise.all(pages.map((next) => world.begin(next)))
  assert.deepEqual(
    await Array.fromAsync(callbacks, async (callback) => (await world.send(callback)).headers!['location']),
    pages.map((page) => SETTINGS.url + page),
  )
  assert.doesNotMatch(world.cookie, /attempt/)
  await Promise.all([...pages, ...pages].map((next) => world.begin(next)))
  assert.equal(await world.signIn(`/${'x'.repeat(499)}`), `${SETTINGS.url}/${'x'.repeat(499)}`)
})

test('an attempt beyond the bound replaces the oldest', async () => {
  const world = new World()
  const callbacks = await Array.fromAsync({ length: ATTEMPTS_MAX + 2 }, () => world.begin())
  assert.equal(world.jar.size, ATTEMPTS_MAX)
  for (const callback of callbacks.toReversed()) assert.equal((await world.send(callback)).status, 303)
  assert.equal(world.logger.lines.length, ATTEMPTS_MAX)
})

test('a proxy that leaves the console’s path in place causes no loop of redirects', async () => {
  const world = new World({ url: 'https://example.com/kafka' })
  const { headers } = await world.send('GET /kafka/topics', { headers: PAGE })
  const { pathname, search } = new URL(headers!['location']!)
  const { status, body } = await world.send(`GET ${pathname}${search}`, { headers: PAGE })
  assert.equal(status, 404)
  assert.match(`${body}`, /The proxy must remove \/kafka from the path/)
})

test('a session that the brokers begin to reject causes no loop of redirects', async () => {
  const world = new World()
  await world.signIn()
  world.isTokenRejected = true
  const page = await world.send('GET /', { headers: { ...PAGE, 'accept-language': 'de,zh-CN;q=0.9,en;q=0.8' } })
  assert.equal(page.status, 403)
  assert.match(`${page.body}`, /<html lang="zh">.*无法登录/)
  assert.match(`${(await world.send('GET /api/v1/topics')).body}`, /SIGN_IN_REQUIRED/)
})

test('signing out ends both sessions, and the next sign-in asks for credentials even if the provider was down', async () => {
  const world = new World()
  const prompt = async () =>
    new URL((await world.send('GET /oidc/sign-in')).headers!['location']!).searchParams.get('prompt')
  await world.signIn()
  await world.send('GET /oidc/sign-out')
  assert.equal(await world.statusOfApi(), 200)
  const { pathname, searchParams } = await world.signOut()
  assert.deepEqual(
    [pathname, ...searchParams.keys()],
    ['/logout', 'client_id', 'id_token_hint', 'post_logout_redirect_uri', 'logout_uri'],
  )
  assert.deepEqual([await world.statusOfApi(), await prompt()], [401, 'login'])
  assert.deepEqual(
    world.logger.lines.map(({ fields }) => `${fields['event']} ${fields['user']}`),
    ['service.signed-in alice', 'service.signed-out alice'],
  )
  await world.signIn()
  assert.equal(await prompt(), null)
  world.isProviderDown = true
  assert.equal(await world.statusOfApi(), 200)
  assert.equal((await world.signOut()).href, 'https://kafka.example.com/oidc/signed-out')
  world.isProviderDown = false
  assert.deepEqual([await world.statusOfApi(), await prompt()], [401, 'login'])
})

test('signing out ends each of a browser’s sessions', async () => {
  const world = new World()
  const large = signer.token({ groups: groupsOf(200) })
  // Tabs that sign in at the same moment do not see each other's cookies.
  const ofTabs = []
  for (const accessToken of ['small', large, large]) {
    world.jar.clear()
    world.accessToken = accessToken
    await world.signIn()
    ofTabs.push(...world.jar)
  }
  for (const [name, value] of ofTabs) world.jar.set(name, value)
  assert.equal(await world.statusOfApi(), 200)
  await world.signOut()
  assert.equal(await world.statusOfApi(), 401)
  assert.doesNotMatch(world.cookie, /session-/)
})

test('bounds the requests that wait for the provider, and signs in again once they have ended', async () => {
  const [world, gate] = [new World(), deferred<void>()]
  const [callback, console] = [await world.begin(), world.console()]
  world.tokenGate = gate.promise
  const all = Array.from({ length: TOKEN_REQUESTS_MAX + 1 }, () => world.send(callback, { console }))
  assert.equal((await Promise.race(all)).status, 429)
  gate.resolve()
  await Promise.all(all)
  assert.equal((await world.send(await world.begin(), { console })).status, 303)
})

test('a browser signs in at once after the provider has rotated its key', async () => {
  const world = new World()
  const console = world.console()
  const signIn = async () => (await world.send(await world.begin(), { console })).status
  assert.equal(await signIn(), 303)
  world.idSigner = new TestProvider('two', 'RS256')
  world.keySet = world.idSigner.keySet()
  assert.equal(await signIn(), 303)
})

test('logs a bounded number of failed sign-ins in a minute, and says so', async () => {
  const world = new World()
  const console = world.console()
  const fail = async () => assert.equal((await world.send('GET /oidc/callback', { console })).status, 400)
  for (let i = 0; i < 2 * WARNINGS_PER_MINUTE_MAX; i++) await fail()
  world.time.advance(MINUTE_MS)
  await fail()
  assert.deepEqual(
    world.logger.lines.slice(WARNINGS_PER_MINUTE_MAX - 1).map(({ fields }) => fields['event']),
    ['service.sign-in-failed', 'service.sign-in-failures-omitted', 'service.sign-in-failed'],
  )
})

test('tabs with large sessions all sign in, in whatever order they store their cookies, and one session remains', async () => {
  const orders = [
    [0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2],
    [0, 1, 2, 0, 1, 2, 0, 1, 2, 0, 1, 2],
    [2, 1, 1, 0, 2, 0, 0, 2, 1, 1, 2, 0],
  ]
  for (const order of orders) {
    const world = new World()
    world.accessToken = signer.token({ groups: groupsOf(200) })
    // The tabs renew this session.
    await world.signIn()
    const count = world.jar.size
    const callbacks = await Array.fromAsync({ length: 3 }, () => world.begin())
    const tabs = await Array.fromAsync(callbacks, async (callback) => {
      return { rest: restIn((await world.send(callback)).body), index: 0 }
    })
    for (const tab of order.map((i) => tabs[i]!)) {
      if (tab.index === tab.rest.length) continue
      tab.index++
      assert.equal((await world.send('POST /oidc/session', { json: tab })).status, 204)
      if (tab.index === tab.rest.length) assert.equal(await world.statusOfApi(), 200)
    }
    assert.deepEqual([await world.statusOfApi(), world.jar.size], [200, count])
    await world.signOut()
    assert.doesNotMatch(world.cookie, /session/)
  }
})

test('a sign-in that was left overnight starts again, but a browser without cookies does not loop', async () => {
  const world = new World()
  const restart = async (callback: string) => world.authorize((await world.send(callback)).headers!['location']!)
  let callback = await world.begin('/topics/a')
  for (let night = 0; night < 2; night++) {
    world.time.advance(12 * 60 * MINUTE_MS)
    world.jar.clear()
    callback = await restart(callback)
  }
  assert.equal((await world.send(callback)).headers!['location'], `${SETTINGS.url}/topics/a`)
  assert.deepEqual([await world.statusOfApi(), world.clientCredentials.length], [200, 1])

  callback = await world.begin('/topics/a')
  world.jar.clear()
  callback = await restart(callback)
  world.jar.clear()
  const { status, body } = await world.send(callback)
  assert.deepEqual([status, world.cookie], [400, ''])
  assert.match(`${body}`, /does not keep the cookies.*sign-in\?next=%2Ftopics%2Fa"/)
})

test('the address for signing out has the ID token only if no listener would accept it', async () => {
  const cases: [TokenAudiences | undefined, string | string[], boolean][] = [
    [['kafka'], 'console', true],
    [[], 'console', true],
    [['console'], 'console', false],
    [['kafka', 'console'], 'console', false],
    [['kafka'], ['kafka', 'console'], false],
    ['any', 'console', false],
    // In front of another cluster, the brokers are asked.
    [undefined, 'console', true],
    [undefined, ['kafka', 'console'], false],
  ]
  for (const [audiences, aud, isShown] of cases) {
    const world = Object.assign(new World(), { audiences, idClaims: { aud, azp: 'console' } })
    await world.signIn()
    assert.equal((await world.signOut()).searchParams.has('id_token_hint'), isShown, `${audiences} ${aud}`)
    assert.equal(world.verified.length, audiences === undefined ? 2 : 1)
  }
})

test('with an opaque access token, the ID token is used if the brokers expect it, and otherwise the error names the ways out', async () => {
  for (const accessToken of ['ya29.a0Af.x', `${signer.token({}).split('.')[0]}..iv.text.tag`]) {
    for (const audiences of [['kafka'], undefined]) {
      const world = Object.assign(new World(), { accessToken, audiences, isTokenRejected: true })
      const { status, body } = await world.send(await world.begin())
      assert.equal(status, 502)
      assert.match(`${body}`, /opaque access token.*authorization\.parameters.*expected\.audience/)
    }
    const world = Object.assign(new World(), { accessToken, audiences: ['console'] })
    await world.signIn()
    assert.deepEqual([jwtPart(world.verified[0]!, 1)['aud'], await world.statusOfApi()], ['console', 200])
    assert.doesNotMatch((await world.signOut()).href, /eyJ/)
  }
})

test('the ID token is presented only if it is for the brokers and the access token is not', async () => {
  const cases: [TokenAudiences, string | undefined, string | undefined][] = [
    [['console'], 'https://graph.example.com', 'console'],
    [['console'], undefined, 'console'],
    [['kafka', 'console'], 'kafka', 'kafka'],
    [['kafka'], 'other', 'other'],
    [[], undefined, undefined],
    ['any', 'other', 'other'],
  ]
  for (const [audiences, aud, presented] of cases) {
    const world = Object.assign(new World(), { audiences, accessToken: signer.token({ sub: 'alice', aud }) })
    await world.signIn()
    assert.equal(jwtPart(world.verified[0]!, 1)['aud'], presented, `${audiences} ${aud}`)
  }
})

test('with max_age, the ID token must show a recent authentication', async () => {
  for (const [idClaims, status] of [
    [{ auth_time: 2 ** 32 }, 303],
    [{ auth_time: 1 }, 400],
    [{}, 400],
  ] as const) {
    const world = Object.assign(new World({ 'oidc.authorization.parameters': 'max_age=3600' }), { idClaims })
    assert.equal((await world.send(await world.begin())).status, status)
  }
})

test('settings add parameters, choose how the secret is sent, and replace the address for signing out', async () => {
  const secret = 'a-b_c.d~e+f:g'.repeat(3)
  const usual = new World({ 'oidc.client.secret': secret })
  await usual.signIn()
  assert.deepEqual(usual.clientCredentials, [`console:${'a-b_c.d~e%2Bf%3Ag'.repeat(3)}`])
  const world = new World({
    'oidc.client.secret': secret,
    'oidc.authorization.parameters': 'audience=kafka&resource=a&resource=b',
    'oidc.client.auth.method': 'client_secret_post',
    'oidc.logout.url': `${ISSUER}/v2/logout?returnTo=x`,
  })
  const asked = new URL((await world.send('GET /oidc/sign-in')).headers!['location']!).searchParams
  assert.deepEqual([asked.get('audience'), ...asked.getAll('resource')], ['kafka', 'a', 'b'])
  await world.signIn()
  assert.deepEqual(world.clientCredentials, [secret])
  assert.match((await world.signOut()).href, /\/v2\/logout\?returnTo=x&client_id=console&/)
})

test('passwords keep working for clients that wait for a challenge, and for a browser while the provider is down', async () => {
  const world = new World()
  const console = world.console()
  const challengeTo = async (line: string, headers = {}) =>
    (await world.send(line, { headers })).headers!['www-authenticate']?.match(/Basic|Bearer/g)?.join()
  assert.equal(await challengeTo('GET /api/v1/topics'), 'Basic,Bearer')
  assert.equal(await challengeTo('GET /api/v1/topics', PAGE), 'Basic,Bearer')
  assert.equal(await challengeTo('GET /api/v1/topics', FROM_PAGE), 'Bearer')

  // The console has seen the provider a moment ago.
  assert.equal((await world.send('GET /oidc/sign-in', { console })).status, 303)
  world.isProviderDown = true
  const { status, body } = await world.send('GET /oidc/sign-in', { console })
  assert.equal(status, 503)
  assert.match(`${body}`, /href="https:\/\/kafka.example.com\/oidc\/password"/)
  assert.equal((await world.send('GET /oidc/password')).headers!['location'], `${SETTINGS.url}/`)
  assert.equal(await challengeTo('GET /', PAGE), 'Basic')
  world.isProviderDown = false
  await world.begin()
  assert.equal((await world.send('GET /', { headers: PAGE })).status, 303)

  world.jar.clear()
  world.hasPasswords = false
  assert.equal(await challengeTo('GET /api/v1/topics'), 'Bearer')
  assert.doesNotMatch(`${(await world.send('GET /oidc/signed-out')).body}`, /password/)
  assert.equal((await world.send('GET /oidc/password')).status, 404)
})

test('a session ends with the first of its token, the provider’s lifetime and twelve hours', async () => {
  const HOUR_S = 3_600
  for (const [tokenMs, statedS, lifetimeMs] of [
    [40_000, 300, 40_000],
    [Number.POSITIVE_INFINITY, 24 * HOUR_S, 12 * 60 * MINUTE_MS],
  ] as const) {
    const world = new World()
    const callback = await world.begin()
    Object.assign(world, { tokenEndMs: world.time.wallMs() + tokenMs, expiresIn: statedS })
    assert.match(
      `${(await world.send(callback)).cookies}`,
      new RegExp(`session-0=[^;]+; Max-Age=${lifetimeMs / 1000};`),
    )
    // A short session is renewed in its last quarter, so that renewals cannot follow each other at once.
    const earlyMs = Math.min(30_000, lifetimeMs / 4)
    const statusAfter = async (delayMs: number) => {
      world.time.advance(delayMs)
      return `${(await world.send('GET /', { headers: PAGE })).status} ${await world.statusOfApi()}`
    }
    assert.deepEqual(
      [await statusAfter(lifetimeMs - earlyMs - 1), await statusAfter(1), await statusAfter(earlyMs)],
      ['200 200', '303 200', '303 401'],
    )
  }
})

test('a token that has already expired begins no session', async () => {
  const world = new World()
  const callback = await world.begin()
  world.tokenEndMs = world.time.wallMs()
  assert.equal((await world.send(callback)).status, 502)
  assert.equal(world.cookie, '')
})

test('the shown name is the user’s if the ID token has none, and is bounded', async () => {
  for (const [name, shown] of [
    [undefined, 'alice'],
    ['x'.repeat(500), 'x'.repeat(100)],
  ]) {
    const world = Object.assign(new World(), { idClaims: { name } })
    await world.signIn()
    assert.equal(`${(await world.send('GET /api/v1/topics')).body}`.split(' ')[0], shown)
  }
})

test('an outage of the brokers does not ask for another sign-in', async () => {
  const world = new World()
  await world.signIn()
  world.areBrokersDown = true
  assert.deepEqual([(await world.send('GET /', { headers: PAGE })).status, await world.statusOfApi()], [503, 503])
})

test('only a browser’s request for a page is sent to the provider, and any sign of a browser prevents a password prompt', async () => {
  const world = new World()
  const outcomeOf = async (line: string, headers: object) => {
    const response = await world.send(line, { headers })
    return `${response.status} ${response.headers!['www-authenticate']?.includes('Basic')}`
  }
  assert.equal(await outcomeOf('POST /topics', { ...PAGE, ...FROM_PAGE }), '401 false')
  assert.equal(await outcomeOf('POST /oidc/sign-in', FROM_PAGE), '401 false')
  assert.equal(await outcomeOf('GET /api/v1/topics', { ...PAGE, ...FROM_PAGE }), '303 undefined')
  assert.equal(await outcomeOf('GET /api/v1/topics', { referer: SETTINGS.url }), '401 false')
  await world.begin()
  assert.equal(await outcomeOf('GET /api/v1/topics', {}), '401 false')
  await world.send('GET /oidc/password')
  assert.equal(await outcomeOf('GET /api/v1/topics', FROM_PAGE), '401 true')
  world.hasPasswords = false
  assert.equal(await outcomeOf('GET /', PAGE), '303 undefined')
})

test('a choice of passwords does not end a session, and an overlong path opens the first page', async () => {
  const world = new World()
  assert.equal(await world.signIn(`/${'x'.repeat(500)}`), `${SETTINGS.url}/`)
  await world.send('GET /oidc/password')
  assert.equal((await world.send('GET /', { headers: PAGE })).status, 200)
})

test('a tab with a large session gives way only to a newer session of the same user', async () => {
  for (const [user, survivor] of [
    ['alice', 'Newer'],
    ['bob', 'Alice'],
  ] as const) {
    const world = new World()
    world.accessToken = signer.token({ groups: groupsOf(200) })
    const rest = restIn((await world.send(await world.begin())).body)
    Object.assign(world, { accessToken: 'small', user, idClaims: { name: 'Newer' } })
    await world.signIn()
    for (let index = 1; index <= rest.length; index++) await world.send('POST /oidc/session', { json: { rest, index } })
    assert.equal(`${(await world.send('GET /api/v1/topics')).body}`.split(' ')[0], survivor)
    assert.equal(world.jar.size, user === 'alice' ? 1 : rest.length + 1)
  }
})

test('a large session’s cookies last as long as its token, and the first only a minute until the others are stored', async () => {
  const world = new World()
  world.accessToken = signer.token({ groups: groupsOf(200) })
  const agesIn = ({ cookies }: HttpResponse) => `${cookies}`.match(/(?<=session-[^;]+; Max-Age=)\d+/g)
  const callback = await world.send(await world.begin())
  const rest = restIn(callback.body)
  const ages = [agesIn(callback)]
  for (const index of [1, rest.length])
    ages.push(agesIn(await world.send('POST /oidc/session', { json: { rest, index } })))
  assert.deepEqual(ages, [['60'], ['300'], ['300', '300']])
})

test('a small session replaces a large one, and signing out without a session logs no user', async () => {
  const world = new World()
  await world.signOut()
  assert.deepEqual(world.logger.lines, [])
  world.accessToken = signer.token({ groups: groupsOf(200) })
  await world.signIn()
  world.accessToken = 'small'
  await world.signIn()
  assert.match(world.cookie, /^[^;]+session-0=[^;]+$/)
})

test('the Back button takes a signed-in browser to its page, and an unknown callback to an error', async () => {
  const world = new World()
  const callback = await world.begin('/topics/a')
  await world.send(callback)
  assert.equal((await world.send(callback)).headers!['location'], `${SETTINGS.url}/topics/a`)
  assert.equal((await world.send('GET /oidc/callback?code=a&state=b')).status, 400)
  assert.deepEqual([await world.statusOfApi(), world.clientCredentials.length], [200, 1])
})

test('the cookies of a choice have the names that the consoles of other brokers read, and last as long as it matters', async () => {
  const world = new World()
  const setBy = async (line: string) =>
    `${(await world.send(line)).cookies}`.match(/(?<=ottla-\w{6}-)[^;]+; Max-Age=\d+/g)
  assert.deepEqual(await setBy('GET /oidc/password'), ['password=1; Max-Age=600'])
  assert.deepEqual(await setBy('POST /oidc/sign-out'), [`signed-out=1; Max-Age=${30 * 86_400}`])
})

test('a small session clears the cookies of a large one, but neither its own nor those that a tab is still storing', async () => {
  const world = new World()
  const large = signer.token({ groups: groupsOf(200) })
  const clearedBy = ({ cookies = [] }: HttpResponse) => cookies.filter((one) => /session-[^=]*=;/.test(one)).length
  await world.signIn()
  world.accessToken = large
  const rest = restIn((await world.send(await world.begin())).body)
  Object.assign(world, { accessToken: 'small', user: 'bob' })
  assert.equal(clearedBy(await world.send(await world.begin())), 0)
  const store = (index: number) => world.send('POST /oidc/session', { json: { rest, index } })
  for (let index = 1; index <= rest.length; index++) await store(index)
  assert.deepEqual([clearedBy(await store(1)), await world.statusOfApi()], [0, 200])
})

test('further cookies must be a list of plain values, even in a browser that is signed in', async () => {
  const world = new World()
  await world.signIn()
  const statusOf = async (rest: unknown, index: unknown = 1) =>
    (await world.send('POST /oidc/session', { json: { rest, index } })).status
  assert.equal(await statusOf(['a.B-_1']), 204)
  for (const rest of ['a', [1], ['a', 'b; Path=/'], ['; a'], ['']]) assert.equal(await statusOf(rest), 400)
  for (const index of ['1', 0, 2]) assert.equal(await statusOf(['a'], index), 400)
})

test('warnings resume after a minute of monotonic time, also those of signing out', async () => {
  const world = new World()
  const console = world.console()
  world.isProviderDown = true
  const warningsAfter = async (count: number): Promise<unknown[]> => {
    world.logger.lines.length = 0
    for (let i = 0; i < count; i++) await world.send('POST /oidc/sign-out', { console, headers: { cookie: '' } })
    return world.logger.lines.map(({ fields }) => fields['event'])
  }
  assert.deepEqual(
    await warningsAfter(WARNINGS_PER_MINUTE_MAX),
    Array(WARNINGS_PER_MINUTE_MAX).fill('service.sign-out-incomplete'),
  )
  world.time.advance(MINUTE_MS - 1)
  world.time.jumpWall(MINUTE_MS)
  assert.deepEqual(await warningsAfter(2), ['service.sign-in-failures-omitted'])
  world.time.advance(1)
  assert.deepEqual(await warningsAfter(1), ['service.sign-out-incomplete'])
})

test('a path of 500 characters is kept, a longer one loses its query, and the routes of the sign-in are no target', async () => {
  const path = (length: number) => '/a?'.padEnd(length, 'b')
  const pages = await Array.fromAsync([path(500), path(501), '/oidc/sign-out', '/a/oidc/'], (next) =>
    new World().signIn(next),
  )
  assert.deepEqual(
    pages,
    [path(500), '/a', '/', '/a/oidc/'].map((page) => SETTINGS.url + page),
  )
})

test('a sign-in needs the required claims, and an ID token that was issued to the console', async () => {
  for (const [idClaims, status] of [
    [{ hd: 'example.com', azp: 'console' }, 303],
    [{ hd: 'example.com', azp: 'job' }, 400],
    [{ hd: 'example.org' }, 403],
    [{}, 403],
  ] as const) {
    const world = Object.assign(new World({ 'oidc.required.claims': 'hd=example.com' }), { idClaims })
    assert.equal((await world.send(await world.begin())).status, status)
  }
})

test('a prompt that the provider refuses is not repeated, and Google is asked for one that it has', async () => {
  const asked = async (world: World) =>
    new URL((await world.send('GET /oidc/sign-in')).headers!['location']!).searchParams
  const world = new World()
  await world.signIn()
  await world.signOut()
  for (const [error, prompt] of [
    ['access_denied', 'login'],
    ['invalid_request', null],
  ]) {
    await world.send(`GET /oidc/callback?error=${error}&state=${(await asked(world)).get('state')}`)
    assert.equal((await asked(world)).get('prompt'), prompt)
  }
  const google = new World({ 'oidc.client.id': '1.apps.googleusercontent.com' })
  await google.signOut()
  assert.equal((await asked(google)).get('prompt'), 'select_account')
})

test('a sign-out without an ID token stays at the console if the provider would refuse it, or has already got it', async () => {
  const world = new World()
  await world.signIn()
  assert.deepEqual([(await world.signOut()).origin, (await world.signOut()).pathname], [ISSUER, '/oidc/signed-out'])
  world.metadata = { end_session_endpoint: `${ISSUER}/oauth2/default/v1/logout` }
  for (const [audiences, origin] of [
    [['kafka'], ISSUER],
    [['console'], SETTINGS.url],
  ] as const) {
    world.audiences = audiences
    await world.signIn()
    assert.equal((await world.signOut()).origin, origin)
  }
})
