import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { createAcls } from '@ottla/client/admin'
import { aclOf } from '@ottla/client/testing/two-brokers.ts'
import { PartEncoder } from '@ottla/insight/records'
import { type FixtureOptions, gatewayFixture } from './testing/gateway-fixture.ts'

const URL = '/topics/t/records'
const GUID = '00000000-0000-0000-0000-000000000007'
const MASKED = { 'console.masked.fields': 'password' }
const POINT = '{"type":"record","name":"P","fields":[{"name":"x","type":"int"},{"name":"y","type":"int"}]}'

/** A registry whose only schema has the id 7. */
function registryWith(schema: string, schemaType = 'AVRO'): NonNullable<FixtureOptions['call']> {
  return async ({ url }) =>
    new RegExp(`/(?:latest|ids/7|guids/${GUID})(?:\\?|$)`).test(url)
      ? { status: 200, body: JSON.stringify({ id: 7, schemaType, schema }) }
      : { status: 404, body: '{"error_code":40403,"message":"Schema not found"}' }
}

const ROUND_TRIPS: readonly (readonly [name: string, type: string, schema: string, values: readonly string[]])[] = [
  ['an Avro long', 'AVRO', '"long"', ['17', '9223372036854775807']],
  ['an Avro string', 'AVRO', '"string"', ['"17"', '"null"', '"[1]"', '""']],
  ['an Avro record without fields', 'AVRO', '{"type":"record","name":"Ping","fields":[]}', ['{}']],
  ['a JSON scalar', 'JSON', '{}', ['true', '"true"', 'null', '"null"', '1.10']],
  // The first value is encoded as the bytes of `[]`, and the second as those of `{}`.
  ['an Avro record whose bytes are valid JSON', 'AVRO', POINT, ['{"x":-46,"y":-47}', '{"x":-62,"y":-63}']],
]

for (const [name, type, schema, values] of ROUND_TRIPS) {
  test(`round-trips ${name}, with and without field masking`, async () => {
    for (const settings of [{}, MASKED]) {
      await using fixture = await gatewayFixture({ settings, call: registryWith(schema, type) })
      for (const body of values) await fixture.gateway.request(`${URL}?encode=value`, { body })
      const { text } = await fixture.gateway.request(`${URL}?decode=true`)
      const decoded = Array.from(text.matchAll(/"value":(.*),"headers"/g), ([, value]) => value)
      assert.deepEqual(decoded, values)
    }
  })
}

test('decodes a string whose schema is identified by a GUID in a header', async () => {
  await using fixture = await gatewayFixture({ call: registryWith('"string"') })
  const guid = Buffer.from(`01${GUID.replaceAll('-', '')}`, 'hex').toString('base64')
  await fixture.gateway.postLines(URL, [{ value: '\x04ab', headers: { __value_schema_id: { base64: guid } } }])
  assert.equal((await fixture.gateway.request(`${URL}?decode=true`)).json.value, 'ab')
})

test('preserves the bytes of JSON that is not valid UTF-8', async () => {
  await using fixture = await gatewayFixture({ call: registryWith('{}', 'JSON') })
  const body = Buffer.from('\0\0\0\0\x07{"name":"José"}', 'latin1')
  await fixture.gateway.request(URL, { body })
  const { value, undecoded } = (await fixture.gateway.request(`${URL}?decode=true`)).json
  assert.deepEqual(value, { base64: body.toString('base64') })
  assert.match(undecoded, /not valid UTF-8/)
})

test('JSON with a trailing line break and no masked fields is returned unchanged when masking is enabled', async () => {
  await using fixture = await gatewayFixture({ settings: MASKED })
  const body = '{"total":12,"note":"[1] "}\r\n'
  await fixture.gateway.request(URL, { body })
  const { value, masked } = (await fixture.gateway.request(URL)).json
  assert.deepEqual([value, masked], [body, undefined])
})

test('still decodes values after reading many binary keys and values that look like schema ids', async () => {
  await using fixture = await gatewayFixture({ call: registryWith(POINT) })
  const lines = Array.from({ length: 150 }, (_, i) => ({
    key: { base64: Buffer.from([0, 6, 0, 0, i, 0, 0, 0]).toString('base64') },
    value: { base64: Buffer.from([0, 6, 0, 0, i, 0, 0, 0, 0]).toString('base64') },
  }))
  await fixture.gateway.postLines(URL, lines)
  await fixture.gateway.postLines(`${URL}?encode=value`, [{ value: { x: 1, y: 2 } }])
  assert.deepEqual((await fixture.gateway.request(`${URL}?decode=true`)).lines.at(-1).value, { x: 1, y: 2 })
})

test('reports the number of omitted headers when a decoded record exceeds the header limit', async () => {
  await using fixture = await gatewayFixture()
  await fixture.gateway.postLines(URL, [{ value: 'v', headers: Array(100_002).fill({ key: 'h', value: null }) }])
  const { headers, omittedHeaders } = (await fixture.gateway.request(`${URL}?decode=true`)).json
  assert.deepEqual([headers.length, omittedHeaders], [100_000, 2])
})

