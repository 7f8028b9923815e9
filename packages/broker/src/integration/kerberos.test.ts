/**
 * Ottla's client and broker with a fake Kerberos library, in fake time. tests/compat/kerberos uses the real library.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { GssapiError, noSecurityLayer } from '@ottla/base/gssapi'
import { FAKE_REALM, FakeKerberos } from '@ottla/base/testing/fake-kerberos.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, openClient } from '@ottla/client'
import { incrementalAlterConfigs, listTopics } from '@ottla/client/admin'
import { AuthenticationError } from '@ottla/client/errors'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { TOKEN_BYTES_MAX } from '../security/sasl/gssapi.ts'
import { BrokerFixture, NOW_MS, type Settings } from '../testing/broker-fixture.ts'

const BROKER = `kafka/broker@${FAKE_REALM}`
const ANN = `ann@${FAKE_REALM}`
const SESSION_MS = 5_000

async function start(more: Settings = {}) {
  const time = new FakeTime({ wallMs: NOW_MS })
  const kerberos = new FakeKerberos(time)
  for (const principal of [BROKER, ANN, 'bob@AWAY']) kerberos.keys.set(principal, 1)
  const settings = {
    'advertised.listeners': 'PLAINTEXT://broker:9092',
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'listener.name.plaintext.gssapi.sasl.jaas.config': `Krb5LoginModule required useKeyTab=true keyTab="/k" principal="${BROKER}";`,
    'node.id': '1',
    'connections.max.reauth.ms': `${SESSION_MS}`,
    ...more,
  }
  const fixture = await BrokerFixture.start({ time, kerberos, settings })
  const openGssapi = async () => kerberos.open()
  const ports = {
    network: fixture.network.join('client'),
    clock: time,
    timers: time,
    random: seededRandom(3),
    openGssapi,
  }
  return {
    time,
    kerberos,
    fixture,
    open: (principal = ANN) =>
      time.until(openClient({ bootstrap: 'broker:9092', kerberos: { principal, keytab: '/k' }, ports })),
    /** Sends a request that has to re-authenticate. */
    async useAfter(client: Client, delayMs: number): Promise<void> {
      await time.run(delayMs)
      await time.until(listTopics(client))
    },
    countOf: (name: string) => kerberos.calls.filter((call) => call === name).length,
    log: () => fixture.logger.lines.map(({ message }) => message).join('\n'),
    [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose](),
  }
}

/** Returns the client's first token, and its last. */
async function tokensOf(kerberos: FakeKerberos): Promise<[Buffer, Buffer]> {
  using library = kerberos.open()
  const ticket = await library.call('fetchTicket', { principal: ANN, serviceName: 'kafka', host: 'broker' })
  const { context, bytes } = await library.call('initiate', { ticket })
  const choice = await library.call('wrap', { context, bytes: noSecurityLayer() })
  return [Buffer.from(bytes), Buffer.from(choice.bytes)]
}

test('a client re-authenticates past the end of its ticket, and fetches each ticket once', async () => {
  await using w = await start()
  await using client = await w.open()
  for (let ms = 0; ms < 2 * w.kerberos.lifetimeMs; ms += SESSION_MS) await w.useAfter(client, SESSION_MS)
  assert.equal(w.countOf('fetchTicket'), 3)
  assert.ok(w.countOf('accept') > 40)
  assert.doesNotMatch(w.log(), /failed|Closing/)
})

test('a silent KDC delays no client that has a ticket, and is named once the ticket has ended', async () => {
  await using w = await start()
  await using client = await w.open()
  w.kerberos.kdc = 'silent'
  const startMs = w.time.monotonicMs()
  await w.useAfter(client, 85_000)
  await w.useAfter(client, SESSION_MS)
  assert.equal(w.time.monotonicMs() - startMs, 85_000 + SESSION_MS)
  assert.equal(w.countOf('fetchTicket'), 2)
  await assert.rejects(w.useAfter(client, 10_000), /no KDC has responded/)
})

test('a client recovers when the KDC is back', async () => {
  await using w = await start()
  await using client = await w.open()
  w.kerberos.kdc = 'stopped'
  await assert.rejects(w.useAfter(client, w.kerberos.lifetimeMs), { blame: 'transient', message: /any KDC/ })
  w.kerberos.kdc = 'running'
  await w.useAfter(client, 0)
})

