import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpReply, OutgoingRequest } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { AuthenticationError } from '@ottla/client/errors'
import { cachedToken, requestToken, type TokenRequest } from './identity-provider.ts'
import { run } from './testing/cli-fixture.ts'

const REQUEST: TokenRequest = {
  url: new URL('https://provider/token?x=1'),
  clientId: 'job:1',
  clientSecret: 'hush/+',
  scope: ' kafka.write a&b ',
  encodes: false,
}

async function fetchFrom(
  reply: HttpReply,
  more: Partial<TokenRequest> = {},
): Promise<{ token: string; sent: OutgoingRequest }> {
  const sent: OutgoingRequest[] = []
  const http = async (request: OutgoingRequest): Promise<HttpReply> => {
    sent.push(request)
    return reply
  }
  return { token: await requestToken({ ...REQUEST, ...more }, http), sent: sent[0]! }
}

test('sends the client credentials to the identity provider in the same form as the Java client', async () => {
  const reply = { status: 200, body: '{"access_token":" a.b.c ","expires_in":60}' }
  const { token, sent } = await fetchFrom(reply)
  assert.equal(token, 'a.b.c')
  assert.equal(sent.body, 'grant_type=client_credentials&scope=kafka.write+a%26b')
  assert.equal(sent.headers!['authorization'], `Basic ${Buffer.from('job:1:hush/+').toString('base64')}`)
  const encoded = await fetchFrom(reply, { encodes: true, scope: '' })
  assert.equal(encoded.sent.headers!['authorization'], `Basic ${Buffer.from('job%3A1:hush%2F%2B').toString('base64')}`)
  assert.equal(encoded.sent.body, 'grant_type=client_credentials')
})

test('rejected credentials fail authentication, but an identity provider outage is retriable', async () => {
  const rejection = { status: 401, body: '{"error":"invalid_client","error_description":"who?"}' }
  await assert.rejects(fetchFrom(rejection), (error) => {
    assert.ok(error instanceof AuthenticationError)
    assert.equal(error.message, 'Cannot get a token from https://provider/token: status 401, invalid_client, who?')
    return true
  })
  await assert.rejects(fetchFrom({ status: 200, body: 'hello' }), AuthenticationError)
  await assert.rejects(fetchFrom({ status: 503, body: '' }), NetworkError)
})

test('a token is reused for most of its lifetime, and a failure is not cached', async () => {
  const time = new FakeTime({ wallMs: 1_000_000 })
  let requestCount = 0
  const token = cachedToken(async () => {
    if (++requestCount === 1) throw new Error('away')
    const claims = { exp: time.wallMs() / 1000 + 100, asked: requestCount }
    return `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.AA`
  }, time)
  await assert.rejects(token(), /away/)
  const [one, other] = await Promise.all([token(), token()])
  assert.equal(one, other)
  time.advance(79_000)
  assert.equal(await token(), one)
  time.advance(1_000)
  assert.notEqual(await token(), one)
  assert.equal(requestCount, 3)
})

/** A provider whose clock is `aheadMs` ahead of the client's, and whose tokens are valid for 100 seconds. */
function provider(aheadMs = 0) {
  const time = new FakeTime({ wallMs: 1_000_000 })
  const state = { failure: null as Error | null, asked: 0 }
  const token = cachedToken(async () => {
    state.asked++
    if (state.failure !== null) throw state.failure
    const iat = (time.wallMs() + aheadMs) / 1000
    return `e30.${Buffer.from(JSON.stringify({ iat, exp: iat + 100, n: state.asked })).toString('base64url')}.AA`
  }, time)
  return { time, state, token }
}

test('falls back to the unexpired cached token while the identity provider is unavailable', async () => {
  const { time, state, token } = provider()
  const first = await token()
  state.failure = new NetworkError('away', 'ECONNREFUSED')
  time.advance(80_000)
  assert.deepEqual([await token(), await token(), state.asked], [first, first, 2])
  time.advance(10_000)
  assert.deepEqual([await token(), state.asked], [first, 3])
  time.advance(10_000)
  await assert.rejects(token(), /away/)
  state.failure = null
  assert.notEqual(await token(), first)
})

test('stops using the cached token once the identity provider rejects the client', async () => {
  const { time, state, token } = provider()
  await token()
  state.failure = new AuthenticationError('refused')
  time.advance(80_000)
  await assert.rejects(token(), /refused/)
})

test('does not cache a token beyond its lifetime if the provider’s clock is ahead', async () => {
  const { time, token } = provider(600_000)
  const first = await token()
  time.advance(79_999)
  assert.equal(await token(), first)
  time.advance(1)
  assert.notEqual(await token(), first)
})

const URL_SETTING = 'sasl.oauthbearer.token.endpoint.url'
for (const [lines, code, expected] of [
  [[`${URL_SETTING}=file:///home/token`], 3, /Cannot reach/],
  [[`${URL_SETTING}=http://provider/token`], 2, /plaintext http to provider is insecure/],
  [[], 2, /"sasl\.oauthbearer\.token\.endpoint\.url" is missing/],
  [[`${URL_SETTING}=https://provider/token`], 2, /client\.credentials\.client\.id" is missing/],
  [
    [`${URL_SETTING}=https://provider/`, 'sasl.jaas.config=a.B required clientId="a" clientSecret="hush";'],
    3,
    /Cannot reach/,
  ],
] as const) {
  test(`exits with code ${code} for OAUTHBEARER with ${lines.join(', ') || 'nothing'}`, async () => {
    const all = ['security.protocol=SASL_SSL', 'sasl.mechanism=OAUTHBEARER', ...lines]
    const files = { '/home/a.properties': Buffer.from(all.join('\n')) }
    const result = await run(['topic', 'list', '--command-config', '/home/a.properties'], files)
    assert.equal(result.code, code, result.err)
    assert.match(result.err, expected)
    assert.doesNotMatch(result.err, /hush/)
  })
}
