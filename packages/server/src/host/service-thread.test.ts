import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { HttpResponse } from '@ottla/base/http'
import { NodeNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { BackgroundThreadHost, BackgroundThreadOptions } from '@ottla/base/threads'
import { systemTimers } from '@ottla/base/time'
import type { ServiceRequest } from '@ottla/service/host'
import type { RuntimePorts } from '@ottla/service/runtime'
import { type Runtime, serveRequests } from './serve-requests.ts'
import { DRAIN_MS_MAX, ServiceThread, type ServiceThreadOptions } from './service-thread.ts'

const CLUSTER = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [] }
const NEVER = new AbortController().signal

/** Runs both the host side and the service side in the test's thread. The service has the path `/own`. */
function open(handler: Runtime['handle'], options: Pick<ServiceThreadOptions, 'traffic' | 'dispatch'> = {}) {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const endOfTurn = (callback: () => void) => systemTimers.endOfTurn(callback)
  const started: BackgroundThreadOptions[] = []
  const ports: RuntimePorts[] = []
  let ended = 0
  let isBusy = false
  const threads = {
    start: (_: URL, given: BackgroundThreadOptions) => {
      started.push(given)
      const host: BackgroundThreadHost = {
        data: given.data,
        onMessage: () => {},
        post: (message) => given.onMessage(structuredClone(message)),
      }
      void serveRequests(host, {
        openRuntime: async (one) => {
          ports.push(one)
          return { handle: handler, metrics: () => 'of the service\n' }
        },
        ownUrl: (url) => (url.startsWith('/own') ? url.slice('/own'.length) : null),
        timers: { endOfTurn },
      })
      return {
        post: (message: unknown) => void (isBusy || host.onMessage(structuredClone(message))),
        keepProcess: () => {},
        async [Symbol.asyncDispose]() {
          ended++
        },
      }
    },
  }
  const thread = new ServiceThread({
    threads,
    logger,
    memoryBytesMax: 2 ** 30,
    ...options,
    timers: { after: (delayMs, callback) => time.after(delayMs, callback), endOfTurn },
    config: { name: 'console', settings: {}, cluster: CLUSTER },
  })
  const block = (): void => {
    isBusy = true
  }
  const respond = (more: Partial<ServiceRequest> = {}, gone = NEVER) =>
    thread.respond({ method: 'POST', url: '/', headers: {}, isLocal: true, body: new Uint8Array(), ...more }, gone)
  return { time, thread, respond, started, logger, ports, block, ended: () => ended }
}

const text = (body: HttpResponse['body']): HttpResponse => ({ status: 200, contentType: 'text/plain', body })
const JSON_TYPE = { 'content-type': 'application/json' }

async function* chunks(...texts: string[]) {
  for (const one of texts) yield Buffer.from(one)
}

async function textOf(body: HttpResponse['body']): Promise<string> {
  const parts = typeof body === 'string' || body instanceof Uint8Array ? [body] : await Array.fromAsync(body)
  return parts.map((part) => Buffer.from(part).toString()).join('')
}

test('passes buffered and streamed bodies through unchanged, in both directions', async () => {
  const { respond, started } = open(async ({ body }) => text(chunks('got ', await textOf(body))))
  for (const body of [Buffer.from('one two'), chunks('one ', 'two')])
    assert.equal(await textOf((await respond({ headers: JSON_TYPE, body })).body), 'got one two')
  assert.equal(started[0]!.heapBytesMax, 2 ** 28)
})

test('a rejected request does not start the thread', async () => {
  const { respond, started } = open(async () => text('well'))
  const response = await respond({ isLocal: false })
  assert.deepEqual([response.status, response.headers?.['cache-control']], [403, 'no-store'])
  assert.equal(started.length, 0)
})

test('a body is read only as far as the service asks for it', async () => {
  const events: string[] = []
  async function* body() {
    try {
      for (;;) yield Buffer.from(`${events.push('read')}`)
    } finally {
      events.push('ended')
    }
  }
  const { respond } = open(async ({ body }) => {
    await (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]().next()
    return text('enough')
  })
  await respond({ headers: JSON_TYPE, body: body() })
  await new FakeTime().settle()
  assert.deepEqual(events, ['read', 'ended'])
})

test('cancels the request in the service thread when the browser disconnects', async () => {
  const leaving = new AbortController()
  const stopped = deferred<void>()
  async function* endless(signal: AbortSignal) {
    yield 'first'
    signal.addEventListener('abort', () => stopped.resolve())
    await stopped.promise
  }
  const { respond } = open(async (_, gone) => text(endless(gone)))
  const parts = ((await respond({}, leaving.signal)).body as AsyncIterable<string>)[Symbol.asyncIterator]()
  assert.equal((await parts.next()).value, 'first')
  const rest = parts.next()
  leaving.abort()
  await assert.rejects(rest, /has disconnected/)
  await stopped.promise
})

