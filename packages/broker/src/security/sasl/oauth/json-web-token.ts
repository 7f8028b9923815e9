/**
 * Parses and verifies JSON Web Tokens (RFC 7519) with JSON Web Keys (RFC 7517), using `node:crypto`. Only public-key
 * signatures are accepted, never `none` or a shared secret. The key, not the token, determines the allowed algorithms.
 *
 * The `jose` library is not used, because it rejects Ed448 keys, its claim rules differ from Kafka's
 * (`token-rules.ts`), and it verifies only asynchronously, whereas each step of a SASL exchange is synchronous.
 */
import { constants, createPublicKey, type JsonWebKeyInput, type KeyObject, verify } from 'node:crypto'
import { isObject } from '@ottla/base'

export interface SignedToken {
  readonly algorithm: string
  /** The `kid` header. Null if the token has none. */
  readonly keyId: string | null
  readonly claims: Readonly<Record<string, unknown>>
  readonly signedBytes: Buffer
  readonly signature: Buffer
}

export interface VerifyingKey {
  readonly id: string | null
  readonly algorithms: readonly string[]
  readonly key: KeyObject
}

/**
 * Thrown if a token is rejected. The message is logged, and the client receives only a generic invalid-token status.
 */
export class TokenError extends Error {
  override readonly name = 'TokenError'
}

/** Thrown if the text is not an RFC 7517 key set with at least one usable key. */
export class KeySetError extends Error {
  override readonly name = 'KeySetError'
}

/** The allowed algorithms by key type and curve. */
const ALGORITHMS: Readonly<Record<string, readonly string[]>> = {
  RSA: ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  'EC P-256': ['ES256'],
  'EC P-384': ['ES384'],
  'EC P-521': ['ES512'],
  'OKP Ed25519': ['EdDSA'],
  'OKP Ed448': ['EdDSA'],
}
const RSA_BITS_MIN = 2048

/** Parses a token without verifying its signature. Throws TokenError. */
export function readToken(text: string): SignedToken {
  const parts = text.split('.')
  const [header, claims, signature] = parts
  if (!header || !claims || !signature || parts.length !== 3) throw new TokenError('the token is not a signed JWT')
  const { alg, kid = null, crit } = object(header)
  if (crit !== undefined) throw new TokenError('the token has unsupported critical headers ("crit")')
  if (typeof alg !== 'string' || (kid !== null && typeof kid !== 'string')) {
    throw new TokenError('the token has an invalid header')
  }
  return {
    algorithm: alg,
    keyId: kid,
    claims: object(claims),
    signedBytes: Buffer.from(`${header}.${claims}`),
    signature: Buffer.from(signature, 'base64url'),
  }
}

function object(part: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, 'base64url').toString('utf8'))
    if (isObject(value)) return value
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  throw new TokenError('the token is not a signed JWT')
}

export function isSignedBy(
  { algorithm, signedBytes, signature }: SignedToken,
  { algorithms, key }: VerifyingKey,
): boolean {
  if (!algorithms.includes(algorithm)) return false
  const hash = algorithm === 'EdDSA' ? null : `sha${algorithm.slice(2)}`
  const form = algorithm.startsWith('PS')
    ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    : algorithm.startsWith('ES')
      ? { dsaEncoding: 'ieee-p1363' as const }
      : {}
  return verify(hash, signedBytes, { key, ...form }, signature)
}

/**
 * Returns the keys of the set that can verify signatures. Other keys are ignored, as RFC 7517 specifies. Throws
 * KeySetError.
 */
export function readKeySet(text: string): readonly VerifyingKey[] {
  let keys: unknown
  try {
    keys = (JSON.parse(text) as { keys?: unknown } | null)?.keys
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  if (!Array.isArray(keys)) throw new KeySetError('the key set is not a JSON object with "keys" (RFC 7517)')
  const usable = keys.flatMap((key) => verifyingKey(key))
  if (usable.length === 0) throw new KeySetError('the key set contains no public key that can verify signatures')
  return usable
}

function verifyingKey(jwk: unknown): VerifyingKey[] {
  if (typeof jwk !== 'object' || jwk === null) return []
  const { kty, crv, alg, kid, use = 'sig', key_ops: uses = ['verify'] } = jwk as Readonly<Record<string, unknown>>
  const fitting = ALGORITHMS[kty === 'RSA' ? 'RSA' : `${kty} ${crv}`] ?? []
  const algorithms = alg === undefined ? fitting : fitting.filter((name) => name === alg)
  if (algorithms.length === 0 || use !== 'sig' || !Array.isArray(uses) || !uses.includes('verify')) return []
  try {
    const key = createPublicKey({ key: jwk, format: 'jwk' } as JsonWebKeyInput)
    if ((key.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN) < RSA_BITS_MIN) return []
    return [{ id: typeof kid === 'string' ? kid : null, algorithms, key }]
  } catch {
    return []
  }
}
