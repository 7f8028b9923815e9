/** The requests that the store sends. tests/chaos/objects/azurite.test.ts shows that the service accepts them. */
import assert from 'node:assert/strict'
import { createHmac, hash } from 'node:crypto'
import { Agent } from 'node:http'
import { type TestContext, test } from 'node:test'
import { LOCATION, ScriptedServer, SkippingTimers, useCloudVariables } from '../../testing/cloud-fixture.ts'
import { Rejection, type ServerReply, type ServerRequest } from '../../testing/faulty-server.ts'
import { objectContract } from '../../testing/object-contract.ts'
import { restContract } from '../../testing/rest-contract.ts'
import { systemClock } from '../../time/clock.ts'
import { LIST_LENGTH_MAX, type ObjectStore } from '../object-store.ts'
import { azureAuthorization } from './azure-authorization.ts'
import { AzureObjectStore } from './azure-store.ts'

const UPLOAD_ID = 'x-ms-meta-ottlaupload'
const BLOCK_LIST = /^<\?xml [^>]+><BlockList>(<Latest>[^<]+<\/Latest>)+<\/BlockList>$/
const MODIFIED = 'Wed, 30 Dec 2026 08:00:00 GMT'

/** The block blobs of one container. */
class Container {
  readonly blobs = new Map<string, { content: Buffer; etag: string; uploadId: string; modified: string }>()
  readonly #blocks = new Map<string, Buffer>()
  #version = 0

  put(key: string, content: Buffer, uploadId = ''): ServerReply {
    const etag = `"${++this.#version}"`
    this.blobs.set(key, { content, etag, uploadId, modified: new Date().toUTCString() })
    return { status: 201, headers: { etag } }
  }

  respond(request: ServerRequest): ServerReply {
    const { method, url, headers } = request
    const query = url.searchParams
    if (query.get('restype') === 'account') return { headers: { 'x-ms-is-hns-enabled': 'false' } }
    if (method === 'GET' && query.get('restype') === 'container' && query.get('comp') === 'list')
      return this.#list(query)
    const key = decodeURIComponent(url.pathname.slice(`/${LOCATION.bucket}/`.length))
    const blob = this.blobs.get(key)
    if (method !== 'PUT' && blob === undefined) throw new Rejection(404, 'BlobNotFound')
    if (headers['if-none-match'] === '*' && blob !== undefined) throw new Rejection(409, 'BlobAlreadyExists')
    if ((headers['if-match'] ?? blob?.etag) !== blob?.etag) throw new Rejection(412, 'ConditionNotMet')
    if (method === 'PUT') return this.#write(key, request)
    const { content, etag, uploadId } = blob!
    if (method === 'DELETE') return { status: this.blobs.delete(key) ? 202 : 500 }
    if (method === 'HEAD') return { headers: { etag, [UPLOAD_ID]: uploadId }, body: content }
    const [first, last] = headers.range!.match(/\d+/g)!.map(Number) as [number, number]
    if (first >= content.length) throw new Rejection(416, 'InvalidRange')
    const body = content.subarray(first, last + 1)
    return {
      status: 206,
      headers: { etag, 'content-range': `bytes ${first}-${first + body.length - 1}/${content.length}` },
      body,
    }
  }

