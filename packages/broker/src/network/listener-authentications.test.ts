/**
 * How a listener treats, counts and audits the ways in which an authentication ends. The handshakes and the mechanisms
 * are scripted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget, deferred } from '@ottla/base'
import { type Connection, HandshakeError, type ListenOptions, MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import type { ClientIdentity } from '../handlers/request/client-identity.ts'
import { allowAll } from '../security/authorizer.ts'
import { SaslError, type SaslStep, TransientSaslError } from '../security/sasl/mechanism.ts'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { RawClient } from '../testing/raw-client.ts'
import type { ClientConnection } from './connection.ts'
import { ConnectionLimits } from './connection-limits.ts'
import { FramePool } from './frame-pool.ts'
import { BrokerListener, type ListenerOptions } from './listener.ts'
import { RangeSending } from './range-sending.ts'
import { RequestMemory } from './request-memory.ts'
import { AUTH_MS_MAX, AUTH_WAIT_MS_MAX } from './sasl-authenticator.ts'
import { UnsentResponses } from './unsent-responses.ts'

interface Script {
  /** Makes it a TLS listener. */
  readonly principalOf?: () => string | null
  /** Makes it a SASL listener. */
  readonly next?: () => SaslStep | Promise<SaslStep>
  /** Default: no limit. */
  readonly idleMsMax?: number
}

const ANN: SaslStep = { challenge: Buffer.from('welcome'), user: 'ann' }
const LIMIT = { name: 'exchanges', used: 1, max: 2 }
/** Longer than `connection.failed.authentication.delay.ms`. */
const SETTLED_MS = 1_000

/** A listener with one client. `served` has the principal of each request, and `audited` a line for each attempt. */
async function connected({ principalOf, next, idleMsMax = -1 }: Script) {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const accepted = deferred<Connection>()
  const listen = ({ tls: _, ...options }: ListenOptions) =>
    network.join('broker').listen({
      ...options,
      accept(socket) {
        options.accept(socket)
        accepted.resolve(socket)
      },
    })
  const served: string[] = []
  const handle = ({ principal }: ClientIdentity) => {
    served.push(principal)
    return { reply: null }
  }
  const audited: string[] = []
  const audit = (
    { principal }: ClientIdentity,
    { mechanism, failure }: { mechanism: string; failure: string | null },
  ) => void audited.push(`${principal} ${mechanism}: ${failure}`)
  const mechanism = { name: 'SCRIPT', begin: () => ({ next }), limit: () => LIMIT }
  const config = brokerConfig({ 'connections.max.idle.ms': `${idleMsMax}` })
  const limits = new ConnectionLimits()
  const replyBytes = new ByteBudget('replies', 1_000_000)
  const listener = await BrokerListener.open({
    name: 'FRONT',
    host: 'broker',
    port: 1,
    network: { listen },
    ...(principalOf && { tls: { principalOf } }),
    ...(next && { mechanisms: new Map([['SCRIPT', mechanism]]) }),
    config: () => config,
    limits,
    requests: { handle, closesIdle() {} },
    audit: { login: audit },
    authorizer: allowAll,
    logger: new MemoryLogger(),
    frames: new RequestMemory(new ByteBudget('frames', 1_000_000)),
    replyBytes,
    pool: new FramePool({ bytesMax: 0 }),
    sends: new RangeSending({ files: null }),
    unsent: new UnsentResponses(1_000_000),
    clock: time,
    timers: time,
  } as unknown as ListenerOptions)
  listener.serve()
  const connecting = network.join('client').connect({ host: 'broker', port: 1, timeoutMs: 1000 })
  const client = await time.until(connecting.then((socket) => new RawClient(socket, { pump: () => time.settle() })))
  return {
    time,
    listener,
    limits,
    client,
    socket: await accepted.promise,
    /** Sends a request, and returns what has happened so far. */
    async outcome() {
      client.send(Metadata, 4, { topics: [] })
      await time.run(SETTLED_MS)
      const { logins, failedLogins } = limits.outcomes
      return { served, audited, successes: logins.value, failures: failedLogins.value, isClosed: client.ended }
    },
  }
}

const succeeded = (mechanism: string) => ({
  served: ['User:ann'],
  audited: [`User:ann ${mechanism}: null`],
  successes: 1,
  failures: 0,
  isClosed: false,
})
const failed = (line: string) => ({ served: [], audited: [line], successes: 0, failures: 1, isClosed: true })
const TLS_FAILED = failed('User:ANONYMOUS TLS: the handshake or the certificate was rejected')

for (const [what, principalOf, expected] of [
  ['has a principal', () => 'User:ann', succeeded('TLS')],
  ['matches no mapping rule', () => null, TLS_FAILED],
  ['cannot be parsed', () => assert.fail('The subject is malformed'), TLS_FAILED],
] as const) {
  test(`a client whose certificate ${what} is ${expected.isClosed ? 'disconnected' : 'served'}`, async () => {
    const { socket, outcome } = await connected({ principalOf })
    socket.handlers.onSecured!(Buffer.from('certificate'))
    assert.deepEqual(await outcome(), expected)
  })
}

test('a failed handshake is a failed authentication, and a lost connection is none', async () => {
  for (const [error, expected] of [
    [new HandshakeError('No shared cipher', 'ERR_SSL_NO_SHARED_CIPHER'), TLS_FAILED],
    [new Error('Reset'), { ...TLS_FAILED, audited: [], failures: 0 }],
  ] as const) {
    const { socket, outcome } = await connected({ principalOf: () => null })
    const { handlers } = socket
    socket.handlers = { onData: () => {}, onClose: () => handlers.onClose(error) }
    socket.destroy()
    assert.deepEqual(await outcome(), expected)
  }
})

