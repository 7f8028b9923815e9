import assert from 'node:assert/strict'
import { test } from 'node:test'
import { imageOf } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { ScramClient } from '@ottla/protocol/sasl'
import { introduction } from '../cluster/commands/introduction.ts'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SESSION_MS = 60_000
const METADATA = { topics: [] }
const SETTINGS = {
  'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.plaintext.plain.sasl.jaas.config': `a.PlainLoginModule required user_alice="a" user_bob="b";`,
}
const startFixture = (more: Record<string, string> = { 'connections.max.reauth.ms': `${SESSION_MS}` }) =>
  BrokerFixture.start({ settings: { ...SETTINGS, ...more } })

const handshake = async (client: RawClient, mechanism = 'PLAIN') =>
  errorName((await client.request(SaslHandshake, 1, { mechanism })).errorCode)

async function logIn(client: RawClient, version = 2) {
  assert.equal(await handshake(client), 'NONE')
  return client.request(SaslAuthenticate, version, { authBytes: Buffer.from('\0alice\0a') })
}

test('reports the session lifetime, and closes the connection if a request arrives after the session has expired', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  assert.equal((await logIn(client)).sessionLifetimeMs, SESSION_MS)
  await fixture.time.run(SESSION_MS - 1)
  assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
  await fixture.time.run(2)
  assert.equal(client.ended, false)
  assert.equal(await client.call(Metadata, 4, METADATA), null)
})

test('the session also expires for an old client that does not support session lifetimes', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client, 0)
  await fixture.time.run(SESSION_MS + 1)
  assert.equal(await client.call(ApiVersions, 0, {}), null)
})

test('a client can re-authenticate on the same connection before or after expiry', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  for (const waitMs of [SESSION_MS / 2, SESSION_MS - 1, 2 * SESSION_MS]) {
    await fixture.time.run(waitMs)
    assert.equal((await logIn(client)).sessionLifetimeMs, SESSION_MS)
    assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
  }
})

test('a client can re-authenticate at most once per second', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  await logIn(client)
  assert.equal(await handshake(client), 'ILLEGAL_SASL_STATE')
  await fixture.time.run(999)
  assert.equal(await handshake(client), 'ILLEGAL_SASL_STATE')
  await fixture.time.run(1)
  assert.equal((await logIn(client)).errorCode, 0)
})

test('the SASL session of a verified broker does not expire', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  const entries = [...fixture.content.entries].map(([key, entry]) => ({ key, ...entry }))
  const requestPrincipal = introduction(imageOf({ entries, revision: 1_000 }), { from: 1, to: 1 })
  const nothing = Buffer.alloc(0)
  const proof = { requestData: nothing, requestPrincipal, clientHostAddress: nothing }
  assert.equal((await client.request(Envelope, 0, proof)).errorCode, 0)
  await fixture.time.run(SESSION_MS + 1)
  assert.equal((await client.request(Metadata, 4, METADATA)).brokers.length, 1)
})

test('re-authentication cannot change the principal', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  assert.equal(await handshake(client), 'NONE')
  client.send(SaslAuthenticate, 2, { authBytes: Buffer.from('\0bob\0b') })
  await fixture.time.run(100)
  const { errorCode, errorMessage } = (await client.receive(SaslAuthenticate, 2))!
  assert.equal(errorName(errorCode), 'SASL_AUTHENTICATION_FAILED')
  assert.equal(errorMessage, 'Cannot change principals during re-authentication from User.alice: User.bob')
  assert.equal(await client.call(Metadata, 4, METADATA), null)
})

test('re-authentication with another mechanism closes the connection after the handshake', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  assert.equal(await handshake(client, 'SCRAM-SHA-256'), 'NONE')
  const first = new ScramClient('SCRAM-SHA-256', { username: 'alice', password: 'a', nonce: 'n' }).first()
  assert.equal(await client.call(SaslAuthenticate, 2, { authBytes: Buffer.from(first) }), null)
})

test('rejects non-SASL requests during re-authentication', async () => {
  await using fixture = await startFixture()
  const client = await fixture.connect()
  await logIn(client)
  assert.equal(await handshake(client), 'NONE')
  client.send(ListGroups, 1, {})
  await fixture.time.run(100)
  assert.equal(errorName((await client.receive(ListGroups, 1))!.errorCode), 'ILLEGAL_SASL_STATE')
  assert.equal(await client.call(Metadata, 4, METADATA), null)
})

test('the session lifetime can be set per listener and per mechanism', async () => {
  const name = 'connections.max.reauth.ms'
  const [all, listener, mechanism] = [name, `listener.name.plaintext.${name}`, `listener.name.plaintext.plain.${name}`]
  for (const [settings, expected] of [
    [{ [all]: '5000', [listener]: '4000' }, 4000],
    [{ [all]: '5000', [listener]: '4000', [mechanism]: '3000' }, 3000],
    [{ [all]: '5000', [mechanism]: '0' }, 0],
    [{}, 0],
  ] as const) {
    await using fixture = await startFixture(settings)
    const client = await fixture.connect()
    assert.equal((await logIn(client)).sessionLifetimeMs, expected)
    if (expected === 0) assert.equal(await handshake(client), 'ILLEGAL_SASL_STATE')
  }
  await assert.rejects(startFixture({ [listener]: '1h' }), /connections\.max\.reauth\.ms=1h: expected a 64-bit integer/)
})