test('frees the resources of a request even if its stream has failed', async () => {
  const [leaving, freed] = [new AbortController(), deferred<void>()]
  async function* broken() {
    yield 'first'
    throw new Error('planted')
  }
  const { respond } = open(async (_, gone) => {
    gone.addEventListener('abort', () => freed.resolve())
    return text(broken())
  })
  const { body } = await respond({}, leaving.signal)
  await assert.rejects(Array.fromAsync(body as AsyncIterable<string>), /planted/)
  leaving.abort()
  await freed.promise
})

test('a thread failure fails the requests in flight, and the next request starts a new thread', async () => {
  const [never, received] = [deferred<HttpResponse>(), deferred<void>()]
  let isBroken = true
  const { respond, started } = open(async () => {
    received.resolve()
    return isBroken ? await never.promise : text('well')
  })
  const waiting = respond()
  const failed = assert.rejects(waiting, /out of memory/)
  await received.promise
  started[0]!.onFailure(new Error('out of memory'))
  await failed
  isBroken = false
  assert.equal((await respond()).body, 'well')
  assert.equal(started.length, 2)
})

test('collects the broker’s traffic statistics only on demand, and only once for concurrent requests', async () => {
  let counts = 0
  const { respond, ports } = open(async () => text('well'), {
    traffic: async () => ({ brokers: ++counts, inBytes: 0, outBytes: 0 }),
  })
  await respond()
  const count = async () => (await ports[0]!.traffic())?.brokers
  assert.deepEqual([counts, ...(await Promise.all([count(), count()])), await count()], [0, 1, 1, 2])
})

test('a metrics scrape does not start the service thread, and does not wait for a blocked thread', async () => {
  const { respond, thread, started, time, block } = open(async () => text('well'))
  assert.doesNotMatch(await thread.metrics(), /^of the service/m)
  assert.equal(started.length, 0)
  await respond()
  assert.match(await thread.metrics(), /^ottla_console_http_requests_total\{status="200"\} 1$.*^of the service/ms)
  block()
  const scraped = thread.metrics()
  await time.advance(1_000)
  assert.match(await scraped, /ottla_console_thread_failures_total 0\n$/)
})

test('a streamed response ends with an error if its thread fails', async () => {
  async function* parts() {
    yield 'one'
    yield 'two'
  }
  const { respond, started } = open(async () => text(parts()))
  const { body } = await respond()
  const read = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
  assert.equal((await read.next()).value, 'one')
  started[0]!.onFailure(new Error('out of memory'))
  await assert.rejects(read.next(), /out of memory/)
})

test('polling requests do not restart the service thread after the console has stopped', async () => {
  const { respond, thread, started } = open(async () => text('well'))
  await respond({ method: 'GET' })
  await thread[Symbol.asyncDispose]()
  assert.equal((await respond()).status, 503)
  assert.equal(started.length, 1)
})

test('shutdown waits for write requests in flight, but not for read requests', async () => {
  const stored = deferred<HttpResponse>()
  const { respond, thread, time, ended } = open(({ method }) =>
    method === 'GET' ? new Promise(() => {}) : stored.promise,
  )
  const sent = new AbortController()
  const [change, read] = [respond({}, sent.signal), respond({ method: 'GET' })]
  await time.settle()
  const disposing = thread[Symbol.asyncDispose]()
  time.advance(DRAIN_MS_MAX - 1)
  await time.settle()
  assert.deepEqual([ended(), (await respond()).status], [0, 503])
  stored.resolve(text('stored'))
  await change
  sent.abort()
  await disposing
  assert.deepEqual([(await change).body, (await read).status, ended()], ['stored', 503, 1])
})

test('reports an unknown outcome for a write request that is still in flight at the end of shutdown', async () => {
  const { respond, thread, time, logger } = open(() => new Promise(() => {}))
  const change = respond()
  await time.settle()
  const disposing = thread[Symbol.asyncDispose]()
  time.advance(DRAIN_MS_MAX)
  await disposing
  assert.match(String((await change).body), /the outcome of the request is unknown/)
  assert.match(logger.lines[0]!.message, /requests in flight; their outcome is unknown/)
})

