import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { createAcls, deleteTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ProtocolError } from '@ottla/protocol'
import { JSON_LINES } from '../route.ts'
import { gatewayFixture } from '../testing/gateway-fixture.ts'
import { HEADERS_MAX, RECORDS_MAX } from './request-records.ts'

const URL = '/topics/t/records'
const LINES = { 'content-type': JSON_LINES }

test('stores the request body verbatim as the value, with the key and headers from the query string', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  const written = await gateway.request(`${URL}?key=k%26&header=a=1=2&header=a=&timestamp=5`, {
    body: Buffer.of(255, 0),
  })
  assert.deepEqual([written.status, written.json], [200, { partition: 0, offset: 0 }])
  await gateway.request(`${URL}?key=k&tombstone=true`, { method: 'POST' })
  await gateway.request(URL, { method: 'POST' })
  const [first, ...others] = (await gateway.request(URL)).lines
  const headers = [
    { key: 'a', value: '1=2' },
    { key: 'a', value: '' },
  ]
  assert.deepEqual(first, {
    topic: 't',
    partition: 0,
    offset: 0,
    timestamp: 5,
    key: 'k&',
    value: { base64: '/wA=' },
    headers,
  })
  assert.deepEqual(
    others.map(({ key, value }) => [key, value]),
    [
      ['k', null],
      [null, ''],
    ],
  )
})

test('stores JSON Lines values verbatim, and accepts a read response as a request body', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  const value = '{"b": 9223372036854775807, "1": [1.0, "\\"value\\":},"], "value": 2}'
  const body = `{"headers":{"value":"h"}, "Value" : ${value} ,"key":17}\n{"value":{"base64":"/w=="}}\n{"key":"k","value":null}`
  const { json } = await gateway.request(URL, { body, headers: LINES })
  assert.deepEqual(
    json.records,
    [0, 1, 2].map((offset) => ({ partition: 0, offset })),
  )
  const read = await gateway.request(URL)
  assert.deepEqual(
    read.lines.map(({ key, value }) => [key, value]),
    [
      ['17', value],
      [null, { base64: '/w==' }],
      ['k', null],
    ],
  )
  await gateway.request('/topics/u/records', { body: read.text, headers: LINES })
  assert.equal((await gateway.request('/topics/u/records')).text, read.text.replaceAll('"topic":"t"', '"topic":"u"'))
  assert.ok((await gateway.request(`${URL}?decode=true`)).text.includes(`"value":${value},`))
})

test('accepts JSON Lines in UTF-16, with a byte order mark, CRLF and empty lines', async () => {
  await using fixture = await gatewayFixture()
  const text = '\ufeff{"value":"ü"}\r\n\r\n{"value":"b"}\r\n'
  for (const body of [Buffer.from(text), Buffer.from(text, 'utf16le')])
    await fixture.gateway.request(URL, { body, headers: LINES })
  assert.deepEqual(
    (await fixture.gateway.request(URL)).lines.map(({ value }) => value),
    ['ü', 'b', 'ü', 'b'],
  )
})

