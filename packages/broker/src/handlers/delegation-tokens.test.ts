import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DAY_MS } from '@ottla/base/time'
import { emptyImage, type TokenImage } from '@ottla/metadata'
import { encodeResponse, errorName, type RequestInputOf } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { CreateDelegationToken } from '@ottla/protocol/apis/38-create-delegation-token.ts'
import { RenewDelegationToken } from '@ottla/protocol/apis/39-renew-delegation-token.ts'
import { ExpireDelegationToken } from '@ottla/protocol/apis/40-expire-delegation-token.ts'
import { DescribeDelegationToken } from '@ottla/protocol/apis/41-describe-delegation-token.ts'
import { ScramClient, type ScramMechanism } from '@ottla/protocol/sasl'
import { call } from '../testing/admin-fixture.ts'
import { BrokerFixture, brokerConfig, NOW_MS, type Settings } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'
import { describeDelegationToken } from './41-describe-delegation-token.ts'

const ACLS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:root',
}
const startFixture = (more: Settings = {}) =>
  BrokerFixture.start({
    settings: {
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      'listener.name.plaintext.plain.sasl.jaas.config':
        'a.PlainLoginModule required user_ann=a user_bob=b user_root=r;',
      'delegation.token.secret.key': 'hush',
      'connections.max.idle.ms': '-1',
      ...more,
    },
  })

async function connect(fixture: BrokerFixture, user: string): Promise<RawClient> {
  const client = await fixture.connect()
  await client.request(SaslHandshake, 1, { mechanism: 'PLAIN' })
  const { errorCode } = await client.request(SaslAuthenticate, 2, { authBytes: Buffer.from(`\0${user}\0${user[0]}`) })
  assert.equal(errorCode, 0)
  return client
}

interface Token {
  readonly tokenId: string
  readonly hmac: Buffer
}

/** Authenticates with a delegation token. Returns null if the broker rejects the token. */
async function logInBy(fixture: BrokerFixture, token: Token, mechanism: ScramMechanism = 'SCRAM-SHA-256') {
  const client = await fixture.connect()
  const credentials = { username: token.tokenId, password: token.hmac.toString('base64'), nonce: 'n', tokenauth: true }
  const scram = new ScramClient(mechanism, credentials)
  await client.request(SaslHandshake, 1, { mechanism })
  client.send(SaslAuthenticate, 2, { authBytes: Buffer.from(scram.first()) })
  await fixture.time.run(100)
  const first = (await client.receive(SaslAuthenticate, 2))!
  if (first.errorCode !== 0) return null
  const authBytes = Buffer.from(scram.final(first.authBytes.toString()))
  const last = await client.request(SaslAuthenticate, 2, { authBytes })
  scram.verify(last.authBytes.toString())
  return { client, sessionMs: last.sessionLifetimeMs }
}

async function create(client: RawClient, more: Partial<RequestInputOf<typeof CreateDelegationToken>> = {}) {
  const request = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1, ...more }
  return await client.request(CreateDelegationToken, 3, request)
}

const renewer = (principalName: string) => ({ principalType: 'User', principalName })
const renew = async (client: RawClient, { hmac }: Token, renewPeriodMs = -1) => {
  const { errorCode, expiryTimestampMs } = await client.request(RenewDelegationToken, 2, { hmac, renewPeriodMs })
  return [errorName(errorCode), expiryTimestampMs]
}
const expire = async (client: RawClient, { hmac }: Token, expiryTimePeriodMs: number) => {
  const { errorCode, expiryTimestampMs } = await client.request(ExpireDelegationToken, 2, { hmac, expiryTimePeriodMs })
  return [errorName(errorCode), expiryTimestampMs]
}
const describe = async (client: RawClient, owners: string[] | null = null) => {
  const { errorCode, tokens } = await client.request(DescribeDelegationToken, 3, {
    owners: owners?.map(renewer) ?? null,
  })
  return errorCode === 0 ? tokens.map(({ tokenId }) => tokenId) : errorName(errorCode)
}

