import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { type GatewayGrant, gatewayToken, permits, verifyGatewayToken } from './gateway-token.ts'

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
  assert.equal(permits({ scope: ['*', 'r*'], expiresMs: 0 }, ['read', 'orders']), false)
})

test('accepts a token of another library until it expires', () => {
  const token = signed({ ...CLAIMS, aud: ['shop', 'ottla-gateway'], sub: 'ann' })
  assert.deepEqual(verifyGatewayToken(token, { secret, nowMs: 99_999 }), { scope: ['read:a'], expiresMs: 100_000 })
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
