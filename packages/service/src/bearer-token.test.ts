import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readBearerToken } from './bearer-token.ts'

const jwt = (claims: object | null): string => `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.x`
const read = (token: string, nowMs = 0) => readBearerToken(token, { userClaim: 'name', nowMs })

test('a token is valid until its expiry, and names its user by the configured claim', () => {
  const token = jwt({ exp: 5, sub: 'other', name: ' ann ' })
  assert.deepEqual(read(token, 4999), { token, user: 'ann', expiresMs: 5000 })
  assert.throws(() => read(token, 5000), { status: 401, message: /expired/ })
})

test('tokens without a name get different users, which do not reveal them', () => {
  const tokens = ['opaque', 'opaque==', jwt(null), jwt({ name: 7, exp: '0' }), jwt({ name: ' ' })].map((one) =>
    read(one),
  )
  assert.equal(new Set(tokens.map(({ user }) => user)).size, tokens.length)
  for (const { user, expiresMs } of tokens) assert.match(`${user} ${expiresMs}`, /^token-[\da-f]{32} Infinity$/)
})

test('a token with a separator of the SASL message is malformed', () => {
  for (const token of ['', 'a\x01b', '\x01a', 'a,', 'a=b'])
    assert.throws(() => read(token), { status: 401, message: /malformed/ })
})
