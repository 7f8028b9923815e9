import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rejectionOf } from './audit.ts'
import type { ServiceRequest } from './service-config.ts'

const REQUEST: ServiceRequest = { method: 'GET', url: '/a', headers: {}, isLocal: false, body: new Uint8Array() }

test('denials and failed authentications are audited, but not a first request without credentials', () => {
  const withPassword = { headers: { authorization: 'Basic eDp5' } }
  const cases = [
    [{}, 403, 403],
    [{}, 401, undefined],
    [withPassword, 401, 401],
    [withPassword, 400, undefined],
    [withPassword, 200, undefined],
    [{ url: '/a?b=c&access_token=x' }, 401, 401],
    [{ url: '/oidc/callback?code=x' }, 400, 401],
    [{ url: '/oidc/callback?code=x' }, 302, undefined],
  ] as const
  for (const [fields, status, audited] of cases)
    assert.equal(
      rejectionOf({ ...REQUEST, ...fields }, { status, user: null })?.status,
      audited,
      JSON.stringify([fields, status]),
    )
})

test("a rejection has the caller's address, and not the query, which may contain a token", () => {
  const request = { ...REQUEST, url: '/a?access_token=x', remoteAddress: '192.0.2.1', listener: 'L' }
  const forwarded = { address: '192.0.2.2', principal: null, signed: new Uint8Array() }
  for (const [sent, address] of [
    [request, '192.0.2.1'],
    [{ ...request, caller: forwarded }, '192.0.2.2'],
  ] as const) {
    const caller = { user: 'ann', address, listener: 'L' }
    assert.deepEqual(rejectionOf(sent, { status: 403, user: 'ann' }), {
      caller,
      status: 403,
      method: 'GET',
      path: '/a',
    })
  }
})

test('a request from within the process has the loopback address, and no listener', () => {
  const { caller } = rejectionOf(REQUEST, { status: 403, user: null })!
  assert.deepEqual(caller, { user: null, address: '127.0.0.1', listener: '' })
})

test("a denial names the topic of a console's or a gateway's route, and only then the missing permission", () => {
  for (const [url, permission, expected] of [
    ['/api/v1/topics/orders/records?x=1', 'Read', { topic: 'orders', permission: 'Read' }],
    ['/topics/%6Fr%64ers%ff', undefined, { topic: 'orders%ff' }],
    ['/queues/mails', undefined, { topic: 'mails' }],
    ['/groups/topics/a', 'Read', {}],
    ['/topics/', 'Read', {}],
  ] as const) {
    const { caller, status, method, path, ...denied } = rejectionOf(
      { ...REQUEST, url },
      { status: 403, user: 'ann', permission },
    )!
    assert.deepEqual(denied, expected, url)
  }
})
