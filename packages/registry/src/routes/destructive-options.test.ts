/** Tests that a route deletes or overrides only in its own context, and only as far as its parameters say. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RegistryError } from '../errors.ts'
import { MemoryRegistry, type MemoryRequest } from '../testing/memory-registry.ts'

const SUBJECTS = ['a', ':.eu:a', ':.eu:b']
const IN_EU = { context: '.eu', subject: 'a', version: '1' }

/** Each subject has two versions, a config and a mode. */
async function start() {
  const registry = new MemoryRegistry()
  const send = async (route: string, request: MemoryRequest): Promise<string> => {
    const response = await registry.send<object | undefined>(route, request)
    return response instanceof RegistryError ? 'rejected' : Object.values(response ?? {}).join()
  }
  const toEach = (route: string, request: MemoryRequest = {}) =>
    Array.fromAsync(SUBJECTS, (subject) => send(route, { ...request, params: { subject } }))
  await toEach('PUT /config/:subject?', { body: { compatibility: 'NONE' } })
  await toEach('PUT /mode/:subject?', { body: { mode: 'READWRITE' } })
  for (const schema of ['"int"', '"long"']) await toEach('POST /subjects/:subject/versions', { body: { schema } })
  return { send, toEach }
}

test('a deletion is permanent only with permanent=true', async () => {
  const { send, toEach } = await start()
  for (const [path, permanent, left] of [
    ['/versions/:version', 'false', '-1,2'],
    ['/versions/:version', '', '-1,2'],
    ['/versions/:version', 'True', '2'],
    ['', 'false', '-2'],
    ['', '', '-2'],
    ['', 'true', 'rejected'],
  ] as const) {
    await send(`DELETE /subjects/:subject${path}`, { params: IN_EU, query: { permanent } })
    const query = { deleted: 'true', deletedAsNegative: 'true' }
    assert.deepEqual(await toEach('GET /subjects/:subject/versions', { query }), ['1,2', left, '1,2'])
  }
})

test('a malformed version deletes nothing', async () => {
  const { send } = await start()
  for (const version of ['', '0', '-2', '1.0', '+1', '1x'])
    assert.equal(
      await send('DELETE /subjects/:subject/versions/:version', { params: { ...IN_EU, version } }),
      'rejected',
      version,
    )
})

test('an import needs force, and the subjects of a context lose their modes only with recursive', async () => {
  const { send, toEach } = await start()
  const params = { context: '.eu' }
  for (const [flag, mode, ofSubjects] of [
    ['false', 'rejected', 'READWRITE'],
    ['true', 'IMPORT', 'rejected'],
  ] as const) {
    assert.equal(await send('PUT /mode/:subject?', { params, query: { force: flag }, body: { mode: 'IMPORT' } }), mode)
    await send('DELETE /mode/:subject?', { params, query: { recursive: flag } })
    assert.deepEqual(await toEach('GET /mode/:subject?'), ['READWRITE', ofSubjects, ofSubjects])
  }
  await send('DELETE /config/:subject?', { params: IN_EU })
  assert.deepEqual(await toEach('GET /config/:subject?'), ['NONE', 'rejected', 'NONE'])
})
