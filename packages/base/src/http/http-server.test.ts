import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:https'
import { connect } from 'node:net'
import { test } from 'node:test'
import { aborted, deferred } from '../deferred.ts'
import { DescriptorBudget } from '../process/descriptor-budget.ts'
import { selfSigned, testServerTls } from '../testing/certificates.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { promptly } from '../testing/promptly.ts'
import {
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  HttpServer,
  STALL_TIMEOUT_MS,
  WAITING_REQUESTS_MAX,
} from './http-server.ts'
import { isTooSlow } from './http-server-body.ts'

const text = (body: HttpResponse['body'], status = 200): HttpResponse => ({ status, contentType: 'text/plain', body })

async function open(handler: HttpHandler) {
  const server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond: handler })
  const sendRequest = (path: string, init: RequestInit = {}) => fetch(`http://127.0.0.1:${server.port}${path}`, init)
  return { server, sendRequest, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

test('shuts down cleanly without having received a request', async () => {
  await using _ = await open(() => text('never'))
})

test('passes the request’s fields to the handler, and sends status, headers and body', async () => {
  await using opened = await open(async ({ method, url, headers, isLocal, body }) => {
    const sent = await body(5)
    const what = JSON.stringify([method, url, headers['x-a'], isLocal, sent && Buffer.from(sent).toString()])
    return { ...text(what, 201), headers: { 'x-b': 'two' } }
  })
  const reply = await opened.sendRequest('/p?q=1', { method: 'POST', headers: { 'X-A': 'one' }, body: 'three' })
  assert.deepEqual([reply.status, reply.headers.get('x-b')], [201, 'two'])
  assert.deepEqual(await reply.json(), ['POST', '/p?q=1', 'one', true, 'three'])
  const long = await opened.sendRequest('/', { method: 'POST', body: 'sixsix' })
  assert.deepEqual(await long.json(), ['POST', '/', null, true, null])
})

test('a response that cannot have a body has no Content-Length', async () => {
  await using opened = await open(({ url }) => text('', Number(url.slice(1))))
  for (const [status, length] of [
    [200, '0'],
    [204, null],
    [304, null],
  ] as const) {
    const reply = await opened.sendRequest(`/${status}`)
    assert.deepEqual([reply.status, reply.headers.get('content-length')], [status, length])
  }
})

/** Sends raw text on one connection, and collects the responses. */
async function talk(port: number) {
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  let received = ''
  socket.setEncoding('utf8').on('data', (part) => {
    received += part
    socket.emit('heard')
  })
  const waitForText = async (wanted: string): Promise<void> => {
    while (!received.includes(wanted)) await once(socket, 'heard')
  }
  return { socket, waitForText, [Symbol.dispose]: () => void socket.destroy() }
}

test('drains an oversized body, and serves the next request on the connection', async () => {
  await using opened = await open(async ({ url, body }) =>
    text(`${url} ${(await body(10)) === null ? 'too long' : 'ok'};`),
  )
  using client = await talk(opened.server.port)
  const size = 3_000_000
  client.socket.write(`POST /1 HTTP/1.1\r\nHost: a\r\nContent-Length: ${size}\r\n\r\n${'x'.repeat(size / 2)}`)
  await client.waitForText('/1 too long;')
  client.socket.write(`${'x'.repeat(size / 2)}GET /2 HTTP/1.1\r\nHost: a\r\n\r\n`)
  await client.waitForText('/2 ok;')
})

test('rejects a request whose body stalls', async () => {
  const time = new FakeTime()
  const handler: HttpHandler = async ({ body }) => text(`${(await body(1_000_000))?.length}`)
  const clocks = { clock: time, timers: time }
  await using server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond: handler, time: clocks })
  using client = await talk(server.port)
  client.socket.write('POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n')
  await client.waitForText('100 Continue')
  const closed = once(client.socket, 'close')
  await time.advance(12_000)
  await client.waitForText('408 Request Timeout')
  await closed
})

test('the timeout for a request body is long enough for a slow network', () => {
  const rows = [
    [9_000, 0, false],
    [30_000, 900_000, false],
    [30_000, 30_000, true],
    [12_000, 1, true],
  ] as const
  for (const [elapsedMs, bytes, expected] of rows) assert.equal(isTooSlow(bytes, elapsedMs), expected)
})

test('closes a new connection when few file descriptors are left', async () => {
  let filesMax = 20
  const handler: HttpHandler = () => text('hello')
  await using server = await HttpServer.listen({
    host: '127.0.0.1',
    port: 0,
    respond: handler,
    descriptors: new DescriptorBudget(() => filesMax),
  })
  const sendRequest = async () => await (await fetch(`http://127.0.0.1:${server.port}/`)).text()
  await assert.rejects(sendRequest())
  filesMax = 1_000_000
  assert.equal(await sendRequest(), 'hello')
})

