import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { type Connection, MemoryNetwork, NetworkError } from '@ottla/base/network'
import { FakeKerberos } from '@ottla/base/testing/fake-kerberos.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import type { BrokerCredentials } from '@ottla/config'
import { emptyImage, type SecurityProtocol } from '@ottla/metadata'
import { errorCode } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { clusterImage } from '../../testing/plan-image.ts'
import { AUTH_BACKOFF_MS, PeerNetwork } from './peer-network.ts'

const CREDENTIALS: BrokerCredentials = { mechanism: 'PLAIN', username: 'peer', password: 'secret' }
const TIMEOUT_MS = 1_000

/**
 * Broker 1 connects to broker 2, which uses SASL or has an authorizer. `gone` lists brokers that previously had the
 * same address.
 */
function fixture(
  securityProtocol: SecurityProtocol,
  credentials: BrokerCredentials | { problem: string } = CREDENTIALS,
  { gone = [] }: { gone?: readonly number[] } = {},
) {
  const logger = new MemoryLogger()
  const time = new FakeTime()
  const kerberos = new FakeKerberos(time)
  const network = new MemoryNetwork({ timers: time })
  const { brokers } = clusterImage([])
  const second = brokers.get(2)!
  const address = { host: second.listeners[0]!.host, port: second.listeners[0]!.port }
  const peer = { ...second, listeners: [{ ...second.listeners[0]!, securityProtocol }] }
  const registered = [
    ...gone.map((id) => [id, { ...second, id, epoch: second.epoch - 1 }] as const),
    ...brokers,
    [2, peer] as const,
  ]
  const outcomes: string[] = []
  const peers = new PeerNetwork({
    network: network.join('host-1'),
    clock: time,
    timers: time,
    logger,
    random: seededRandom(1),
    openGssapi: async () => kerberos.open(),
    image: () => ({
      ...emptyImage,
      brokers: new Map(registered),
      supports: new Map([[2, { incarnation: peer.incarnation, ranges: new Map(), controlsAccess: true }]]),
    }),
    brokerId: () => 1,
    tls: () => null,
    login: () => credentials,
    failures: {
      connected: ({ id }) => outcomes.push(`connected ${id}`),
      failed: ({ id }) => outcomes.push(`failed ${id}`),
    },
  })
  const abort = new AbortController()
  const connecting = (): Promise<Connection> =>
    peers.connect({ ...address, timeoutMs: TIMEOUT_MS, signal: abort.signal })
  return { time, kerberos, network, address, abort, connecting, logger, outcomes, host: network.join(address.host) }
}

function rejectedWith(why: RegExp): (error: unknown) => boolean {
  return (error) => error instanceof NetworkError && why.test(error.message) && !error.message.includes('secret')
}

for (const gone of [[], [7]]) {
  const before = gone.length === 0 ? '' : ', even at the address of a dead broker that did not use SASL'
  test(`a broker authenticates with SASL, and then proves its cluster membership${before}`, async () => {
    const w = fixture('SASL_PLAINTEXT', CREDENTIALS, { gone })
    const peer = await FakeBroker.start(w.host, w.address.port)
    peer.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['PLAIN'] }))
    peer.on(SaslAuthenticate, () => ({ errorCode: 0, errorMessage: null, authBytes: Buffer.alloc(0) }))
    peer.on(Envelope, () => ({ errorCode: 0, responseData: null }))
    const connecting = w.connecting()
    await w.time.settle()
    await connecting
    assert.deepEqual(
      peer.requests.map(({ name }) => name),
      ['SaslHandshake', 'SaslAuthenticate', 'Envelope'],
    )
  })
}