test('a client replaces a ticket that the broker’s new key has made useless', async () => {
  await using w = await start()
  await using client = await w.open()
  w.kerberos.keys.set(BROKER, 2)
  await w.useAfter(client, SESSION_MS)
  assert.equal(w.countOf('fetchTicket'), 2)
  assert.match(w.log(), /no such key version/)
})

test('a principal without a rule is rejected until the rules are changed, without a restart', async () => {
  await using w = await start()
  await assert.rejects(w.open('bob@AWAY'), { name: AuthenticationError.name, message: /no rule in sasl\.kerberos/ })
  assert.match(w.log(), /failed for user "bob@AWAY"/)
  await using client = await w.open()
  const changes = [
    { name: 'sasl.kerberos.principal.to.local.rules', operation: 'set', value: 'RULE:[1:$1],DEFAULT' },
  ] as const
  const resource = { type: 'broker', name: '1' } as const
  const [outcome] = await w.time.until(incrementalAlterConfigs(client, [{ resource, changes }]))
  assert.equal(outcome!.error, null)
  await using _bob = await w.open('bob@AWAY')
})

test('closing a client and a broker closes their libraries', async () => {
  const w = await start()
  const client = await w.open()
  assert.equal(w.kerberos.openCount, 2)
  await client.close()
  await w[Symbol.asyncDispose]()
  assert.equal(w.kerberos.openCount, 0)
})

for (const [what, token, expected] of [
  ['is empty', Buffer.alloc(0), /not a Kerberos ticket/],
  ['belongs to SPNEGO', Buffer.from('604806062b0601050502a03e303ca00e300c', 'hex'), /not a Kerberos ticket/],
  ['is too large', Buffer.alloc(TOKEN_BYTES_MAX + 1), /larger than 65535 bytes/],
] as const) {
  test(`a token that ${what} does not reach the library`, async () => {
    await using w = await start()
    const client = await w.fixture.connect({ allowsDelay: true })
    await w.time.until(client.request(SaslHandshake, 1, { mechanism: 'GSSAPI' }))
    const { errorCode, errorMessage } = await w.time.until(client.request(SaslAuthenticate, 2, { authBytes: token }))
    assert.equal(errorName(errorCode), 'SASL_AUTHENTICATION_FAILED')
    assert.match(errorMessage!, expected)
    assert.deepEqual(w.kerberos.calls, ['checkKey'])
  })
}

test('a busy library closes the connection without a rejection, so that the client retries', async () => {
  await using w = await start()
  const [first] = await tokensOf(w.kerberos)
  w.kerberos.before = () => Promise.reject(new GssapiError('it is busy', { isTransient: true }))
  const client = await w.fixture.connect({ allowsDelay: true })
  await w.time.until(client.request(SaslHandshake, 1, { mechanism: 'GSSAPI' }))
  assert.equal(await w.time.until(client.call(SaslAuthenticate, 2, { authBytes: first })), null)
  assert.match(w.log(), /it is busy; the client may retry/)
})

for (const isSigned of [true, false]) {
  const outcome = isSigned ? 'is served after it' : 'is not served if that token is invalid'
  test(`after SaslHandshake v0, a large request that follows the last token at once ${outcome}`, async () => {
    await using w = await start({ 'sasl.server.max.receive.size': '1000' })
    w.kerberos.isMutual = false
    const [first, last] = await tokensOf(w.kerberos)
    const framed = (bytes: Buffer): Buffer => Buffer.concat([Buffer.of(0, 0, 0, bytes.length), bytes])
    const client = await w.fixture.connect()
    await client.request(SaslHandshake, 0, { mechanism: 'GSSAPI' })
    client.write(framed(first))
    assert.deepEqual((await client.frame())!.subarray(-4), Buffer.from(noSecurityLayer()))
    const verified = deferred<void>()
    w.kerberos.before = () => verified.promise
    client.write(framed(isSigned ? last : Buffer.from('unsigned')))
    const topics = Array.from({ length: 10 }, (_, i) => ({ name: `${i}`.repeat(200) }))
    client.send(Metadata, 4, { topics, allowAutoTopicCreation: false })
    await w.time.settle()
    assert.equal(client.takeFrame(), null)
    verified.resolve()
    await w.time.run(100)
    assert.equal((await client.receive(Metadata, 4))?.topics.length, isSigned ? 10 : undefined)
  })
}