test('the authentication timeout begins when the handshake has ended, and its expiry is counted once', async () => {
  const { time, socket, client, limits } = await connected({ principalOf: () => null, next: () => ANN })
  await time.run(3 * AUTH_MS_MAX)
  socket.handlers.onSecured!(null)
  await time.run(AUTH_MS_MAX)
  assert.equal(client.ended, false)
  await time.run(2 * AUTH_MS_MAX)
  assert.deepEqual([client.ended, limits.closed.authentication_timeout.value], [true, 1])
})

test('the authentication timeout does not count the wait for a busy broker, up to a bound', async () => {
  for (const waitMs of [AUTH_WAIT_MS_MAX / 2, 2 * AUTH_WAIT_MS_MAX]) {
    const { time, client, listener } = await connected({ next: () => ANN })
    for (let ms = 0; ms < waitMs; ms += 1000) time.scheduler.add('sessions', () => time.stall(1000))
    client.send(SaslHandshake, 1, { mechanism: 'SCRIPT' })
    const [connection] = listener.connections as Iterable<ClientConnection>
    while (time.pendingTurn) {
      time.turn()
      await new Promise(setImmediate)
      if (connection!.isQueued) assert.equal(connection!.isAuthenticationOverdue(time.monotonicMs()), false)
    }
    await time.run(AUTH_MS_MAX / 2)
    assert.equal(client.ended, waitMs > AUTH_WAIT_MS_MAX)
    await time.run(2 * AUTH_MS_MAX)
    assert.equal(client.ended, true)
  }
})

test('a connection that is both idle and overdue for its authentication is counted once', async () => {
  const { time, client, limits } = await connected({ next: () => ANN, idleMsMax: AUTH_MS_MAX })
  time.stall(3 * AUTH_MS_MAX)
  await time.run(1)
  const { authentication_timeout: overdue, idle } = limits.closed
  assert.deepEqual([client.ended, overdue.value, idle.value], [true, 1, 0])
})

test('a malformed frame is a failed authentication only before the client has authenticated', async () => {
  const unauthenticated = 'User:ANONYMOUS SASL: the broker closed the connection before the client had authenticated'
  for (const [script, expected] of [
    [{ next: () => ANN }, failed(unauthenticated)],
    [{}, { ...failed(''), audited: [], failures: 0 }],
  ] as const) {
    const { client, outcome } = await connected(script)
    client.write(Buffer.alloc(8, 0xff))
    assert.deepEqual(await outcome(), expected)
  }
})

test('an unsupported mechanism is a failed authentication', async () => {
  const { client, outcome, listener } = await connected({ next: () => ANN })
  client.send(SaslHandshake, 1, { mechanism: 'OTHER' })
  const line = 'User:ANONYMOUS SASL: unsupported SASL mechanism "OTHER"; enabled mechanisms are SCRIPT'
  assert.deepEqual(await outcome(), failed(line))
  assert.deepEqual(listener.limits().slice(2), [LIMIT])
})

for (const [what, error, response, expected] of [
  ['accepts', null, ['NONE', ''], succeeded('SCRIPT')],
  [
    'rejects a user',
    new SaslError('Refused', 'bob'),
    ['SASL_AUTHENTICATION_FAILED', 'Refused'],
    failed('User:bob SCRIPT: the credentials were rejected'),
  ],
  [
    'rejects a token without a user',
    new SaslError('Refused', null, 'it has expired'),
    ['SASL_AUTHENTICATION_FAILED', 'Refused'],
    failed('User:ANONYMOUS SCRIPT: it has expired'),
  ],
  ['cannot decide', new TransientSaslError('Later', null, 'no keys'), null, failed('User:ANONYMOUS SCRIPT: no keys')],
] as const) {
  test(`a request waits for an asynchronous mechanism that ${what}`, async () => {
    const step = deferred<SaslStep>()
    const { time, client, outcome } = await connected({ next: () => step.promise })
    await client.request(SaslHandshake, 1, { mechanism: 'SCRIPT' })
    client.send(SaslAuthenticate, 2, { authBytes: Buffer.from('token') })
    time.after(SETTLED_MS / 2, () => (error === null ? step.resolve(ANN) : step.reject(error)))
    assert.deepEqual(await outcome(), expected)
    const received = await client.receive(SaslAuthenticate, 2)
    assert.deepEqual(received && [errorName(received.errorCode), received.errorMessage], response)
  })
}

test('a client that has left while an asynchronous mechanism works is not authenticated', async () => {
  const step = deferred<SaslStep>()
  const { time, client, socket, outcome } = await connected({ next: () => step.promise })
  await client.request(SaslHandshake, 1, { mechanism: 'SCRIPT' })
  client.send(SaslAuthenticate, 2, { authBytes: Buffer.from('token') })
  await time.settle()
  socket.destroy()
  await time.settle()
  step.resolve(ANN)
  assert.deepEqual(await outcome(), { served: [], audited: [], successes: 0, failures: 0, isClosed: true })
})

test('after a handshake of version 0, a token and its challenge are bare frames, and a rejection has no response', async () => {
  const reject = (): never => {
    throw new SaslError('Refused', 'bob')
  }
  for (const [next, challenge, expected] of [
    [() => ANN, 'welcome', succeeded('SCRIPT')],
    [() => ({ ...ANN, hasNoChallenge: true }), undefined, succeeded('SCRIPT')],
    [reject, undefined, failed('User:bob SCRIPT: the credentials were rejected')],
  ] as const) {
    const { client, outcome } = await connected({ next })
    await client.request(SaslHandshake, 0, { mechanism: 'SCRIPT' })
    client.write(Buffer.from('\0\0\0\x05token'))
    assert.deepEqual([await outcome(), client.takeFrame()?.toString()], [expected, challenge])
  }
})
