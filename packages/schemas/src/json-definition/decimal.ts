/** Exact arithmetic on the numbers of a JSON Schema, whose limits may have more precision than a double. */
import { type JsonNumber, type JsonValue, printJson, sortKeys } from '../json-tree.ts'

/** The value is `digits` × 10^`exponent`. */
export interface Decimal {
  readonly digits: bigint
  readonly exponent: number
}

export const ONE: Decimal = { digits: 1n, exponent: 0 }

export function decimalOf({ text }: Pick<JsonNumber, 'text'>): Decimal {
  const [mantissa, exponent = '0'] = text.split(/[eE]/)
  const [whole, fraction = ''] = mantissa!.split('.')
  return { digits: BigInt(whole + fraction), exponent: Number(exponent) - fraction.length }
}

/** Returns −1, 0 or 1. */
export function compareDecimals(left: Decimal, right: Decimal): number {
  const [a, b] = aligned(left, right)
  return a < b ? -1 : a > b ? 1 : 0
}

export function isMultiple(value: Decimal, factor: Decimal): boolean {
  const [a, b] = aligned(value, factor)
  return a % b === 0n
}

/** Returns the nearest integer above (`direction` 1) or below (−1) the value. */
export function nextInteger(value: Decimal, direction: number): Decimal {
  const [digits, unit] = aligned(value, ONE)
  const isTruncatedPast = (digits % unit) * BigInt(direction) < 0n
  return { digits: digits / unit + (isTruncatedPast ? 0n : BigInt(direction)), exponent: 0 }
}

/**
 * Prints as Java's `BigDecimal.toString` does, to match the numbers in the schema text that Confluent's registry
 * stores.
 */
export function printDecimal({ digits, exponent }: Decimal): string {
  const sign = digits < 0n ? '-' : ''
  const text = String(digits < 0n ? -digits : digits)
  const scientific = exponent + text.length - 1
  if (exponent === 0) return sign + text
  if (exponent < 0 && scientific >= -6) {
    const padded = text.padStart(1 - exponent, '0')
    return `${sign}${padded.slice(0, exponent)}.${padded.slice(exponent)}`
  }
  return `${sign}${text[0]}${text.length > 1 ? '.' : ''}${text.slice(1)}E${scientific < 0 ? '' : '+'}${scientific}`
}

/** Returns the same string for values that JSON Schema treats as equal, such as 1 and 1.0. */
export function valueKey(value: JsonValue): string {
  return printJson(sortKeys(value), { printNumber: numberKey })
}

function numberKey(number: JsonNumber): string {
  const { digits, exponent } = decimalOf(number)
  if (digits === 0n) return '0'
  const text = String(digits)
  let end = text.length
  while (text[end - 1] === '0') end--
  return `${text.slice(0, end)}e${exponent + text.length - end}`
}

function aligned(left: Decimal, right: Decimal): [bigint, bigint] {
  const shift = left.exponent - right.exponent
  if (shift >= 0) return [left.digits * 10n ** BigInt(shift), right.digits]
  return [left.digits, right.digits * 10n ** BigInt(-shift)]
}
