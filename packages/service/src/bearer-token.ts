/**
 * Reads an identity provider's access token, without verifying it: only the brokers do that. Until they have accepted
 * the token, its claims may be used only to reject it.
 */
import { createHash } from 'node:crypto'
import { HttpError, INVALID_TOKEN } from './http-error.ts'

export interface BearerToken {
  readonly token: string
  /**
   * The user that the token names. A token that is no JWT, which some Kafka clusters accept, gets a name that is
   * derived from it.
   */
  readonly user: string
  /** The wall-clock time at which the token expires. Infinity if the token does not reveal it. */
  readonly expiresMs: number
}

/** The syntax of RFC 6750. It excludes the separators of the SASL message that carries the token. */
const SYNTAX = /^[\w.~+/-]+=*$/

/** Throws HttpError if the token is malformed or has expired. */
export function readBearerToken(
  token: string,
  { userClaim, nowMs }: { readonly userClaim: string; readonly nowMs: number },
): BearerToken {
  if (!SYNTAX.test(token)) throw new HttpError(401, 'The token is malformed', { code: INVALID_TOKEN })
  const { exp, [userClaim]: name } = jwtPart(token, 1)
  const expiresMs = typeof exp === 'number' ? exp * 1000 : Number.POSITIVE_INFINITY
  if (nowMs >= expiresMs) throw tokenExpired()
  const user = typeof name === 'string' ? name.trim() : ''
  return { token, user: user || `token-${createHash('sha256').update(token).digest('hex').slice(0, 32)}`, expiresMs }
}

export function tokenExpired(): HttpError {
  return new HttpError(401, 'The token has expired', { code: INVALID_TOKEN })
}

/**
 * Whether the JWT claims to be signed with a shared secret, as the gateway's own tokens are. Providers sign with a
 * private key.
 */
export function hasSharedSecret(token: string): boolean {
  return jwtPart(token, 0)['alg'] === 'HS256'
}

/** Returns the fields of the header (0) or the claims (1). There are none if the token is no JWT. */
export function jwtPart(token: string, index: 0 | 1): Readonly<Record<string, unknown>> {
  try {
    return JSON.parse(Buffer.from(token.split('.', 2)[index] ?? '', 'base64url').toString()) ?? {}
  } catch {
    return {}
  }
}