test('writes nothing if any part of the request is invalid', async () => {
  await using fixture = await gatewayFixture()
  const { gateway, create } = fixture
  await create({ name: 't', configs: { 'cleanup.policy': 'compact', 'max.message.bytes': '1000' } })
  const good = '{"key":"k","value":"v"}\n'
  const cases: [line: string | Buffer, status: number, message: RegExp][] = [
    ['{"key":"k","value":', 400, /^Line 2: it is not a JSON object/],
    ['{"name":"Ada"}', 400, /^Line 2: "name" is not one of .* add lines=values/],
    ['{"key":"k","value":{"base64":"%"}}', 400, /^Line 2: value is not base64/],
    [Buffer.from('{"key":"k","value":"\xfc"}', 'latin1'), 400, /^Line 2: it is not UTF-8/],
    ['{"key":"k","value":{"base64":"AAAAA"}}', 400, /^Line 2: value is not base64/],
    ['{"key":"k","value":"v","timestamp":1700000000000000}', 400, /^Line 2: its timestamp is outside/],
    ['{"key":"k","value":"v","partition":1}', 400, /^Line 2: "t" has no partition 1/],
    ['{"key":"k","value":"v","timestamp":-2}', 400, /^Line 2: its timestamp is negative/],
    ['{"key":"k","value":"v","transaction":"aborted"}', 400, /^Line 2: its transaction is aborted/],
    ['{"value":"v"}', 400, /^Line 2: it needs a key/],
    [`{"key":"k","value":"${'v'.repeat(1000)}"}`, 413, /^Line 2: it exceeds the max.message.bytes/],
    [good.repeat(RECORDS_MAX), 413, /too many records/],
  ]
  for (const [line, status, message] of cases) {
    const reply = await gateway.request(URL, {
      body: Buffer.concat([Buffer.from(good), Buffer.from(line)]),
      headers: LINES,
    })
    assert.match(reply.json.message, message)
    assert.equal(reply.status, status)
  }
  assert.match((await gateway.request(`${URL}?kye=k`, { body: 'v' })).json.message, /Unknown query parameter "kye"/)
  assert.equal((await gateway.request(`${URL}?key=k&tombstone=true`, { body: 'v' })).status, 400)
  assert.equal(
    (await gateway.request(`${URL}?key=k`, { body: 'v', headers: { 'content-encoding': 'br' } })).status,
    415,
  )
  assert.match(
    (await gateway.request(`${URL}?key=M%FCller`, { body: 'v' })).json.message,
    /^The query string is not valid UTF-8/,
  )
  const large = await gateway.request(`${URL}?key=k`, { body: 'v'.repeat(2000) })
  assert.deepEqual([large.status, large.json.outcome], [413, 'rejected'])
  assert.equal((await gateway.request(URL)).text, '')
})

for (const isRecreated of [false, true]) {
  test(`a write succeeds directly after the topic was ${isRecreated ? 'recreated with fewer partitions' : 'deleted'}`, async () => {
    await using fixture = await gatewayFixture()
    const { gateway, create, admin } = fixture
    await create({ name: 't', partitions: 4 })
    const lines = [...'abcdefgh'].map((key) => ({ key, value: 'v' }))
    await gateway.postLines(URL, lines)
    await deleteTopics(admin, ['t'])
    if (isRecreated) await create({ name: 't', partitions: 1 })
    assert.equal((await gateway.postLines(URL, lines)).status, 200)
    assert.equal((await gateway.request(URL)).lines.length, lines.length)
  })
}

test('rejects an oversized record among concurrent requests with status 413', async () => {
  await using fixture = await gatewayFixture()
  await fixture.create({ name: 't', configs: { 'max.message.bytes': '20000' } })
  const post = (length: number) => fixture.gateway.request(URL, { body: 'v'.repeat(length) })
  await post(1)
  const replies = await Promise.all([1, 30_000, 1, 30_000, 1].map(post))
  assert.deepEqual(
    replies.map(({ status }) => status),
    [200, 413, 200, 413, 200],
  )
})

/** The user `writer` cannot read the topic's settings, so only the broker can reject its records. */
async function fixtureWithWriter(configs: Record<string, string>) {
  const fixture = await gatewayFixture({ users: ['writer'] })
  await fixture.create({ name: 't', partitions: 2, configs })
  const resource = { resourceType: 'topic', resourceName: 't', patternType: 'literal' } as const
  await createAcls(fixture.admin, [
    { ...resource, principal: 'User:writer', host: '*', operation: 'write', permission: 'allow' },
  ])
  return fixture
}

test('an invalid record does not fail the concurrent requests of the same user', async () => {
  await using fixture = await fixtureWithWriter({
    'cleanup.policy': 'compact',
    'message.timestamp.before.max.ms': '3600000',
  })
  const queries = ['key=a', '', 'key=b', 'key=c&timestamp=1', 'key=d']
  for (const user of ['writer', 'admin']) {
    const replies = await Promise.all(
      queries.map((query) => fixture.gateway.request(`${URL}?partition=0&${query}`, { body: 'v', user })),
    )
    assert.deepEqual(
      replies.map(({ status }) => status),
      [200, 400, 200, 400, 200],
    )
  }
  const { lines } = await fixture.gateway.request(URL, { user: 'admin' })
  assert.equal(
    lines
      .map(({ key }) => key)
      .toSorted()
      .join(''),
    'aabbdd',
  )
})

