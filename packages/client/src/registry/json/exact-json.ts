/** JSON.parse and JSON.stringify that throw FormatError where the built-in ones change a value. */
import { msOfDate } from '@ottla/base/time/iso-time.ts'
import { FormatError } from '../byte-reader.ts'
import { hasProperties, isInstance, tagOf } from '../exact-values.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'

/** A number holds every literal with up to 15 digits and an exponent of up to two. */
const LONG_LITERAL = /[\d.]{16}|\d[eE][+-]?\d{3}/
/** Of `toExponential`. */
const DIGITS_MAX = 101
/** Enough to identify any double. */
const DOUBLE_DIGITS = 17
/** Smaller doubles have fewer digits. */
const NORMAL_MIN = 2 ** -1022
const BOXES = new Set(['String', 'Number', 'Boolean'])
const SHOWN_LENGTH_MAX = 40

export function parseExactly(text: string): unknown {
  if (!LONG_LITERAL.test(text)) return JSON.parse(text)
  return JSON.parse(text, (name, value: unknown, { source = '' }: { source?: string } = {}) => {
    if (typeof value !== 'number' || holds(value, source)) return value
    throw new FormatError(
      `${name === '' ? '' : `${name}: `}${source.slice(0, SHOWN_LENGTH_MAX)} does not fit into a number`,
    )
  })
}

/**
 * Whether the literal is a printed double, or the number has all its digits. Libraries print the same double with different last digits
 * (`%.17g`, Grisu2), so those of a literal with a fraction or an exponent are not compared.
 */
function holds(value: number, literal: string): boolean {
  const digits = digitsOf(literal)
  if (!Number.isFinite(value) || digits.length > DIGITS_MAX) return false
  if (/[.eE]/.test(literal) && digits.length <= DOUBLE_DIGITS && Math.abs(value) >= NORMAL_MIN) return true
  return digits === digitsOf(String(value)) || digits === digitsOf(value.toExponential(digits.length - 1))
}

/** The significant ones. */
function digitsOf(literal: string): string {
  const digits = literal.replace(/[eE].*/, '').replaceAll(/[-.]/g, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^0+/, '')
}

/** Properties that are undefined and methods of classes are left out. An object with `toJSON`, such as a Date, is what that returns. */
export function stringifyExactly(value: unknown): string {
  const text = JSON.stringify(value)
  if (text === undefined) throw new ValueError(`JSON has no form for a value of the type ${typeof value}`)
  // Only now, as JSON.stringify rejects a value that holds itself.
  check(jsonForm(value, ''))
  return text
}

/** What JSON.stringify encodes in place of a value. An invalid Date stays, for `check` to reject. */
function jsonForm(value: unknown, name: string): unknown {
  if (typeof value !== 'bigint' && (typeof value !== 'object' || value === null)) return value
  const tag = tagOf(value)
  if (tag === 'Date' && msOfDate(value) === null) return value
  const { toJSON } = value as { toJSON?: unknown }
  if (typeof toJSON === 'function') return toJSON.call(value, name)
  return BOXES.has(tag) ? value.valueOf() : value
}

function check(value: unknown): void {
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return
  if (tagOf(value) === 'Date') throw new ValueError('the Date is invalid')
  const isList = Array.isArray(value)
  if (!isList && !hasProperties(value)) throw wrongType('a value of JSON', value)
  for (const [name, given] of isList ? value.entries() : Object.entries(value)) {
    const part = jsonForm(given, String(name))
    if (!isList && (part === undefined || (typeof part === 'function' && isInstance(value)))) continue
    try {
      check(part)
    } catch (error) {
      throw errorWithin(name, error)
    }
  }
}
