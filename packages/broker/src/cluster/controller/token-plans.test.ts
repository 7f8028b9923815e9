import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { emptyImage, encodeToken, type TokenImage, tokenKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { AlterToken } from '../commands/controller-client.ts'
import {
  NAMES_LENGTH_MAX,
  OWN_TOKENS_MIN,
  planAlterToken,
  planCreateToken,
  planRemoveExpiredTokens,
  RENEWERS_PER_USER_MAX,
  TOKENS_MAX,
  TOKENS_PER_USER_MAX,
} from './token-plans.ts'

const ANN = 'User:ann'
const planning = { config: loadConfig({}).config, nowMs: 0, newId: () => 'id' }
const token = { owner: ANN, requester: ANN, renewers: [], issuedMs: 0, maxMs: 1, expiryMs: 1 }

/** The outcome of Ann's request for a token, given these existing tokens. */
function outcome(tokens: readonly TokenImage[], renewers: readonly string[] = []): string {
  const image = { ...emptyImage, tokens: new Map(tokens.map((one) => [one.id, one])) }
  const plan = planCreateToken(image, { owner: ANN, requester: ANN, renewers, lifetimeMs: -1 }, planning)
  return plan instanceof ProtocolError ? plan.error : 'created'
}

test('limits the number of delegation tokens, so that a user cannot fill the metadata store', () => {
  const some = (count: number, requester = ANN) =>
    Array.from({ length: count }, (_, i) => ({ ...token, requester, id: `${requester} ${i}` }))
  assert.equal(outcome(some(TOKENS_PER_USER_MAX - 1)), 'created')
  assert.equal(outcome(some(TOKENS_PER_USER_MAX)), 'POLICY_VIOLATION')
  assert.equal(outcome(some(TOKENS_PER_USER_MAX, 'User:bob')), 'created')
  const ofOthers = some(TOKENS_MAX - OWN_TOKENS_MIN, 'User:bob')
  assert.equal(outcome([...ofOthers.slice(1), ...some(OWN_TOKENS_MIN)]), 'created')
  assert.equal(outcome([...ofOthers, ...some(OWN_TOKENS_MIN)]), 'POLICY_VIOLATION')
  assert.equal(outcome([...ofOthers, ...some(1, 'User:eve'), ...some(OWN_TOKENS_MIN - 1)]), 'created')
  const left = NAMES_LENGTH_MAX - 2 * ANN.length
  assert.equal(outcome([], ['a'.repeat(left)]), 'created')
  assert.equal(outcome([], ['a'.repeat(left), 'b']), 'INVALID_REQUEST')
  const renewers = Array<string>(RENEWERS_PER_USER_MAX - 1).fill('User:b')
  assert.equal(outcome([{ ...token, id: 'a', renewers }], ['User:b']), 'created')
  assert.equal(outcome([{ ...token, id: 'a', renewers }], ['User:b', 'User:c']), 'POLICY_VIOLATION')
})

const NOW_MS = 50_000
const overrides = { 'delegation.token.max.lifetime.ms': '9000', 'delegation.token.expiry.time.ms': '2000' }
const NOW = { ...planning, config: loadConfig({ overrides }).config, nowMs: NOW_MS }
const HELD = {
  id: 'id',
  owner: ANN,
  requester: 'User:admin',
  renewers: ['User:bob'],
  issuedMs: 49_000,
  maxMs: 58_000,
  expiryMs: 51_000,
}
const imageWith = (...tokens: TokenImage[]) => ({ ...emptyImage, tokens: new Map(tokens.map((one) => [one.id, one])) })
const writing = (one: TokenImage) => [
  { ifRevision: [], puts: [{ key: tokenKey('id'), value: encodeToken(one) }], deletes: [] },
]
const deleting = (...ids: string[]) => [{ ifRevision: [], puts: [], deletes: ids.map(tokenKey) }]

const LIFETIMES: readonly [rule: string, lifetimeMs: number, maxMs: number, expiryMs: number][] = [
  ['a token without a lifetime gets the longest', 0, 59_000, 52_000],
  ['a lifetime is capped', 9001, 59_000, 52_000],
  ['a short lifetime also bounds the first expiry', 1500, 51_500, 51_500],
]
for (const [rule, lifetimeMs, maxMs, expiryMs] of LIFETIMES) {
  test(rule, () => {
    const success = { ...HELD, issuedMs: NOW_MS, maxMs, expiryMs }
    assert.deepEqual(planCreateToken(emptyImage, { ...HELD, lifetimeMs }, NOW), { sets: writing(success), success })
  })
}

const REMOVAL = { action: 'expire', periodMs: -1 } as const
/** By default, the owner renews the token for 1500 ms. A number is the new expiry. */
const ALTERATIONS: readonly [rule: string, Partial<TokenImage>, Partial<AlterToken>, outcome: number | string][] = [
  ['the owner renews a token', {}, {}, 51_500],
  ['a renewer renews a token', {}, { requester: 'User:bob' }, 51_500],
  [
    'the user who only requested a token cannot renew it',
    {},
    { requester: 'User:admin' },
    'DELEGATION_TOKEN_OWNER_MISMATCH',
  ],
  [
    'another user cannot remove a token',
    { expiryMs: 1 },
    { ...REMOVAL, requester: 'User:eve' },
    'DELEGATION_TOKEN_OWNER_MISMATCH',
  ],
  ['an unknown token is not renewed', {}, { id: 'other' }, 'DELEGATION_TOKEN_NOT_FOUND'],
  ['a renewal is capped by the setting', {}, { periodMs: 2001 }, 52_000],
  ['a renewal is capped by the lifetime', { maxMs: 51_200 }, {}, 51_200],
  ['a renewal for 0 ms gets the longest period', {}, { periodMs: 0 }, 52_000],
  ['a renewal for a negative period gets the longest period', {}, { periodMs: -1 }, 52_000],
  ['a token is valid in its last millisecond', { expiryMs: NOW_MS, maxMs: NOW_MS }, {}, NOW_MS],
  [
    'a renewal checks the expiry before the user',
    { expiryMs: NOW_MS - 1 },
    { requester: 'User:eve' },
    'DELEGATION_TOKEN_EXPIRED',
  ],
  [
    'a token past its lifetime gets no new expiry',
    { maxMs: NOW_MS - 1 },
    { action: 'expire' },
    'DELEGATION_TOKEN_EXPIRED',
  ],
  ['an expiry in 0 ms does not remove a token', {}, { action: 'expire', periodMs: 0 }, NOW_MS],
  ['a negative period removes a token, even an expired one', { expiryMs: 1 }, REMOVAL, 'removed'],
]
for (const [rule, fields, request, expected] of ALTERATIONS) {
  test(rule, () => {
    const held = { ...HELD, ...fields }
    const plan = planAlterToken(
      imageWith(held),
      { id: 'id', requester: ANN, action: 'renew', periodMs: 1500, ...request },
      NOW,
    )
    if (typeof expected === 'number')
      assert.deepEqual(plan, { sets: writing({ ...held, expiryMs: expected }), success: expected })
    else if (expected === 'removed') assert.deepEqual(plan, { sets: deleting('id'), success: NOW_MS })
    else assert.equal(plan instanceof ProtocolError && plan.error, expected)
  })
}

test('only expired tokens are removed', () => {
  const image = imageWith(
    { ...HELD, expiryMs: NOW_MS },
    { ...HELD, id: 'expired', expiryMs: NOW_MS - 1 },
    { ...HELD, id: 'old', maxMs: NOW_MS - 1 },
  )
  assert.deepEqual(planRemoveExpiredTokens(image, { nowMs: NOW_MS }), deleting('expired', 'old'))
  const evidence = { witnessed: [{ fromMs: NOW_MS, toMs: NOW_MS }] }
  assert.deepEqual(
    planRemoveExpiredTokens(image, { nowMs: 2 * NOW_MS, evidence }).flatMap(({ deletes }) => deletes),
    [],
  )
})
