/**
 * Decides what the console does with the two tokens of a sign-in: which one it presents to the brokers, and whether the
 * ID token may appear in the address for signing out. Providers differ in both, so the decision rests on the tokens,
 * and not on the provider's name.
 */
import { AuthenticationError } from '@ottla/client/errors'
import { jwtPart } from '../bearer-token.ts'
import { HttpError, INVALID_TOKEN } from '../http-error.ts'
import type { Caller } from '../service.ts'
import type { TokenAudiences } from '../service-config.ts'

export interface Brokers {
  /** Undefined in front of a cluster whose settings are unknown. */
  readonly audiences: TokenAudiences | undefined
  /** Rejects unless the brokers accept the token. */
  readonly verify: (token: string) => Promise<Pick<Caller, 'user' | 'expiresMs'>>
}

const QUOTED_LENGTH_MAX = 200
const OPAQUE =
  'The identity provider has issued an opaque access token, and the brokers can verify only a JWT. If the provider issues JWTs for ' +
  'an API, name it in console.oidc.authorization.parameters, such as audience=kafka. Otherwise add the client id of the console to ' +
  'sasl.oauthbearer.expected.audience, so that the console can present the ID token instead'

/** Resolves with a token that the brokers have accepted, and its user. Rejects with HttpError. */
export async function acceptedToken(
  { accessToken, idToken }: { readonly accessToken: string; readonly idToken: string },
  { audiences, verify }: Brokers,
): Promise<{ token: string; user: string; expiresMs: number }> {
  // An access token may be opaque, or a JWT for another API, such as the provider's own.
  const fits = (one: string): boolean => audiences !== undefined && isSignedJwt(one) && isFor(one, audiences)
  const token = !fits(accessToken) && fits(idToken) ? idToken : accessToken
  if (audiences !== undefined && !isSignedJwt(token)) throw new HttpError(502, OPAQUE)
  try {
    const { user, expiresMs } = await verify(token)
    return { token, user: user!, expiresMs }
  } catch (error) {
    if (!isRejected(error)) throw error
    if (!isSignedJwt(token)) throw new HttpError(502, OPAQUE)
    const { iss, aud } = jwtPart(token, 1)
    const claims = `The token has the issuer ${quoted(iss)} and the audience ${quoted(aud)}`
    throw new HttpError(401, `${error.message.replace(/\.?$/, '.')} ${claims}`, { code: INVALID_TOKEN })
  }
}

/**
 * Whether the ID token is certainly no credential, so that browser histories and proxy logs may have it (RFC 9700,
 * 4.3.2). The brokers are asked only if their audiences are unknown, because they record a rejected token as a failed
 * authentication.
 */
export async function isHarmless(idToken: string, { audiences, verify }: Brokers): Promise<boolean> {
  if (audiences !== undefined) return !isFor(idToken, audiences)
  return await verify(idToken).then(
    () => false,
    (error) => isRejected(error) && error.cause instanceof AuthenticationError,
  )
}

export function isRejected(error: unknown): error is HttpError {
  return error instanceof HttpError && error.code === INVALID_TOKEN
}

function isFor(token: string, audiences: TokenAudiences): boolean {
  return audiences === 'any' || [jwtPart(token, 1)['aud']].flat().some((one) => audiences.includes(one as string))
}

/** An encrypted JWT has five parts, and is as opaque as a random string. */
function isSignedJwt(token: string): boolean {
  return token.split('.').length === 3 && typeof jwtPart(token, 0)['alg'] === 'string'
}

function quoted(claim: unknown): string {
  return claim === undefined ? '(none)' : JSON.stringify(claim).slice(0, QUOTED_LENGTH_MAX)
}
