import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type AnyApi, encodeRequest, errorName, type RequestInputOf } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import type { ClientIdentity } from '../handlers/request/client-identity.ts'
import { allowAll } from '../security/authorizer.ts'
import { SaslError, type SaslMechanism } from '../security/sasl/mechanism.ts'
import { BrokerFixture, brokerConfig } from '../testing/broker-fixture.ts'
import { RawClient } from '../testing/raw-client.ts'
import { ConnectionLimits } from './connection-limits.ts'
import { BrokerListener, type ListenerOptions, STALLED_AUTH_MS_MAX } from './listener.ts'
import { RangeSending } from './range-sending.ts'
import { RequestMemory } from './request-memory.ts'
import { AUTH_MS_MAX, SaslAuthenticator } from './sasl-authenticator.ts'
import { UnsentResponses } from './unsent-responses.ts'

const PASSWORD = 'hush-hush'
const SETTINGS = {
  'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.plaintext.plain.sasl.jaas.config': `a.PlainLoginModule required user_alice="${PASSWORD}";`,
}
const METADATA = { topics: [] }

const startFixture = (more = {}) => BrokerFixture.start({ settings: { ...SETTINGS, ...more } })
/** Failures are reported after connection.failed.authentication.delay.ms. */
const DELAY_MS = 100
const token = (password: string) => Buffer.from(`\0alice\0${password}`)

async function begin(client: RawClient, version = 1) {
  const { errorCode, mechanisms } = await client.request(SaslHandshake, version, { mechanism: 'PLAIN' })
  assert.deepEqual([errorName(errorCode), mechanisms], ['NONE', ['PLAIN']])
}

async function logIn(client: RawClient, version = 2) {
  await begin(client)
  return await client.request(SaslAuthenticate, version, { authBytes: token(PASSWORD) })
}

for (const version of [0, 1, 2]) {
  test(`serves a client that authenticates with version ${version}`, async () => {
    await using fixture = await startFixture()
    const client = await fixture.connect()
    assert.equal(
      (await client.request(ApiVersions, 3, { clientSoftwareName: 'a', clientSoftwareVersion: '1' })).errorCode,
      0,
    )
    assert.equal(errorName((await logIn(client, version)).errorCode), 'NONE')
    assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
    const again = await client.request(SaslHandshake, 1, { mechanism: 'PLAIN' })
    assert.equal(errorName(again.errorCode), 'ILLEGAL_SASL_STATE')
    assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
  })
}

test('rejects a wrong password after a delay, and logs the user but not the password', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect({ host: 'laptop' })
  await begin(client)
  client.send(SaslAuthenticate, 2, { authBytes: token('hush-hash') })
  await fixture.time.run(DELAY_MS - 1)
  assert.equal(client.takeFrame(), null)
  await fixture.time.run(1)
  const rejection = await client.receive(SaslAuthenticate, 2)
  assert.equal(errorName(rejection!.errorCode), 'SASL_AUTHENTICATION_FAILED')
  assert.match(rejection!.errorMessage!, /Invalid username or password/)
  assert.equal(await client.call(Metadata, 4, METADATA), null)
  const lines = fixture.logger.lines.map(({ message }) => message)
  assert.ok(lines.includes('Authentication failed for user "alice" at laptop'), lines.join('\n'))
  assert.doesNotMatch(JSON.stringify(fixture.logger.lines), /hush/)
})

test('rejects non-SASL requests before authentication', async () => {
  await using fixture = await startFixture()
  assert.equal(await (await fixture.connect()).call(Metadata, 4, METADATA), null)
  const early = await fixture.connect()
  assert.equal(await early.call(SaslAuthenticate, 2, { authBytes: token(PASSWORD) }), null)
})

test('a non-SASL request in the middle of a SASL exchange gets an error response, and the connection is closed', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await begin(client)
  client.send(ListGroups, 1, {})
  await fixture.time.run(DELAY_MS)
  assert.equal(errorName((await client.receive(ListGroups, 1))!.errorCode), 'ILLEGAL_SASL_STATE')
  assert.equal(await client.call(SaslAuthenticate, 2, { authBytes: token(PASSWORD) }), null)
})

