/**
 * The behavior of Confluent's registry 8.3 that its clients depend on, where a specification would allow something
 * else.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { after, test } from 'node:test'
import { avro, RegistryFixture } from '../testing/registry-fixture.ts'

const registry = await RegistryFixture.start()
after(() => registry[Symbol.asyncDispose]())

const [V1, V2] = [avro('R', 'a'), avro('R', 'a', 'b?')]
const body = (schema: object, space = 0) => ({ schema: JSON.stringify(schema, null, space) })
const record = (name: string, field: object) => ({ type: 'record', name, fields: [{ name: 'f', ...field }] })
const versionOf = async (line: string, request?: object) => (await registry.ok(line, request))['version']

test('finds a schema with references if a generated class sends it with the references inlined', async () => {
  const money = record('Money', { type: 'long' })
  await registry.register('money', body(money))
  const references = [{ name: 'Money', subject: 'money', version: 1 }]
  await registry.register('inlined', { ...body(record('Order', { type: 'Money' })), references })
  for (const path of ['inlined', 'inlined/versions'])
    assert.equal(await versionOf(`POST /subjects/${path}`, body(record('Order', { type: money }))), 1)
  await registry.fails(40403, 'POST /subjects/inlined', body(record('Order', { type: { ...money, doc: 'other' } })))
})

test('finds an Avro schema whose properties are in another order', async () => {
  await registry.register('ordered', body({ type: 'string', owner: 'shop', tier: 'gold' }))
  assert.equal(await versionOf('POST /subjects/ordered', body({ type: 'string', tier: 'gold', owner: 'shop' })), 1)
})

test('finds a migrated schema that is invalid today, and evolves it only with validateNewSchemas=false', async () => {
  const legacy = record('Legacy', { type: 'string', default: null })
  await registry.ok('PUT /mode/legacy', { mode: 'IMPORT' })
  await registry.register('legacy', { ...body(legacy), id: 500 })
  assert.deepEqual(await registry.ok('PUT /mode/legacy', {}), {})
  for (const path of ['legacy', 'legacy/versions'])
    assert.equal(await versionOf(`POST /subjects/${path}`, body(legacy, 2)), 1)
  const next = body({ ...legacy, doc: 'next' })
  await registry.fails(40403, 'POST /subjects/legacy', next)
  await registry.fails(42201, 'POST /subjects/legacy/versions', next)
  await registry.ok('PUT /config/legacy', { validateNewSchemas: false })
  assert.equal(await versionOf('POST /subjects/legacy/versions', next), 2)
})

test('version -1 makes an earlier schema the latest again, once', async () => {
  const first = await registry.register('rollback', V1)
  await registry.register('rollback', V2)
  const again = await registry.ok('POST /subjects/rollback/versions', { ...V1, version: -1 })
  assert.deepEqual([again['version'], again['metadata']], [3, { properties: { 'confluent:version': '3' } }])
  assert.notEqual(again['id'], first)
  assert.equal(await versionOf('POST /subjects/rollback/versions', { ...V1, version: -1 }), 3)
  const next = await registry.ok('POST /subjects/rollback/versions', avro('R', 'a', 'c?'))
  assert.deepEqual(next['metadata'], { properties: { 'confluent:version': '4' } })
  assert.equal(
    await versionOf('POST /subjects/rollback', { ...V1, metadata: { properties: { 'confluent:version': '1' } } }),
    1,
  )
})

test('a soft delete of the last version keeps the config, and a permanent delete removes it', async () => {
  await registry.ok('PUT /config/deleted', { compatibility: 'FULL' })
  await registry.register('deleted', V1)
  await registry.ok('DELETE /subjects/deleted/versions/1')
  assert.deepEqual(await registry.ok('GET /config/deleted'), { compatibilityLevel: 'FULL' })
  assert.deepEqual(await registry.ok('GET /subjects/deleted/versions?deleted=true&deletedAsNegative=true'), [-1])
  await registry.ok('DELETE /subjects/deleted/versions/1?permanent=true')
  await registry.fails(40408, 'GET /config/deleted')
})

test('looks for a subject in other contexts only if the request names none and the default context lacks the subject', async () => {
  await registry.register(':.eu:abroad', V1)
  await registry.register(':.us:abroad', V2)
  assert.equal((await registry.ok('GET /subjects/abroad/versions/1'))['subject'], ':.eu:abroad')
  assert.equal((await registry.ok('POST /subjects/abroad', V2))['subject'], ':.us:abroad')
  await registry.fails(40401, 'GET /subjects/:.:abroad/versions/1')
  await registry.register('abroad', V1)
  await registry.fails(40403, 'POST /subjects/abroad', V2)
  assert.deepEqual(await registry.ok('GET /contexts?contextPrefix=.u'), ['.us'])
})

test('validateFields enforces reserved fields and the rules of protoc', async () => {
  await registry.ok('PUT /config/:.strict:', { validateFields: true, compatibility: 'NONE' })
  const reserving = (names: string) => ({ metadata: { properties: { 'confluent:reserved': names } } })
  const post = 'POST /subjects/:.strict:s/versions'
  await registry.ok(post, { ...V1, ...reserving('b, z') })
  assert.match(await registry.fails(40901, post, V2), /The field b is reserved/)
  assert.match(await registry.fails(40901, post, { ...V1, ...reserving('b') }), /reserved field z is missing/)
  const proto = { schemaType: 'PROTOBUF', schema: 'syntax = "proto3"; enum E { A = 1; }' }
  await registry.register('tolerant', proto)
  assert.match(await registry.fails(42201, post, proto), /first value.*validateFields/)
})

test('a null removes a setting, and a field that cannot be honored is refused', async () => {
  await registry.ok('PUT /config/fields', { compatibility: 'FULL', normalize: true })
  assert.deepEqual(await registry.ok('PUT /config/fields', { compatibility: null }), { normalize: true })
  for (const setting of [{ validateRules: true }, { aliasForDeks: 'a' }])
    await registry.fails(42203, 'PUT /config/fields', setting)
  await registry.fails(42201, 'POST /subjects/fields/versions', { ...V1, schemaTagsToAdd: [{ tags: ['PII'] }] })
  await registry.register('fields', { ...V1, schemaTagsToAdd: [], propagateSchemaTags: false })
  await registry.fails(400, 'GET /subjects/fields/versions/1?findTags=*')
  await registry.fails(42204, 'PUT /mode/fields', { Mode: 'READONLY' })
})

test('a recursive delete of a mode includes the subjects of that context only', async () => {
  for (const subject of [':.modes:a', ':.other:a']) await registry.ok(`PUT /mode/${subject}`, { mode: 'READONLY' })
  assert.deepEqual(await registry.ok('DELETE /mode/:.modes:?recursive=true'), {})
  await registry.fails(40409, 'GET /mode/:.modes:a')
  await registry.ok('GET /mode/:.other:a')
})

test('a URL that names a context lists all contexts', async () => {
  await registry.register(':.listed:s', V1)
  assert.deepEqual(await registry.ok('GET /contexts/.other/contexts?contextPrefix=.listed'), ['.listed'])
})

test('a lookup by id says whether its version is deleted', async () => {
  const id = await registry.register('flagged', avro('Flagged', 'a'))
  assert.equal((await registry.ok(`GET /schemas/ids/${id}`))['deleted'], false)
  await registry.ok('DELETE /subjects/flagged')
  assert.equal((await registry.ok(`GET /schemas/ids/${id}`))['deleted'], true)
})

test('with aliases=true, a prefix of an alias lists the versions of its target, once', async () => {
  await registry.register('sold', V1)
  await registry.ok('PUT /config/sales', { alias: 'sold' })
  const listed = async (query: string) =>
    (await registry.ok<{ subject: string }[]>(`GET /schemas?${query}`)).map(({ subject }) => subject)
  assert.deepEqual(await listed('subjectPrefix=sal&aliases=true'), ['sold'])
  assert.deepEqual(await listed('subjectPrefix=sal'), [])
  assert.equal((await listed('subjectPrefix=s&aliases=true')).filter((one) => one === 'sold').length, 1)
})

test('a request without rules prefers the inherited rules to an empty rule set', async () => {
  const schema = avro('Emptied', 'a')
  await registry.register('emptied', { ...schema, ruleSet: { domainRules: [] } })
  assert.equal(await versionOf('POST /subjects/emptied', schema), 1)
  await registry.register('emptied', { ...schema, ruleSet: { domainRules: [{ name: 'check', type: 'CEL' }] } })
  for (const path of ['emptied', 'emptied/versions']) assert.equal(await versionOf(`POST /subjects/${path}`, schema), 2)
  assert.equal(await versionOf('POST /subjects/emptied', { ...schema, ruleSet: { domainRules: [] } }), 1)
})

test("the GUID of a schema with rules hashes the rules' fields in Confluent's order", async () => {
  const rule = { expr: 'x', params: { b: '2', a: '1' }, tags: ['Z', 'A'], type: 'CEL', name: 'n', disabled: true }
  const { guid } = await registry.ok('POST /subjects/:.rules:s/versions', {
    schema: '"int"',
    ruleSet: { domainRules: [rule] },
  })
  const expected = createHash('md5').update('"int"\x01nTRANSFORMWRITEREADCELAZa1b2x\x01').digest('hex')
  assert.equal(`${guid}`.replaceAll('-', ''), expected)
  await registry.ok('PUT /config/:.rules:nickname', { alias: 's' })
  const listed = (type: string) =>
    registry.ok<{ aliases: string[] }[]>(`GET /contexts/.rules/schemas?aliases=true&ruleType=${type}`)
  assert.deepEqual([(await listed('CEL'))[0]?.aliases, await listed('JSONATA')], [[':.rules:nickname'], []])
})

const owned = (owner: string) => ({ properties: { owner } })
const RULES = { domainRules: [{ name: 'positive', kind: 'CONDITION', expr: 'message.a > 0' }] }
const registered = (subject: string, request: object) => versionOf(`POST /subjects/${subject}/versions`, request)
const found = (subject: string, request: object) => versionOf(`POST /subjects/${subject}`, request)

for (const [setting, value, field] of [
  ['defaultMetadata', owned('ann'), 'metadata'],
  ['overrideMetadata', owned('ann'), 'metadata'],
  ['defaultRuleSet', RULES, 'ruleSet'],
  ['overrideRuleSet', RULES, 'ruleSet'],
] as const) {
  test(`after ${setting} is set, the same schema becomes one new version, and a lookup still finds the first`, async () => {
    await registry.register(setting, V1)
    await registry.ok(`PUT /config/${setting}`, { [setting]: value })
    const again = await registry.ok(`POST /subjects/${setting}/versions`, V1)
    assert.deepEqual([again['version'], again[field]], [2, value])
    assert.deepEqual([await registered(setting, V1), await found(setting, V1)], [2, 1])
    await registry.ok(`DELETE /subjects/${setting}/versions/1`)
    assert.deepEqual([await found(setting, V1), await found(`${setting}?deleted=true`, V1)], [2, 1])
  })
}

test('a changed override makes a new version, but a changed default yields to the inherited value', async () => {
  const versions = []
  for (const config of [
    { defaultMetadata: owned('ann') },
    { defaultMetadata: owned('bob') },
    { overrideMetadata: owned('cy') },
  ]) {
    await registry.ok('PUT /config/layers', config)
    versions.push(await registered('layers', V1))
  }
  assert.deepEqual(versions, [1, 1, 2])
  assert.equal(await found('layers', { ...V1, metadata: owned('ann') }), 1)
  assert.equal(await registered('layers', { ...V1, metadata: owned('ann') }), 2)
})

test('without defaults, the version that equals the request precedes the one with inherited parts', async () => {
  await registry.register('as-sent', V1)
  await registry.register('as-sent', { ...V1, metadata: owned('ann') })
  await registry.register('as-sent', { ...V1, ruleSet: RULES })
  for (const ask of [registered, found]) {
    const requests = [V1, { ...V1, metadata: owned('ann') }, { ...V1, ruleSet: RULES }]
    assert.deepEqual(await Promise.all(requests.map((request) => ask('as-sent', request))), [1, 2, 3])
  }
})

test('a version without confluent:version precedes a later one that has it', async () => {
  for (const request of [V1, V2, { ...V1, version: -1 }]) await registry.register('numbered', request)
  assert.deepEqual([await found('numbered', V1), await registered('numbered', V1)], [1, 1])
})

test('normalization applies to a lookup with default metadata', async () => {
  const json = (schema: object) => ({ ...body(schema), schemaType: 'JSON' })
  await registry.ok('PUT /config/normal', { normalize: true, defaultMetadata: owned('ann') })
  await registry.register('normal', json({ type: 'string', title: 'a' }))
  assert.equal(await registered('normal', json({ title: 'a', type: 'string' })), 1)
})

test('an earlier schema inherits the latest metadata as a new version, but keeps its version if none can be added', async () => {
  await registry.register('inherit', { ...V1, metadata: owned('ann') })
  await registry.register('inherit', { ...V2, metadata: owned('bob') })
  await registry.ok('PUT /mode/inherit', { mode: 'READONLY' })
  // Confluent's registry rejects these two requests.
  assert.deepEqual([await found('inherit', V1), await registered('inherit', V1)], [1, 1])
  await registry.ok('PUT /mode/inherit', { mode: 'READWRITE' })
  const again = await registry.ok('POST /subjects/inherit/versions', V1)
  assert.deepEqual([again['version'], again['metadata']], [3, owned('bob')])
})
