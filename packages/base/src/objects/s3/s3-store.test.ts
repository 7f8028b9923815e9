import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { selfSigned } from '../../testing/certificates.ts'
import type { Fault } from '../../testing/faulty-server.ts'
import { objectContract } from '../../testing/object-contract.ts'
import { locationOf, useKeys } from '../../testing/s3-fixture.ts'
import { S3Server } from '../../testing/s3-server.ts'
import { SilentServer } from '../../testing/silent-server.ts'
import { bytesSource, type ObjectStore } from '../object-store.ts'
import type { S3Location } from './s3-client.ts'
import { S3ObjectStore } from './s3-store.ts'

useKeys()

interface Fixture {
  readonly server: S3Server
  readonly store: S3ObjectStore
}

async function unprobedFixture(t: TestContext, options: Partial<S3Location> = {}): Promise<Fixture> {
  const server = await S3Server.start()
  t.after(() => server[Symbol.asyncDispose]())
  const store = await S3ObjectStore.open(locationOf(server, options))
  t.after(() => store[Symbol.asyncDispose]())
  return { server, store }
}

async function fixture(t: TestContext, options: Partial<S3Location> = {}): Promise<Fixture> {
  const { server, store } = await unprobedFixture(t, options)
  await store.probe()
  server.requests.length = 0
  return { server, store }
}

const servers = new WeakMap<ObjectStore, S3Server>()

objectContract(
  'S3ObjectStore',
  async (t) => {
    const { server, store } = await fixture(t)
    servers.set(store, server)
    return store
  },
  { fill: (store, keys) => servers.get(store)!.fill(keys.map((key) => `cluster-1/${key}`)) },
)

const SMALL = bytesSource(Buffer.from('small'))
const LARGE = bytesSource(Buffer.alloc(11_000_000, 'large'))
const WHOLE = { position: 0, bytesMax: 100_000_000 }

const slowDown = (request: RegExp): Fault => ({ request, kind: 'refuse', status: 503, code: 'SlowDown' })
const rejection = (status: number, code: string): Fault => ({ request: /./, kind: 'refuse', status, code })