test('responds to an unknown SASL mechanism with the list of enabled mechanisms', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  client.send(SaslHandshake, 1, { mechanism: 'GSSAPI' })
  await fixture.time.run(DELAY_MS)
  const rejection = await client.receive(SaslHandshake, 1)
  assert.deepEqual([errorName(rejection!.errorCode), rejection!.mechanisms], ['UNSUPPORTED_SASL_MECHANISM', ['PLAIN']])
  assert.equal(await client.call(SaslHandshake, 1, { mechanism: 'PLAIN' }), null)
  const logged = fixture.logger.lines.filter(({ message }) => message.includes('Authentication failed'))
  assert.match(
    logged.map(({ message }) => message).join('\n'),
    /^.* at [^\n]*: unsupported SASL mechanism "GSSAPI"; enabled mechanisms are PLAIN$/,
  )
})

/** As with OAUTHBEARER, the client first receives an error status, and authentication fails after its next message. */
const TWO_STEPS: SaslMechanism = {
  name: 'TWO-STEPS',
  begin: () => ({
    next: (token) => {
      const rejection = new SaslError('refused', 'ann', 'it is late')
      if (token.length === 0) throw rejection
      return { challenge: Buffer.from('no'), user: null, failure: rejection }
    },
  }),
}

for (const [what, next] of [
  ['acknowledges the failure', [SaslAuthenticate, { authBytes: Buffer.alloc(0) }]],
  ['continues as if it were authenticated', [ListGroups, {}]],
  ['sends nothing more', null],
] as const) {
  test(`a failed authentication is logged once if the client ${what}`, () => {
    const logger = new MemoryLogger()
    const time = new FakeTime()
    const authenticator = new SaslAuthenticator({
      requests: { handle: () => assert.fail(), reject: () => ({ reply: null }) },
      mechanisms: new Map([[TWO_STEPS.name, TWO_STEPS]]),
      sessionMsMax: () => 0,
      failureDelayMs: DELAY_MS,
      clock: time,
      timers: time,
      logger,
      loggedIn: () => assert.fail(),
      onRejected: () => {},
    })
    const client = { address: 'laptop', listener: 'FRONT' } as ClientIdentity
    const sendRequest = <A extends AnyApi>(api: A, value: RequestInputOf<A>): void => {
      const bytes = Buffer.concat(encodeRequest(api, 1, { correlationId: 1, clientId: null }, value)).subarray(4)
      authenticator.handle(client, { buffer: bytes, start: 0, end: bytes.length }, 0)
    }
    sendRequest(SaslHandshake, { mechanism: TWO_STEPS.name })
    sendRequest(SaslAuthenticate, { authBytes: Buffer.from('token') })
    if (next !== null) sendRequest<AnyApi>(next[0], next[1])
    const lines = logger.lines.map(({ message }) => message)
    assert.deepEqual(lines, ['Authentication failed for user "ann" at laptop: it is late'])
  })
}

test('after SaslHandshake v0, SASL tokens are exchanged without Kafka request headers', async () => {
  await using fixture = await startFixture()
  const frame = (bytes: Buffer): Buffer => Buffer.concat([Buffer.from([0, 0, 0, bytes.length]), bytes])
  const client = await fixture.connect()
  await begin(client, 0)
  client.write(frame(token(PASSWORD)))
  assert.equal((await client.frame())?.length, 0)
  assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
  const other = await fixture.connect()
  await begin(other, 0)
  other.write(frame(token('wrong')))
  await fixture.time.run(DELAY_MS)
  assert.equal(await other.frame(), null)
})

test('enforces a smaller request size limit and a shorter timeout on unauthenticated connections', async () => {
  await using fixture = await startFixture()
  const large = await fixture.connect()
  large.write(Buffer.from([0, 8, 0, 1]))
  await fixture.time.settle()
  assert.equal(large.ended, true)
  const [idle, served] = [await fixture.connect(), await fixture.connect()]
  await logIn(served)
  served.write(Buffer.from([0, 8, 0, 1]))
  await fixture.time.run(3 * AUTH_MS_MAX)
  assert.deepEqual([idle.ended, served.ended], [true, false])
})

