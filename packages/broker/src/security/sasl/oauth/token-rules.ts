/**
 * Validates the token claims that are required for authentication. The rules are those of Kafka and its JWT library,
 * which have neither required claims nor a console.
 */
import { type RequiredClaims, unmetClaim } from '@ottla/base'
import { formatIsoTime } from '@ottla/base/time'
import { TokenError } from './json-web-token.ts'

export interface TokenRules {
  /** The expected audiences. The token's audience must include one of them. */
  readonly audiences: readonly string[]
  /** Whether a token with an `aud` claim is accepted when no expected audience is configured. */
  readonly allowsAnyAudience: boolean
  /** The expected issuer, or null to accept any issuer. */
  readonly issuer: string | null
  readonly clockSkewSeconds: number
  readonly subjectClaim: string
  readonly scopeClaim: string
  readonly required?: RequiredClaims | undefined
  /** The client id of the console, if people sign in to it. */
  readonly consoleId?: string | undefined
}

/** Claims that no ID token has: those of RFC 9068, and of Okta's and Entra ID's access tokens. */
const OF_ACCESS_TOKENS = ['scope', 'client_id', 'scp', 'azpacr']

type Claims = Readonly<Record<string, unknown>>

/** Returns the user and the token's expiry. The caller has verified the signature. Throws TokenError. */
export function ownerOf(claims: Claims, rules: TokenRules, nowMs: number): { user: string; endMs: number } {
  const endSeconds = checkTimes(claims, rules.clockSkewSeconds, Math.floor(nowMs / 1000))
  const { iss } = claims
  if (rules.issuer !== null && iss !== rules.issuer)
    throw wrong(`has issuer ${quoted(iss)}, expected ${quoted(rules.issuer)}`)
  checkAudience(claims['aud'] ?? undefined, rules)
  checkAuthorizedParty(claims, rules)
  const unmet = rules.required && unmetClaim(claims, rules.required)
  if (unmet !== undefined) throw wrong(`has ${quoted(claims[unmet])} in the required claim "${unmet}"`)
  checkScopes(claims[rules.scopeClaim], rules.scopeClaim)
  const user = claims[rules.subjectClaim]
  if (typeof user !== 'string' || user.trim() === '') throw wrong(`has no user name in claim "${rules.subjectClaim}"`)
  const wrongText = ['iss', 'sub', 'jti'].find((name) => !isText(claims[name]))
  if (wrongText !== undefined) throw wrong(`has an invalid claim "${wrongText}"`)
  return { user: user.trim(), endMs: endSeconds * 1000 }
}

function isText(value: unknown): boolean {
  return typeof (value ?? '') === 'string'
}

function checkTimes(claims: Claims, skewSeconds: number, nowSeconds: number): number {
  const [exp, iat, nbf] = ['exp', 'iat', 'nbf'].map((name) => timeOf(claims, name))
  if (exp == null) throw wrong('has no expiration time ("exp")')
  if (iat == null) throw wrong('has no issue time ("iat")')
  if (exp < iat || (nbf != null && exp < nbf)) throw wrong('expires before it becomes valid')
  if (nowSeconds - skewSeconds >= exp) throw wrong(`expired at ${formatIsoTime(exp * 1000)}`)
  if (nbf != null && nowSeconds + skewSeconds < nbf) throw wrong('is not valid yet ("nbf")')
  return exp
}

/** Returns seconds since the Unix epoch. As in Kafka, a null claim is treated as missing. */
function timeOf(claims: Claims, name: string): number | null {
  const value = claims[name] ?? null
  if (value === null) return null
  if (typeof value === 'number' && value >= 0 && value <= 8.64e12) return Math.floor(value)
  throw wrong(`has an invalid time in claim "${name}"`)
}

function checkAudience(aud: unknown, { audiences: expected, allowsAnyAudience }: TokenRules): void {
  if (expected.length === 0 && (aud === undefined || allowsAnyAudience)) return
  const named: readonly unknown[] = aud === undefined ? [] : Array.isArray(aud) ? aud : [aud]
  if (named.every(isText) && expected.some((audience) => named.includes(audience))) return
  const hint = expected.length === 0 ? ', but sasl.oauthbearer.expected.audience is not set' : ''
  throw wrong(aud === undefined ? 'has no audience' : `has unexpected audience ${quoted(aud)}${hint}`)
}

/**
 * An ID token for the console must have been issued to the console (OpenID Connect Core, 3.1.3.7). Its audience proves
 * nothing, because Google lets any service account choose one. Access tokens have the `azp` of their caller, and so
 * have the tokens with several audiences that Dex issues to a trusted peer. A required `azp` replaces this rule.
 */
function checkAuthorizedParty(claims: Claims, { consoleId, required, scopeClaim }: TokenRules): void {
  const azp = claims['azp'] ?? consoleId
  if (consoleId === undefined || azp === consoleId || required?.has('azp')) return
  const named: readonly unknown[] = [claims['aud']].flat()
  const isOnlyForConsole = named.includes(consoleId) && named.every((one) => one === consoleId)
  const isAccessToken = [scopeClaim, ...OF_ACCESS_TOKENS].some((name) => claims[name] !== undefined)
  if (!isOnlyForConsole || isAccessToken) return
  throw wrong(
    `is an ID token for the console that was issued to ${quoted(azp)}. To accept that party, list it and the console as azp in sasl.oauthbearer.required.claims`,
  )
}

/**
 * Rejects blank or duplicate scopes, as Kafka does. No particular scope is required. Unlike Kafka, it accepts the empty
 * claim that Keycloak writes for a client without scopes.
 */
function checkScopes(claim: unknown, name: string): void {
  if (claim === '') return
  const scopes: readonly unknown[] = typeof claim === 'string' ? [claim] : Array.isArray(claim) ? claim : []
  const names = scopes.map((scope) => (typeof scope === 'string' ? scope.trim() : ''))
  if (names.includes('') || new Set(names).size < names.length) throw wrong(`has invalid scopes in claim "${name}"`)
}

const QUOTED_LENGTH_MAX = 200

function quoted(value: unknown): string {
  return (JSON.stringify(value) ?? 'none').slice(0, QUOTED_LENGTH_MAX)
}

function wrong(what: string): TokenError {
  return new TokenError(`the token ${what}`)
}
