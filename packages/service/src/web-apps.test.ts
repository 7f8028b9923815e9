import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rulesAt } from './access-policy.ts'
import { guard, isGuess } from './guard.ts'
import { HttpError } from './http-error.ts'
import { errorResponse } from './responses.ts'
import { originsIn, respondToWebApp } from './web-apps.ts'

const SHOP = 'https://shop.example.com'

function responseTo(method: string, headers: Record<string, string>, status: number) {
  const respond = async () =>
    status === 500 ? Promise.reject(new Error('planted')) : errorResponse(new HttpError(status, 'No'))
  return respondToWebApp({ method, headers }, { origins: [SHOP], respond })
}

test('an EventSource receives a transient error as a final event, and a permanent error as an HTTP status', async () => {
  const headers = { accept: 'text/event-stream', origin: SHOP }
  for (const status of [429, 500, 502, 503, 504]) {
    const response = await responseTo('GET', headers, status)
    assert.deepEqual([response.status, response.headers!['access-control-allow-origin']], [200, SHOP])
    assert.match(response.body as string, /^retry: 1000\nevent: failure\ndata: \{"message":".*"\}\n\n$/)
  }
  assert.equal((await responseTo('GET', headers, 403)).status, 403)
  assert.equal((await responseTo('POST', headers, 503)).status, 503)
  assert.equal((await responseTo('GET', {}, 503)).status, 503)
  assert.equal((await responseTo('GET', { accept: '*/*' }, 503)).status, 503)
})

test('a CORS preflight request succeeds only for an allowed origin', async () => {
  assert.equal((await responseTo('OPTIONS', { origin: SHOP }, 401)).status, 204)
  const { status, headers } = await responseTo('OPTIONS', { origin: `${SHOP}.evil.example` }, 403)
  assert.deepEqual([status, headers!['access-control-allow-origin']], [403, undefined])
  assert.deepEqual(originsIn(` ${SHOP}/, *, null, file:///a`), [SHOP])
})

test('cross-origin remote requests need an allowed origin and either allow.anonymous or an access_token parameter', () => {
  const cluster = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [] }
  const rulesOf = (settings: Record<string, string>, isForWebApps = true) =>
    rulesAt({ name: 'sample', settings, access: { isForWebApps }, cluster }, undefined)
  const headers = { host: 'kafka1:9092', origin: SHOP, 'sec-fetch-site': 'cross-site' }
  const request = { method: 'POST', url: '/?access_token=secret', headers, isLocal: false, body: new Uint8Array() }
  const origins = { 'allowed.origins': SHOP }
  assert.throws(() => guard(request, rulesOf({ 'allow.anonymous': 'true' })), /sample\.allowed\.origins/)
  assert.throws(() => guard(request, rulesOf(origins)), /remote access/)
  assert.equal(guard(request, rulesOf({ ...origins, 'allow.anonymous': 'true' })).login, null)
  assert.equal(guard(request, rulesOf({ ...origins, token: 'secret' })).login, null)
  assert.throws(() => guard(request, rulesOf({ ...origins, token: 'other' })), { status: 401 })
  assert.throws(() => guard(request, rulesOf({ ...origins, token: 'secret' }, false)), { status: 401 })
  assert.ok(isGuess(request, rulesOf({ token: 'other' })))
})

test('a preflight allows its origin to send credentials and the requested headers, and is cached for no other', async () => {
  const { headers = {} } = await responseTo(
    'OPTIONS',
    { origin: SHOP, 'access-control-request-headers': 'x-event' },
    401,
  )
  const allowed = ['origin', 'credentials', 'methods', 'headers'].map((name) => headers[`access-control-allow-${name}`])
  assert.deepEqual([...allowed, headers['vary']], [SHOP, 'true', 'GET, POST', 'x-event', 'origin'])
})
