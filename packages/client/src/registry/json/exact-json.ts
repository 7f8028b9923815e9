/** JSON.parse and JSON.stringify that throw FormatError where the built-in ones change a value. */
import { msOfDate } from '@ottla/base/time/iso-time.ts'
import { FormatError } from '../byte-reader.ts'
import { hasProperties } from '../exact-values.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'

/** A number holds every literal with up to 15 digits and an exponent of up to two. */
const LONG_LITERAL = /[\d.]{16}|\d[eE][+-]?\d{3}/
/** Of `toExponential`. */
const DIGITS_MAX = 101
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

/** Whether the number has the digits of the literal, in its shortest form or rounded to as many digits: C writes 0.1 with 17. */
function holds(value: number, literal: string): boolean {
  const digits = digitsOf(literal)
  if (!Number.isFinite(value) || digits.length > DIGITS_MAX) return false
  return digits === digitsOf(String(value)) || digits === digitsOf(value.toExponential(digits.length - 1))
}

/** The significant ones. */
function digitsOf(literal: string): string {
  const digits = literal.replace(/[eE].*/, '').replaceAll(/[-.]/g, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^0+/, '')
}

/** A property that is undefined is left out. An object with `toJSON`, such as a Date, is what that returns. */
export function stringifyExactly(value: unknown): string {
  const text = JSON.stringify(value)
  if (text === undefined) throw new ValueError(`JSON has no form for a value of the type ${typeof value}`)
  // Only now, as JSON.stringify rejects a value that holds itself.
  check(value)
  return text
}

function check(given: unknown): void {
  const { toJSON } = (given ?? {}) as { toJSON?: unknown }
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given) : given
  const isInvalidDate = Object.prototype.toString.call(given) === '[object Date]' && msOfDate(given) === null
  if (value === null && isInvalidDate) throw new ValueError('the Date is invalid')
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return
  if (!Array.isArray(value) && !hasProperties(value)) throw wrongType('a value of JSON', value)
  const parts = Array.isArray(value) ? value.entries() : Object.entries(value).filter(([, part]) => part !== undefined)
  for (const [name, part] of parts) {
    try {
      check(part)
    } catch (error) {
      throw errorWithin(name, error)
    }
  }
}