test('a schema that is cached for one user serves no other', async () => {
  const call: FixtureOptions['call'] = async (request) =>
    request.headers['authorization'] === `Basic ${btoa('admin:admin')}`
      ? await registryWith(POINT)(request)
      : { status: 403, body: '{}' }
  await using fixture = await gatewayFixture({ users: ['ann'], call })
  await createAcls(fixture.admin, [aclOf('ann allow all topic t')])
  for (const [user, ...expected] of [
    ['admin', 200, true],
    ['ann', 403, false],
  ] as const) {
    const { status } = await fixture.gateway.request(`${URL}?encode=value`, { user, body: '{"x":1,"y":2}' })
    const { text } = await fixture.gateway.request(`${URL}?decode=true&limit=1`, { user })
    assert.deepEqual([status, text.includes('"x":1')], expected, user)
  }
})

test('with a list of shown fields, no other field leaves in a key, a value or a header', async () => {
  await using fixture = await gatewayFixture({ settings: { 'console.shown.fields': 'id' } })
  const json = '{"id":"public","card":"secret"}'
  await fixture.gateway.postLines(URL, [{ key: json, value: json, headers: { card: 'secret' } }])
  for (const query of ['', '?decode=true'])
    assert.match((await fixture.gateway.request(URL + query)).text, /^(?!.*secret).*public.*"masked":true/)
})

test('with protobufJson, a bytes field takes base64, and without it hex, also in turns', async () => {
  const schema = 'syntax = "proto3"; message M { int64 id = 1; bytes digest = 2; }'
  await using fixture = await gatewayFixture({ call: registryWith(schema, 'PROTOBUF') })
  const post = (query: string, body: string) => fixture.gateway.request(`${URL}?${query}`, { body })
  const [base64, text] = ['encode=value&protobufJson=true', 'encode=value']
  for (const query of [base64, text, base64])
    await post(query, query === text ? '{"digest":"0x41"}' : '{"digest":"AQID"}')
  await post(base64, '{"id":"7","digest":"AQID"}')
  assert.match((await post(base64, '{"digest":"a b"}')).json.message, /digest: expected base64/)
  assert.match((await post(text, '{"id":"7","digest":"AQID"}')).json.message, /protobufJson=true/)
  assert.match((await post(base64, '{"digest":"0x01ff"}')).json.message, /digest: the string looks like hex/)
  const { text: lines } = await fixture.gateway.request(`${URL}?decode=true`)
  assert.deepEqual(
    Array.from(lines.matchAll(/"value":(.*),"headers"/g), ([, value]) => value),
    [
      '{"id":0,"digest":"0x010203"}',
      '{"id":0,"digest":"0x41"}',
      '{"id":0,"digest":"0x010203"}',
      '{"id":7,"digest":"0x010203"}',
    ],
  )
})

test('without protobufJson, a bytes field that may be base64 is rejected, as by ottla produce', async () => {
  const schema = 'syntax = "proto3"; message M { bytes digest = 1; }'
  await using fixture = await gatewayFixture({ call: registryWith(schema, 'PROTOBUF') })
  const post = (digest: string) => fixture.gateway.request(`${URL}?encode=value`, { body: JSON.stringify({ digest }) })
  assert.equal((await post('0xdeadbeef')).status, 200)
  const { text } = await post('3q2+7w==')
  assert.match(text, /protobufJson=true/)
})

test('protobufJson has no effect on a schema of another type', async () => {
  await using fixture = await gatewayFixture({ call: registryWith(POINT) })
  await fixture.gateway.request(`${URL}?encode=value&protobufJson=true`, { body: '{"x":1,"y":2}' })
  assert.deepEqual((await fixture.gateway.request(`${URL}?decode=true`)).json.value, { x: 1, y: 2 })
})

test('a registry that fails rejects a write, unless the schema or its absence is known, or the write is raw', async (t) => {
  let [nowMs, status] = [0, 200]
  const { monotonicMs } = systemClock
  t.mock.method(systemClock, 'monotonicMs', () => monotonicMs.call(systemClock) + nowMs)
  const call: FixtureOptions['call'] = async (request) =>
    status !== 200
      ? { status, body: '{}' }
      : request.url.includes('/t-value/')
        ? await registryWith('"int"')(request)
        : { status: 404, body: '{"error_code":40401}' }
  await using fixture = await gatewayFixture({ call })
  await fixture.create({ name: '_schemas' })
  const post = (topic: string, query = '') => fixture.gateway.request(`/topics/${topic}/records${query}`, { body: '1' })
  const statuses = (...topics: string[]) => Array.fromAsync(topics, async (topic) => (await post(topic)).status)
  assert.deepEqual(await statuses('t', 'hooks'), [200, 200])
  status = 503
  nowMs += 5_000
  assert.deepEqual(await statuses('t', 'hooks', 'new'), [200, 200, 503])
  assert.match((await post('new')).json.message, /add raw=value/)
  assert.equal((await post('new', '?raw=value')).status, 200)
  status = 403
  nowMs += 5_000
  assert.deepEqual(await statuses('t', 'hooks'), [403, 403])
  const valuesOf = async (topic: string) =>
    (await fixture.gateway.request(`/topics/${topic}/records`)).lines.map(({ value }) => value)
  assert.deepEqual(await Array.fromAsync(['t', 'hooks', 'new'], valuesOf), [
    Array(2).fill('\0\0\0\0\x07\x02'),
    ['1', '1'],
    ['1'],
  ])
})