  #write(key: string, { url: { searchParams: query }, headers, body }: ServerRequest): ServerReply {
    if (headers['content-md5'] !== hash('md5', body, 'base64')) throw new Rejection(400, 'Md5Mismatch')
    if (query.get('comp') === 'block') {
      this.#blocks.set(`${key} ${query.get('blockid')}`, body)
      return { status: 201 }
    }
    if (query.get('comp') === 'blocklist' && !BLOCK_LIST.test(`${body}`)) throw new Rejection(400, 'InvalidXmlDocument')
    const uploadId = `${headers[UPLOAD_ID]}`
    if (headers['x-ms-blob-type'] === 'BlockBlob') return this.put(key, body, uploadId)
    if (query.get('comp') !== 'blocklist') throw new Rejection(400, 'MissingRequiredHeader')
    const ids = Array.from(`${body}`.matchAll(/<Latest>(.*?)<\/Latest>/g), ([, id]) => `${key} ${id}`)
    return this.put(key, Buffer.concat(ids.map((id) => this.#blocks.get(id)!)), uploadId)
  }

  #list(query: URLSearchParams): ServerReply {
    const from = query.get('marker') ?? query.get('startFrom') ?? ''
    const keys = [...this.blobs.keys()].filter((key) => key.startsWith(query.get('prefix') ?? '') && key >= from).sort()
    const length = Number(query.get('maxresults') ?? 5 * LIST_LENGTH_MAX)
    const blobs = keys.slice(0, length).map((key) => {
      const { content, modified } = this.blobs.get(key)!
      return `<Blob><Name>${key}</Name><Last-Modified>${modified}</Last-Modified><Content-Length>${content.length}</Content-Length></Blob>`
    })
    return {
      body: `<EnumerationResults>${blobs.join('')}<NextMarker>${keys[length] ?? ''}</NextMarker></EnumerationResults>\n`,
    }
  }
}

const containers = new WeakMap<ObjectStore, Container>()

async function fixture(t: TestContext) {
  const container = new Container()
  const server = await ScriptedServer.start((request) => container.respond(request))
  t.after(() => server[Symbol.asyncDispose]())
  useCloudVariables(t, { AZURE_STORAGE_SAS_TOKEN: 'sig=a' })
  const timers = new SkippingTimers()
  const store = AzureObjectStore.open({ ...LOCATION, account: 'shop', endpoint: server.endpoint }, timers)
  t.after(() => store[Symbol.asyncDispose]())
  await store.probe()
  containers.set(store, container)
  return { server, store, timers }
}

objectContract('AzureObjectStore', async (t) => (await fixture(t)).store, {
  fill: (store, keys) => keys.forEach((key) => void containers.get(store)!.put(LOCATION.prefix + key, Buffer.alloc(0))),
})

restContract('AzureObjectStore under faults', fixture, {
  commits: { small: /^PUT \S*\/a\?sig/, large: /^PUT.*comp=blocklist/ },
  part: /^PUT.*blockid/,
  throttling: { status: 503, code: 'ServerBusy' },
})

test('Shared Key signs the method, the standard headers in their order, and the sorted own headers and query', async (t) => {
  t.mock.method(systemClock, 'wallMs', () => Date.parse(MODIFIED))
  const key = Buffer.from('key')
  const authorize = azureAuthorization({ endpoint: '', credential: { kind: 'key', account: 'shop', key } }, 1)
  const standard = ['content-md5', 'content-type', 'if-match', 'if-none-match', 'range'].map((name) => [name, name])
  for (const [length, signedLength] of [
    ['7', '7'],
    ['0', ''],
  ]) {
    const headers = { ...Object.fromEntries(standard), 'content-length': length, 'x-ms-meta-a': '0', other: 'a' }
    const url = new URL('https://shop.example/logs/a%20b?startFrom=c%2Fd&comp=list')
    await authorize({ method: 'PUT', url, headers }, new AbortController().signal)
    const signed =
      `PUT\n\n\n${signedLength}\ncontent-md5\ncontent-type\n\n\nif-match\nif-none-match\n\nrange\n` +
      `x-ms-date:${MODIFIED}\nx-ms-meta-a:0\nx-ms-version:2026-02-06\n/shop/logs/a%20b\ncomp:list\nstartfrom:c/d`
    assert.equal(headers.authorization, `SharedKey shop:${createHmac('sha256', key).update(signed).digest('base64')}`)
  }
})

test('a SAS follows the query, or is the whole query', async () => {
  const authorize = azureAuthorization({ endpoint: '', credential: { kind: 'sas', query: 'sig=a%2B' } }, 1)
  for (const [search, expected] of [
    ['', '?sig=a%2B'],
    ['?a=b', '?a=b&sig=a%2B'],
  ]) {
    const url = new URL(`https://shop.example/logs${search}`)
    await authorize({ method: 'GET', url, headers: {} }, new AbortController().signal)
    assert.equal(url.search, expected)
  }
})

test('Shared Key signs each standard header at its place', async () => {
  const names =
    'content-encoding content-language content-length content-md5 content-type date if-modified-since if-match if-none-match if-unmodified-since range'.split(
      ' ',
    )
  const key = Buffer.from('key')
  const headers: Record<string, string> = Object.fromEntries(names.map((name) => [name, name === 'range' ? '0' : name]))
  const authorize = azureAuthorization({ endpoint: '', credential: { kind: 'key', account: 'shop', key } }, 1)
  await authorize({ method: 'PUT', url: new URL('https://shop/a'), headers }, new AbortController().signal)
  const own = ['x-ms-date', 'x-ms-version'].map((name) => `${name}:${headers[name]}`)
  const signature = createHmac('sha256', key).update(['PUT', ...names.with(-1, '0'), ...own, '/shop/a'].join('\n'))
  assert.equal(headers['authorization'], `SharedKey shop:${signature.digest('base64')}`)
})

test('an account whose kind is hidden passes the probe, and an outage at either question does not', async (t) => {
  useCloudVariables(t, { AZURE_STORAGE_SAS_TOKEN: 'sig=1' })
  const closing = t.mock.method(Agent.prototype, 'destroy')
  for (const [ofAccount, ofRoot, failure] of [
    [403, 403, undefined],
    [403, 404, undefined],
    [403, 500, 'unavailable'],
    [500, 404, 'unavailable'],
  ] as const) {
    const container = new Container()
    await using server = await ScriptedServer.start((request) => {
      if (request.url.searchParams.get('restype') === 'account') throw new Rejection(ofAccount, 'Failed')
      if (request.url.pathname.endsWith('/%2F')) throw new Rejection(ofRoot, ofRoot === 404 ? 'BlobNotFound' : 'Failed')
      return container.respond(request)
    })
    await using store = AzureObjectStore.open(
      { ...LOCATION, account: null, endpoint: server.endpoint },
      new SkippingTimers(),
    )
    assert.equal(await store.probe().catch((error) => error.failure), failure)
  }
  assert.equal(closing.mock.callCount(), 4)
})