test('the authentication timeout does not start until the broker is ready to serve requests', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const listener = await BrokerListener.open({
    ...({} as ListenerOptions),
    name: 'FRONT',
    host: 'broker',
    port: 9092,
    network: network.join('broker'),
    config: () => brokerConfig(),
    limits: new ConnectionLimits(),
    authorizer: allowAll,
    logger: new MemoryLogger(),
    frames: new RequestMemory(new ByteBudget('frames', 1000)),
    replyBytes: new ByteBudget('replies', 1000),
    unsent: new UnsentResponses(1000),
    sends: new RangeSending({ files: null }),
    clock: time,
    timers: time,
    othersServe: () => false,
    mechanisms: new Map(),
  })
  const connecting = network.join('client').connect({ host: 'broker', port: 9092, timeoutMs: 1000 })
  await time.settle()
  const client = new RawClient(await connecting)
  await time.run(6.5 * AUTH_MS_MAX)
  listener.serve()
  await time.run(AUTH_MS_MAX)
  assert.equal(client.ended, false)
  await time.run(AUTH_MS_MAX)
  assert.equal(client.ended, true)
})

test('incomplete requests from unauthenticated clients only briefly delay the authentication of other clients', async () => {
  await using fixture = await startFixture()
  for (let i = 0; i < 20; i++) (await fixture.connect()).write(Buffer.from([0, 7, 0, 0, 0]))
  const client = await fixture.connect()
  const header = { correlationId: 7, clientId: 'test' }
  const bytes = Buffer.concat(encodeRequest(SaslHandshake, 1, header, { mechanism: 'PLAIN' }))
  client.write(bytes.subarray(0, 10))
  await fixture.time.settle()
  client.write(bytes.subarray(10))
  await fixture.time.run(STALLED_AUTH_MS_MAX)
  assert.equal((await client.receive(SaslHandshake, 1))?.errorCode, 0)
  assert.equal((await client.request(SaslAuthenticate, 2, { authBytes: token(PASSWORD) })).errorCode, 0)
})

test('incomplete requests from one IP address do not block authentication from other addresses', async () => {
  await using fixture = await startFixture()
  for (let i = 0; i < 40; i++) (await fixture.connect({ host: 'stranger' })).write(Buffer.from([0, 7, 0, 0, 0]))
  const client = await fixture.connect()
  const header = { correlationId: 7, clientId: 'test' }
  const bytes = Buffer.concat(encodeRequest(SaslHandshake, 1, header, { mechanism: 'PLAIN' }))
  for (const part of [bytes.subarray(0, 10), bytes.subarray(10)]) {
    client.write(part)
    await fixture.time.settle()
  }
  assert.notEqual(client.takeFrame(), null)
})

test('incomplete requests from unauthenticated clients do not delay authenticated clients', async () => {
  await using fixture = await startFixture({
    'socket.request.max.bytes': '1000000',
    'queued.max.request.bytes': '1000000',
  })
  const served = await fixture.connect()
  await logIn(served)
  for (let i = 0; i < 3; i++) (await fixture.connect()).write(Buffer.from([0, 7, 0, 0, 0]))
  await fixture.time.settle()
  const whole = encodeRequest(Metadata, 4, { correlationId: 7, clientId: 'test' }, METADATA)
  const bytes = Buffer.concat(whole)
  served.write(bytes.subarray(0, 10))
  await fixture.time.settle()
  served.write(bytes.subarray(10))
  assert.equal((await served.receive(Metadata, 4))?.brokers.length, 1)
})

test('the end of a TLS handshake restarts the authentication timeout, but does not begin it', () => {
  const time = new FakeTime()
  const authenticator = new SaslAuthenticator({ clock: time } as unknown as ConstructorParameters<
    typeof SaslAuthenticator
  >[0])
  authenticator.restartTimeout()
  assert.equal(authenticator.isTimedOut(2 * AUTH_MS_MAX), false)
  authenticator.begin()
  time.advance(100)
  authenticator.restartTimeout()
  assert.deepEqual(
    [100, 101].map((ms) => authenticator.isTimedOut(AUTH_MS_MAX + ms)),
    [false, true],
  )
})
