import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SchemaRegistryError } from '../errors.ts'
import * as subjects from './subjects.ts'

const UNKNOWN = new SchemaRegistryError('Not found', 'unknown')
const AVRO = { subject: 'a/b', type: 'AVRO', text: '"int"', references: [] }
const BODY = '{"schema":"\\"int\\""}'

type Registry = Parameters<typeof subjects.liveVersions>[0]

/** Gives the replies in order. Returns the result of the call, followed by its requests. */
async function exchange(call: (registry: Registry) => Promise<unknown>, ...replies: unknown[]): Promise<unknown[]> {
  const requests: string[] = []
  const request = async ({ method, path, body }: Parameters<Registry['requestJson']>[0]): Promise<never> => {
    requests.push([method, path, JSON.stringify(body)].filter((part) => part !== undefined).join(' '))
    const reply = replies.shift()
    if (reply instanceof Error) throw reply
    return reply as never
  }
  return [await call({ requestJson: request, requestObject: request }), ...requests]
}

test('a subject without a setting of its own has the global one', async () => {
  const mode = { mode: 'READONLY' }
  const of = (subject: string | null) => (registry: Registry) => subjects.effectiveSetting(registry, 'mode', subject)
  assert.deepEqual(await exchange(of('a/b'), mode), [mode, '/mode/a%2Fb?defaultToGlobal=true'])
  assert.deepEqual(await exchange(of('s'), UNKNOWN, mode), [mode, '/mode/s?defaultToGlobal=true', '/mode'])
  assert.deepEqual(await exchange(of(null), mode), [mode, '/mode?defaultToGlobal=true'])
})

test('resetting the compatibility keeps the other settings of a subject', async () => {
  const reset = (registry: Registry) => subjects.resetCompatibility(registry, 's')
  const own = { compatibilityLevel: 'FULL', compatibilityPolicy: 'STRICT' }
  const nulls = 'PUT /config/s {"compatibility":null,"compatibilityPolicy":null}'
  assert.deepEqual(await exchange(reset, UNKNOWN), [undefined, '/config/s'])
  assert.deepEqual(await exchange(reset, own, UNKNOWN), [undefined, '/config/s', 'DELETE /config/s'])
  assert.deepEqual(await exchange(reset, { ...own, alias: 'other' }), [undefined, '/config/s', nulls])
  for (const config of [own, { alias: 'other' }])
    await assert.rejects(exchange(reset, config, new SchemaRegistryError('Forbidden', 'refused')), /Forbidden/)
})

test('an unknown subject has no versions, but another failure is no answer', async () => {
  const versions = (registry: Registry) => subjects.liveVersions(registry, 'a/b')
  assert.deepEqual(await exchange(versions, [1, 3]), [[1, 3], '/subjects/a%2Fb/versions'])
  assert.deepEqual((await exchange(versions, UNKNOWN))[0], [])
  for (const error of [new SchemaRegistryError('Down', 'away'), Object.assign(new Error('Other'), { code: 'unknown' })])
    await assert.rejects(exchange(versions, error), error)
})

test('a lookup sends the type and the references only if the schema needs them', async () => {
  const references = [{ name: 'n', subject: 's', version: 1 }]
  const full = { ...AVRO, type: 'JSON', references, normalize: true }
  assert.deepEqual(await exchange((registry) => subjects.findVersion(registry, AVRO), UNKNOWN), [
    null,
    `/subjects/a%2Fb?normalize=false ${BODY}`,
  ])
  assert.deepEqual(await exchange((registry) => subjects.findVersion(registry, full), { version: 4 }), [
    4,
    `/subjects/a%2Fb?normalize=true ${JSON.stringify({ schema: AVRO.text, schemaType: 'JSON', references })}`,
  ])
})

test('a compatibility test returns the verdict with its reasons, if the registry gives any', async () => {
  const check = (registry: Registry) => subjects.testCompatibility(registry, AVRO)
  const request = `/compatibility/subjects/a%2Fb/versions?verbose=true&normalize=false ${BODY}`
  assert.deepEqual(await exchange(check, { is_compatible: true }), [{ isCompatible: true, messages: [] }, request])
  assert.deepEqual(await exchange(check, { is_compatible: false, messages: ['why'] }), [
    { isCompatible: false, messages: ['why'] },
    request,
  ])
})

test('a registration looks up the version only if the registry has not returned it', async () => {
  const stored = { version: 2, id: 7 }
  assert.deepEqual(await exchange((registry) => subjects.registerSchema(registry, AVRO), stored), [
    stored,
    `/subjects/a%2Fb/versions ${BODY}`,
  ])
  const normalized = (registry: Registry) => subjects.registerSchema(registry, { ...AVRO, normalize: true })
  assert.deepEqual(await exchange(normalized, { id: 7 }, stored), [
    stored,
    `/subjects/a%2Fb/versions?normalize=true ${BODY}`,
    `/subjects/a%2Fb?normalize=true ${BODY}`,
  ])
})

test('a deletion names exactly its subject and version, is permanent only on request, and is sent once', async () => {
  const failure = (code: SchemaRegistryError['code']) => new SchemaRegistryError(code, code)
  for (const [version, permanent, reply, path, result] of [
    [null, false, [1, 2], '?permanent=false', [1, 2]],
    [2, true, 2, '/versions/2?permanent=true', [2]],
    [0, false, failure('invalid'), '/versions/0?permanent=false', 'invalid'],
    ['latest', false, failure('away'), '/versions/latest?permanent=false', 'away'],
    [null, true, failure('refused'), '?permanent=true', 'refused'],
    [1, false, UNKNOWN, '/versions/1?permanent=false', 'unknown'],
  ] as const) {
    const remove = (registry: Registry) =>
      subjects.deleteVersions(registry, { subject: 'a/b', version, permanent }).catch(({ code }) => code)
    assert.deepEqual(await exchange(remove, reply), [result, `DELETE /subjects/a%2Fb${path}`])
  }
})
