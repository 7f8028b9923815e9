/** The claims that a listener or the console requires of a token, such as `hd=example.com,email_verified=true`. */
import { getOrInsert } from './get-or-insert.ts'

/** The accepted values of each claim. */
export type RequiredClaims = ReadonlyMap<string, readonly string[]>

export const REQUIRED_CLAIMS_SYNTAX = 'NAME=VALUE, separated by commas, such as hd=example.com'

/**
 * A name that is repeated has several accepted values. Returns null if the text is invalid, as it is with an empty
 * value.
 */
export function parseRequiredClaims(text: string): RequiredClaims | null {
  const required = new Map<string, string[]>()
  for (const item of text.split(',')) {
    const [, name, value] = /^([^\s=]+)\s*=\s*(\S.*)$/s.exec(item.trim()) ?? []
    if (name === undefined) return null
    getOrInsert(required, name, () => []).push(value!)
  }
  return required
}

/** Returns the name of the first claim that has none of its accepted values. A list needs only one of them. */
export function unmetClaim(claims: Readonly<Record<string, unknown>>, required: RequiredClaims): string | undefined {
  const isAccepted = (value: unknown, accepted: readonly string[]): boolean =>
    ['string', 'number', 'boolean'].includes(typeof value) && accepted.includes(String(value))
  return required
    .entries()
    .find(([name, accepted]) => ![claims[name]].flat().some((one) => isAccepted(one, accepted)))?.[0]
}
