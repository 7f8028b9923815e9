import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { HttpReply, OutgoingRequest } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { RegistryConnection } from '@ottla/client/registry'
import { Schemas } from './schemas.ts'

/** Sets up a mock registry. `respond` returns either an HTTP status or a schema. */
function open(
  respond: (path: string, query: string) => Promise<number | object>,
  login: { login?: string; token?: string } = {},
) {
  const time = new FakeTime()
  const requests: OutgoingRequest[] = []
  const request = async (one: OutgoingRequest): Promise<HttpReply> => {
    requests.push(one)
    const reply = await respond(one.url.pathname, one.url.search)
    const errorCode = reply === 404 ? 40403 : reply === 403 ? 40390 : null
    const body = JSON.stringify(errorCode === null ? reply : { error_code: errorCode, message: 'No schema' })
    return { status: typeof reply === 'number' ? reply : 200, body }
  }
  const address = { urls: ['http://registry.invalid/api/'], login: null, ...login }
  const schemas = new Schemas(new RegistryConnection(address, request), { clock: time, timers: time })
  const reasonOf = (id: number): string | undefined => {
    const found = schemas.known(`ids/${id}`, 't-value')
    return found !== undefined && 'reasonCode' in found ? found.reasonCode : undefined
  }
  return { time, requests, schemas, reasonOf }
}

test('fetches a schema and its references only once, using the configured credentials', async () => {
  const inner = { schema: '{"type":"record","name":"a.Inner","fields":[{"name":"n","type":"long"}]}' }
  const middle = { schema: '{"type":"record","name":"a.Middle","fields":[{"name":"in","type":"a.Inner"}]}' }
  const replies: Readonly<Record<string, object>> = {
    '/api/schemas/ids/7': { schema: '["null","a.Middle"]', references: [{ name: 'm', subject: 'm/1', version: 2 }] },
    '/api/subjects/m%2F1/versions/2': { ...middle, references: [{ name: 'i', subject: 'i', version: 1 }] },
    '/api/subjects/i/versions/1': inner,
  }
  const { schemas, requests } = open(async (path) => replies[path] ?? 404, { login: 'reader:secret' })
  await Promise.all([schemas.load('ids/7', 't-value'), schemas.load('ids/7', 't-value')])
  await schemas.load('ids/7', 't-value')
  const found = schemas.known('ids/7', 't-value')!
  assert.ok('read' in found)
  assert.equal(found.read(Buffer.from([2, 6])), '{"in":{"n":3}}')
  assert.equal(requests.length, 3)
  assert.equal(requests[0]!.headers!['authorization'], `Basic ${Buffer.from('reader:secret').toString('base64')}`)
  const other = open(async () => 404, { login: 'reader:secret', token: 'abc' })
  await other.schemas.load('ids/1', 't-value')
  assert.equal(other.requests[0]!.headers!['authorization'], 'Bearer abc')
})

test('waits at most one second for a slow registry, and uses the schema once it arrives', async () => {
  const delayed = deferred<object>()
  const { time, schemas, reasonOf, requests } = open(async () => await delayed.promise)
  const first = schemas.load('ids/1', 't-value')
  await time.advance(1_000)
  await first
  assert.equal(reasonOf(1), 'registry-slow')
  await schemas.load('ids/2', 't-value')
  assert.equal(requests.length, 1)
  delayed.resolve({ schema: '"string"' })
  await time.advance(10_000)
  await schemas.load('ids/1', 't-value')
  assert.ok('read' in schemas.known('ids/1', 't-value')!)
  assert.equal(requests.length, 1)
})

test('a pause of the local process is not mistaken for a slow registry', async () => {
  const response = deferred<object>()
  const { time, schemas } = open(async () => await response.promise)
  const loading = schemas.load('ids/1', 't-value')
  time.stall(60_000)
  time.advance(0)
  response.resolve({ schema: '"string"' })
  await loading
  assert.ok('read' in schemas.known('ids/1', 't-value')!)
})

test('retries with backoff if the registry is unavailable or rejects requests', async () => {
  let reply: () => number | object = () => {
    throw new NetworkError('Cannot ask', 'ECONNREFUSED')
  }
  const { time, schemas, reasonOf, requests } = open(async () => reply())
  await schemas.load('ids/1', 't-value')
  await schemas.load('ids/2', 't-value')
  assert.deepEqual([reasonOf(1), reasonOf(2), requests.length], ['registry-away', 'registry-away', 1])
  reply = () => 401
  await time.advance(10_000)
  await schemas.load('ids/1', 't-value')
  assert.equal(reasonOf(1), 'registry-refuses')
  reply = () => ({ schema: '"string"' })
  await time.advance(10_000)
  await schemas.load('ids/1', 't-value')
  assert.ok('read' in schemas.known('ids/1', 't-value')!)
})

test('reports an unknown or invalid schema, and still loads other schemas', async () => {
  const broken = { '1': 404, '2': { schema: '{' }, '3': { schema: 'message', schemaType: 'PROTOBUF' } } as const
  const others = { '4': { schema: 'x', schemaType: 'XML' }, '5': { schema: '"int"' } } as const
  const replies: Readonly<Record<string, number | object>> = { ...broken, ...others }
  const { schemas, reasonOf } = open(async (path) => replies[path.slice(-1)]!)
  const reasons: (string | undefined)[] = []
  for (const id of [1, 2, 3, 4, 5]) {
    await schemas.load(`ids/${id}`, 't-value')
    reasons.push(reasonOf(id))
  }
  const unreadable = 'schema-unreadable'
  assert.deepEqual(reasons, ['schema-unknown', unreadable, unreadable, unreadable, undefined])
})

test('limits registry lookups for binary data that only looks like a schema id prefix', async () => {
  const { time, schemas, reasonOf, requests } = open(async (path) =>
    path.endsWith('/1') ? { schema: '"string"' } : 404,
  )
  await schemas.load('ids/1', 't-value')
  for (let id = 1_000; id < 2_000; id++) await schemas.load(`ids/${id}`, 't-value')
  assert.equal(requests.length, 201)
  assert.equal(reasonOf(1_999), 'schema-unknown')
  assert.ok('read' in schemas.known('ids/1', 't-value')!)
  await time.advance(10_000)
  await schemas.load('ids/1999', 't-value')
  assert.equal(requests.length, 203)
})

test('a denied lookup for a subject does not fall back to the schema of the default context', async () => {
  const { schemas, reasonOf } = open(async (_path, query) => (query === '' ? { schema: '"string"' } : 403))
  await schemas.load('ids/1', 't-value')
  assert.equal(reasonOf(1), 'registry-refuses')
})
