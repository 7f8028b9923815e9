import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HttpClient } from '@ottla/base/http'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Change, NewTable, TableMetadata } from '../format/metadata.ts'
import { RestCatalog } from './rest-catalog.ts'
import { RestClient } from './rest-client.ts'

type Reply = [status: number, json?: object]

/** The first of `replies` is the configuration. */
function catalogOf(replies: Reply[], warehouse?: string) {
  const paths: string[] = []
  const bodies: Record<string, unknown>[] = []
  const http: HttpClient = async ({ url, body }) => {
    paths.push(url.href.slice('https://catalog.test/v1/'.length))
    if (body !== undefined) bodies.push(JSON.parse(`${body}`))
    const [status, json = {}] = replies.shift()!
    return { status, body: JSON.stringify(json) }
  }
  const clock = new FakeTime()
  const client = new RestClient({ url: 'https://catalog.test' }, { http, clock })
  return { paths, bodies, catalog: new RestCatalog(client, { namespace: 'a.b', warehouse, clock, timers: clock }) }
}

const CONFIG: Reply = [200, { defaults: {} }]

test('the catalog’s configuration is read once, its overrides win, and a listing has all pages in order', async () => {
  const config = { defaults: { prefix: 'x', 'namespace-separator': '%2E' }, overrides: { prefix: '/p/q/' } }
  const pages = [{ identifiers: [{ name: 'z' }], 'next-page-token': 'a&b' }, { identifiers: [{ name: 'y' }] }]
  const { catalog, paths } = catalogOf([[200, config], [200, pages[0]!], [200, pages[1]!], [404]], 's3://w')
  assert.deepEqual([await catalog.list(), await catalog.list(), catalog.fullName('t')], [['y', 'z'], [], 'a.b.t'])
  const tables = 'p/q/namespaces/a%2Eb/tables'
  assert.deepEqual(paths, ['config?warehouse=s3%3A%2F%2Fw', tables, `${tables}?pageToken=a%26b`, tables])
})

test('another server’s response is taken neither for a catalog nor for a table', async () => {
  await assert.rejects(catalogOf([[200]]).catalog.list(), { failure: 'denied', message: /Check its URL/ })
  const { catalog } = catalogOf([[200, { overrides: {} }], [200]])
  await assert.rejects(catalog.load('t'), { failure: 'unavailable', message: /has no metadata/ })
})

test('a creation adds each missing level of the namespace, and accepts that another writer was faster', async () => {
  const table = { schema: 'schema', spec: 'spec', properties: { a: 'b' } } as unknown as NewTable
  const { catalog, bodies } = catalogOf([CONFIG, [404], [409], [200], [409], [409]])
  await catalog.create('t', table)
  await catalog.create('t', table)
  const properties = { a: 'b', 'format-version': '2' }
  const creation = { name: 't', schema: 'schema', 'partition-spec': 'spec', 'stage-create': false, properties }
  const namespaces = [['a'], ['a', 'b']].map((namespace) => ({ namespace, properties: {} }))
  assert.deepEqual(bodies, [creation, ...namespaces, creation, creation])
})

test('a commit requires everything that its change was derived from', async () => {
  const schema = { type: 'struct', 'schema-id': 1, fields: [] }
  const metadata = {
    'table-uuid': 'uuid',
    'current-schema-id': 2,
    'last-column-id': 7,
    schemas: [schema],
    refs: { tag: { 'snapshot-id': 5 } },
    properties: { old: 'a', kept: 'a' },
  } as unknown as TableMetadata
  const commit = async (change: object) => {
    const { catalog, bodies } = catalogOf([CONFIG, [409]])
    assert.equal(await catalog.commit('t', { metadata, tag: '' }, change as Change), null)
    return bodies[0]
  }
  const always = [
    { type: 'assert-table-uuid', uuid: 'uuid' },
    { type: 'assert-ref-snapshot-id', ref: 'main', 'snapshot-id': null },
  ]
  const identifier = { namespace: ['a', 'b'], name: 't' }
  assert.deepEqual(await commit({ properties: { old: null, absent: null, kept: 'b' } }), {
    identifier,
    requirements: always,
    updates: [
      { action: 'set-properties', updates: { kept: 'b' } },
      { action: 'remove-properties', removals: ['old'] },
    ],
  })
  assert.deepEqual(await commit({ expired: { refs: ['tag'], snapshots: [4, 5] } }), {
    identifier,
    requirements: [...always, { type: 'assert-ref-snapshot-id', ref: 'tag', 'snapshot-id': 5 }],
    updates: [
      { action: 'remove-snapshot-ref', 'ref-name': 'tag' },
      ...[4, 5].map((id) => ({ action: 'remove-snapshots', 'snapshot-ids': [id] })),
    ],
  })
  assert.deepEqual(await commit({ schema }), {
    identifier,
    requirements: [
      ...always,
      { type: 'assert-current-schema-id', 'current-schema-id': 2 },
      { type: 'assert-last-assigned-field-id', 'last-assigned-field-id': 7 },
    ],
    updates: [{ action: 'set-current-schema', 'schema-id': 1 }],
  })
})

test('without a warehouse, the configuration is asked for without one', async () => {
  const { catalog, paths } = catalogOf([CONFIG, [404]])
  await catalog.list()
  assert.deepEqual(paths, ['config', 'namespaces/a%1Fb/tables'])
})
