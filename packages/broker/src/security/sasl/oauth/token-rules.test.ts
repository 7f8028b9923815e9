import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseRequiredClaims } from '@ottla/base'
import { TokenError } from './json-web-token.ts'
import { ownerOf, type TokenRules } from './token-rules.ts'

const NOW_SECONDS = 1_700_000_000
const RULES: TokenRules = {
  audiences: [],
  allowsAnyAudience: false,
  issuer: null,
  clockSkewSeconds: 30,
  subjectClaim: 'sub',
  scopeClaim: 'scope',
}
const CLAIMS = { sub: 'ann', iat: NOW_SECONDS - 60, exp: NOW_SECONDS + 60 }
const check = (claims: object, rules: Partial<TokenRules> = {}) =>
  ownerOf({ ...CLAIMS, ...claims }, { ...RULES, ...rules }, NOW_SECONDS * 1000 + 999)

test('the user name and the session expiry are taken from the token’s claims', () => {
  assert.deepEqual(check({}), { user: 'ann', endMs: (NOW_SECONDS + 60) * 1000 })
  assert.equal(check({ sub: ' ann ', scope: 'a b' }).user, 'ann')
  assert.equal(check({ mail: 'a@b', sub: undefined }, { subjectClaim: 'mail' }).user, 'a@b')
  assert.equal(check({ exp: NOW_SECONDS - 29 }).user, 'ann')
  assert.equal(check({ nbf: NOW_SECONDS + 30 }).user, 'ann')
  assert.equal(check({ nbf: null, aud: null, iss: null, scope: null }).user, 'ann')
  assert.equal(check({ aud: ['account'] }, { allowsAnyAudience: true }).user, 'ann')
  assert.equal(check({ aud: ['x', 'kafka'], iss: 'us' }, { audiences: ['kafka', 'y'], issuer: 'us' }).user, 'ann')
})

for (const [claims, rules, expected] of [
  [{ exp: undefined }, {}, /no expiration time/],
  [{ iat: undefined }, {}, /no issue time/],
  [{ exp: null }, {}, /no expiration time/],
  [{ aud: null }, { audiences: ['kafka'] }, /no audience/],
  [{ exp: NOW_SECONDS - 30 }, {}, /expired at 2023-11-14T22:12:50/],
  [{ exp: NOW_SECONDS - 61, iat: NOW_SECONDS - 60 }, {}, /expires before it becomes valid/],
  [{ exp: '9999999999' }, {}, /invalid time/],
  [{ exp: 1e300 }, {}, /invalid time/],
  [{ exp: 8.64e12 + 1 }, {}, /invalid time/],
  [{ iat: -1 }, {}, /invalid time in claim "iat"/],
  [{ exp: NOW_SECONDS + 9, nbf: NOW_SECONDS + 10 }, {}, /expires before it becomes valid/],
  [{ exp: NOW_SECONDS - 29.5 }, {}, /expired/],
  [{ exp: NOW_SECONDS }, { clockSkewSeconds: 0 }, /expired/],
  [{ scope: ['a', ' a '] }, {}, /invalid scopes/],
  [{ iss: 'x'.repeat(300) }, { issuer: 'us' }, /has issuer "x{199}, expected/],
  [{ nbf: NOW_SECONDS + 31 }, {}, /not valid yet/],
  [{ sub: ' ' }, {}, /no user name in claim "sub"/],
  [{ sub: 7 }, {}, /no user name/],
  [{ iss: 'them' }, { issuer: 'us' }, /has issuer "them", expected "us"/],
  [{}, { issuer: 'us' }, /has issuer none/],
  [{}, { audiences: ['kafka'] }, /no audience/],
  [{ aud: 'web' }, { audiences: ['kafka'] }, /unexpected audience "web"$/],
  [{ aud: 'web' }, { audiences: ['kafka'], allowsAnyAudience: true }, /unexpected audience "web"$/],
  [{ aud: ['kafka', 7] }, { audiences: ['kafka'] }, /unexpected audience \["kafka",7\]$/],
  [{ iss: 7 }, {}, /invalid claim "iss"/],
  [{ jti: {} }, {}, /invalid claim "jti"/],
  [{ sub: 7, mail: 'a@b' }, { subjectClaim: 'mail' }, /invalid claim "sub"/],
  [{ aud: 'web' }, {}, /expected\.audience is not set/],
  [{ scope: ['a', 'a'] }, {}, /invalid scopes/],
  [{ scope: [''] }, {}, /invalid scopes/],
  [{ scp: [5] }, { scopeClaim: 'scp' }, /invalid scopes/],
] as const) {
  test(`rejects a token with ${JSON.stringify(claims)} under the rules ${JSON.stringify(rules)}`, () => {
    assert.throws(
      () => check(claims, rules),
      (error) => error instanceof TokenError && expected.test(error.message),
    )
  })
}

for (const [rule, claims, rules, endSeconds] of [
  ['expires when it is issued', { iat: NOW_SECONDS, exp: NOW_SECONDS }, {}, NOW_SECONDS],
  ['expires when it becomes valid', { nbf: NOW_SECONDS, exp: NOW_SECONDS }, {}, NOW_SECONDS],
  ['has the lowest and the highest time', { iat: 0, exp: 8.64e12 }, {}, 8.64e12],
  ['has any issuer, if none is expected', { iss: 'them' }, {}, CLAIMS.exp],
  ['has one audience as a string', { aud: 'kafka' }, { audiences: ['web', 'kafka'] }, CLAIMS.exp],
  ['has an empty scope claim', { scope: '' }, {}, CLAIMS.exp],
  ['has distinct scopes', { scope: ['a', 'b'] }, {}, CLAIMS.exp],
] as const) {
  test(`accepts a token that ${rule}`, () => {
    assert.deepEqual(check(claims, rules), { user: 'ann', endMs: endSeconds * 1000 })
  })
}

test('a token needs one of the accepted values in each required claim', () => {
  const required = parseRequiredClaims('hd=a.com, hd = b.com,email_verified=true')!
  for (const hd of ['a.com', 'b.com', ['c.com', 'b.com']]) check({ hd, email_verified: true }, { required })
  for (const hd of [undefined, null, '', 'A.com', 'a.com.c.com', [], [['a.com']], {}])
    assert.throws(() => check({ hd, email_verified: true }, { required }), /in the required claim "hd"/)
  assert.throws(() => check({ hd: 'a.com', email_verified: false }, { required }), /"email_verified"/)
  for (const text of ['', 'hd', 'hd=', '=a', 'hd=a,', 'hd=a,b']) assert.equal(parseRequiredClaims(text), null, text)
})

test('an ID token for the console must have been issued to it, and access tokens of other clients are accepted', () => {
  const rules = { audiences: ['console', 'kafka'], consoleId: 'console' }
  const foreign = { aud: 'console', azp: 'job' }
  for (const claims of [foreign, { ...foreign, aud: ['console'] }, { ...foreign, azp: 7 }])
    assert.throws(() => check(claims, rules), /is an ID token for the console that was issued to/)
  const accepted = [
    { azp: 'console' },
    { azp: undefined },
    { aud: 'kafka' },
    { aud: ['console', 'kafka'] },
    { aud: ['console', 'job'] },
    { scope: 'a' },
    { azpacr: '1' },
  ]
  for (const claims of accepted) check({ ...foreign, ...claims }, rules)
  check(foreign, { audiences: ['console'] })
  const listed = { ...rules, required: parseRequiredClaims('azp=console,azp=job')! }
  check(foreign, listed)
  assert.throws(() => check({ ...foreign, azp: 'other' }, listed), /in the required claim "azp"/)
})
