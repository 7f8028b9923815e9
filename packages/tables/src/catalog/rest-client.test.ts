import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpReply, OutgoingRequest } from '@ottla/base/http'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { RestCatalog } from './rest-catalog.ts'
import { type RestAccess, RestClient } from './rest-client.ts'

const OAUTH = { clientId: 'ottla', clientSecret: 's&cret' }

function clientOf(access: Partial<RestAccess>, answer: (request: OutgoingRequest) => HttpReply) {
  const [clock, requests] = [new FakeTime(), [] as OutgoingRequest[]]
  const http = async (request: OutgoingRequest): Promise<HttpReply> => {
    requests.push(request)
    return answer(request)
  }
  return { client: new RestClient({ url: 'https://catalog.test/api/', ...access }, { http, clock }), clock, requests }
}

test('a token is shared, and renewed before it expires and after it is refused', async () => {
  let [issued, revoked] = [0, 0]
  const { client, clock, requests } = clientOf({ oauth: OAUTH }, ({ url, headers }) => {
    if (url.pathname === '/api/v1/oauth/tokens')
      return { status: 200, body: `{"access_token":"t${++issued}","expires_in":100}` }
    return { status: headers!['authorization'] === `Bearer t${revoked}` ? 401 : 200, body: JSON.stringify(headers) }
  })
  const token = async () => (await client.send('config')).json['authorization']
  assert.deepEqual(await Promise.all([token(), token()]), ['Bearer t1', 'Bearer t1'])
  assert.equal(requests[0]!.body, 'grant_type=client_credentials&client_id=ottla&client_secret=s%26cret&scope=catalog')
  clock.advance(79_999)
  assert.equal(await token(), 'Bearer t1')
  clock.advance(1)
  assert.equal(await token(), 'Bearer t2')
  revoked = 2
  assert.equal(await token(), 'Bearer t3')
})

test('a scope that the catalog rejects is named with its option', async () => {
  const { client } = clientOf({ oauth: OAUTH }, () => ({ status: 400, body: '{"error":"invalid_scope"}' }))
  await assert.rejects(client.send('config'), { failure: 'denied', message: /--catalog-scope.*PRINCIPAL_ROLE:ALL/ })
})

test('a failure to get a token is not remembered, and its message has no secret', async () => {
  const replies = [
    { status: 503, body: '' },
    { status: 401, body: '{"error":"invalid_client"}' },
    { status: 200, body: '{"access_token":"t"}' },
    { status: 200, body: '{}' },
  ]
  const { client } = clientOf(
    { oauth: { ...OAUTH, tokenUrl: 'https://login.test/token?key=secret' } },
    () => replies.shift()!,
  )
  await assert.rejects(client.send('config'), { failure: 'unavailable' })
  const message =
    'Cannot get a token from https://login.test/token: status 401, invalid_client. Check the credentials and their permissions'
  await assert.rejects(client.send('config'), { failure: 'denied', message })
  assert.equal((await client.send('config')).status, 200)
})

test('only the failures that may pass are retriable', async () => {
  const cases = [
    [400, 'denied'],
    [401, 'denied'],
    [403, 'denied'],
    [302, 'denied'],
    [429, 'unavailable'],
    [502, 'unavailable'],
  ] as const
  for (const [status, failure] of cases) {
    const { client, requests } = clientOf({ token: 'abc\r\n' }, () => ({
      status,
      body: '{"error":{"message":"no\\u001b"}}',
    }))
    await assert.rejects(client.send('config'), { failure, message: new RegExp(`status ${status}, no\\\\u001b`) })
    assert.deepEqual(
      requests.map(({ headers }) => headers!['authorization']),
      ['Bearer abc'],
    )
  }
})

test('invalid options are refused without their secrets', () => {
  for (const access of [
    { url: 'catalog:8181' },
    { url: 'http://me:secret@catalog.test' },
    { token: 'secret\nx: y' },
    { token: '' },
  ]) {
    assert.throws(() => clientOf(access, () => assert.fail()), {
      failure: 'denied',
      message: /^(?!.*secret)Cannot use/,
    })
  }
})

test("names stay names in a URL, and a proxy's 404 is not a missing table", async () => {
  const { client, requests } = clientOf({}, ({ url }) => {
    return url.pathname.endsWith('/config')
      ? { status: 200, body: '{"overrides":{"namespace-separator":"%2E"}}' }
      : { status: 404, body: '<html>' }
  })
  const catalog = new RestCatalog(client, {
    namespace: 'a b.c/d',
    warehouse: 's3://x&y',
    clock: new FakeTime(),
    timers: new FakeTime(),
  })
  await assert.rejects(catalog.load('t?#'), { failure: 'unavailable' })
  assert.deepEqual(
    requests.map(({ url }) => url.href),
    [
      'https://catalog.test/api/v1/config?warehouse=s3%3A%2F%2Fx%26y',
      'https://catalog.test/api/v1/namespaces/a%20b%2Ec%2Fd/tables/t%3F%23',
    ],
  )
})