test('a caller who may only write must say whether a topic with a subject has encoded records', async () => {
  await using fixture = await gatewayFixture({ users: ['ann'], call: registryWith('"int"') })
  await fixture.create({ name: 't' })
  await createAcls(fixture.admin, [aclOf('ann allow write topic t')])
  const post = (query: string) => fixture.gateway.request(URL + query, { user: 'ann', body: '1' })
  assert.match((await post('')).json.message, /you may not read .*raw=value.*encode=value/)
  assert.match((await post('?encode=value&raw=both')).json.message, /both raw and encoded/)
  for (const query of ['?raw=value', '?encode=value']) await post(query)
  const { lines } = await fixture.gateway.request(URL, { user: 'admin' })
  assert.deepEqual(
    lines.map(({ value }) => value),
    ['1', '\0\0\0\0\x07\x02'],
  )
})

test('a timestamp in seconds is rejected, unless the line is a copy', async () => {
  await using fixture = await gatewayFixture()
  const { gateway } = fixture
  const timestamp = 1_777_636_800
  assert.match((await gateway.request(`${URL}?timestamp=${timestamp}`, { body: 'a' })).json.message, /like seconds/)
  assert.match((await gateway.postLines(URL, [{ value: 'a', timestamp }])).json.message, /like seconds/)
  await gateway.postLines(URL, [{ value: 'a', timestamp, offset: 7 }])
  assert.equal((await gateway.request(URL)).json.timestamp, timestamp)
})

test('the fields that a Protobuf schema lacks are returned, unless masks could not identify them', async () => {
  const call = registryWith('syntax = "proto3"; message M { int32 id = 1; }', 'PROTOBUF')
  for (const [settings, expected] of [
    [{}, { id: 1, '@unknown': '0x120141' }],
    [MASKED, { id: 1 }],
  ] as const) {
    await using fixture = await gatewayFixture({ settings, call })
    await fixture.gateway.request(URL, { body: '\0\0\0\0\x07\0\x08\x01\x12\x01A' })
    assert.deepEqual((await fixture.gateway.request(`${URL}?decode=true`)).json.value, expected)
  }
})

test('the name of a branch takes no value past a mask, and a record without masked values keeps it', async () => {
  const kind = { type: 'enum', name: 'Value', symbols: ['password', 'colour'] }
  const fields = [
    { name: 'name', type: ['string', kind] },
    { name: 'value', type: 'string' },
  ]
  const call = registryWith(JSON.stringify({ type: 'record', name: 'Setting', fields }))
  for (const [settings, name, expected] of [
    [MASKED, 'password', { name: 'password', value: '•••' }],
    [MASKED, 'colour', { name: { Value: 'colour' }, value: 'x' }],
    [{ 'console.shown.fields': 'value' }, 'colour', { name: '•••', value: 'x' }],
  ] as const) {
    await using fixture = await gatewayFixture({ settings, call })
    await fixture.gateway.postLines(`${URL}?encode=value`, [{ value: { name: { Value: name }, value: 'x' } }])
    assert.deepEqual((await fixture.gateway.request(`${URL}?decode=true`)).json.value, expected)
  }
})

test('a topic without a subject takes writes without a registry, and while an unused one fails', async () => {
  const failing: FixtureOptions['call'] = async () => ({ status: 503, body: '{}' })
  const absent: FixtureOptions['call'] = async () => ({ status: 404, body: 'Not found' })
  for (const options of [{}, { call: failing }, { call: absent, users: ['ann'] }]) {
    await using fixture = await gatewayFixture(options)
    await fixture.create({ name: 't' })
    const isSecured = 'users' in options
    if (isSecured) await createAcls(fixture.admin, [aclOf('ann allow write topic t')])
    const { status } = await fixture.gateway.request(URL, { body: '{}', ...(isSecured && { user: 'ann' }) })
    assert.equal(status, 200)
  }
})

test('for ottla produce, a user who may only write must choose a JSON Schema, and gets any other', async () => {
  await using fixture = await gatewayFixture({ users: ['ann'] })
  await fixture.create({ name: 't' })
  await createAcls(fixture.admin, [aclOf('ann allow write topic t')])
  const client = await fixture.clientOf('ann')
  const encode = async (schemaType: string, schema: string) => {
    const registry = { requestObject: async () => ({ id: 7, schemaType, schema }) }
    const options = { topic: 't', part: 'value', client, registry, optionNames: {} }
    return (await PartEncoder.ofTopic(options as never))!.encodeInput('1').toString('hex')
  }
  assert.equal(await encode('AVRO', '"int"'), '000000000702')
  await assert.rejects(encode('JSON', '{}'), /you may not read/)
})
