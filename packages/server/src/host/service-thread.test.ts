import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { BackgroundThreadHost, BackgroundThreadOptions } from '@ottla/base/threads'
import type { ClusterAddress, Traffic } from '@ottla/service/host'
import type { RuntimePorts } from '@ottla/service/runtime'
import { type Runtime, serveRequests } from './serve-requests.ts'
import { DRAIN_MS_MAX, ServiceThread } from './service-thread.ts'
import { GUESSES_MAX } from './token-guesses.ts'

const CLUSTER = { bootstrap: '', tls: null, shortcuts: [] }

const ANN = 'Basic YW5uOng='

interface Options {
  readonly traffic?: () => Promise<Traffic>
  readonly token?: string | null
  readonly mechanisms?: ClusterAddress['mechanisms']
}

/** Runs both the host side and the service side in the test's thread. */
function open(handler: Runtime['handle'], { traffic, token = null, mechanisms = [] }: Options = {}) {
  const [time, logger] = [new FakeTime(), new MemoryLogger()]
  const started: BackgroundThreadOptions[] = []
  const ports: RuntimePorts[] = []
  let ended = 0
  let isBusy = false
  const threads = {
    start: (_: URL, options: BackgroundThreadOptions) => {
      started.push(options)
      const host: BackgroundThreadHost = { data: options.data, onMessage: () => {}, post: options.onMessage }
      void serveRequests(host, async (given) => {
        ports.push(given)
        return { handle: handler, metrics: () => 'of the service\n' }
      })
      return {
        post: (message: unknown) => void (isBusy || host.onMessage(message)),
        keepProcess: () => {},
        async [Symbol.asyncDispose]() {
          ended++
        },
      }
    },
  }
  const console = new ServiceThread({
    threads,
    timers: time,
    config: { name: 'console', settings: token === null ? {} : { token }, cluster: { ...CLUSTER, mechanisms } },
    logger,
    ...(traffic === undefined ? {} : { traffic }),
  })
  const block = (): void => {
    isBusy = true
  }
  return { time, console, started, logger, ports, block, ended: () => ended }
}

function request(gone = new AbortController().signal, body: Buffer | null = Buffer.alloc(0)): HttpRequest {
  return {
    method: 'POST',
    url: '/',
    headers: { 'transfer-encoding': 'chunked' },
    isLocal: true,
    remoteAddress: '127.0.0.1',
    principal: null,
    gone,
    body: async () => body,
  }
}

/** Returns a copy of the request that comes from a different caller. */
const from = (caller: number, same: HttpRequest): HttpRequest => ({ ...same, remoteAddress: `127.0.1.${caller}` })

const text = (body: HttpResponse['body']): HttpResponse => ({ status: 200, contentType: 'text/plain', body })

test('passes buffered and streamed responses through unchanged', async () => {
  async function* parts() {
    yield 'one '
    yield 'two'
  }
  const { console } = open(async ({ body }) => text(body.length === 0 ? parts() : body))
  assert.deepEqual((await console.respond(request(undefined, Buffer.from('sent')))).body, Buffer.from('sent'))
  const { body } = await console.respond(request())
  assert.deepEqual(await Array.fromAsync(body as AsyncIterable<string>), ['one ', 'two'])
  const rejected = await console.respond(request(undefined, null))
  assert.deepEqual([rejected.status, Object.keys(JSON.parse(String(rejected.body)))], [413, ['message']])
  const announced = { ...request(), headers: { 'content-length': '16777217' }, body: async () => assert.fail() }
  assert.equal((await console.respond(announced)).status, 413)
})

test('a rejected request does not start the thread, and its body is not read', async () => {
  const { console, started } = open(async () => text('well'))
  const body = async () => assert.fail('The body must not be read')
  const response = await console.respond({ ...request(), isLocal: false, body })
  assert.deepEqual([response.status, response.headers?.['cache-control']], [403, 'no-store'])
  assert.equal(started.length, 0)
})