test('cancels a stream if the browser disconnects before the response begins', async () => {
  const [leaving, received, ready, ended] = [
    new AbortController(),
    deferred<void>(),
    deferred<void>(),
    deferred<void>(),
  ]
  const stream = {
    [Symbol.asyncIterator]: () => ({
      next: async () => ({ done: false as const, value: 'part' }),
      return: async () => {
        ended.resolve()
        return { done: true as const, value: undefined }
      },
    }),
  }
  const { respond } = open(async () => {
    received.resolve()
    await ready.promise
    return text(stream)
  })
  const rejected = assert.rejects(respond({}, leaving.signal), /has disconnected/)
  await received.promise
  leaving.abort()
  await rejected
  ready.resolve()
  await ended.promise
})

test('a service thread exits after 15 idle minutes', async () => {
  const { respond, time, ended } = open(async () => text('well'))
  const leaving = new AbortController()
  await respond({}, leaving.signal)
  await time.advance(20 * 60_000)
  assert.equal(ended(), 0)
  leaving.abort()
  await time.advance(14 * 60_000)
  assert.equal(ended(), 0)
  await time.advance(2 * 60_000)
  assert.equal(ended(), 1)
})

test('a service thread is not idle while it works in the background', async () => {
  const { respond, time, ports, ended } = open(async () => text('started'))
  const leaving = new AbortController()
  const work = new AbortController()
  await respond({}, leaving.signal)
  ports[0]!.keepThread!(work.signal)
  leaving.abort()
  await time.advance(60 * 60_000)
  assert.equal(ended(), 0)
  work.abort()
  await time.advance(16 * 60_000)
  assert.equal(ended(), 1)
})

/** Listens, and hands each connection to the thread after its first bytes. */
async function listenFor(thread: ServiceThread) {
  const closed = deferred<void>()
  const listening = await new NodeNetwork().listen({
    host: '127.0.0.1',
    port: 0,
    accept: (socket) => {
      const onData = (bytes: Buffer): void => {
        socket.pause()
        thread.take({ socket, begin: Buffer.from(bytes), closed: () => closed.resolve() }, { listener: 'CLIENTS' })
      }
      socket.handlers = { onData, onClose: () => {} }
    },
  })
  /** Sends the text, and resolves with all that is received until the connection closes. */
  const talk = async (sent: string): Promise<string> => {
    const socket = connect(listening.port, '127.0.0.1')
    const received: Buffer[] = []
    socket.on('data', (bytes: Buffer) => received.push(bytes)).write(sent)
    await once(socket, 'close')
    return Buffer.concat(received).toString()
  }
  return { talk, closed: closed.promise, [Symbol.asyncDispose]: () => listening.stop() }
}

const posted = (path: string, body: string, more = '') =>
  `POST ${path} HTTP/1.1\r\nhost: a\r\ncontent-length: ${body.length}\r\n${more}\r\n${body}`

const echo =
  (name: string): Runtime['handle'] =>
  async ({ url, listener, body }) =>
    text(`<${name} ${listener} ${url} ${await textOf(body)}>`)

test('the thread parses a connection that it owns, and passes the requests for other services to the host', async () => {
  const { thread } = open(echo('thread'), { dispatch: echo('host') })
  await using server = await listenFor(thread)
  const large = 'x'.repeat(500_000)
  const requests = [posted('/own/a', large), posted('/other', large), posted('/own/b', 'c', 'connection: close\r\n')]
  const responses = (await server.talk(requests.join(''))).replaceAll(large, 'LARGE').match(/<.*?>/g)
  assert.deepEqual(responses, ['<thread CLIENTS /a LARGE>', '<host CLIENTS /other LARGE>', '<thread CLIENTS /b c>'])
  await server.closed
  assert.match(await thread.metrics(), /^ottla_console_http_requests_total\{status="200"\} 2$/m)
})

test('a replaced thread passes further requests to the host, and closes the connection', async () => {
  const opened = open(
    async (request, gone) => {
      opened.thread.retire()
      return await echo('thread')(request, gone)
    },
    { dispatch: echo('host') },
  )
  await using server = await listenFor(opened.thread)
  const responses = (await server.talk(posted('/own/a', '1') + posted('/own/b', '2'))).match(/<.*?>/g)
  assert.deepEqual(responses, ['<thread CLIENTS /a 1>', '<host CLIENTS /own/b 2>'])
})

test('a thread failure closes the connections that the thread owns', async () => {
  const opened = open(() => {
    opened.started[0]!.onFailure(new Error('out of memory'))
    return new Promise(() => {})
  })
  await using server = await listenFor(opened.thread)
  assert.equal(await server.talk(posted('/own/a', '1')), '')
  await server.closed
})
