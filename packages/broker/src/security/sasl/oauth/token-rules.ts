/** What a token must say so that its owner can log in. The rules are facts of Kafka, and of the library that it uses. */
import { formatIsoTime } from '@ottla/base/time'
import { TokenError } from './json-web-token.ts'

export interface TokenRules {
  /** One of them must be an audience of the token. */
  readonly audiences: readonly string[]
  /** Whether a token may have an audience if none is expected. */
  readonly allowsAnyAudience: boolean
  /** Null: any. */
  readonly issuer: string | null
  readonly clockSkewSeconds: number
  readonly subjectClaim: string
  readonly scopeClaim: string
}

type Claims = Readonly<Record<string, unknown>>

/** Returns the user, and when the token ends. The signature has been checked. Throws TokenError. */
export function ownerOf(claims: Claims, rules: TokenRules, nowMs: number): { user: string; endMs: number } {
  const endSeconds = checkTimes(claims, rules.clockSkewSeconds, Math.floor(nowMs / 1000))
  const { iss } = claims
  if (rules.issuer !== null && iss !== rules.issuer) throw wrong(`is of issuer ${said(iss)}, not ${said(rules.issuer)}`)
  checkAudience(claims['aud'] ?? undefined, rules)
  checkScopes(claims[rules.scopeClaim], rules.scopeClaim)
  const user = claims[rules.subjectClaim]
  if (typeof user !== 'string' || user.trim() === '') throw wrong(`has no name in its claim "${rules.subjectClaim}"`)
  const wrongText = ['iss', 'sub', 'jti'].find((name) => !isText(claims[name]))
  if (wrongText !== undefined) throw wrong(`has a wrong claim "${wrongText}"`)
  return { user: user.trim(), endMs: endSeconds * 1000 }
}

function isText(value: unknown): boolean {
  return typeof (value ?? '') === 'string'
}

function checkTimes(claims: Claims, skewSeconds: number, nowSeconds: number): number {
  const [exp, iat, nbf] = ['exp', 'iat', 'nbf'].map((name) => timeOf(claims, name))
  if (exp == null) throw wrong('has no end ("exp")')
  if (iat == null) throw wrong('does not say when it was issued ("iat")')
  if (exp < iat || (nbf != null && exp < nbf)) throw wrong('ends before it begins')
  if (nowSeconds - skewSeconds >= exp) throw wrong(`has expired at ${formatIsoTime(exp * 1000)}`)
  if (nbf != null && nowSeconds + skewSeconds < nbf) throw wrong('is not valid yet ("nbf")')
  return exp
}

/** In seconds since 1970. As in Kafka, a claim that is null counts as missing. */
function timeOf(claims: Claims, name: string): number | null {
  const value = claims[name] ?? null
  if (value === null) return null
  if (typeof value === 'number' && value >= 0 && value <= 8.64e12) return Math.floor(value)
  throw wrong(`has a wrong time ("${name}")`)
}

function checkAudience(aud: unknown, { audiences: expected, allowsAnyAudience }: TokenRules): void {
  if (expected.length === 0 && (aud === undefined || allowsAnyAudience)) return
  const named: readonly unknown[] = aud === undefined ? [] : Array.isArray(aud) ? aud : [aud]
  if (named.every(isText) && expected.some((audience) => named.includes(audience))) return
  const hint = expected.length === 0 ? ', but sasl.oauthbearer.expected.audience is not set' : ''
  throw wrong(aud === undefined ? 'has no audience' : `is for the audience ${said(aud)}${hint}`)
}

/** A broker needs no scope. Kafka refuses a token whose scopes are blank or there twice. */
function checkScopes(claim: unknown, name: string): void {
  const scopes: readonly unknown[] = typeof claim === 'string' ? [claim] : Array.isArray(claim) ? claim : []
  const names = scopes.map((scope) => (typeof scope === 'string' ? scope.trim() : ''))
  if (names.includes('') || new Set(names).size < names.length) throw wrong(`has wrong scopes in its claim "${name}"`)
}

const SAID_MAX = 200

function said(value: unknown): string {
  return (JSON.stringify(value) ?? 'none').slice(0, SAID_MAX)
}

function wrong(what: string): TokenError {
  return new TokenError(`its token ${what}`)
}
