/** Converts the literals of defaults and options to scalar values, and prints scalar values as protoc does. */

import { isUtf8 } from 'node:buffer'
import type { EnumDescriptorProto } from '@bufbuild/protobuf/wkt'
import { isBytes } from '@ottla/base'
import { keywordOf, type Literal, Type } from './source-file.ts'
import { integerOf } from './tokens.ts'

/** Integers are bigints, and floating-point values are numbers. */
export type Scalar = bigint | number | boolean | string | Uint8Array

const SHORT_ESCAPES: Readonly<Record<string, string>> = {
  '\n': 'n',
  '\r': 'r',
  '\t': 't',
  '"': '"',
  "'": "'",
  '\\': '\\',
}
/** Longer literals are out of range for every integer type, and slow to convert. */
const INTEGER_LENGTH_MAX = 400

/** Returns null if the literal is not a value of the type. The type is not an enum or a message. */
export function scalarOf(literal: Literal, type: Type): Scalar | null {
  if (type === Type.STRING || type === Type.BYTES) {
    if (literal.kind !== 'string') return null
    if (type === Type.BYTES) return literal.bytes
    return isUtf8(literal.bytes) ? literal.bytes.toString() : null
  }
  if (!('isNegative' in literal)) return null
  const { kind, text, isNegative } = literal
  if (type === Type.BOOL) return !isNegative && (text === 'true' || text === 'false') ? text === 'true' : null
  if (kind === 'integer' && text.length > INTEGER_LENGTH_MAX) return null
  if (type === Type.FLOAT || type === Type.DOUBLE) {
    if (kind === 'identifier' && text !== 'inf' && text !== 'nan') return null
    const size = kind === 'integer' ? Number(integerOf(text)) : Number(text.replace('inf', 'Infinity'))
    return (isNegative ? -1 : 1) * (type === Type.FLOAT ? Math.fround(size) : size)
  }
  if (kind !== 'integer') return null
  const [min, max] = rangeOf(type)
  const value = (isNegative ? -1n : 1n) * integerOf(text)
  return value >= min && value <= max && !(isNegative && min === 0n) ? value : null
}

/** Describes the values of a scalar type, for an error message. */
export function describeType(type: Type): string {
  if (type === Type.STRING) return 'a UTF-8 string in quotes'
  if (type === Type.BYTES) return 'a string in quotes'
  if (type === Type.BOOL) return 'true or false'
  return type === Type.FLOAT || type === Type.DOUBLE ? 'a number' : `an integer from ${rangeOf(type).join(' to ')}`
}

export function describeEnum({ name, value }: EnumDescriptorProto): string {
  return `a value of the enum ${name}, such as ${value.at(-1)?.name}`
}

function rangeOf(type: Type): [bigint, bigint] {
  const keyword = keywordOf(type)
  const bits = BigInt(keyword.slice(-2))
  return /^[uf]/.test(keyword) ? [0n, 2n ** bits - 1n] : [-(2n ** (bits - 1n)), 2n ** (bits - 1n) - 1n]
}

/** The value as a descriptor's `default_value` holds it. Strings are raw, and bytes have C escapes. */
export function defaultText(value: Scalar, type: Type): string {
  if (isBytes(value)) return escaped(Buffer.from(value).toString('latin1'), /[^ -~]|["'\\]/g)
  if (typeof value !== 'number' || (type !== Type.FLOAT && type !== Type.DOUBLE)) return String(value)
  if (!Number.isFinite(value)) return String(value).replace('Infinity', 'inf').toLowerCase()
  const short = withDigits(value, type === Type.FLOAT ? 6 : 15)
  const isExact = (type === Type.FLOAT ? Math.fround(Number(short)) : Number(short)) === value
  // protoc prints a subnormal float in the long form, because it treats the underflow when parsing the short form as a
  // failed round trip.
  const isSubnormal = type === Type.FLOAT && Math.abs(value) < 2 ** -126
  return isExact && !isSubnormal ? short : withDigits(value, type === Type.FLOAT ? 9 : 17)
}

export function literalText(value: Scalar, type: Type): string {
  if (type === Type.STRING) return stringLiteral(String(value))
  return type === Type.BYTES ? `"${defaultText(value, type)}"` : defaultText(value, type)
}

export function stringLiteral(text: string): string {
  return `"${escaped(text, /[^ -~\u0080-\uffff]|["\\]/g)}"`
}

function escaped(text: string, pattern: RegExp): string {
  return text.replace(pattern, (one) => `\\${SHORT_ESCAPES[one] ?? one.charCodeAt(0).toString(8).padStart(3, '0')}`)
}

/** Formats a number as C's `%.Ng` does. */
function withDigits(value: number, digits: number): string {
  if (value === 0) return Object.is(value, -0) ? '-0' : '0'
  const trimmed = (text: string): string => (text.includes('.') ? text.replace(/\.?0*$/, '') : text)
  const [mantissa, power] = value.toExponential(digits - 1).split('e') as [string, string]
  if (Number(power) >= -4 && Number(power) < digits) return trimmed(value.toFixed(digits - 1 - Number(power)))
  return `${trimmed(mantissa)}e${power[0]}${power.slice(1).padStart(2, '0')}`
}
