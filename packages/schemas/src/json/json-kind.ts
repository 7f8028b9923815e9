/**
 * Encodes and decodes JSON values whose schemas are in a schema registry. Values are validated when they are sent, and
 * when they are read with a given schema.
 */
import { msOfDate } from '@ottla/base/time'
import { type ByteReader, FormatError } from '../byte-reader.ts'
import { avroTypeOf, ConnectJson } from '../display/connect-json.ts'
import { hasProperties, isInstance, tagOf } from '../exact-values.ts'
import { plainValuesOf } from '../plain-values.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import {
  compiled,
  type Decode,
  type KindOptions,
  NO_MESSAGE_INDEXES,
  type SchemaKind,
  type SchemaWriter,
} from '../schema-kind.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'
import { connectSchemaOf, storedValue } from './connect-schema.ts'
import { JsonValidator } from './json-validator.ts'

/**
 * Matches number literals that may lose precision. A double holds any literal with up to 15 digits and an exponent of
 * up to two digits.
 */
const LONG_LITERAL = /[\d.]{16}|\d[eE][+-]?\d{3}/
/** The maximum number of digits of `toExponential`. */
const DIGITS_MAX = 101
/** The number of significant digits that is enough to round-trip any double. */
const DOUBLE_DIGITS = 17
/** The smallest normal double. Subnormal doubles have fewer significant digits. */
const NORMAL_MIN = 2 ** -1022
const BOXES = new Set(['String', 'Number', 'Boolean'])
const SHOWN_LENGTH_MAX = 40

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export class JsonKind implements SchemaKind {
  readonly type = 'JSON'
  readonly #validator: JsonValidator | null
  readonly #options: KindOptions

  constructor(options: KindOptions) {
    this.#options = options
    this.#validator = options.wanted === null ? null : new JsonValidator(options.wanted)
  }

  writer(schema: RegisteredSchema): SchemaWriter {
    const validator = new JsonValidator(schema)
    const { input = 'values', connectTypes = input !== 'values' } = this.#options
    const connect = connectTypes ? connectSchemaOf(schema.text) : null
    const encode = (value: unknown): Buffer => {
      const text = stringifyExactly(connect === null ? value : storedValue(connect, value, input))
      // Validate the value as consumers will see it, where a Date is a string.
      validator.check(JSON.parse(text))
      return Buffer.from(text)
    }
    return { recordName: validator.title, messageIndexes: NO_MESSAGE_INDEXES, encode }
  }

  /** The writer schema is needed only for `connectTypes`. */
  reader(written?: RegisteredSchema): Decode {
    const connect = this.#options.connectTypes === true && written !== undefined ? connectSchemaOf(written.text) : null
    if (connect !== null) {
      const [type, values] = [compiled(() => avroTypeOf(connect)), new ConnectJson(plainValuesOf(this.#options))]
      return (_head: ByteReader, body: ByteReader) => {
        const text = UTF8.decode(body.take(body.left))
        this.#validator?.check(JSON.parse(text))
        return values.convert(type, text)
      }
    }
    return (_head: ByteReader, body: ByteReader) => {
      const value = parseExactly(UTF8.decode(body.take(body.left)))
      this.#validator?.check(value)
      return value
    }
  }
}

/**
 * Variants of JSON.parse and JSON.stringify that throw FormatError where the built-in functions would silently change a
 * value.
 */
function parseExactly(text: string): unknown {
  if (!LONG_LITERAL.test(text)) return JSON.parse(text)
  return JSON.parse(text, (name, value: unknown, { source = '' }: { source?: string } = {}) => {
    if (typeof value !== 'number' || holds(value, source)) return value
    throw new FormatError(
      `${name === '' ? '' : `${name}: `}${source.slice(0, SHOWN_LENGTH_MAX)} does not fit into a number`,
    )
  })
}

/**
 * Whether the number represents the literal: either no precision is lost, or the literal is a printed double. Libraries
 * print the same double with different final digits (`%.17g`, Grisu2), so those digits are not compared if the literal
 * has a fraction or an exponent.
 */
function holds(value: number, literal: string): boolean {
  const digits = digitsOf(literal)
  if (!Number.isFinite(value) || digits.length > DIGITS_MAX) return false
  if (/[.eE]/.test(literal) && digits.length <= DOUBLE_DIGITS && Math.abs(value) >= NORMAL_MIN) return true
  return digits === digitsOf(String(value)) || digits === digitsOf(value.toExponential(digits.length - 1))
}

/** Returns the significant digits. */
function digitsOf(literal: string): string {
  const digits = literal.replace(/[eE].*/, '').replaceAll(/[-.]/g, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^0+/, '')
}

/**
 * Undefined properties and class methods are omitted. An object with `toJSON`, such as a Date, is encoded as the result
 * of that method.
 */
function stringifyExactly(value: unknown): string {
  const text = JSON.stringify(value)
  if (text === undefined) throw new ValueError(`Cannot encode a value of type ${typeof value} as JSON`)
  // This check runs after JSON.stringify, which has already rejected circular values.
  checkEncodable(jsonForm(value, ''))
  return text
}

/**
 * Returns what JSON.stringify encodes in place of a value. An invalid Date is returned unchanged, so that
 * `checkEncodable` rejects it.
 */
function jsonForm(value: unknown, name: string): unknown {
  if (typeof value !== 'bigint' && (typeof value !== 'object' || value === null)) return value
  const tag = tagOf(value)
  if (tag === 'Date' && msOfDate(value) === null) return value
  const { toJSON } = value as { toJSON?: unknown }
  if (typeof toJSON === 'function') return toJSON.call(value, name)
  return BOXES.has(tag) ? value.valueOf() : value
}

function checkEncodable(value: unknown): void {
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return
  if (tagOf(value) === 'Date') throw new ValueError('the Date is invalid')
  const isList = Array.isArray(value)
  if (!isList && !hasProperties(value)) throw wrongType('a JSON value', value)
  for (const [name, given] of isList ? value.entries() : Object.entries(value)) {
    const part = jsonForm(given, String(name))
    if (!isList && (part === undefined || (typeof part === 'function' && isInstance(value)))) continue
    try {
      checkEncodable(part)
    } catch (error) {
      throw errorWithin(name, error)
    }
  }
}
