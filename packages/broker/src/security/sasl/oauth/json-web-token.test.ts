import assert from 'node:assert/strict'
import { createHmac, generateKeyPairSync } from 'node:crypto'
import { test } from 'node:test'
import { TestProvider } from '../../../testing/identity-provider.ts'
import { isSignedBy, KeySetError, readKeySet, readToken, TokenError } from './json-web-token.ts'

const base64 = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')

test('accepts a token signed with the provider’s key, for each algorithm', () => {
  const rsa = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']
  for (const algorithm of [...rsa, 'ES256', 'ES384', 'ES512', 'EdDSA', 'Ed448']) {
    const [provider, other] = [new TestProvider('one', algorithm), new TestProvider('one', algorithm)]
    const [key] = readKeySet(provider.keySet())
    const token = readToken(provider.token({ sub: 'ann' }))
    assert.deepEqual([token.keyId, token.claims], ['one', { sub: 'ann' }])
    assert.equal(isSignedBy(token, key!), true, algorithm)
    assert.equal(isSignedBy(readToken(other.token({ sub: 'ann' })), key!), false, algorithm)
    const [, , signature] = provider.token({ sub: 'ann' }).split('.')
    assert.equal(
      isSignedBy(readToken(`${base64({ alg: token.algorithm })}.${base64({ sub: 'bob' })}.${signature}`), key!),
      false,
    )
  }
})

test('rejects a token whose algorithm does not use a public-key signature', () => {
  const provider = new TestProvider('one', 'RS256')
  const [key] = readKeySet(provider.keySet())
  const text = (alg: string) => `${base64({ alg, kid: 'one' })}.${base64({ sub: 'ann' })}`
  assert.equal(isSignedBy(readToken(`${text('none')}.AAAA`), key!), false)
  // The public key is not secret, so an HMAC that uses it as the secret must be rejected.
  for (const secret of [
    key!.key.export({ type: 'spki', format: 'pem' }),
    key!.key.export({ type: 'spki', format: 'der' }),
  ]) {
    const signature = createHmac('sha256', secret).update(text('HS256')).digest('base64url')
    assert.equal(isSignedBy(readToken(`${text('HS256')}.${signature}`), key!), false)
  }
  assert.equal(isSignedBy(readToken(provider.token({}, { alg: 'RS512' })), key!), false)
})

for (const text of [
  '',
  'a.b',
  `${base64({ alg: 'none' })}.${base64({ sub: 'ann' })}.`,
  `${base64({ alg: 'ES256' })}.e30.AA.AA`,
  `${base64({})}.e30.AA`,
  `${base64([])}.e30.AA`,
  `${base64({ alg: 'ES256', kid: 5 })}.e30.AA`,
  `${base64({ alg: 'ES256', crit: ['b64'] })}.e30.AA`,
  '\xff.\xff.\xff',
  ...[null, [], 'ann', 7].map((claims) => `${base64({ alg: 'ES256' })}.${base64(claims)}.AA`),
]) {
  test(`rejects the malformed token ${JSON.stringify(text)}`, () => assert.throws(() => readToken(text), TokenError))
}

test('ignores JWKS entries that are too short or are not public signing keys', () => {
  const provider = new TestProvider('good')
  const weak = generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey.export({ format: 'jwk' })
  const others = [
    weak,
    null,
    'key',
    { kty: 'oct', k: 'AAAA', alg: 'HS256' },
    { kty: 'EC', crv: 'P-256', x: 'AA', y: 'AA' },
    provider.publicKey({ use: 'enc' }),
    provider.publicKey({ alg: 'RS256' }),
    provider.publicKey({ key_ops: ['encrypt'] }),
  ]
  assert.deepEqual(
    readKeySet(provider.keySet(others)).map(({ id }) => id),
    ['good'],
  )
  for (const text of ['', '[]', 'null', '{"keys":{}}', JSON.stringify({ keys: others })]) {
    assert.throws(() => readKeySet(text), KeySetError, text)
  }
})

test('a token or a key without a textual id has the id null', () => {
  const provider = new TestProvider('one', 'ES256')
  const keys = readKeySet(JSON.stringify({ keys: [provider.publicKey({ kid: 7 })] }))
  assert.deepEqual([readToken(`${base64({ alg: 'ES256' })}.e30.AA`).keyId, keys[0]!.id], [null, null])
})

for (const [rule, algorithm, fields, algorithms] of [
  ['its curve', 'ES256', { alg: undefined, use: undefined }, ['ES256']],
  ['its type', 'RS256', { alg: undefined }, ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']],
  ['its "alg"', 'RS256', { alg: 'PS384', key_ops: ['sign', 'verify'] }, ['PS384']],
] as const) {
  test(`a key allows only the algorithms of ${rule}`, () => {
    const keys = [new TestProvider('one', algorithm).publicKey(fields)]
    assert.deepEqual(readKeySet(JSON.stringify({ keys }))[0]!.algorithms, algorithms)
  })
}

test('the errors are named after their classes', () => {
  assert.throws(() => readToken(''), { name: 'TokenError' })
  assert.throws(() => readKeySet(''), { name: 'KeySetError' })
})