describe('S3ObjectStore', () => {
  for (const [size, source] of [
    ['small', SMALL],
    ['large', LARGE],
  ] as const) {
    for (const condition of ['none', 'onlyIfAbsent', 'ifMatch'] as const) {
      test(`a put of a ${size} object with the condition ${condition} succeeds even if the response is lost`, async (t) => {
        const { server, store } = await fixture(t)
        const before = condition === 'ifMatch' ? await store.put('a', bytesSource(Buffer.from('old'))) : ''
        server.failNext({ request: size === 'small' ? /^PUT.*\/a\?/ : /^POST.*uploadId/, kind: 'lose' })
        const version = await store.put('a', source, {
          ...(condition === 'onlyIfAbsent' ? { onlyIfAbsent: true } : {}),
          ...(condition === 'ifMatch' ? { ifMatch: before } : {}),
        })
        assert.deepEqual(
          [(await store.get('a', WHOLE)).size, version],
          [source.size, server.objects.get('cluster-1/a')!.tag],
        )
      })
    }
  }

  test('a put reports an unknown outcome if its response is lost and the object is then overwritten', async (t) => {
    const { server, store } = await fixture(t)
    const replaced = () => server.fill(['cluster-1/a'])
    server.failNext({ request: /^PUT.*\/a\?/, kind: 'lose', afterwards: replaced })
    await assert.rejects(store.put('a', SMALL, { onlyIfAbsent: true }), {
      failure: 'unavailable',
      message: /Cannot determine whether object "cluster-1\/a" was stored/,
    })
  })

  for (const [status, code, failure] of [
    [429, 'TooManyRequests', 'precondition-failed'],
    [400, 'RequestTimeout', 'precondition-failed'],
    [408, 'RequestTimeout', 'unavailable'],
    [500, 'InternalError', 'unavailable'],
    [503, 'SlowDown', 'unavailable'],
  ] as const) {
    test(`a put whose condition fails after a retry of ${status} ${code} reports "${failure}"`, async (t) => {
      const { server, store } = await fixture(t)
      server.fill(['cluster-1/a'])
      server.failNext(rejection(status, code))
      await assert.rejects(store.put('a', SMALL, { onlyIfAbsent: true }), { failure })
    })
  }

  for (const [size, source, request] of [
    ['small', SMALL, /^PUT.*\/a\?/],
    ['large', LARGE, /^POST.*uploadId/],
  ] as const) {
    test(`a throttled attempt does not hide an earlier unknown outcome of a ${size} put`, async (t) => {
      const { server, store } = await fixture(t)
      server.fill(['cluster-1/a'])
      server.failNext({ request, kind: 'refuse' }, { ...rejection(429, 'TooManyRequests'), request })
      await assert.rejects(store.put('a', source, { onlyIfAbsent: true }), { message: /Cannot determine/ })
    })
  }

  test('a store that throttles repeated writes to a key passes the probe', async (t) => {
    const { server, store } = await unprobedFixture(t)
    const throttleNext = () => server.failNext({ ...rejection(429, 'TooManyRequests'), request: /^PUT/ })
    server.delayMs = (method) => {
      if (method === 'PUT' && server.requests.length === 1) throttleNext()
      return 0
    }
    await store.probe()
    assert.equal(server.requests.filter(({ line }) => line.startsWith('PUT')).length, 5)
  })

  test('retries a request when the store is overloaded', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext(slowDown(/^PUT/), { request: /^PUT/, kind: 'refuse' }, slowDown(/^GET.*a\?/), slowDown(/list-type/))
    server.failNext(slowDown(/^POST.*delete/))
    await store.put('a', SMALL)
    assert.equal((await store.get('a', WHOLE)).content.toString(), 'small')
    assert.equal((await store.list('')).length, 1)
    await store.delete(['a'])
    assert.equal(server.objects.size, 0)
  })

  test('retries a conditional write after a transient conflict', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext({ ...slowDown(/^PUT.*\/a\?/), status: 409, code: 'ConditionalRequestConflict' })
    await store.put('a', SMALL, { onlyIfAbsent: true })
    assert.equal((await store.get('a', WHOLE)).size, 5)
  })

  for (const [what, quirk, message] of [
    ['ignores preconditions', { ignoresConditions: true }, /ignores If-Match/],
    ['rejects every ETag', { matches: 'none' }, /rejects If-Match with the current ETag/],
    ['requires encryption', { requiresEncryption: true }, /AccessDenied.*add the option "encryption"/],
  ] as const) {
    test(`a store that ${what} fails the probe, and receives no writes until it is fixed`, async (t) => {
      const { server, store } = await unprobedFixture(t)
      Object.assign(server, quirk)
      await assert.rejects(store.probe(), { failure: 'denied', message })
      await assert.rejects(store.put('a', LARGE), { failure: 'denied', message })
      assert.deepEqual([server.objects.size, server.uploads.size], [0, 0])
      Object.assign(server, { ignoresConditions: false, matches: 'quoted', requiresEncryption: false })
      await store.put('a', SMALL, { onlyIfAbsent: true })
      assert.deepEqual([...server.objects.keys()], ['cluster-1/a'])
    })
  }

  test('conditional writes work with unquoted ETags, and with a policy that requires encryption', async (t) => {
    const { server, store } = await unprobedFixture(t, { encryption: { algorithm: 'AES256', key: null } })
    Object.assign(server, { matches: 'unquoted', requiresEncryption: true })
    const first = await store.put('a', SMALL, { onlyIfAbsent: true })
    await store.put('a', LARGE, { ifMatch: first })
    await assert.rejects(store.put('a', SMALL, { ifMatch: first }), { failure: 'precondition-failed' })
    await store.put('a', SMALL, { ifMatch: (await store.get('a', WHOLE)).version })
  })

  test('an urgent upload is not blocked when other uploads have exhausted the buffer pool', async (t) => {
    const { server, store } = await fixture(t)
    const hanging = Array.from({ length: 6 }, () => Promise.withResolvers<void>())
    server.failNext(
      ...hanging.map(({ resolve }): Fault => ({ request: /partNumber/, kind: 'hang', afterwards: resolve })),
    )
    const bulk = new AbortController()
    const bulkUploads = Promise.allSettled(['a', 'b'].map((key) => store.put(key, LARGE, { signal: bulk.signal })))
    await Promise.all(hanging.map(({ promise }) => promise))
    await store.put('urgent', LARGE, { isUrgent: true })
    assert.deepEqual([...server.objects.keys()], ['cluster-1/urgent'])
    bulk.abort()
    await bulkUploads
  })

  test('concurrent multipart uploads are interleaved part by part', async (t) => {
    const { store } = await fixture(t)
    const order: string[] = []
    const put = (key: string, parts: number) => {
      const read = async (into: Uint8Array): Promise<number> => {
        order.push(key)
        return into.length
      }
      return store.put(key, { size: parts * 5 * 2 ** 20, read })
    }
    await Promise.all([put('a', 6), put('b', 6), put('c', 2)])
    assert.ok(order.lastIndexOf('c') < 10, order.join())
  })

  test('a store that does not implement the probe’s requests is reported as unusable, not as unavailable', async (t) => {
    const { server, store } = await unprobedFixture(t)
    server.failNext(rejection(501, 'NotImplemented'))
    await assert.rejects(store.probe(), { failure: 'denied', message: /NotImplemented.*conditional writes/ })
  })

  test('rejects an S3 directory bucket during the probe', async (t) => {
    const { store } = await unprobedFixture(t, { bucket: 'logs--usw2-az1--x-s3' })
    await assert.rejects(store.probe(), { failure: 'denied', message: /directory bucket/ })
  })

  test('an interrupted download resumes, or restarts if the object’s version has changed', async (t) => {
    const { server, store } = await fixture(t)
    const version = await store.put('a', LARGE)
    server.failNext({ request: /^GET/, kind: 'cut' })
    const part = await store.get('a', { position: 2, bytesMax: 10_000_000 })
    assert.ok(part.content.equals(Buffer.alloc(11_000_000, 'large').subarray(2, 10_000_002)))
    const [first, second] = server.requests.filter(({ line }) => line.startsWith('GET'))
    assert.equal(first!.headers.range, 'bytes=2-10000001')
    assert.match(second!.headers.range!, /^bytes=\d{4,}-10000001$/)
    assert.equal(second!.headers['if-match'], version)

    server.failNext({ request: /^GET/, kind: 'cut', afterwards: () => server.fill(['cluster-1/a'], 'new') })
    assert.equal((await store.get('a', WHOLE)).content.toString(), 'new')

    // Some stores validate the range before they check the version.
    await store.put('b', LARGE)
    server.failNext({ request: /^GET/, kind: 'cut', afterwards: () => server.fill(['cluster-1/b'], 'new') })
    server.failNext({ request: /^GET/, kind: 'refuse', status: 416, code: 'InvalidRange' })
    assert.equal((await store.get('b', WHOLE)).content.toString(), 'new')
  })

  test('sequential requests reuse one connection', async (t) => {
    const { server, store } = await fixture(t)
    await store.put('a', SMALL)
    for (let index = 0; index < 5; index++) await store.get('a', { position: 1, bytesMax: 3 })
    await store.list('')
    await store.delete(['a'])
    assert.equal(server.connections, 1)
  })

  test('reports an unresponsive store as unavailable', async (t) => {
    const { server, store } = await unprobedFixture(t, { idleTimeoutMs: 30 })
    server.failNext(...Array.from({ length: 5 }, (): Fault => ({ request: /^GET/, kind: 'hang' })))
    await assert.rejects(store.get('a', WHOLE), { failure: 'unavailable', message: /after 30 ms/ })
  })

  test('closes each connection whose TLS handshake gets no response', async (t) => {
    using silent = await SilentServer.start()
    const { store } = await unprobedFixture(t, { endpoint: `https://${silent.address}`, idleTimeoutMs: 30 })
    await assert.rejects(store.list(''), { failure: 'unavailable', message: /30 ms/ })
    await silent.abandoned()
  })

  test('aborting a deletion or a removal of uploads closes its connection', async (t) => {
    using silent = await SilentServer.start()
    const { store } = await unprobedFixture(t, { endpoint: `http://${silent.address}`, idleTimeoutMs: 1_000_000 })
    const caller = new AbortController()
    const { signal } = caller
    const calls = [store.delete(['a'], { signal }), store.removeUploads({ beganBeforeMs: 0, signal })]
    await silent.heard(2)
    caller.abort(new Error('Timed out'))
    await Promise.all(calls.map((call) => assert.rejects(call, /Timed out/)))
    await silent.abandoned()
  })

  test('reports a store that refuses connections as unavailable', async (t) => {
    const { server, store } = await fixture(t)
    await server[Symbol.asyncDispose]()
    await assert.rejects(store.list(''), { failure: 'unavailable', message: /ECONNREFUSED/ })
  })

  test('reports an error that requires operator action as "denied", and includes the reason', async (t) => {
    const { server, store } = await fixture(t)
    server.failNext(rejection(403, 'AccessDenied'))
    const denied = { failure: 'denied', message: /Cannot list objects in bucket "ottla-test": AccessDenied: .*403/ }
    await assert.rejects(store.list(''), denied)
    const other = await S3ObjectStore.open(locationOf(server, { bucket: 'missing' }))
    t.after(() => other[Symbol.asyncDispose]())
    for (const call of [other.list(''), other.get('a', WHOLE), other.put('a', SMALL)]) {
      await assert.rejects(call, { failure: 'denied', message: /NoSuchBucket/ })
    }
  })

  for (const [status, code] of [
    [403, 'QuotaExceeded'],
    [400, 'XMinioAdminBucketQuotaExceeded'],
    [507, 'XMinioStorageFull'],
  ] as const) {
    test(`${code} is reported as a full bucket`, async (t) => {
      const { server, store } = await fixture(t)
      server.failNext(rejection(status, code))
      await assert.rejects(store.put('a', SMALL), { failure: 'full', message: new RegExp(code) })
      await store.put('a', SMALL)
    })
  }

  test('requests succeed despite clock skew between the client and the store', async (t) => {
    const { server, store } = await fixture(t)
    server.skewMs = -5 * 3_600_000
    await store.put('a', SMALL)
    await store.put('b', LARGE)
    assert.equal(server.objects.size, 2)
  })

  test('an upload keeps its parts when the SDK has given up on another part, or on the completion', async (t) => {
    const { server, store } = await fixture(t)
    // The SDK does not retry this error, so the test needs none of its pauses.
    const refuse = (request: RegExp): Fault => ({ ...rejection(400, 'IncompleteBody'), request })
    server.failNext(refuse(/partNumber=4/), refuse(/^POST.*uploadId/))
    const content = Buffer.alloc(16_000_000, 'large')
    await store.put('a', bytesSource(content))
    assert.ok(server.objects.get('cluster-1/a')!.content.equals(content))
    assert.equal(server.requests.filter(({ line }) => /partNumber=1/.test(line)).length, 1)
  })

  test('a failed multipart upload leaves no parts in the bucket, even if the store is being closed', async (t) => {
    const { server, store } = await fixture(t)
    const reached = Promise.withResolvers<void>()
    server.failNext({ ...rejection(400, 'InvalidArgument'), request: /partNumber=3/ })
    await assert.rejects(store.put('a', LARGE), { failure: 'denied' })
    assert.equal(server.uploads.size, 0)
    server.failNext({ request: /partNumber=2/, kind: 'hang', afterwards: reached.resolve })
    const hanging = assert.rejects(store.put('a', LARGE), { failure: 'unavailable', message: /the store was closed/ })
    await reached.promise
    await store[Symbol.asyncDispose]()
    await hanging
    assert.equal(server.uploads.size, 0)
  })

  test('removes old multipart uploads left by a crash, but only under the store’s own prefix', async (t) => {
    const { server, store } = await fixture(t)
    const upload = (key: string, at: number) => ({ key, headers: {}, initiated: new Date(at), parts: new Map() })
    server.uploads.set('old', upload('cluster-1/a', 1_000_000))
    server.uploads.set('new', upload('cluster-1/a', 3_000_000))
    server.uploads.set('other', upload('cluster-2/a', 1_000_000))
    await store.removeUploads({ beganBeforeMs: 2_000_000 })
    assert.deepEqual([...server.uploads.keys()], ['new', 'other'])
    server.uploads.set('of another program', upload('cluster-1/b', 1_000_000))
    await store.removeUploads({ beganBeforeMs: 4_000_000, prefix: 'a' })
    assert.deepEqual([...server.uploads.keys()], ['other', 'of another program'])
  })

  test('objects are encrypted as configured', async (t) => {
    const { server, store } = await fixture(t, { encryption: { algorithm: 'aws:kms', key: 'key-1' } })
    await store.put('a', SMALL)
    await store.put('b', LARGE)
    for (const key of ['cluster-1/a', 'cluster-1/b']) {
      const { headers } = server.objects.get(key)!
      assert.equal(headers['x-amz-server-side-encryption'], 'aws:kms')
      assert.equal(headers['x-amz-server-side-encryption-aws-kms-key-id'], 'key-1')
    }
  })

  test('with TLS, only the configured CAs are trusted', async (t) => {
    const identity = selfSigned('store')
    const server = await S3Server.start({ identity })
    t.after(() => server[Symbol.asyncDispose]())
    for (const authorities of [identity.chain, selfSigned('other').chain]) {
      const store = await S3ObjectStore.open(locationOf(server, { authorities }))
      t.after(() => store[Symbol.asyncDispose]())
      if (authorities === identity.chain) await store.put('a', SMALL)
      else await assert.rejects(store.put('a', SMALL), { name: 'ObjectStoreError', message: /certificate/ })
    }
  })
})

test('a deletion fails if any of its requests leaves an object, but not if an object was missing', async (t) => {
  const { server, store } = await fixture(t)
  const keys = Array.from({ length: 1003 }, (_, index) => `${index}`)
  server.deletionErrors.set('cluster-1/1000', 'NoSuchKey')
  await store.delete(keys)
  for (const [code, failure] of [
    ['AccessDenied', 'denied'],
    ['InternalError', 'unavailable'],
  ] as const) {
    server.fill(['0', '999', '1001', '1002'].map((key) => `cluster-1/${key}`))
    server.deletionErrors.set('cluster-1/1001', code)
    await assert.rejects(store.delete(keys), { failure, message: /1001/ })
    assert.deepEqual(
      (await store.list('')).map(({ key }) => key),
      ['1001'],
    )
  }
})
