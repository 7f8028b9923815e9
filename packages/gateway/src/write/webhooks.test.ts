/**
 * Tests what third parties with signed tokens send: CloudEvents in each content mode, their handshake, and idempotency
 * keys.
 */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { listTopics } from '@ottla/client/admin'
import { type FixtureOptions, gatewayFixture } from '../testing/gateway-fixture.ts'

const URL = '/topics/t/records'
const ATTRIBUTES = { 'ce-specversion': '1.0', 'ce-id': '1', 'ce-source': '/shop', 'ce-type': 'placed' }
const BATCH = { 'content-type': 'Application/CloudEvents-Batch+JSON; charset=utf-8' }
const SECRET = 's'.repeat(32)

function bearer(claims: object): { authorization: string } {
  const signed = [{ alg: 'HS256' }, { aud: 'ottla-gateway', exp: 2 ** 33, scope: 'write:t', ...claims }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  return { authorization: `Bearer ${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}` }
}

const headerOf = ({ headers }: { headers: { key: string; value: string }[] }, name: string) =>
  headers.find(({ key }) => key === name)?.value

test('an idempotency key belongs to the subject of a token, or else to that token', async () => {
  await using fixture = await gatewayFixture({ settings: { 'jwt.secret': SECRET } })
  const rows: [claims: object, offset: number][] = [
    [{ sub: 'ann' }, 0],
    [{ sub: 'bob' }, 1],
    [{ sub: 'ann', scope: 'write:*', exp: 2 ** 34 }, 0],
    [{ sub: 17 }, 2],
    [{}, 3],
    [{ scope: 'write:t read:a' }, 4],
    [{ scope: 'write:t read:a', exp: 2 ** 34 }, 5],
    [{ scope: 'write:t read:a', exp: 2 ** 34 }, 5],
    [{ sub: 'write:t' }, 6],
  ]
  for (const [claims, offset] of rows) {
    const headers = { ...bearer(claims), 'idempotency-key': 'order-1' }
    const { json } = await fixture.gateway.request(URL, { body: 'a book', headers })
    assert.equal(json.offset, offset, JSON.stringify(claims))
  }
})

test('stores the data of a binary event as one record whatever its type, and no data as null', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  const lines = '{"value":1}\n{"value":2}\n'
  await gateway.request(URL, { body: lines, headers: { ...ATTRIBUTES, 'content-type': 'application/x-ndjson' } })
  await gateway.request(URL, { method: 'POST', headers: ATTRIBUTES })
  const structured = { ...ATTRIBUTES, 'content-type': 'application/cloudevents+avro' }
  await gateway.request(URL, { body: 'opaque', headers: structured })
  const stored = (await gateway.request(URL)).lines
  assert.deepEqual(
    stored.map((record) => [record.value, headerOf(record, 'content-type'), headerOf(record, 'ce_id')]),
    [
      [lines, 'application/x-ndjson', '1'],
      [null, undefined, '1'],
      ['opaque', 'application/cloudevents+avro', '1'],
    ],
  )
})

test('stores an attribute as UTF-8, and rejects an invalid encoding', async () => {
  await using fixture = await gatewayFixture()
  const post = (subject: string) =>
    fixture.gateway.request(URL, { body: 'v', headers: { ...ATTRIBUTES, 'ce-subject': subject } })
  for (const subject of ['caf%c3%A9', 'caf\xe9', 'caf\xc3\xa9']) await post(subject)
  assert.equal((await post('%C0%A0')).status, 400)
  const subjects = (await fixture.gateway.request(URL)).lines.map((record) => headerOf(record, 'ce_subject'))
  assert.deepEqual(subjects, ['café', 'café', 'café'])
})

test('stores each event of a batch byte for byte as a structured event, once', async () => {
  await using fixture = await gatewayFixture()
  const events = ['{"id":"1","data":[12345678901234567890, {"a":1.0}]}', '{\n "id": "],\\"{\\\\", "data": "ü"}']
  const sent = { body: ` [\n${events.join(' ,\n')}\n]\n`, headers: { ...BATCH, 'idempotency-key': 'k' } }
  for (const _ of [1, 2]) assert.equal((await fixture.gateway.request(`${URL}?key=k`, sent)).json.records.length, 2)
  assert.deepEqual((await fixture.gateway.request(URL, { body: '[ ]', headers: BATCH })).json, { records: [] })
  assert.deepEqual(
    (await fixture.gateway.request(URL)).lines.map((one) => [one.key, one.value, headerOf(one, 'content-type')]),
    events.map((event) => ['k', event, 'application/cloudevents+json; charset=UTF-8']),
  )
})