test('idle connections hold a bounded number of file descriptors, and do not lock out new clients', async () => {
  const filesMax = 800
  const requested = deferred<void>()
  const held = deferred<void>()
  const handler: HttpHandler = async ({ url }) => {
    if (url !== '/slow') return text('well')
    requested.resolve()
    await held.promise
    return text('at last')
  }
  await using server = await HttpServer.listen({
    host: '127.0.0.1',
    port: 0,
    respond: handler,
    descriptors: new DescriptorBudget(() => filesMax),
  })
  const url = `http://127.0.0.1:${server.port}`
  const slow = fetch(`${url}/slow`)
  await requested.promise
  const idle = await Promise.all(Array.from({ length: filesMax / 8 + 20 }, async () => await talk(server.port)))
  assert.equal(await (await fetch(url)).text(), 'well')
  const areClosed = idle.slice(0, 20).map(async ({ socket }) => socket.closed || (await once(socket, 'close')))
  await Promise.all(areClosed)
  held.resolve()
  assert.equal(await (await slow).text(), 'at last', 'The oldest connection must not be evicted while it is active')
  for (const { socket } of idle) socket.destroy()
})

test('responds to a client that half-closes after its request', async () => {
  await using opened = await open(async ({ url }) => {
    await new Promise((resolve) => setImmediate(resolve))
    return text(`late ${url}`)
  })
  for (const path of ['/first', '/second']) {
    using client = await talk(opened.server.port)
    client.socket.end(`GET ${path} HTTP/1.0\r\n\r\n`)
    await client.waitForText(`late ${path}`)
  }
})

test('serves concurrent connections immediately after startup', async () => {
  await using opened = await open(({ url }) => text(url))
  const replies = await Promise.all(
    ['/1', '/2', '/3'].map(async (path) => await (await opened.sendRequest(path)).text()),
  )
  assert.deepEqual(replies, ['/1', '/2', '/3'])
})

test('handles pipelined requests one at a time', async () => {
  let [atWork, most] = [0, 0]
  await using opened = await open(async ({ url, body }) => {
    most = Math.max(most, ++atWork)
    const sent = await body(10)
    await new Promise((resolve) => setImmediate(resolve))
    atWork--
    return text(`${url}${sent};`)
  })
  using client = await talk(opened.server.port)
  const post = (path: string): string => `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody`
  client.socket.write(`${post('/1')}GET /2 HTTP/1.1\r\nHost: a\r\n\r\n${post('/3')}`)
  for (const fragment of ['/1body;', '/2;', '/3body;']) await client.waitForText(fragment)
  assert.equal(most, 1)
  using flood = await talk(opened.server.port)
  const closed = once(flood.socket, 'close')
  flood.socket.on('error', () => {}).write('GET / HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(WAITING_REQUESTS_MAX + 2))
  await closed
})

test('a streamed response applies backpressure, and ends when the client disconnects', async () => {
  const ended = deferred<number>()
  async function* endless() {
    let parts = 0
    try {
      for (;;) {
        parts++
        yield Buffer.alloc(1_000_000)
      }
    } finally {
      ended.resolve(parts)
    }
  }
  await using opened = await open(() => text(endless()))
  const leave = new AbortController()
  const reply = await opened.sendRequest('/', { signal: leave.signal })
  await reply.body!.getReader().read()
  leave.abort()
  assert.ok((await ended.promise) < 50)
})

test('disconnects a client that stops reading a response, but not a client that keeps reading', async () => {
  const time = new FakeTime()
  const requested = deferred<AbortSignal>()
  const handler: HttpHandler = ({ gone }) => {
    requested.resolve(gone)
    return text(Buffer.alloc(100_000_000))
  }
  const options = { host: '127.0.0.1', port: 0, respond: handler, time: { clock: time, timers: time } }
  await using server = await HttpServer.listen(options)
  const client = connect(server.port, '127.0.0.1').pause()
  client.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
  const gone = await requested.promise
  const read = async (bytes: number): Promise<void> => {
    for (const from = client.bytesRead; client.bytesRead - from < bytes;) {
      client.resume()
      await once(client, 'data')
      client.pause()
    }
  }
  // The response is larger than the socket buffers of both sides together.
  for (let checks = 0; checks < 4; checks++) {
    await read(15_000_000)
    time.advance(STALL_TIMEOUT_MS)
  }
  assert.equal(gone.aborted, false)
  // The kernel is still transferring the bytes in the socket buffers.
  while (!gone.aborted) {
    time.advance(STALL_TIMEOUT_MS)
    await new Promise((resolve) => setImmediate(resolve))
  }
  client.destroy()
})

test('notifies a waiting handler that the client has disconnected', async () => {
  const left = deferred<void>()
  const requested = deferred<void>()
  await using opened = await open(async ({ gone }) => {
    requested.resolve()
    await aborted(gone)
    left.resolve()
    return text('late')
  })
  const leave = new AbortController()
  const reply = opened.sendRequest('/', { signal: leave.signal }).catch(() => null)
  await requested.promise
  leave.abort()
  await Promise.all([left.promise, reply])
})

test('responds with status 500 if the handler throws, and truncates the response if its stream throws', async () => {
  async function* broken() {
    yield 'begin'
    throw new Error('planted')
  }
  await using opened = await open(({ url }) => {
    if (url === '/stream') return text(broken())
    throw new Error('planted')
  })
  assert.equal((await opened.sendRequest('/')).status, 500)
  await assert.rejects(async () => await (await opened.sendRequest('/stream')).text())
})

test('with TLS, new connections use a reloaded certificate, and plaintext requests get no response', async () => {
  const [first, second] = [selfSigned('first'), selfSigned('second')]
  let tls = testServerTls(first)
  const handler: HttpHandler = async ({ isLocal, body }) => text(`${isLocal} ${await body(9)}`)
  await using server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond: handler, tls: () => tls })
  const sendRequest = async (ca: string): Promise<string> => await requestWithTls(server.port, ca)
  const requested = await Promise.all([sendRequest(first.chain), sendRequest(first.chain)])
  assert.deepEqual(requested, ['true ', 'true '])
  tls = testServerTls(second)
  assert.equal(await sendRequest(second.chain), 'true ')
  await assert.rejects(sendRequest(first.chain), { code: 'DEPTH_ZERO_SELF_SIGNED_CERT' })
  await assert.rejects(fetch(`http://127.0.0.1:${server.port}/`))
})