test('reports the outcome of each record if the broker rejects some', async () => {
  await using fixture = await fixtureWithWriter({ 'message.timestamp.before.max.ms': '3600000' })
  const lines = [
    { value: 'new', partition: 0 },
    { value: 'old', partition: 1, timestamp: 1 },
  ]
  const { status, json } = await fixture.gateway.postLines(URL, lines, { user: 'writer' })
  assert.equal(status, 400)
  assert.match(json.message, /^1 of 2 records were not acknowledged/)
  assert.deepEqual(json.records[0], { partition: 0, offset: 0 })
  assert.deepEqual([json.records[1].outcome, json.records[1].code], ['rejected', 'INVALID_TIMESTAMP'])
})

const SCHEMAS = {
  AVRO: '{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}',
  PROTOBUF: 'syntax = "proto3"; message R { int64 id = 1; }',
  JSON: '{"type":"object","properties":{"id":{"type":"integer"}}}',
}

for (const [schemaType, schema] of Object.entries(SCHEMAS)) {
  test(`encodes and decodes with the topic's ${schemaType} schema, without losing precision`, async () => {
    await using fixture = await gatewayFixture({
      call: async ({ url }) =>
        ['/registry/subjects/t-value/versions/latest', '/registry/schemas/ids/7'].includes(url)
          ? { status: 200, body: JSON.stringify({ id: 7, schemaType, schema }) }
          : { status: 404, body: '{"error_code":40401,"message":"Subject not found"}' },
    })
    const { gateway } = fixture
    const value = '{"id":9223372036854775807}'
    const written = await gateway.request(`${URL}?encode=value`, { body: value })
    assert.equal(written.status, 200, written.text)
    const lines = [{ value: { id: 1 } }, { value: null }, { value: { id: true } }]
    assert.match(
      (await gateway.postLines(`${URL}?encode=value`, lines)).json.message,
      /^Line 3: the value does not match its schema: id: /,
    )
    assert.equal((await gateway.request(`${URL}?encode=both&key=1`, { body: value })).status, 404)
    const { text, lines: read } = await gateway.request(`${URL}?decode=true`)
    assert.equal(read.length, 1)
    assert.match(text, /"value":\{"id":"?9223372036854775807"?\}/)
  })
}

test('validates numbers against a JSON schema, and stores them verbatim', async () => {
  const schema = '{"type":"array","items":{"type":"number","minimum":0}}'
  await using fixture = await gatewayFixture({
    call: async () => ({ status: 200, body: JSON.stringify({ id: 7, schemaType: 'JSON', schema }) }),
  })
  const { gateway } = fixture
  const value = '[0.12345678901234567890123,9007199254740993.0,1.10,2]'
  assert.equal((await gateway.request(`${URL}?encode=value`, { body: value })).status, 200)
  assert.equal((await gateway.request(`${URL}?encode=value`, { body: '[-1.10]' })).status, 400)
  assert.ok((await gateway.request(`${URL}?decode=true`)).text.includes(`"value":${value},`))
})

test('rejects a number that overflows a double', async () => {
  await using fixture = await gatewayFixture({
    call: async () => ({ status: 200, body: JSON.stringify({ id: 7, schema: '"double"' }) }),
  })
  assert.match(
    (await fixture.gateway.request(`${URL}?encode=value`, { body: '1e400' })).json.message,
    /1e400 is too large/,
  )
})

const headersOf = ({ headers }: { headers: { key: string; value: unknown }[] }) =>
  Object.fromEntries(headers.map(({ key, value }) => [key, value]))

test('keeps the chosen headers and the trace context byte for byte, but never credentials', async () => {
  await using fixture = await gatewayFixture({ settings: { token: 'T' } })
  const { gateway } = fixture
  const authorization = 'Bearer T'
  const headers = { 'x-event': 'push', 'x-hub-a': '\xff', 'x-other': 'o', traceparent: 'p', cookie: 'c', authorization }
  for (const query of [
    '',
    'keep=X-Event,x-hub-*',
    'keep=*',
    "keep=@query&sha=a%2F'b&timestamp=1&partition=9&access_token=T",
  ])
    assert.equal((await gateway.request(`${URL}?${query}`, { body: 'v', headers })).status, 200)
  const chosen = { 'x-event': 'push', 'x-hub-a': { base64: '/w==' }, traceparent: 'p' }
  assert.deepEqual((await gateway.request(URL, { headers })).lines.map(headersOf), [
    { traceparent: 'p' },
    chosen,
    { ...chosen, 'x-other': 'o' },
    { traceparent: 'p', '@query': "keep=@query&sha=a%2F'b&timestamp=1&partition=9" },
  ])
  for (const query of ['keep=Authorization', 'keep=a b', 'keep=', 'sha=1'])
    assert.equal((await gateway.request(`${URL}?${query}`, { body: 'v', headers })).status, 400, query)
})

