import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import type { SentPart, UploadRequest } from '../bucket/bucket-api.ts'
import type { Reply, RestClient, RestRequest } from '../bucket/rest-client.ts'
import { GoogleUpload, resourceOf } from './google-upload.ts'

const STORED = { status: 200, text: '{"kind":"storage#object","generation":"7"}' }
const BEGUN = { status: 200, headers: { location: 'https://elsewhere/session?upload_id=1' } }
const RESOURCE = {
  name: 'k',
  contentType: 'application/octet-stream',
  cacheControl: 'no-store',
  metadata: { 'ottla-upload': 'id' },
}
const JSON_TYPE = 'application/json; charset=UTF-8'
const persisted = (bytes: number) => ({ status: 308, headers: { range: `bytes=0-${bytes - 1}` } })

/** An upload of twelve-byte parts, which the service answers with these replies. */
function uploadOf(...replies: (Partial<Reply> & { wasRetried?: boolean })[]) {
  const requests: RestRequest[] = []
  const parts: SentPart[] = []
  const send = async (request: RestRequest) => ({
    headers: {},
    wasRetried: false,
    ...replies[requests.push(request) - 1],
  })
  const { signal } = new AbortController()
  const upload: UploadRequest = {
    key: 'k',
    id: 'id',
    size: 24,
    condition: { ifMatch: '3' },
    signal,
    onUnknownOutcome: () => {},
    persist: (request) => request(),
    async sendParts(sendPart, options) {
      assert.equal(options?.isSerial, true)
      const sent = await Array.fromAsync(['a', 'b'].entries(), ([index, letter]) =>
        sendPart({ index, position: 12 * index, content: Buffer.alloc(12, letter), signal }),
      )
      parts.push(...sent)
      return sent
    },
  }
  return { requests, parts, upload: new GoogleUpload({ send } as unknown as RestClient, 'box', upload) }
}

test('a small object is sent with its resource and its hash in one request', async () => {
  const { requests, upload } = uploadOf(STORED)
  assert.equal(await upload.whole(Buffer.from('abc')), '7')
  const { method, path, query, headers, body } = requests[0]!
  assert.deepEqual(
    [method, path, query, headers],
    [
      'POST',
      '/upload/storage/v1/b/box/o',
      { uploadType: 'multipart', name: 'k', ifGenerationMatch: '3' },
      { 'content-type': 'multipart/related; boundary=ottla-id' },
    ],
  )
  const lines = `${Buffer.concat(body!)}`.split('\r\n')
  assert.deepEqual(JSON.parse(lines.splice(3, 1)[0]!), { ...RESOURCE, md5Hash: hash('md5', 'abc', 'base64') })
  assert.deepEqual(lines, [
    '--ottla-id',
    `Content-Type: ${JSON_TYPE}`,
    '',
    '--ottla-id',
    'Content-Type: application/octet-stream',
    '',
    'abc',
    '--ottla-id--',
    '',
  ])
})

test('a session gets the size first and the hash last, at the store’s own endpoint, and only the last part can store the object', async () => {
  const { requests, parts, upload } = uploadOf(BEGUN, persisted(12), persisted(20), STORED)
  assert.equal(await upload.inParts(), '7')
  const [begin, ...puts] = requests
  assert.deepEqual(
    [begin!.method, begin!.query!['uploadType'], begin!.headers, JSON.parse(`${begin!.body}`)],
    ['POST', 'resumable', { 'content-type': JSON_TYPE, 'x-upload-content-length': '24' }, RESOURCE],
  )
  const md5 = `md5=${hash('md5', 'a'.repeat(12) + 'b'.repeat(12), 'base64')}`
  assert.deepEqual(
    puts.map(({ method, path, headers, body, onUnknownOutcome }) => [
      `${method} ${path} ${headers!['content-range']} ${body}`,
      headers!['x-goog-hash'],
      onUnknownOutcome !== undefined,
    ]),
    [
      ['PUT /session?upload_id=1 bytes 0-11/24 aaaaaaaaaaaa', undefined, false],
      ['PUT /session?upload_id=1 bytes 12-23/24 bbbbbbbbbbbb', md5, true],
      ['PUT /session?upload_id=1 bytes 20-23/24 bbbb', md5, true],
    ],
  )
  assert.deepEqual(
    parts.map(({ wasRetried }) => wasRetried),
    [false, true],
  )
})

test('a session that does not advance, is ahead, or stays incomplete with all bytes is a conflict', async () => {
  for (const replies of [
    [{ status: 308 }],
    [persisted(13)],
    [persisted(12), persisted(12)],
    [persisted(12), persisted(24)],
  ])
    await assert.rejects(uploadOf(BEGUN, ...replies).upload.inParts(), { failure: 'conflict' })
  await assert.rejects(uploadOf({ status: 200 }).upload.inParts(), {
    failure: 'unavailable',
    message: /not an upload session/,
  })
  for (const text of ['<html>', 'null', '{"kind":"other"}'])
    assert.throws(() => resourceOf({ status: 200, headers: {}, text }, 'storage#object'), { failure: 'unavailable' })
})
