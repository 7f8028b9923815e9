import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BrokerConfig, loadConfig } from '@ottla/config'
import type { Acl } from '@ottla/protocol'
import { errorCode, ProtocolError } from '@ottla/protocol'
import { tokenHmac } from '../../security/sasl/scram-credential-lookup.ts'
import type { RequestContext } from './handler.ts'
import {
  alterToken,
  checkKeepsGroups,
  checkTokenClient,
  principalParts,
  secretKeyOf,
  TokenHmacs,
  timeOfFailure,
} from './token-requests.ts'

test('caches each token’s HMAC across lookups', () => {
  const hmacs = new TokenHmacs()
  const token = { owner: 'User:a', requester: 'User:a', renewers: [], issuedMs: 0, maxMs: 1, expiryMs: 1 }
  const [one, other] = [
    { ...token, id: 'one' },
    { ...token, id: 'other' },
  ]
  const first = hmacs.of(one, 'secret')
  assert.deepEqual(first, tokenHmac('secret', 'one'))
  assert.equal(hmacs.of(one, 'secret'), first)
  assert.deepEqual(hmacs.of(other, 'secret'), tokenHmac('secret', 'other'))
})

const listeners = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'].map((name) => ({ name, securityProtocol: name }))

for (const [listener, principal, isTokenAuthenticated, isAllowed] of [
  ['SASL_PLAINTEXT', 'User:ann', false, true],
  ['SASL_SSL', 'User:ANONYMOUS', false, true],
  ['SASL_SSL', 'User:ann', true, false],
  ['SSL', 'User:CN=ann', false, true],
  ['SSL', 'User:ANONYMOUS', false, false],
  ['PLAINTEXT', 'User:ann', false, false],
  ['REMOVED', 'User:ann', false, false],
] as const) {
  test(`${principal} on ${listener}${isTokenAuthenticated ? ' with a token' : ''} ${isAllowed ? 'may' : 'may not'} manage tokens`, () => {
    const context = { listener, principal, isTokenAuthenticated } as RequestContext
    const check = () => checkTokenClient(context, { listeners } as unknown as BrokerConfig)
    if (isAllowed) check()
    else assert.throws(check, { error: 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED' })
  })
}

test('tokens are disabled without a secret key', () => {
  assert.throws(() => secretKeyOf(loadConfig({ overrides: {} }).config), { error: 'DELEGATION_TOKEN_AUTH_DISABLED' })
})

const { config } = loadConfig({ overrides: { 'delegation.token.secret.key': 'secret' } })
const imageOf = (...ids: string[]) => ({ tokens: new Map(ids.map((id) => [id, { id }])) })

for (const [rule, hmac, expected] of [
  ['a known token is renewed as the client', tokenHmac('secret', 'known'), 'User:ann renew known 60000'],
  ['a token that only the newest image has is renewed', tokenHmac('secret', 'new'), 'User:ann renew new 60000'],
  ['the controller may reject the client', tokenHmac('secret', 'foreign'), 'DELEGATION_TOKEN_OWNER_MISMATCH'],
  ['the HMAC of another key finds no token', tokenHmac('other', 'known'), 'DELEGATION_TOKEN_NOT_FOUND'],
  ['a prefix of the HMAC finds no token', tokenHmac('secret', 'known').subarray(0, 8), 'DELEGATION_TOKEN_NOT_FOUND'],
] as const) {
  test(rule, async () => {
    const controller = {
      alterToken: async ({ requester, action, id, periodMs }: Record<string, unknown>) =>
        id === 'foreign'
          ? new ProtocolError('DELEGATION_TOKEN_OWNER_MISMATCH')
          : `${requester} ${action} ${id} ${periodMs}`,
    }
    const parts = {
      config: () => config,
      image: () => imageOf('foreign', 'known'),
      newestImage: async () => imageOf('new'),
      controllerAs: () => controller,
    }
    const change = { hmacs: new TokenHmacs(), hmac, action: 'renew', periodMs: 60_000 } as const
    const altering = alterToken(parts as never, { principal: 'User:ann' } as RequestContext, change)
    assert.equal(await altering.catch(({ error }: ProtocolError) => error), expected)
  })
}

test('a failure has the time -1 if the receiving broker has rejected the request, and otherwise 0', () => {
  const errors = [
    'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
    'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
    'INVALID_PRINCIPAL_TYPE',
    'DELEGATION_TOKEN_NOT_FOUND',
  ] as const
  assert.deepEqual(errors.map(errorCode).map(timeOfFailure), [-1, -1, -1, 0])
})

test('the type of a principal ends at its first colon', () => {
  assert.deepEqual(principalParts('User:a:b'), { principalType: 'User', principalName: 'a:b' })
})

for (const [groups, principal, isAllowed] of [
  [[], 'Group:a', true],
  [['Group:b'], 'User:a', false],
  [null, 'User:a', true],
  [null, 'Group:a', false],
] as const) {
  test(`a user with the groups ${JSON.stringify(groups)} ${isAllowed ? 'gets a' : 'gets no'} token, with an ACL of ${principal}`, () => {
    const acls = new Map(['User:b', principal].map((one) => [one, { principal: one } as Acl]))
    const check = () => checkKeepsGroups({ groups: groups && new Set(groups) }, { acls })
    if (isAllowed) assert.doesNotThrow(check)
    else assert.throws(check, { error: 'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED' })
  })
}
