import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import type { TestContext } from 'node:test'
import { test } from 'node:test'
import * as library from '@aws-sdk/client-s3'
import { ScriptedServer } from '../../testing/cloud-fixture.ts'
import type { ServerReply, ServerRequest } from '../../testing/faulty-server.ts'
import { locationOf, useKeys } from '../../testing/s3-fixture.ts'
import { S3Server } from '../../testing/s3-server.ts'
import type { SentPart, UploadRequest } from '../bucket/bucket-api.ts'
import { bytesSource } from '../object-store.ts'
import { makeClient } from './s3-client.ts'
import { S3ObjectStore } from './s3-store.ts'
import { putMultipart } from './s3-upload.ts'

useKeys()

async function locationFor(t: TestContext, respond: (request: ServerRequest) => ServerReply) {
  const server = await ScriptedServer.start(respond)
  t.after(() => server[Symbol.asyncDispose]())
  return locationOf(server as unknown as S3Server)
}

async function storeOf(t: TestContext, respond: (request: ServerRequest) => ServerReply): Promise<S3ObjectStore> {
  const store = await S3ObjectStore.open(await locationFor(t, respond))
  t.after(() => store[Symbol.asyncDispose]())
  return store
}

test('old uploads are removed on every page of their listing, but none of unknown or equal age', async (t) => {
  const uploadOf = (id: string, ms: number | null) =>
    `<Upload><Key>k</Key><UploadId>${id}</UploadId>${ms === null ? '' : `<Initiated>${new Date(ms).toISOString()}</Initiated>`}</Upload>`
  const more =
    '<IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>b</NextUploadIdMarker>'
  const pages = [uploadOf('a', 0) + uploadOf('b', 1_000) + more, uploadOf('c', null) + uploadOf('d', 999)]
  const seen: string[] = []
  const store = await storeOf(t, ({ method, url: { searchParams: query } }) => {
    seen.push(query.get('uploadId') ?? `after ${query.get('key-marker')} ${query.get('upload-id-marker')}`)
    if (method === 'DELETE') return { status: 404, body: '<Error><Code>NoSuchUpload</Code></Error>' }
    return { body: `<ListMultipartUploadsResult>${pages.shift()}</ListMultipartUploadsResult>` }
  })
  await store.removeUploads({ beganBeforeMs: 1_000 })
  assert.deepEqual(seen, ['after null null', 'a', 'after k b', 'd'])
})

test('a listing continues after an empty page only if that is truncated', async (t) => {
  const tokens: unknown[] = []
  const store = await storeOf(t, ({ url }) => {
    const isFirst = tokens.push(url.searchParams.get('continuation-token')) === 1
    return {
      body: `<ListBucketResult><IsTruncated>${isFirst}</IsTruncated><NextContinuationToken>n</NextContinuationToken></ListBucketResult>`,
    }
  })
  assert.deepEqual([await store.list(''), tokens], [[], [null, 'n']])
})

test('a part is signed with its hash and says whether it was retried, and only a failed completion may have stored the object', async (t) => {
  const failing = new Set(['2', 'completion'])
  const location = await locationFor(t, ({ method, url: { searchParams: query }, headers, body }) => {
    if (query.has('uploads'))
      return { body: '<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>' }
    if (failing.delete(query.get('partNumber') ?? 'completion')) return { status: 500 }
    if (method === 'POST')
      return { body: '<CompleteMultipartUploadResult><ETag>"v"</ETag></CompleteMultipartUploadResult>' }
    return headers['x-amz-content-sha256'] === hash('sha256', body) ? { headers: { etag: '"p"' } } : { status: 400 }
  })
  const client = makeClient(library, location)
  t.after(() => client.destroy())
  const { signal } = new AbortController()
  const parts: SentPart[] = []
  let unknownCount = 0
  const upload: UploadRequest = {
    key: 'k',
    id: 'id',
    size: 2,
    condition: {},
    signal,
    onUnknownOutcome: () => unknownCount++,
    persist: (request) => request(),
    async sendParts(send) {
      const sent = await Array.fromAsync([0, 1], (index) =>
        send({ index, position: index, content: Buffer.of(index), signal }),
      )
      parts.push(...sent)
      return sent
    },
  }
  assert.equal(await putMultipart({ library, client, location }, upload), '"v"')
  assert.deepEqual([parts.map(({ wasRetried }) => wasRetried), unknownCount], [[false, true], 1])
})