test('an authentication failure is logged once, and authentication is retried after a one-second backoff', async () => {
  const w = fixture('SASL_PLAINTEXT')
  const peer = await FakeBroker.start(w.host, w.address.port)
  peer.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['PLAIN'] }))
  const [failureCode, authBytes] = [errorCode('SASL_AUTHENTICATION_FAILED'), Buffer.alloc(0)]
  const failureResponse = { errorCode: failureCode, errorMessage: 'wrong', authBytes }
  peer.on(SaslAuthenticate, () => failureResponse)
  peer.on(Envelope, () => ({ errorCode: 0, responseData: null }))
  for (const attempts of [1, 1, 2, 2]) {
    const connecting = assert.rejects(w.connecting(), rejectedWith(/authentication of "peer" failed: wrong/))
    await w.time.settle()
    await connecting
    assert.deepEqual([peer.count(SaslAuthenticate), w.network.openEnds], [attempts, 0])
    await w.time.run(AUTH_BACKOFF_MS / 2)
  }
  assert.equal(w.logger.lines.length, 1)
  failureResponse.errorCode = 0
  const connecting = w.connecting()
  await w.time.settle()
  await connecting
  assert.deepEqual(w.outcomes, [...Array(4).fill('failed 2'), 'connected 2'])
})

test('a broker without credentials for a SASL listener reports an error, and leaks no connection', async () => {
  const w = fixture('SASL_PLAINTEXT', { problem: 'no user' })
  await FakeBroker.start(w.host, w.address.port)
  const connecting = assert.rejects(w.connecting(), rejectedWith(/requires inter-broker SASL authentication.*no user/))
  await w.time.settle()
  await connecting
  assert.equal(w.network.openEnds, 0)
})

/** The peer's behaviour on a new connection, and the error that this broker then reports. */
const SLOW: readonly (readonly [string, (peer: Connection) => void, RegExp])[] = [
  ['sends nothing', () => {}, /the request timed out/],
  ['sends half a response', (peer) => peer.write([Buffer.from([0, 0, 0, 9, 0, 0])]), /the request timed out/],
  ['sends an oversized response', (peer) => peer.write([Buffer.from([0, 1, 0, 0])]), /too large/],
  ['sends an invalid length', (peer) => peer.write([Buffer.from([255, 255, 255, 255])]), /too large/],
  ['leaves', (peer) => peer.destroy(), /closed by the remote broker/],
]

for (const protocol of ['PLAINTEXT', 'SASL_PLAINTEXT'] as const) {
  for (const [what, act, expectedError] of SLOW) {
    test(`connecting over ${protocol} fails within the timeout if the peer ${what}`, async () => {
      const w = fixture(protocol)
      const accept = (peer: Connection): void => {
        peer.handlers = { onData: () => act(peer), onClose: () => {} }
      }
      await w.host.listen({ host: '', port: w.address.port, accept })
      const connecting = assert.rejects(w.connecting(), rejectedWith(expectedError))
      await w.time.run(TIMEOUT_MS)
      await connecting
      assert.deepEqual([w.network.openEnds, w.time.pendingTimers], [0, 0])
    })
  }
}

test('a connection attempt can be aborted during authentication', async () => {
  const w = fixture('SASL_PLAINTEXT')
  const accept = (peer: Connection): void => {
    peer.handlers = { onData: () => {}, onClose: () => {} }
  }
  await w.host.listen({ host: '', port: w.address.port, accept })
  const connecting = assert.rejects(w.connecting(), rejectedWith(/no longer needed/))
  await w.time.settle()
  w.abort.abort()
  await connecting
  await w.time.settle()
  assert.equal(w.network.openEnds, 0)
})

test('a connection that waits for the KDC ends at its timeout, and the cause is logged', async () => {
  const login = { mechanism: 'GSSAPI', principal: 'kafka/a@A', keytab: '/keys', serviceName: 'kafka' } as const
  const w = fixture('SASL_PLAINTEXT', login)
  w.kerberos.kdc = 'silent'
  const peer = await FakeBroker.start(w.host, w.address.port)
  peer.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['GSSAPI'] }))
  await import('@ottla/base/gssapi')
  const startMs = w.time.monotonicMs()
  await assert.rejects(w.time.until(w.connecting()), rejectedWith(/timed out/))
  assert.equal(w.time.monotonicMs() - startMs, TIMEOUT_MS)
  await w.time.run(10_000)
  assert.match(w.logger.lines[0]!.message, /cannot authenticate as "kafka\/a@A": no KDC has responded/)
})