test('stores nothing of a malformed batch, or of one in another format', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  for (const body of ['', '[', '{}', '[{},]', '[,{}]', '[{} {}]', '[{},1]', '[{},{"a":"]', '[{}],[{}]'])
    assert.equal((await gateway.request(URL, { body, headers: BATCH })).status, 400, body)
  assert.match((await gateway.request(URL, { body: '[{},[]]', headers: BATCH })).json.message, /^Event 2: /)
  const headers = { 'content-type': 'application/cloudevents-batch+protobuf' }
  assert.equal((await gateway.request(URL, { body: 'x', headers })).status, 415)
  assert.equal((await gateway.request(URL, { body: 'first' })).json.offset, 0)
})

test('consents in the handshake only if the sender could write to that URL', async () => {
  await using fixture = await gatewayFixture({ settings: { 'jwt.secret': SECRET } })
  const origin = { 'webhook-request-origin': 'sender.example' }
  const ask = async (headers: Record<string, string>, query = '') => {
    const reply = await fixture.gateway.request(URL + query, { method: 'OPTIONS', headers })
    return [reply.status, reply.headers['webhook-allowed-origin'], reply.headers['webhook-allowed-rate']]
  }
  assert.deepEqual(await ask({ ...origin, ...bearer({}) }), [200, 'sender.example', '*'])
  assert.deepEqual(await ask(origin), [401, undefined, undefined])
  assert.deepEqual(await ask({ ...origin, ...bearer({ scope: 'read:t' }) }), [403, undefined, undefined])
  assert.deepEqual(await ask({ ...origin, ...bearer({}) }, '?keep=cookie'), [400, undefined, undefined])
  assert.deepEqual(await ask(bearer({})), [405, undefined, undefined])
})

test('an idempotency key hides no write to another topic, or with another query or event id', async () => {
  await using fixture = await gatewayFixture()
  const post = async (url: string, id = '1') => {
    const { status, headers } = await fixture.gateway.request(url, {
      body: 'v',
      headers: { ...ATTRIBUTES, 'ce-id': id, 'idempotency-key': 'k' },
    })
    return headers['idempotent-replayed'] === 'true' ? 'replayed' : status
  }
  assert.deepEqual(
    [
      await post(URL),
      await post('/topics/u/records'),
      await post(`${URL}?key=k`),
      await post(URL, '2'),
      await post(URL),
    ],
    [200, 200, 422, 422, 'replayed'],
  )
})

test('no wildcard keeps a header with credentials', async () => {
  await using fixture = await gatewayFixture()
  const headers = { authorization: 'a', 'proxy-authorization': 'b', cookie: 'c', other: 'd' }
  await fixture.gateway.request(`${URL}?keep=*`, { body: 'v', headers })
  assert.deepEqual((await fixture.gateway.request(URL)).json.headers, [{ key: 'other', value: 'd' }])
})

test('the handshake needs the Write ACL', async () => {
  await using fixture = await gatewayFixture({ users: ['ann'] })
  const sent = { method: 'OPTIONS', headers: { 'webhook-request-origin': 'sender.example' } }
  for (const [user, status] of [
    ['admin', 200],
    ['ann', 403],
  ] as const)
    assert.equal((await fixture.gateway.request(URL, { ...sent, user })).status, status)
})

test('the holder of a token creates a topic only if the audit trail records that', async () => {
  const events: unknown[] = []
  const audit: FixtureOptions['audit'] = {
    rejected: () => {},
    accessed: () => {},
    async begin(_, [change]) {
      if (change!.resource.name === 'unrecorded') throw new Error('planted')
      return ({ status, changes }) => void events.push([status, ...changes.map(({ resource }) => resource)])
    },
  }
  await using fixture = await gatewayFixture({ settings: { 'jwt.secret': SECRET }, audit })
  const sent = { body: 'v', headers: bearer({ sub: 'ann', scope: 'write:*' }) }
  for (const topic of ['unrecorded', 't', 't']) await fixture.gateway.request(`/topics/${topic}/records`, sent)
  assert.deepEqual(events, [['success', { type: 'topic', name: 't', data: { holder: 'sub ann' } }]])
  assert.deepEqual(
    (await listTopics(fixture.admin)).map(({ name }) => name),
    ['t'],
  )
})