test('a token authenticates as its owner until it expires, and cannot be used to create tokens', async () => {
  await using fixture = await startFixture()
  const ann = await connect(fixture, 'ann')
  const token = await create(ann)
  const { tokenRequesterPrincipalName, principalName, issueTimestampMs, expiryTimestampMs, maxTimestampMs } = token
  assert.deepEqual([errorName(token.errorCode), principalName, tokenRequesterPrincipalName], ['NONE', 'ann', 'ann'])
  assert.deepEqual(
    [expiryTimestampMs - issueTimestampMs, maxTimestampMs - issueTimestampMs, issueTimestampMs >= NOW_MS],
    [DAY_MS, 7 * DAY_MS, true],
  )
  for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
    const { client, sessionMs } = (await logInBy(fixture, token, mechanism))!
    assert.ok(sessionMs > DAY_MS - 1000 && sessionMs < DAY_MS, `${sessionMs}`)
    assert.equal((await client.request(Metadata, 4, { topics: [] })).brokers.length, 1)
    assert.equal(errorName((await create(client)).errorCode), 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED')
    assert.equal(await describe(client), 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED')
  }
  assert.equal(await logInBy(fixture, { ...token, tokenId: 'another' }), null)
  assert.doesNotMatch(
    JSON.stringify([...fixture.content.entries]),
    new RegExp(token.hmac.toString('base64').slice(0, 20)),
  )
})

test('the owner and the renewers of a token can change its expiry time', async () => {
  await using fixture = await startFixture()
  const [ann, bob, root] = [
    await connect(fixture, 'ann'),
    await connect(fixture, 'bob'),
    await connect(fixture, 'root'),
  ]
  const token = await create(ann, { renewers: [renewer('bob')], maxLifetimeMs: 3 * DAY_MS })
  const start = token.issueTimestampMs
  await fixture.time.run(600_000)
  assert.deepEqual(await renew(root, token), ['DELEGATION_TOKEN_OWNER_MISMATCH', 0])
  assert.deepEqual(await renew(bob, { ...token, hmac: Buffer.from('x') }), ['DELEGATION_TOKEN_NOT_FOUND', 0])
  const now = fixture.time.wallMs()
  assert.deepEqual(await renew(bob, token), ['NONE', now + DAY_MS])
  assert.deepEqual(await renew(ann, token, 5000), ['NONE', now + 5000])
  assert.deepEqual(await expire(ann, token, 9 * DAY_MS), ['NONE', start + 3 * DAY_MS])
  assert.deepEqual(await expire(root, token, -1), ['DELEGATION_TOKEN_OWNER_MISMATCH', 0])
  assert.deepEqual(await expire(bob, token, -1), ['NONE', now])
  assert.deepEqual(await expire(bob, token, -1), ['DELEGATION_TOKEN_NOT_FOUND', 0])
  assert.equal(await logInBy(fixture, token), null)
})

test('an expired token cannot be renewed, and the controller removes it', async () => {
  const checkMs = 3_600_000
  await using fixture = await startFixture({ 'delegation.token.expiry.time.ms': '1000' })
  const ann = await connect(fixture, 'ann')
  const token = await create(ann)
  await fixture.time.run(1001)
  assert.deepEqual(await renew(ann, token), ['DELEGATION_TOKEN_EXPIRED', 0])
  assert.deepEqual(await expire(ann, token, 5), ['DELEGATION_TOKEN_EXPIRED', 0])
  assert.deepEqual(await describe(ann), [token.tokenId])
  // As in Kafka, authentication with an expired token succeeds, but the resulting session is already expired.
  const expired = (await logInBy(fixture, token))!
  assert.equal(expired.sessionMs, 0)
  await fixture.time.run(1)
  assert.equal(await expired.client.call(Metadata, 4, { topics: [] }), null)
  await fixture.time.run(checkMs)
  assert.deepEqual(await describe(await connect(fixture, 'ann')), [])
})

test('ACLs determine who can create and describe the tokens of other users', async () => {
  await using fixture = await startFixture(ACLS)
  const [ann, bob, root] = [
    await connect(fixture, 'ann'),
    await connect(fixture, 'bob'),
    await connect(fixture, 'root'),
  ]
  const forAnn = { ownerPrincipalType: 'User', ownerPrincipalName: 'ann' }
  const rejected = await create(bob, forAnn)
  assert.deepEqual(
    [errorName(rejected.errorCode), rejected.principalName, rejected.issueTimestampMs, rejected.tokenId],
    ['DELEGATION_TOKEN_AUTHORIZATION_FAILED', 'ann', -1, ''],
  )
  const { tokenId, tokenRequesterPrincipalName } = await create(root, { ...forAnn, renewers: [renewer('cid')] })
  assert.equal(tokenRequesterPrincipalName, 'root')
  assert.deepEqual([await describe(ann), await describe(bob), await describe(root)], [[tokenId], [], [tokenId]])
  assert.deepEqual(
    [await describe(root, ['cid']), await describe(root, ['bob']), await describe(root, [])],
    [[tokenId], [], []],
  )
  assert.deepEqual(await describe(root, ['root']), [tokenId], 'The requester matches too')
  const wrong = await create(ann, { renewers: [{ principalType: 'Group', principalName: 'a' }] })
  assert.equal(errorName(wrong.errorCode), 'INVALID_PRINCIPAL_TYPE')
})

test('delegation token requests require a configured secret key and an authenticated client', async () => {
  await using fixture = await startFixture({ 'delegation.token.secret.key': '' })
  const ann = await connect(fixture, 'ann')
  const { errorCode, issueTimestampMs } = await create(ann)
  assert.deepEqual([errorName(errorCode), issueTimestampMs], ['DELEGATION_TOKEN_AUTH_DISABLED', 0])
  assert.equal(await describe(ann), 'DELEGATION_TOKEN_AUTH_DISABLED')
  await using open = await BrokerFixture.start({ settings: { 'delegation.token.secret.key': 'hush' } })
  const anonymous = await open.connect()
  assert.equal(errorName((await create(anonymous)).errorCode), 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED')
  assert.deepEqual(await renew(anonymous, { tokenId: '', hmac: Buffer.alloc(1) }), [
    'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
    -1,
  ])
})

test('describing thousands of tokens yields to the event loop, and looks up each principal only once', async () => {
  const time = new FakeTime()
  const tokens = Array.from({ length: 1_000 }, (_, i): [string, TokenImage] => {
    const renewers = i % 2 === 0 ? ['User:bob'] : []
    return [
      `${i}`,
      {
        id: `${i}`,
        owner: 'User:ann',
        requester: 'User:ann',
        renewers,
        maxMs: 1,
        expiryMs: 1,
        // Describing a token takes a millisecond.
        get issuedMs() {
          time.stall(1)
          return 0
        },
      },
    ]
  })
  const listeners = { listeners: 'PLAINTEXT://:1,SASL://:2', 'listener.security.protocol.map': 'SASL:SASL_SSL' }
  const parts = {
    config: () => brokerConfig({ ...listeners, 'delegation.token.secret.key': 'hush' }),
    image: () => ({ ...emptyImage, tokens: new Map(tokens) }),
    timers: time,
  }
  const owners = Array.from({ length: 3_000 }, (_, i) => renewer(i === 2_999 ? 'bob' : `u${i}`))
  const client = { principal: 'User:ann', listener: 'SASL' }
  const reply = call(describeDelegationToken(parts), { version: 3, request: { owners }, client })
  assert.ok(time.monotonicMs() < 10 && (await time.longestTurnMs()) < 10)
  assert.deepEqual([(await reply).tokens.length, time.monotonicMs()], [500, 500])
})

test('a token that never expires reports Long.MAX as its expiry', async () => {
  const never = `${2n ** 63n - 1n}`
  await using fixture = await startFixture({
    'delegation.token.expiry.time.ms': never,
    'delegation.token.max.lifetime.ms': never,
  })
  const token = await create(await connect(fixture, 'ann'))
  const sent = Buffer.concat(encodeResponse(CreateDelegationToken, 3, 1, token)).toString('hex')
  assert.match(sent, /(7fffffffffffffff){2}/)
})
