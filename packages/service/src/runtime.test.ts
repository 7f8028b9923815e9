import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { Broker } from '@ottla/broker'
import { stream, streamSSE } from 'hono/streaming'
import { ServiceRuntime } from './runtime.ts'
import { HttpError, type Service } from './service.ts'
import type { ClusterAddress, ServiceRequest } from './service-config.ts'

async function open(service: Service, given: Partial<ClusterAddress> = {}) {
  const logger = new MemoryLogger()
  const cluster = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [], ...given }
  const config = { name: 'sample', settings: { switch: 'perhaps' }, cluster }
  const runtime = await ServiceRuntime.open(service, config, { logger, traffic: async () => null })
  const fetchFrom = async (url: string, more: Partial<ServiceRequest> = {}) => {
    const gone = new AbortController()
    const request = { method: 'GET', url, headers: {}, isLocal: true, body: new Uint8Array(), ...more }
    const { status, headers = {}, body } = await runtime.handle(request, gone.signal)
    gone.abort()
    return { status, headers, text: Buffer.from(body as Uint8Array).toString() }
  }
  return { fetchFrom, runtime, logger, [Symbol.asyncDispose]: () => runtime[Symbol.asyncDispose]() }
}

const hello: Service = ({ routes }) => void routes.all('/', (c) => c.text(`hello ${c.env.user}`))

test('every route requires authentication by the brokers, even if it uses no Kafka client', async () => {
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.plaintext.plain.sasl.jaas.config': 'a.PlainLoginModule required user_alice="right";',
  }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  await using service = await open(hello, { bootstrap: broker.bootstrap, mechanisms: ['PLAIN'] })
  const as = (credentials: string) => ({ headers: { authorization: `Basic ${btoa(credentials)}` } })
  assert.equal((await service.fetchFrom('/', as('alice:wrong'))).status, 401)
  assert.equal((await service.fetchFrom('/', as('alice:right'))).text, 'hello alice')
})

test('the access guard and the security headers are applied to every service automatically', async () => {
  await using service = await open(hello)
  const { headers } = await service.fetchFrom('/')
  assert.match(headers['content-security-policy']!, /^default-src 'none'/)
  assert.equal(headers['cache-control'], 'no-store')
  const rejected = await service.fetchFrom('/', { isLocal: false })
  assert.match(rejected.text, /The sample requires authentication for remote access.*set sample\.token/)
  assert.equal((await service.fetchFrom('/', { headers: { host: 'rebound.example' } })).status, 403)
  assert.equal(
    (await service.fetchFrom('/', { method: 'POST', headers: { 'sec-fetch-site': 'cross-site' } })).status,
    403,
  )
})

test('an error thrown by a route becomes a JSON error response, and only unexpected errors are logged', async () => {
  await using service = await open(({ routes }) => {
    routes.get('/taken', () => Promise.reject(new HttpError(409, 'Taken')))
    routes.get('/bug', () => Promise.reject('planted'))
  })
  const responses = await Array.fromAsync(['/taken', '/bug?secret', '/other'], (url) => service.fetchFrom(url))
  assert.deepEqual(
    responses.map(({ status, text }) => `${status} ${JSON.parse(text).message}`),
    ['409 Taken', '500 planted', '404 Not found: /other'],
  )
  assert.equal((await service.fetchFrom('/taken', { method: 'TRACE' })).status, 405)
  assert.deepEqual(
    service.logger.lines.map(({ fields }) => fields['request']),
    ['GET /bug'],
  )
})

test('startup fails if a boolean setting has an invalid value', async () => {
  await assert.rejects(
    open(({ settings }) => void settings.boolean('switch')),
    /Invalid sample\.switch=perhaps: expected true or false/,
  )
})

for (const [kind, respond] of Object.entries({ streamed: streamSSE, buffered: stream })) {
  test(`a ${kind} response body is cancelled when the caller disconnects, even while its source is idle`, async () => {
    const written = deferred<{ readonly aborted: boolean }>()
    await using service = await open(({ routes }) => {
      routes.get('/', (c) =>
        respond(c, async (source) => {
          await source.write('first')
          written.resolve(source)
          await new Promise<void>((resolve) => source.onAbort(resolve))
        }),
      )
    })
    const gone = new AbortController()
    const request = { method: 'GET', url: '/', headers: {}, isLocal: true, body: new Uint8Array() }
    const reading = service.runtime
      .handle(request, gone.signal)
      .then(({ body }) => Array.fromAsync(body as AsyncIterable<Uint8Array>))
    const source = await written.promise
    await new FakeTime().settle()
    assert.equal(source.aborted, false)
    gone.abort()
    assert.equal(source.aborted, true)
    await Promise.allSettled([reading])
  })
}

test('a path parameter can contain an encoded slash, and is decoded only once', async () => {
  await using service = await open(({ routes }) => void routes.get('/a/:name/b', (c) => c.text(c.req.param('name'))))
  assert.equal((await service.fetchFrom('/a/x%2Fy%252F/b')).text, 'x/y%2F')
})
