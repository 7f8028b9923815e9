/** Parses and writes JSON like the built-in functions, but keeps the digits of integers beyond 2^53, as bigints. */
import type { JsonSyntax } from './json-text.ts'

/** The shortest integers beyond 2^53 have this many digits. */
const LONG_DIGITS = /\d{16}/
const INTEGER = /^-?\d+$/

export const EXACT_JSON: JsonSyntax = {
  // A reviver makes parsing several times slower.
  parse: (text) => (LONG_DIGITS.test(text) ? JSON.parse(text, toBigInt) : JSON.parse(text)),
  stringify: (value) => JSON.stringify(value, toDigits),
}

function toBigInt(_name: string, value: unknown, { source = '' }: { source?: string } = {}): unknown {
  return typeof value === 'number' && !Number.isSafeInteger(value) && INTEGER.test(source) ? BigInt(source) : value
}

function toDigits(this: Record<string, unknown>, name: string, value: unknown): unknown {
  // Many applications define `BigInt.prototype.toJSON`, whose result is all that `value` shows.
  const original = typeof value !== 'bigint' && 'toJSON' in BigInt.prototype ? this[name] : value
  if (typeof original !== 'bigint') return value
  return (JSON as JSON & { rawJSON(text: string): unknown }).rawJSON(`${original}`)
}
