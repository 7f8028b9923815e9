/** The wire codes of SCRAM mechanisms in DescribeUserScramCredentials and AlterUserScramCredentials. */
import type { ScramMechanism } from './scram.ts'

export const SCRAM_CODES: { readonly [M in ScramMechanism]: number } = { 'SCRAM-SHA-256': 1, 'SCRAM-SHA-512': 2 }

/** Returns null for an unknown code. */
export function scramOfCode(code: number): ScramMechanism | null {
  const names = Object.keys(SCRAM_CODES) as ScramMechanism[]
  return names.find((name) => SCRAM_CODES[name] === code) ?? null
}
