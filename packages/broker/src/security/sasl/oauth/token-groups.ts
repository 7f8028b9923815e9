/**
 * Reads a user's groups from the claims of a verified token. A group that is overlooked would lift its DENY ACLs, so a
 * token is rejected unless all of its groups can be read.
 */
import { isObject } from '@ottla/base'
import { TokenError } from './json-web-token.ts'

/**
 * The maximum number of groups in a token, and the maximum total length of their names. Each connection retains its
 * groups.
 */
export const GROUPS_MAX = 1000
export const GROUPS_LENGTH_MAX = 131_072

type Claims = Readonly<Record<string, unknown>>

/**
 * Returns the groups as principals, or undefined if the token lacks the claim, which is how providers say that a user
 * has no groups. `path` is a claim's name, or the names of nested claims joined by dots. The names may contain dots
 * themselves. Throws TokenError.
 */
export function groupsIn(claims: Claims, path: string): ReadonlySet<string> | undefined {
  if (isOmitted(claims, path)) {
    throw new TokenError(
      `the identity provider has left the claim "${path}" out of the token, as Entra ID does for a user with more than 200 groups; configure it to include only the groups of this application`,
    )
  }
  const [claim, ...others] = valuesAt(claims, path, path)
  if (claim === undefined) return undefined
  if (others.length > 0) throw new TokenError(`the token has several claims at the path "${path}"`)
  // Some providers write a single group as a string. Others join several groups with commas or spaces, which names may
  // also contain.
  const names = typeof claim === 'string' && !/[\s,]/.test(claim) ? [claim] : claim
  if (!Array.isArray(names) || !names.every((name) => typeof name === 'string')) throw notNames(path)
  if (names.length > GROUPS_MAX)
    throw new TokenError(`the token has ${names.length} groups, and the limit is ${GROUPS_MAX}`)
  if (names.reduce((sum, { length }) => sum + length, 0) > GROUPS_LENGTH_MAX) {
    throw new TokenError(`the names of the token's groups exceed ${GROUPS_LENGTH_MAX} characters`)
  }
  return new Set(names.filter((name) => name !== '').map((name) => `Group:${name}`))
}

/**
 * Whether the token refers to another source for the claim: by OpenID Connect's distributed claims, or by Entra ID's
 * `hasgroups`.
 */
function isOmitted({ _claim_names: distributed, hasgroups }: Claims, path: string): boolean {
  if (path === 'groups' && String(hasgroups) === 'true') return true
  return isObject(distributed) && Object.keys(distributed).some((name) => `${path}.`.startsWith(`${name}.`))
}

/** Returns the value of each claim whose nested names spell `rest`. As in Kafka, a null claim is treated as missing. */
function valuesAt(claims: Claims, rest: string, path: string): unknown[] {
  return Object.entries(claims).flatMap(([name, value]) => {
    if (value === null) return []
    if (name === rest) return [value]
    if (!rest.startsWith(`${name}.`)) return []
    if (!isObject(value)) throw notNames(path)
    return valuesAt(value, rest.slice(name.length + 1), path)
  })
}

function notNames(path: string): TokenError {
  return new TokenError(`the token's claim "${path}" is not an array of group names`)
}
