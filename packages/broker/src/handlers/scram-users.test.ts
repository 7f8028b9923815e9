import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { DescribeUserScramCredentials } from '@ottla/protocol/apis/50-describe-user-scram-credentials.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { ScramClient, saltedPassword } from '@ottla/protocol/sasl'
import { BrokerFixture } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SALT = Buffer.from('salt')
const [SHA_256, SHA_512] = [1, 2]

const upsertion = (name: string, more: { mechanism?: number; iterations?: number; password?: string } = {}) => {
  const { mechanism = SHA_256, iterations = 4096, password = 'right' } = more
  const salted = saltedPassword('SCRAM-SHA-256', { password, salt: SALT, iterations: 4096 })
  return { name, mechanism, iterations, salt: SALT, saltedPassword: salted }
}

async function alter(
  client: RawClient,
  upsertions: ReturnType<typeof upsertion>[],
  deletions: [string, number][] = [],
) {
  const request = { upsertions, deletions: deletions.map(([name, mechanism]) => ({ name, mechanism })) }
  const { results } = await client.request(AlterUserScramCredentials, 0, request)
  return results.map(({ user, errorCode }) => `${user} ${errorName(errorCode)}`)
}

async function described(client: RawClient, ...users: string[]) {
  const request = { users: users.length === 0 ? null : users.map((name) => ({ name })) }
  const { results } = await client.request(DescribeUserScramCredentials, 0, request)
  return results.map(({ user, errorCode, credentialInfos }) => [
    `${user} ${errorName(errorCode)}`,
    ...credentialInfos.map(({ mechanism, iterations }) => `${mechanism}/${iterations}`),
  ])
}

test('a SCRAM credential with an empty salted password is rejected', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const outcomes = await alter(client, [{ ...upsertion('ann'), saltedPassword: Buffer.alloc(0) }])
  assert.deepEqual(outcomes, ['ann UNACCEPTABLE_CREDENTIAL'])
})

test('returns a separate result for each user in a request', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  const good = [upsertion('ann'), upsertion('bob', { mechanism: SHA_512, iterations: 16_384 })]
  const bad = [upsertion(''), upsertion('c', { mechanism: 3 }), upsertion('d', { iterations: 4095 })]
  const more = [upsertion('e', { iterations: 16_385 }), upsertion('f'), upsertion('f', { mechanism: SHA_512 })]
  assert.deepEqual(await alter(client, [...good, ...bad, ...more], [['g', SHA_256]]), [
    ...['g RESOURCE_NOT_FOUND', 'ann NONE', 'bob NONE', ' UNACCEPTABLE_CREDENTIAL', 'c UNSUPPORTED_SASL_MECHANISM'],
    ...['d UNACCEPTABLE_CREDENTIAL', 'e UNACCEPTABLE_CREDENTIAL', 'f DUPLICATE_RESOURCE'],
  ])
  assert.deepEqual(await described(client), [
    ['ann NONE', '1/4096'],
    ['bob NONE', '2/16384'],
  ])
  assert.deepEqual(await described(client, 'ann', 'c', 'bob', 'bob'), [
    ['ann NONE', '1/4096'],
    ['c RESOURCE_NOT_FOUND'],
    ['bob DUPLICATE_RESOURCE'],
  ])
  assert.deepEqual(await alter(client, [], [['ann', SHA_256]]), ['ann NONE'])
  assert.deepEqual(await described(client), [['bob NONE', '2/16384']])
})

test('a user authenticates with the most recently set password, even after a restart', async () => {
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-256,PLAIN',
    'listener.name.plaintext.plain.sasl.jaas.config': 'PlainLoginModule required user_admin="x";',
  }
  const first = await BrokerFixture.start({ settings })
  const admin = await first.connect()
  await admin.request(SaslHandshake, 1, { mechanism: 'PLAIN' })
  await admin.request(SaslAuthenticate, 2, { authBytes: Buffer.from('\0admin\0x') })
  await alter(admin, [upsertion('ann', { password: 'old' })])
  await alter(admin, [upsertion('ann')])
  await using second = await first.restart()
  const client = await second.connect()
  await client.request(SaslHandshake, 1, { mechanism: 'SCRAM-SHA-256' })
  const scram = new ScramClient('SCRAM-SHA-256', { username: 'ann', password: 'right', nonce: 'n' })
  const sendSasl = async (text: string) => {
    const { errorCode, authBytes } = await client.request(SaslAuthenticate, 2, { authBytes: Buffer.from(text) })
    assert.equal(errorName(errorCode), 'NONE')
    return authBytes.toString()
  }
  scram.verify(await sendSasl(scram.final(await sendSasl(scram.first()))))
  assert.deepEqual(await described(client), [['ann NONE', '1/4096']])
})