test('maps a CloudEvent in binary mode to the Kafka binding, and does not take its time as the timestamp', async () => {
  await using fixture = await gatewayFixture()
  const time = '2001-01-01T00:00:00Z'
  const headers = { 'ce-subject': 'Euro%20%E2%82%AC', 'ce-id': '"a\\"b"', 'ce-time': time, 'content-type': 'text/xml' }
  await fixture.gateway.request(URL, { body: '<a/>', headers })
  const { json } = await fixture.gateway.request(URL)
  assert.deepEqual(headersOf(json), { ce_subject: 'Euro €', ce_id: 'a"b', ce_time: time, 'content-type': 'text/xml' })
  assert.ok(json.timestamp > 1_000_000_000_000)
})

test('rejects lines in UTF-16 without a byte order mark, and keeps the bytes of other lines', async () => {
  await using fixture = await gatewayFixture()
  const send = (body: Buffer) => fixture.gateway.request(`${URL}?lines=values`, { body, headers: LINES })
  const unmarked = Buffer.from('a\nb\n', 'utf16le')
  for (const body of [unmarked, Buffer.from(unmarked).swap16()]) {
    const { status, json } = await send(body)
    assert.equal(status, 400)
    assert.match(JSON.stringify(json), /UTF-16 without a byte order mark.*Nothing was written/)
  }
  for (const text of ['\0\0a\n', 'ab\0\n', '\xfc\n', '\xef\xbb\xbf\xfc\n']) await send(Buffer.from(text, 'latin1'))
  assert.deepEqual(
    (await fixture.gateway.request(URL)).lines.map(({ value }) => value),
    ['\0\0a', 'ab\0', { base64: '/A==' }, { base64: '/A==' }],
  )
})

test('with lines=values, stores each line verbatim, even if it looks like a record', async () => {
  await using fixture = await gatewayFixture()
  const lines = ['{"timestamp":1790000000,"value":21.5}', ' plain ü', '{"value":null}']
  const text = `\ufeff${lines.join('\r\n \r\n')}\n`
  const bodies = [{ body: text }, { body: Buffer.from(text, 'utf16le'), headers: LINES }]
  for (const sent of [...bodies, { body: gzipSync(text), headers: { 'content-encoding': 'gzip' } }])
    assert.equal((await fixture.gateway.request(`${URL}?lines=values&key=host`, sent)).json.records.length, 3)
  const stored = (await fixture.gateway.request(URL)).lines
  assert.deepEqual(
    stored.map(({ key, value }) => [key, value]),
    [lines, lines, lines].flat().map((line) => ['host', line]),
  )
  assert.ok(stored[0].timestamp > 1_790_000_000)
})

test('rejects a request whose headers or JSON would multiply its size', async () => {
  await using fixture = await gatewayFixture()
  const cases: [query: string, body: string, message: RegExp][] = [
    ['header=a=&'.repeat(10), '{"value":""}\n'.repeat(HEADERS_MAX / 10 + 1), /too many headers/],
    [`header=a=${'v'.repeat(1_000)}`, '{"value":""}\n'.repeat(50_000), /would add \d+ bytes/],
    ['', `{"value":${'['.repeat(2_000)}${']'.repeat(2_000)}}`, /^Line 1: it is nested more than/],
    ['', `\n{"value":[${'0,'.repeat(1_000_000)}0]}`, /^Line 2: it has more than 1000000 JSON values/],
  ]
  for (const [query, body, message] of cases) {
    const { status, json } = await fixture.gateway.request(`${URL}?${query}`, { body, headers: LINES })
    assert.match(json.message, message)
    assert.equal(status, 413)
  }
})

test('a caller without the Write ACL is rejected before its body is parsed', async () => {
  await using fixture = await gatewayFixture({ users: ['reader', 'other'] })
  const acl = { resourceType: 'topic', resourceName: 't', patternType: 'literal', host: '*' } as const
  await createAcls(fixture.admin, [{ ...acl, principal: 'User:reader', operation: 'read', permission: 'allow' }])
  for (const user of ['reader', 'other'])
    assert.equal((await fixture.gateway.request(URL, { body: '[', headers: LINES, user })).status, 403)
})