test('reads the body only after the brokers have accepted the credentials', async () => {
  const handler: Runtime['handle'] = async ({ headers, isLoginOnly, body }) => {
    if (headers['authorization'] !== ANN) return { ...text('refused'), status: 401 }
    return text(isLoginOnly === true ? '' : body)
  }
  const { console } = open(handler, { mechanisms: ['PLAIN'] })
  const send = async (authorization: string, sent: Partial<HttpRequest>) => {
    const { status, body } = await console.respond({
      ...request(),
      ...sent,
      headers: { ...request().headers, authorization },
    })
    return [status, String(body)]
  }
  const body = async () => assert.fail('The body must not be read')
  assert.deepEqual(await send('Basic Ym9iOng=', { body }), [401, 'refused'])
  assert.deepEqual(await send(ANN, { body: async () => Buffer.from('sent') }), [200, 'sent'])
  assert.deepEqual(await send(ANN, { method: 'GET', body }), [200, ''])
})

test('cancels the request in the service thread when the browser disconnects', async () => {
  const leaving = new AbortController()
  const stopped = deferred<void>()
  async function* endless(signal: AbortSignal) {
    yield 'first'
    signal.addEventListener('abort', () => stopped.resolve())
    await stopped.promise
  }
  const { console } = open(async (_, gone) => text(endless(gone)))
  const parts = ((await console.respond(request(leaving.signal))).body as AsyncIterable<string>)[Symbol.asyncIterator]()
  assert.equal((await parts.next()).value, 'first')
  const rest = parts.next()
  leaving.abort()
  assert.equal((await rest).done, true)
  await stopped.promise
})

test('frees the resources of a request even if its stream has failed', async () => {
  const [leaving, freed] = [new AbortController(), deferred<void>()]
  async function* broken() {
    yield 'first'
    throw new Error('planted')
  }
  const { console } = open(async (_, gone) => {
    gone.addEventListener('abort', () => freed.resolve())
    return text(broken())
  })
  const { body } = await console.respond(request(leaving.signal))
  await assert.rejects(Array.fromAsync(body as AsyncIterable<string>), /planted/)
  leaving.abort()
  await freed.promise
})

test('a thread failure fails the requests in flight, and the next request starts a new thread', async () => {
  const [never, received] = [deferred<HttpResponse>(), deferred<void>()]
  let isBroken = true
  const { console, started } = open(async () => {
    received.resolve()
    return isBroken ? await never.promise : text('well')
  })
  const waiting = console.respond(request())
  const failed = assert.rejects(waiting, /out of memory/)
  await received.promise
  started[0]!.onFailure(new Error('out of memory'))
  await failed
  isBroken = false
  assert.equal((await console.respond(request())).body, 'well')
  assert.equal(started.length, 2)
})

test('bounds the memory used by request bodies that are still being received', async () => {
  const { console } = open(async () => text('well'))
  const arrived = deferred<Buffer>()
  const large = { ...request(), headers: { 'content-length': '16000000' }, body: async () => await arrived.promise }
  const waiting = Array.from({ length: 4 }, async (_, i) => (await console.respond(from(i, large))).status)
  assert.equal((await console.respond(large)).status, 503)
  assert.equal((await console.respond({ ...request(), headers: { 'content-length': '100' } })).status, 200)
  arrived.resolve(Buffer.alloc(0))
  assert.deepEqual(await Promise.all(waiting), [200, 200, 200, 200])
  assert.equal((await console.respond(large)).status, 200)
})

test('only the received bytes of a chunked request body count against the memory budget', async () => {
  const { console } = open(async () => text('well'))
  const arrived = deferred<Buffer>()
  const statusOf = async (bytes: number): Promise<number> => {
    const body: HttpRequest['body'] = async (_, admit) => (admit!(bytes) ? await arrived.promise : null)
    return (await console.respond({ ...request(), body })).status
  }
  const waiting = [...Array(50).fill(100), 16_000_000, 16_000_000].map(statusOf)
  assert.equal(await statusOf(16_000_000), 503)
  arrived.resolve(Buffer.alloc(0))
  assert.deepEqual(new Set(await Promise.all(waiting)), new Set([200]))
})

