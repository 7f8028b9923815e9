import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GssapiError } from '@ottla/base/gssapi'
import { FAKE_REALM, FakeKerberos } from '@ottla/base/testing/fake-kerberos.ts'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { errorCode } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { openClient } from './client.ts'
import { AuthenticationError, ConnectionClosedError } from './errors.ts'
import { checkKerberos, type KerberosOptions, KerberosSasl } from './kerberos.ts'
import { fakeCluster } from './testing/fake-broker.ts'

test('the options name a keytab with its principal, or a ticket cache', () => {
  for (const options of [
    {},
    { principal: 'a' },
    { ticketCache: 'c', serviceName: 's' },
    { principal: 'a', keytab: 'k' },
  ])
    checkKerberos(options)
  const rows: [unknown, RegExp][] = [
    [null, /pass \{ principal, keytab \}/],
    [true, /pass \{ principal, keytab \}/],
    [{ principal: '' }, /kerberos\.principal/],
    [{ principal: 'a', keytab: 7 }, /kerberos\.keytab/],
    [{ ticketCache: null }, /kerberos\.ticketCache/],
    [{ serviceName: '' }, /kerberos\.serviceName/],
    [{ keytab: 'k' }, /a keytab needs a principal/],
    [{ principal: 'a', keytab: 'k', ticketCache: 'c' }, /excludes ticketCache/],
  ]
  for (const [options, message] of rows)
    assert.throws(() => checkKerberos(options as KerberosOptions), { name: 'TypeError', message })
})

test('an outage of the KDC is retriable, an unknown principal is not, and the broker’s rejection is passed on', async () => {
  const time = new FakeTime()
  const kerberos = new FakeKerberos(time)
  const ports = { clock: time, timers: time, openGssapi: async () => kerberos.open() }
  const sasl = new KerberosSasl({ principal: 'ann' }, ports)
  const rejection = new AuthenticationError('Rejected')
  const failure = () =>
    Promise.resolve(sasl.authenticate({ host: 'a', port: 1, send: () => Promise.reject(rejection) } as never)).catch(
      (error) => error,
    )
  const unknown = await failure()
  assert.ok(unknown instanceof AuthenticationError)
  assert.match(unknown.message, /to a:1 as "ann": not found/)
  kerberos.kdc = 'stopped'
  const outage = await failure()
  assert.ok(outage instanceof ConnectionClosedError)
  assert.ok(unknown.cause instanceof GssapiError && outage.cause instanceof GssapiError)
  kerberos.kdc = 'running'
  for (const principal of ['ann', `kafka/a@${FAKE_REALM}`]) kerberos.keys.set(principal, 1)
  assert.equal(await failure(), rejection)
  assert.deepEqual([sasl.mechanism, kerberos.openCount], ['GSSAPI', 1])
  await sasl[Symbol.asyncDispose]()
  await new KerberosSasl({}, ports)[Symbol.asyncDispose]()
  assert.equal(kerberos.openCount, 0)
})

test('a client rejects invalid Kerberos options, a second mechanism, and GSSAPI with a password', async () => {
  const { time, broker, ports } = await fakeCluster()
  broker.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['GSSAPI'] }))
  const password = { mechanism: 'PLAIN', username: 'ann', password: 'secret' }
  for (const [options, message] of [
    [{ kerberos: { keytab: 'k' } }, /a keytab needs a principal/],
    [{ kerberos: {}, sasl: password }, /both kerberos and another mechanism/],
    [{ kerberos: {}, customSasl: { mechanism: 'OWN', authenticate() {} } }, /both kerberos and another mechanism/],
    [{ sasl: { ...password, mechanism: 'gssapi' } }, /use the option kerberos instead of sasl/],
  ] as const)
    await assert.rejects(time.until(openClient({ bootstrap: 'broker:9092', ports, ...(options as object) })), message)
})

test('a client presents its ticket to the broker', async () => {
  const { time, broker, ports } = await fakeCluster()
  const kerberos = new FakeKerberos(time)
  for (const principal of ['ann', `kafka/broker@${FAKE_REALM}`]) kerberos.keys.set(principal, 1)
  broker.on(SaslHandshake, () => ({ errorCode: 0, mechanisms: ['GSSAPI'] }))
  broker.on(SaslAuthenticate, ({ authBytes }) => {
    const errorMessage = `Rejected ${/"client":"(\w+)"/.exec(String(authBytes))?.[1]}`
    return { errorCode: errorCode('SASL_AUTHENTICATION_FAILED'), errorMessage, authBytes, sessionLifetimeMs: 0 }
  })
  const options = { kerberos: { principal: 'ann' }, ports: { ...ports, openGssapi: async () => kerberos.open() } }
  await assert.rejects(time.until(openClient({ bootstrap: 'broker:9092', ...options })), /Rejected ann/)
  assert.equal(kerberos.openCount, 0)
})

test('a lost connection keeps the ticket, and a rejection replaces it', async () => {
  for (const [error, ticketCount] of [
    [new ConnectionClosedError('Lost'), 1],
    [new AuthenticationError('Rejected'), 2],
  ] as const) {
    const time = new FakeTime()
    const kerberos = new FakeKerberos(time)
    for (const principal of ['ann', `kafka/a@${FAKE_REALM}`]) kerberos.keys.set(principal, 1)
    const ports = { clock: time, timers: time, openGssapi: async () => kerberos.open() }
    await using sasl = new KerberosSasl({ principal: 'ann' }, ports)
    const attempt = async () =>
      await sasl.authenticate({ host: 'a', port: 1, send: () => Promise.reject(error) } as never)
    await assert.rejects(attempt, error)
    await assert.rejects(attempt, error)
    assert.equal(kerberos.calls.filter((name) => name === 'fetchTicket').length, ticketCount)
  }
})
