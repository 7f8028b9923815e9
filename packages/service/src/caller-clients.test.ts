import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { HttpServer } from '@ottla/base/http'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { systemTimers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { TestProvider } from '@ottla/broker/testing/identity-provider.ts'
import { openClient } from '@ottla/client'
import { deleteUserCredential, setUserCredential } from '@ottla/client/admin'
import { AuthenticationError } from '@ottla/client/errors'
import { CallerClients, PENDING_AUTHS_MAX, type User } from './caller-clients.ts'

const MINUTE_MS = 60_000

test('the client of a token is closed when the token expires, but not while it holds the lock of a job', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'keys-'))
  const [provider, keys] = [new TestProvider(), join(directory.path, 'keys.json')]
  writeFileSync(keys, provider.keySet())
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(keys).href,
    'sasl.oauthbearer.allow.unverified.issuer': 'true',
  }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  const time = new FakeTime()
  const cluster = { bootstrap: broker.bootstrap, mechanisms: [], tls: null, shortcuts: [] }
  await using clients = new CallerClients({ name: 'gateway', cluster }, time, time)
  const open = async (user: string, retainedMs: number) => {
    const token = provider.token({ sub: user, iat: 0, exp: Date.now() / 1000 + 600 })
    const [caller, request] = [
      { login: { token, user, expiresMs: time.wallMs() + MINUTE_MS }, caller: null },
      new AbortController(),
    ]
    const client = await clients.of(caller, request.signal)
    clients.retain(caller, retainedMs)
    request.abort()
    return client
  }
  const both = [await open('reader', 0), await open('worker', 3 * MINUTE_MS)]
  const closedAfter = async (ms: number): Promise<boolean[]> => {
    await time.run(ms)
    return both.map(({ connections }) => connections.isDisposed)
  }
  assert.deepEqual(await closedAfter(MINUTE_MS - 1), [false, false])
  assert.deepEqual(await closedAfter(2), [true, false])
  assert.deepEqual(await closedAfter(2 * MINUTE_MS), [true, true])
})

test('a token is accepted at its first use if the brokers have yet to load its key', async () => {
  const provider = new TestProvider()
  let status = 503
  const respond = async () => ({ status, contentType: 'application/json', body: provider.keySet() })
  await using keys = await HttpServer.listen({ host: '127.0.0.1', port: 0, respond })
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': `http://127.0.0.1:${keys.port}/keys`,
    'sasl.oauthbearer.allow.unverified.issuer': 'true',
    'sasl.oauthbearer.jwks.endpoint.retry.backoff.ms': '0',
  }
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings })
  // The keys arrive once the first attempt has failed. The clock is frozen, so that a slow machine misses no
  // deadline.
  const time = new FakeTime()
  const timers = Object.assign(new FakeTime(), {
    sleep: () => {
      status = 200
      // The broker asks its provider at most once a second.
      return systemTimers.sleep(1000)
    },
  })
  const cluster = { bootstrap: broker.bootstrap, mechanisms: [], tls: null, shortcuts: [] }
  await using clients = new CallerClients({ name: 'gateway', cluster }, timers, time)
  const token = provider.token({ sub: 'alice', iat: 0, exp: Date.now() / 1000 + 600 })
  const login = { token, user: 'alice', expiresMs: Number.POSITIVE_INFINITY }
  const client = await clients.of({ login, caller: null }, new AbortController().signal)
  assert.equal(client.connections.brokers.size, 1)
})

const BOB = { mechanism: 'PLAIN', username: 'bob', password: 'two' } as const

/** Starts a broker with a removable user, alice, and creates a service's per-caller clients. */
async function withAlice() {
  const time = new FakeTime()
  await using stack = new AsyncDisposableStack()
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
    'listener.name.plaintext.plain.sasl.jaas.config': 'a.PlainLoginModule required user_bob="two";',
  }
  const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0, settings }))
  const admin = stack.use(await openClient({ bootstrap, sasl: BOB }))
  await setUserCredential(admin, { user: 'alice', password: 'one' })
  const address = { bootstrap, mechanisms: ['SCRAM-SHA-256', 'PLAIN'], tls: null, shortcuts: [] } as const
  const clients = stack.use(new CallerClients({ name: 'console', cluster: address }, time))
  const remove = async () => await deleteUserCredential(admin, { user: 'alice', mechanism: 'SCRAM-SHA-256' })
  const open = stack.move()
  return { time, clients, remove, [Symbol.asyncDispose]: async () => await open.disposeAsync() }
}

const ALICE = { login: { user: 'alice', password: 'one' }, caller: null }

test('a removed user is rejected within five seconds, and other users are unaffected', async () => {
  await using opened = await withAlice()
  const { time, clients, remove } = opened
  const send = async (user: User) => {
    const request = new AbortController()
    try {
      return await clients.of(user, request.signal)
    } finally {
      request.abort()
    }
  }
  const bob = { login: { user: 'bob', password: 'two' }, caller: null }
  const before = await send(bob)
  await send(ALICE)
  await remove()
  time.advance(4_000)
  await assert.rejects(send(ALICE), AuthenticationError)
  assert.equal(await send(bob), before)
})

test('after a broker has rejected the credentials, the next request authenticates again', async () => {
  await using opened = await withAlice()
  const { clients, remove } = opened
  await clients.of(ALICE, new AbortController().signal)
  await remove()
  clients.requireReauth(ALICE)
  await assert.rejects(clients.of(ALICE, new AbortController().signal), AuthenticationError)
})

test('concurrent failed authentications from one address do not lock out users at other addresses', async () => {
  await using opened = await withAlice()
  const { clients } = opened
  const send = async (password: string, host: number) => {
    const caller = { address: `10.0.0.${host}`, principal: null, signed: Buffer.from([host]) }
    return await clients.of({ login: { user: 'alice', password }, caller }, new AbortController().signal)
  }
  const guesses = Array.from({ length: PENDING_AUTHS_MAX }, async (_, i) => await send(`guess ${i}`, 1))
  const rejected = Promise.allSettled(guesses)
  await assert.rejects(send('one', 1), { status: 429 })
  await send('one', 2)
  for (const { status } of await rejected) assert.equal(status, 'rejected')
  await send('one', 1)
})
