import assert from 'node:assert/strict'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { aborted, deferred } from '../deferred.ts'
import { NetworkError } from '../network/network.ts'
import { selfSigned, testClientTls } from '../testing/certificates.ts'
import { httpRequest } from './http-request.ts'
import { type HttpResponse, HttpServer } from './http-server.ts'
import { ProviderUrlError, providerUrl } from './provider-url.ts'

const serve = (cannedResponse: HttpResponse) =>
  HttpServer.listen({ host: '127.0.0.1', port: 0, respond: () => cannedResponse })
const plain = (status: number, body: string): HttpResponse => ({ status, contentType: 'text/plain', body })

test('returns the status and body of a response, including an error response', async () => {
  for (const expected of [plain(200, 'käse'), plain(503, 'later')]) {
    await using server = await serve(expected)
    const { status, body } = await httpRequest({ url: new URL(`http://127.0.0.1:${server.port}/keys`) })
    assert.deepEqual([status, body], [expected.status, expected.body])
  }
})

test('passes the headers of a response to onHeaders', async () => {
  await using server = await serve({ ...plain(429, ''), headers: { 'retry-after': '7' } })
  const seen: unknown[] = []
  const url = new URL(`http://127.0.0.1:${server.port}/`)
  await httpRequest({ url, onHeaders: (headers) => void seen.push(headers['retry-after']) })
  assert.deepEqual(seen, ['7'])
})

test('a request that gets no response in time fails with ETIMEDOUT', async () => {
  await using server = await HttpServer.listen({
    host: '127.0.0.1',
    port: 0,
    respond: ({ gone }) => aborted(gone).then(() => plain(200, '')),
  })
  const url = new URL(`http://127.0.0.1:${server.port}/`)
  await assert.rejects(httpRequest({ url, timeoutMs: 1 }), ({ code, message, cause }: NetworkError) => {
    assert.deepEqual([code, (cause as Error).name], ['ETIMEDOUT', 'AbortError'])
    return message.endsWith('timed out after 1 ms')
  })
})

test('redacts the secret parts of the URL in an error message', async () => {
  await using server = await serve(plain(200, 'x'.repeat(1_048_577)))
  const url = new URL(`http://user:hush@127.0.0.1:${server.port}/keys?token=hush`)
  await assert.rejects(httpRequest({ url }), (error: Error) => {
    assert.ok(error instanceof NetworkError)
    assert.equal(error.message, `Cannot fetch http://127.0.0.1:${server.port}/keys: the response exceeds 1048576 bytes`)
    return true
  })
})

test('reports a URL with an undecodable password as an ordinary request failure', async () => {
  const url = new URL('http://user:100%hush@127.0.0.1:1/keys')
  await assert.rejects(httpRequest({ url }), (error: Error) => {
    return (
      error instanceof NetworkError && /^Cannot fetch http:\/\/127\.0\.0\.1:1\/keys: URI malformed$/.test(error.message)
    )
  })
})

test('connects to a TLS server by its IPv6 address, and rejects an untrusted certificate', async () => {
  const identity = selfSigned('provider', 'IP:::1')
  const server = createServer({ key: identity.key, cert: identity.chain }, (_, response) => response.end('keys'))
  const { promise, resolve } = deferred<void>()
  server.listen(0, '::1', resolve)
  await promise
  const url = new URL(`https://[::1]:${(server.address() as AddressInfo).port}/keys`)
  try {
    assert.equal((await httpRequest({ url, tls: testClientTls(identity) })).body, 'keys')
    await assert.rejects(httpRequest({ url, tls: testClientTls(selfSigned('other')) }), NetworkError)
    await assert.rejects(httpRequest({ url }), NetworkError)
  } finally {
    server.close()
  }
})

test('rejects an identity provider URL that is neither https nor local', () => {
  for (const text of [
    'https://a/keys',
    'file:///etc/keys.json',
    'http://localhost:1/',
    'http://127.0.0.1/',
    'http://[::1]/',
  ]) {
    assert.equal(providerUrl(text).href, text)
  }
  for (const text of ['http://a/', 'http://127.0.0.1.evil.net/', 'ftp://a/', 'keys.json', '', 'file://host/keys']) {
    assert.throws(() => providerUrl(text), ProviderUrlError, text)
  }
})