test('a failed upload gives up the removal of its parts at a time limit', async (t) => {
  const limit = new AbortController()
  t.mock.method(AbortSignal, 'timeout', () => limit.signal)
  let removals = 0
  const location = await locationFor(t, ({ method }) => {
    if (method !== 'DELETE')
      return { body: '<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>' }
    removals++
    limit.abort()
    return { status: 500 }
  })
  const client = makeClient(library, location)
  t.after(() => client.destroy())
  const upload: UploadRequest = {
    key: 'k',
    id: 'id',
    size: 2,
    condition: {},
    signal: new AbortController().signal,
    onUnknownOutcome: () => {},
    persist: (request) => request(),
    sendParts: () => Promise.reject(new Error('no parts')),
  }
  await assert.rejects(putMultipart({ library, client, location }, upload), /no parts/)
  assert.equal(removals, 1)
})

test('a listing tolerates an object without a time, and the probe’s wrong condition is a well-formed ETag', async (t) => {
  const conditions: unknown[] = []
  const store = await storeOf(t, ({ method, headers }) => {
    if (method === 'GET')
      return { body: '<ListBucketResult><Contents><Key>cluster-1/a</Key></Contents></ListBucketResult>' }
    if (method === 'PUT') conditions.push(headers['if-match'])
    return { headers: { etag: '"1"' } }
  })
  assert.deepEqual(await store.list(''), [{ key: 'a', size: 0, modifiedMs: 0 }])
  await assert.rejects(store.probe(), { failure: 'denied', message: /ignores If-Match/ })
  assert.deepEqual(conditions, [undefined, `"${'0'.repeat(32)}"`])
})

test('another page with the status 200 is neither an empty listing nor a deletion', async (t) => {
  let body = ''
  const store = await storeOf(t, () => ({ body }))
  const pages = ['<html><body>Sign in</body></html>', '', '<ListAllMyBucketsResult></ListAllMyBucketsResult>']
  for (body of [...pages, '<ListBucketResult><IsTruncated>false</IsTruncated>']) {
    const calls = [store.list(''), store.delete(['a']), store.removeUploads({ beganBeforeMs: 0 })]
    await Promise.all(calls.map((call) => assert.rejects(call, { failure: 'unavailable', message: /not a complete/ })))
  }
  body = '<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>'
  await assert.rejects(store.list(''), { failure: 'unavailable', message: /no continuation token/ })
  body = '<?xml version="1.0"?>\n<DeleteResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"/>\n'
  await store.delete(['a'])
})

test('a wrong region is named, and wrong credentials are not taken for one', async (t) => {
  const headers = { 'x-amz-bucket-region': 'eu-west-1' }
  const errorOf = (code: string, more = '') => `<Error><Code>${code}</Code>${more}</Error>`
  const advice = /^The bucket is in the region eu-west-1\. Set the option region=eu-west-1 in its URL$/
  for (const [reply, message] of [
    [{ status: 301, headers, body: errorOf('PermanentRedirect') }, advice],
    [{ status: 400, body: errorOf('AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>') }, advice],
    [{ status: 403, headers, body: errorOf('AccessDenied') }, /AccessDenied/],
    [{ status: 301, body: errorOf('PermanentRedirect') }, /PermanentRedirect/],
  ] as const) {
    const store = await storeOf(t, () => reply)
    for (const call of [() => store.list(''), () => store.probe()])
      await assert.rejects(call, { failure: 'denied', message })
  }
})

test('a write-once bucket takes objects and parts without the probe, and a lost response is reported', async () => {
  await using server = await S3Server.start()
  server.isWriteOnce = true
  await using store = await S3ObjectStore.open(locationOf(server))
  let unknownCount = 0
  const options = { onlyIfAbsent: true, skipsProbe: true, onUnknownOutcome: () => void unknownCount++ }
  await store.put('large', bytesSource(Buffer.alloc(5 * 1024 * 1024 + 1)), options)
  assert.equal(unknownCount, 0)
  server.failNext({ request: /^PUT/, kind: 'lose' })
  await store.put('small', bytesSource(Buffer.of(1)), options)
  assert.deepEqual([[...server.objects.keys()], unknownCount], [['cluster-1/large', 'cluster-1/small'], 1])
})