test('a rejected request never fails the records of another, also without the DescribeConfigs ACL', async () => {
  await using fixture = await fixtureWithWriter({ 'cleanup.policy': 'compact', 'max.message.bytes': '2000' })
  const [user, url] = ['writer', `${URL}?partition=0`]
  const good = Array.from({ length: 50 }, (_, i) => ({ key: `${i}`, value: 'v'.repeat(100) }))
  const requests = [
    () => fixture.gateway.postLines(url, good, { user }),
    () => fixture.gateway.postLines(url, [{ value: 'no key' }, { value: 'no key' }], { user }),
    () => fixture.gateway.request(`${url}&key=k`, { body: 'v', user }),
    () => fixture.gateway.request(`${url}&key=k`, { body: 'v'.repeat(3_000), user }),
    () => fixture.gateway.request(url, { body: 'no key', user }),
  ]
  const replies = await Promise.all(Array.from({ length: 30 }, (_, i) => requests[i % 5]!()))
  assert.deepEqual(
    replies.map(({ status }) => status),
    replies.map((_, i) => [200, 400, 200, 413, 400][i % 5]),
  )
  assert.equal((await fixture.gateway.request(URL, { user: 'admin' })).lines.length, 6 * 51)
})

test('a retry with the same Idempotency-Key is stored once, also while the first request is in flight', async () => {
  await using fixture = await gatewayFixture()
  const send = (body: string, { key = 'k1', url = URL } = {}) =>
    fixture.gateway.request(url, { body, headers: { 'idempotency-key': key } })
  const replies = [...(await Promise.all([send('a'), send('a')])), await send('a')]
  assert.deepEqual(
    replies.map(({ json, headers }) => `${json.offset} ${headers['idempotent-replayed']}`),
    ['0 undefined', '0 true', '0 true'],
  )
  assert.equal((await send('b')).status, 422)
  for (const query of ['key=other', 'keep=@query&event=2'])
    assert.equal((await send('a', { url: `${URL}?${query}` })).status, 422)
  assert.equal((await send('a', { url: '/topics/u/records' })).headers['idempotent-replayed'], undefined)
  assert.equal((await send('b', { key: 'k2', url: `${URL}?partition=9` })).status, 400)
  assert.equal((await send('b', { key: 'k2' })).json.offset, 1)
  assert.deepEqual((await fixture.gateway.request(URL)).lines.map(headersOf), [
    { 'idempotency-key': 'k1' },
    { 'idempotency-key': 'k2' },
  ])
})

test('a failure after which the record may be stored has a 5xx status, even behind a rejected record', async (t) => {
  await using fixture = await gatewayFixture()
  await fixture.create({ name: 't' })
  const errors = [new RangeError('Invalid'), new ProtocolError('TOPIC_AUTHORIZATION_FAILED')]
  const send = t.mock.method(Producer.prototype, 'send')
  for (const [index, error] of errors.entries())
    send.mock.mockImplementationOnce(() => Promise.reject(error), index + 1)
  const request = { body: '{"value":"a"}\n{"value":"b"}\n{"value":"c"}', headers: { ...LINES, 'idempotency-key': 'k' } }
  const { status, json } = await fixture.gateway.request(URL, request)
  assert.equal(status, 503)
  assert.partialDeepStrictEqual(json.records, [{ offset: 0 }, { outcome: 'rejected' }, { outcome: 'unknown' }])

  assert.partialDeepStrictEqual(
    (await fixture.gateway.request(URL, request)).json.records,
    [0, 1, 2].map((offset) => ({ offset })),
  )
  assert.deepEqual(
    (await fixture.gateway.request(URL)).lines.map(({ value }) => value),
    ['a', 'b', 'c'],
  )
})

test('the idempotency keys of two users are unrelated', async () => {
  await using fixture = await fixtureWithWriter({})
  for (const [offset, user] of ['admin', 'writer'].entries()) {
    const { json } = await fixture.gateway.request(`${URL}?partition=0`, {
      body: 'v',
      user,
      headers: { 'idempotency-key': 'k' },
    })
    assert.equal(json.offset, offset)
  }
})
