import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { systemClock } from '@ottla/base/time'
import { type GatewayGrant, gatewayToken, isJwt, permits, verifyGatewayToken } from './gateway-token.ts'

const secret = 's'.repeat(32)
const CLAIMS = { aud: 'ottla-gateway', exp: 100, scope: 'read:a' }

/** Signs a token as another library would. */
function signed(claims: unknown, header: object = { alg: 'HS256' }): string {
  const text = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`
}

test('a token permits exactly the named operations and names', () => {
  const token = gatewayToken({ secret, expiresInMs: 60_000, read: ['orders', 'user-7.*'], work: ['mails'] })
  const grant = verifyGatewayToken(token, { secret, nowMs: 0 }) as GatewayGrant
  const permitted = (['read', 'write', 'work'] as const).flatMap((operation) =>
    ['orders', 'orders2', 'user-7.a', 'user-77.a', 'mails']
      .filter((name) => permits(grant, [operation, name]))
      .map((name) => `${operation} ${name}`),
  )
  assert.deepEqual(permitted, ['read orders', 'read user-7.a', 'work mails'])
  assert.equal(permits({ scope: ['*', 'r*'] }, ['read', 'orders']), false)
})

test('accepts a token of another library until it expires', () => {
  const token = signed({ ...CLAIMS, aud: ['shop', 'ottla-gateway'], sub: 'ann' })
  assert.deepEqual(verifyGatewayToken(token, { secret, nowMs: 99_999 }), {
    scope: ['read:a'],
    expiresMs: 100_000,
    holder: 'sub ann',
  })
  assert.deepEqual(verifyGatewayToken(token, { secret, nowMs: 100_000 }), { problem: 'has expired' })
})

test('rejects a token that is altered, unsigned, for another audience, or without an expiry', () => {
  const [header, , signature] = signed(CLAIMS).split('.')
  const tokens = [
    [header, signed({ ...CLAIMS, scope: 'read:*' }).split('.')[1], signature].join('.'),
    signed(CLAIMS, { alg: 'none' }).replace(/[^.]+$/, ''),
    signed(CLAIMS, { alg: 'none' }),
    signed(CLAIMS, { alg: 'HS256', crit: ['b64'] }),
    signed({ ...CLAIMS, aud: 'shop' }),
    signed({ ...CLAIMS, exp: undefined }),
    signed({ ...CLAIMS, nbf: 50 }),
    signed(null),
    gatewayToken({ secret: 't'.repeat(32), expiresInMs: 1, read: ['a'] }),
  ]
  for (const token of tokens) assert.ok('problem' in verifyGatewayToken(token, { secret, nowMs: 0 }), token)
})

test('does not issue a token with a short secret, no permission, or a name that would widen its scope', () => {
  const valid = { secret, expiresInMs: 1_000, read: ['a'] }
  const changes = [{ secret: 'short' }, { expiresInMs: 0 }, { read: [] }, { read: ['a write:*'] }, { read: 'a*' }]
  for (const change of changes) assert.throws(() => gatewayToken({ ...valid, ...change } as never), RangeError)
})

for (const [entry, permitted, denied] of [
  ['read:orders', ['read:orders'], ['read:order', 'read:orders2', 'read:orderx', 'write:orders']],
  [
    'read:user-7.*',
    ['read:user-7.', 'read:user-7.a'],
    ['read:user-7', 'read:user-70', 'read:a.user-7.', 'work:user-7.a'],
  ],
  ['write:*', ['write:a'], ['read:a', 'work:a']],
  ['w*', [], ['write:a', 'work:a']],
] as const) {
  test(`the scope ${entry} permits ${permitted.join(' and ') || 'nothing'}`, () => {
    const grant = { scope: ['read:other', entry], expiresMs: 0 }
    assert.deepEqual(
      [...permitted, ...denied].filter((wanted) => permits(grant, wanted.split(':') as never)),
      permitted,
    )
  })
}

const NOW_SECONDS = 1_700_000_000
const VALID = { ...CLAIMS, nbf: NOW_SECONDS, exp: NOW_SECONDS + 60, scope: 'read:a work:b', sub: 'ann' }
const GRANT = { scope: ['read:a', 'work:b'], holder: 'sub ann', expiresMs: (NOW_SECONDS + 60) * 1000 }
const UNSIGNED = 'is not signed with HS256 and gateway.jwt.secret'
const INCOMPLETE = 'lacks the claim "exp" or "scope"'
const unreadable = `${signed(VALID).split('.')[0]}.AAAA`

for (const [rule, token, afterMs, problem] of [
  ['1 ms before "nbf"', signed(VALID), -1, 'is not valid yet'],
  ['at "nbf"', signed(VALID), 0, null],
  ['1 ms before "exp"', signed(VALID), 59_999, null],
  ['at "exp"', signed(VALID), 60_000, 'has expired'],
  ['with "nbf" as a string', signed({ ...VALID, nbf: '0' }), 0, 'is not valid yet'],
  ['with "exp" as a string', signed({ ...VALID, exp: `${VALID.exp}` }), 0, INCOMPLETE],
  ['with "scope" as an array', signed({ ...VALID, scope: ['read:a'] }), 0, INCOMPLETE],
  ['for another audience', signed({ ...VALID, aud: 'not-ottla-gateway' }), 0, 'lacks the claim "aud": "ottla-gateway"'],
  [
    'whose claims are not JSON',
    `${unreadable}.${createHmac('sha256', secret).update(unreadable).digest('base64url')}`,
    0,
    'lacks the claim "aud": "ottla-gateway"',
  ],
  ['that names another algorithm', signed(VALID, { alg: 'HS512' }), 0, 'has an unsupported header'],
  ['with a shortened signature', signed(VALID).slice(0, -1), 0, UNSIGNED],
  ['with a part before it', `a.${signed(VALID)}`, 0, UNSIGNED],
  ['with a part after it', `${signed(VALID)}.a`, 0, UNSIGNED],
] as const) {
  test(`a token ${rule} is ${problem === null ? 'accepted' : 'rejected'}`, () => {
    const outcome = verifyGatewayToken(token, { secret, nowMs: NOW_SECONDS * 1000 + afterMs })
    assert.deepEqual(outcome, problem === null ? GRANT : { problem })
  })
}

const holderOf = (token: string): string => (verifyGatewayToken(token, { secret, nowMs: 0 }) as GatewayGrant).holder

for (const [sub, isNamed] of [
  ['ann', true],
  [0, true],
  [undefined, false],
  ['', false],
  [{ id: 1 }, false],
] as const) {
  test(`two tokens with the subject ${JSON.stringify(sub)} have ${isNamed ? 'one holder' : 'two holders'}`, () => {
    const [first, again, renewed] = [100, 100, 200].map((exp) => holderOf(signed({ ...CLAIMS, sub, exp })))
    assert.deepEqual([first === again, first === renewed], [true, isNamed])
  })
}

test('tokens that are issued together, with equal permissions and no subject, have different holders', (t) => {
  t.mock.method(systemClock, 'wallMs', () => 0)
  const issue = () => gatewayToken({ secret, expiresInMs: 60_000, write: ['votes'] })
  assert.notEqual(holderOf(issue()), holderOf(issue()))
})

test('a JWT has three parts, of which the last may be empty', () => {
  assert.deepEqual(['ab.cd.ef', 'ab.cd.', 'ab.cd', '.cd.ef', 'a b.cd.ef'].filter(isJwt), ['ab.cd.ef', 'ab.cd.'])
})

test('an issued token has the documented claims, and its lifetime is rounded up to whole seconds', (t) => {
  t.mock.method(systemClock, 'wallMs', () => NOW_SECONDS * 1000 + 600)
  const token = gatewayToken({ secret, expiresInMs: 59_500, read: ['a'], write: ['*'], work: ['b.*'], subject: 'ann' })
  const claims = { aud: 'ottla-gateway', iat: NOW_SECONDS, exp: NOW_SECONDS + 61, scope: 'read:a write:* work:b.*' }
  assert.equal(token, signed({ ...claims, sub: 'ann' }, { alg: 'HS256', typ: 'JWT' }))
})

for (const change of [
  { secret: 's'.repeat(31) },
  { secret: undefined },
  { expiresInMs: Infinity },
  { read: [7] },
  { read: ['a b'] },
  { read: ['a*b'] },
]) {
  test(`does not issue a token with ${Object.entries(change)}`, () => {
    assert.throws(() => gatewayToken({ secret, expiresInMs: 1_000, read: ['a'], ...change } as never), RangeError)
  })
}

test('a subject that would not name a holder is rejected', () => {
  for (const subject of ['', null, { id: 1 }] as string[])
    assert.throws(() => gatewayToken({ secret, expiresInMs: 1, read: ['a'], subject }), /Invalid subject/)
})