test('a caller that sends large requests slowly cannot exhaust the memory budget of other callers', async () => {
  const { console } = open(async () => text('well'))
  const arrived = deferred<Buffer>()
  const large = { ...request(), headers: { 'content-length': '16777216' }, body: async () => await arrived.promise }
  const waiting = Array.from({ length: 2 }, async () => (await console.respond(large)).status)
  assert.equal((await console.respond(large)).status, 503)
  const others = (await console.respond({ ...from(1, large), body: async () => Buffer.alloc(0) })).status
  arrived.resolve(Buffer.alloc(0))
  assert.deepEqual([others, ...(await Promise.all(waiting))], [200, 200, 200])
})

test('DELETE requests without a body do not count against the memory budget', async () => {
  const responded = deferred<void>()
  const { console } = open(async () => {
    await responded.promise
    return text('well')
  })
  const deletion = {
    ...request(),
    method: 'DELETE',
    headers: {},
    body: async () => assert.fail('A DELETE request has no body to read'),
  }
  const waiting = Array.from({ length: 40 }, async () => (await console.respond(deletion)).status)
  responded.resolve()
  assert.deepEqual(new Set(await Promise.all(waiting)), new Set([200]))
})

test('bounds the memory used by large responses that browsers do not read', async () => {
  const { console } = open(async ({ url }) => text('x'.repeat(url === '/small' ? 1_000 : 100_000_000)))
  const leaving = new AbortController()
  const statusOf = async (url: string, gone?: AbortSignal) => (await console.respond({ ...request(gone), url })).status
  assert.deepEqual([await statusOf('/', leaving.signal), await statusOf('/')], [200, 200])
  assert.deepEqual([await statusOf('/'), await statusOf('/small')], [503, 200])
  leaving.abort()
  assert.equal(await statusOf('/'), 200)
})

test('slow uploads of large bodies do not block a small write request', async () => {
  const { console } = open(async () => text('well'))
  const arrived = deferred<Buffer>()
  const whole = { ...request(), headers: { 'content-length': '16777216' }, body: async () => await arrived.promise }
  const waiting = Array.from({ length: 4 }, async (_, i) => (await console.respond(from(i, whole))).status)
  assert.equal((await console.respond({ ...request(), headers: { 'content-length': '65536' } })).status, 200)
  assert.equal((await console.respond({ ...request(), headers: { 'content-length': '65537' } })).status, 503)
  arrived.resolve(Buffer.alloc(0))
  assert.deepEqual(await Promise.all(waiting), [200, 200, 200, 200])
})

test('a request body counts against the memory budget until the response is ready, even after a disconnect', async () => {
  const [checked, received] = [deferred<void>(), deferred<void>()]
  let count = 0
  const { console } = open(async ({ body }) => {
    if (body.length === 0) return text('well')
    if (++count === 4) received.resolve()
    await checked.promise
    return text('refused')
  })
  const leaving = new AbortController()
  const headers = { 'content-length': '16777216' }
  const large = { ...request(leaving.signal, Buffer.from('a')), headers }
  const waiting = Array.from(
    { length: 4 },
    async (_, i) => await assert.rejects(console.respond(from(i, large)), /has disconnected/),
  )
  await received.promise
  const other = { ...request(undefined, Buffer.alloc(0)), headers }
  assert.equal((await console.respond(other)).status, 503)
  leaving.abort()
  await Promise.all(waiting)
  assert.equal((await console.respond(other)).status, 503, 'The thread still has the bodies')
  checked.resolve()
  while ((await console.respond(other)).status !== 200);
})

test('delays and rate-limits the responses to invalid tokens, and logs the source address', async () => {
  const { console, time, logger } = open(async () => text('well'), { token: 'right' })
  const send = async (token: string, remoteAddress = '192.0.2.7') => {
    const headers = { authorization: `Bearer ${token}` }
    return (await console.respond({ ...request(), isLocal: false, remoteAddress, headers })).status
  }
  const statuses: number[] = []
  const guesses = Array.from({ length: GUESSES_MAX }, async (_, i) => statuses.push(await send(`wrong ${i}`)))
  assert.equal(await send('right'), 429, 'Otherwise an attacker would not have to wait for responses')
  assert.equal(await send('right', '192.0.2.8'), 200)
  for (let i = 0; i < GUESSES_MAX; i++)
    guesses.push(send(`wrong ${i}`, `2001:db8::${i}`).then((it) => statuses.push(it)))
  assert.equal(await send('right', '2001:db8::ffff'), 429)
  assert.deepEqual(statuses, [])
  await time.advance(1_000)
  await Promise.all(guesses)
  assert.deepEqual(new Set(statuses), new Set([401]))
  assert.equal(await send('right'), 200)
  const logMessage = (address: string) => `Rejected a request to the console from ${address}: invalid token`
  assert.deepEqual(
    logger.lines.map(({ message }) => message),
    [logMessage('192.0.2.7'), logMessage('2001:db8::0')],
  )
})