test('an idle connection does not block the shutdown of a TLS server', async () => {
  const identity = selfSigned('silent')
  const tls = testServerTls(identity)
  const server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond: () => text('hello'), tls: () => tls })
  const idleSocket = connect(server.port, '127.0.0.1')
  await once(idleSocket, 'connect')
  // The server accepts connections in the order in which they arrive.
  assert.equal(await requestWithTls(server.port, identity.chain), 'hello')
  await promptly(Promise.all([once(idleSocket, 'close'), server[Symbol.asyncDispose]()]))
})

async function requestWithTls(port: number, ca: string): Promise<string> {
  const { promise, resolve, reject } = deferred<string>()
  get({ host: '127.0.0.1', port, ca, agent: false }, (reply) => {
    reply.setEncoding('utf8').on('data', resolve)
  }).on('error', reject)
  return await promise
}

test('follows RFC 9112 for the Host header, absolute URLs and transfer codings, and outlasts the idle connections of a proxy', async () => {
  const respond: HttpHandler = ({ url, headers }) => text(`${headers['host']} ${url}`)
  await using server = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond })
  const firstResponse = async (request: string): Promise<string> => {
    const socket = connect(server.port, '127.0.0.1')
    socket.write(request)
    const [bytes] = await once(socket, 'data')
    socket.destroy()
    return bytes.toString()
  }
  assert.match(await firstResponse('GET / HTTP/1.1\r\nHost: a\r\nhost: b\r\n\r\n'), /^HTTP\/1.1 400/)
  assert.match(await firstResponse('GET http://b:1?c HTTP/1.1\r\nHost: a\r\n\r\n'), /timeout=75\r\n.*b:1 \/\?c$/s)
  const coded = 'POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n'
  assert.match(await firstResponse(coded), /^HTTP\/1.1 501/)
})

test('the body of a client that disconnects without waiting can still be read, for a second', async () => {
  const [time, arrived] = [new FakeTime(), deferred<HttpRequest>()]
  const respond: HttpHandler = async (request) => {
    arrived.resolve(request)
    await aborted(request.gone)
    return text('')
  }
  await using server = await HttpServer.listen({
    host: '127.0.0.1',
    port: 0,
    respond,
    time: { clock: time, timers: time },
  })
  const socket = connect(server.port, '127.0.0.1').resume()
  await once(socket.end('POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nsent'), 'close')
  const { gone, body } = await arrived.promise
  await time.settle()
  assert.deepEqual([gone.aborted, String(await body(4))], [false, 'sent'])
  await time.advance(1_000)
  await aborted(gone)
})
