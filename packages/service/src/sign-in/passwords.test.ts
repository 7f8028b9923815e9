import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpError } from '../http-error.ts'
import type { ServiceRequest } from '../service-config.ts'
import { failureResponse, signOutResponse, withoutPlaceholder } from './passwords.ts'

const PLACEHOLDER = { authorization: `Basic ${btoa('signed-out:signed-out')}` }
const REAL = { authorization: `Basic ${btoa('ann:secret')}` }
const PAGE = { accept: 'text/html,*/*' }

function get(url: string, headers: Record<string, string> = {}): ServiceRequest {
  return { method: 'GET', url, headers, isLocal: true, body: new Uint8Array() }
}

test('only the placeholder is accepted for a sign-out, and it is no password elsewhere', async () => {
  const statusOf = async (request: ServiceRequest, service = 'console') =>
    (await signOutResponse(request, service))?.status
  assert.deepEqual(
    await Promise.all([{}, REAL, PLACEHOLDER].map((sent) => statusOf(get('/sign-out', sent)))),
    [401, 401, 200],
  )
  assert.equal(await statusOf(get('/sign-out'), 'registry'), undefined)
  assert.equal(await statusOf({ ...get('/sign-out'), method: 'POST' }), undefined)
  assert.equal(await statusOf(get('/topics', PLACEHOLDER)), undefined)
  assert.deepEqual(withoutPlaceholder(get('/', { ...PLACEHOLDER, ...PAGE })).headers, PAGE)
  assert.deepEqual(withoutPlaceholder(get('/', REAL)).headers, REAL)
})

test('a browser is signed out only if it has stopped sending its password', async () => {
  const textOf = async (headers: Record<string, string>) =>
    String((await signOutResponse(get('/signed-out', headers), 'console'))!.body)
  assert.match(await textOf(PLACEHOLDER), /You have signed out/)
  assert.match(await textOf({}), /You have signed out/)
  assert.match(await textOf(REAL), /has kept your password/)
})

test('a browser that is not admitted gets a page with the challenge, and a program gets JSON', async () => {
  const error = new HttpError(401, '<b>No</b>')
  const page = await failureResponse(error, { request: get('/topics', PAGE), service: 'console' })
  assert.deepEqual([page.status, page.headers!['www-authenticate']?.slice(0, 5)], [401, 'Basic'])
  assert.match(String(page.body), /missing or wrong.*&lt;b&gt;No/)
  const others = [
    { request: get('/topics'), service: 'console' },
    { request: get('/api/v1/topics', PAGE), service: 'console' },
    { request: { ...get('/topics', PAGE), method: 'POST' }, service: 'console' },
    { request: get('/subjects', PAGE), service: 'registry' },
  ]
  for (const other of others) assert.equal((await failureResponse(error, other)).contentType, 'application/json')
})