test('collects the broker’s traffic statistics only on demand, and only once for concurrent requests', async () => {
  let counts = 0
  const { console, ports } = open(async () => text('well'), {
    traffic: async () => ({ brokers: ++counts, inBytes: 0, outBytes: 0 }),
  })
  await console.respond(request())
  const count = async () => (await ports[0]!.traffic())?.brokers
  assert.deepEqual([counts, ...(await Promise.all([count(), count()])), await count()], [0, 1, 1, 2])
})

test('a metrics scrape does not start the service thread, and does not wait for a blocked thread', async () => {
  const { console, started, time, block } = open(async () => text('well'))
  assert.doesNotMatch(await console.metrics(), /^of the service/m)
  assert.equal(started.length, 0)
  await console.respond(request())
  assert.match(await console.metrics(), /^ottla_console_http_requests_total\{status="200"\} 1$.*^of the service/ms)
  block()
  const scraped = console.metrics()
  await time.advance(1_000)
  assert.match(await scraped, /ottla_console_thread_failures_total 0\n$/)
})

test('a streamed response ends with an error if its thread fails', async () => {
  async function* parts() {
    yield 'one'
    yield 'two'
  }
  const { console, started } = open(async () => text(parts()))
  const { body } = await console.respond(request())
  const read = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
  assert.equal((await read.next()).value, 'one')
  started[0]!.onFailure(new Error('out of memory'))
  await assert.rejects(read.next(), /has exited/)
})

test('polling requests do not restart the service thread after the console has stopped', async () => {
  const { console, started } = open(async () => text('well'))
  await console.respond(request())
  await console[Symbol.asyncDispose]()
  assert.equal((await console.respond(request())).status, 503)
  assert.equal(started.length, 1)
})

test('shutdown waits for write requests in flight, but not for read requests', async () => {
  const stored = deferred<HttpResponse>()
  const { console, time, ended } = open(({ method }) => (method === 'GET' ? new Promise(() => {}) : stored.promise))
  const [change, read] = [console.respond(request()), console.respond({ ...request(), method: 'GET' })]
  await time.settle()
  const disposing = console[Symbol.asyncDispose]()
  time.advance(DRAIN_MS_MAX - 1)
  await time.settle()
  assert.deepEqual([ended(), (await console.respond(request())).status], [0, 503])
  stored.resolve(text('stored'))
  await disposing
  assert.deepEqual([(await change).body, (await read).status, ended()], ['stored', 503, 1])
})

test('reports an unknown outcome for a write request that is still in flight at the end of shutdown', async () => {
  const { console, time, logger } = open(() => new Promise(() => {}))
  const change = console.respond(request())
  await time.settle()
  const disposing = console[Symbol.asyncDispose]()
  time.advance(DRAIN_MS_MAX)
  await disposing
  assert.match(String((await change).body), /the outcome of the request is unknown/)
  assert.match(logger.lines[0]!.message, /1 requests in flight; their outcome is unknown/)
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
  const { console } = open(async () => {
    received.resolve()
    await ready.promise
    return text(stream)
  })
  const rejected = assert.rejects(console.respond(request(leaving.signal)), /has disconnected/)
  await received.promise
  leaving.abort()
  await rejected
  ready.resolve()
  await ended.promise
})

test('a service thread exits after 15 idle minutes', async () => {
  const { console, time, ended } = open(async () => text('well'))
  const leaving = new AbortController()
  await console.respond(request(leaving.signal))
  await time.advance(20 * 60_000)
  assert.equal(ended(), 0)
  leaving.abort()
  await time.advance(14 * 60_000)
  assert.equal(ended(), 0)
  await time.advance(2 * 60_000)
  assert.equal(ended(), 1)
})
