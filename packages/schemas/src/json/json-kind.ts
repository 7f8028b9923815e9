/**
 * Encodes and decodes JSON values whose schemas are in a schema registry. ajv validates values when they are sent, and when they are read
 * with a given schema. Records are untrusted, so validation time must be bounded: patterns run in linear time (`re2js`), and so does
 * `uniqueItems`.
 */
import { msOfDate } from '@ottla/base/time'
import { Ajv, type ErrorObject, type Options, type ValidateFunction } from 'ajv'
import { Ajv2019 } from 'ajv/dist/2019.js'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { type ByteReader, FormatError } from '../byte-reader.ts'
import { hasProperties, isInstance, tagOf } from '../exact-values.ts'
import { decimalOf, isMultiple } from '../json-definition/decimal.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { type Decode, type KindOptions, NO_PLACE, type SchemaKind, type SchemaWriter } from '../schema-kind.ts'
import { errorWithin, ValueError, wrongType } from '../value-error.ts'
import { linearPattern } from './linear-pattern.ts'

/** Matches number literals that may lose precision. A double holds any literal with up to 15 digits and an exponent of up to two digits. */
const LONG_LITERAL = /[\d.]{16}|\d[eE][+-]?\d{3}/
/** The maximum number of digits of `toExponential`. */
const DIGITS_MAX = 101
/** The number of significant digits that is enough to round-trip any double. */
const DOUBLE_DIGITS = 17
/** The smallest normal double. Subnormal doubles have fewer significant digits. */
const NORMAL_MIN = 2 ** -1022
/** The limit below which ajv accepts the result of a floating-point division for `multipleOf`. */
const QUOTIENT_MAX = 1e21
const BOXES = new Set(['String', 'Number', 'Boolean'])
const SHOWN_LENGTH_MAX = 40

type Json = Readonly<Record<string, unknown>>

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export class JsonKind implements SchemaKind {
  readonly type = 'JSON'
  readonly #validate: ValidateFunction | null

  constructor({ wanted }: KindOptions) {
    this.#validate = wanted === null ? null : validator(wanted)
  }

  writer(schema: RegisteredSchema): SchemaWriter {
    const validate = validator(schema)
    const { title } = jsonOf(schema.text) as { title?: unknown }
    const encode = (value: unknown): Buffer => {
      const text = stringifyExactly(value)
      // Validate the value as consumers will see it, where a Date is a string.
      check(validate, JSON.parse(text))
      return Buffer.from(text)
    }
    return { recordName: typeof title === 'string' ? title : null, place: NO_PLACE, encode }
  }

  /** The writer schema is not needed to read JSON. */
  reader(): Decode {
    return (_head: ByteReader, body: ByteReader) => {
      const value = parseExactly(UTF8.decode(body.take(body.left)))
      if (this.#validate !== null) check(this.#validate, value)
      return value
    }
  }
}

function validator({ text, references }: RegisteredSchema): ValidateFunction {
  // With `$async`, ajv would return a promise instead of a verdict.
  const { $schema: draft = '', $async: _async, ...schema } = jsonOf(text)
  const options: Options = {
    strict: false,
    validateFormats: false,
    logger: false,
    ownProperties: true,
    code: { regExp: Object.assign(ajvPattern, { code: '' }) },
  }
  const ajv = newAjv(String(draft), options)
  for (const keyword of ['id', 'multipleOf', 'uniqueItems']) ajv.removeKeyword(keyword)
  ajv.addKeyword({
    keyword: 'multipleOf',
    type: 'number',
    validate: isFactor,
    errors: false,
    error: { message: ({ schema: factor }) => `must be multiple of ${factor}` },
  })
  ajv.addKeyword({ keyword: 'uniqueItems', type: 'array', schemaType: 'boolean', validate: areUnique })
  for (const { name, text: other } of references) {
    const { $schema: _draft, $async: _isAsync, ...referenced } = jsonOf(other)
    ajv.addSchema(referenced, name)
  }
  // The schema is added first, so that its `$id`s take precedence over the lookup by reference name.
  ajv.addSchema(schema)
  resolveByName(ajv, references)
  return ajv.compile(schema)
}

/** ajv treats patterns as identical if `toString` returns the same text. */
function ajvPattern(pattern: string): { test(text: string): boolean; toString(): string } {
  return { test: linearPattern(pattern).test, toString: () => pattern }
}

/** Like the registry, falls back to the reference that is named after the literal value of a `$ref`, regardless of the base URI. */
function resolveByName(ajv: Ajv | Ajv2019 | Ajv2020, references: RegisteredSchema['references']): void {
  const standard = ajv.opts.uriResolver
  const isKnown = (uri: string): boolean => Object.hasOwn(ajv.refs, uri) || Object.hasOwn(ajv.schemas, uri)
  const uris = new Map(references.map(({ name }) => [name, standard.resolve('', name)]))
  // ajv normalizes `./a.json` to `a.json` in a `$ref`, but not in a name.
  for (const [name, uri] of uris) if (!isKnown(uri)) ajv.schemas[uri] = ajv.schemas[name]
  const resolve = (base: string, target: string): string => {
    const [uri, name] = [standard.resolve(base, target), withoutFragment(target)]
    const fallback = uris.get(name)
    return !fallback || isKnown(withoutFragment(uri)) ? uri : fallback + target.slice(name.length)
  }
  ajv.opts.uriResolver = { ...standard, resolve }
}

function withoutFragment(uri: string): string {
  return uri.split('#', 1)[0]!
}

function newAjv(draft: string, options: Options): Ajv | Ajv2019 | Ajv2020 {
  if (draft.includes('2020-12')) return new Ajv2020(options)
  if (draft.includes('2019-09')) return new Ajv2019(options)
  if (draft.includes('draft-04')) throw new FormatError('the schema uses draft 4, but draft 6 or newer is required')
  return new Ajv(options)
}

/** A schema may also be `true`, for any value. */
function jsonOf(text: string): Json {
  const schema: unknown = JSON.parse(text)
  if (typeof schema === 'boolean') return schema ? {} : { not: {} }
  if (typeof schema === 'object' && schema !== null && !Array.isArray(schema)) return schema as Json
  throw new FormatError('the schema is not an object')
}

/**
 * Validators divide either doubles or decimals, and only as a decimal is 19.99 a multiple of 0.01. Both results are accepted, so that the
 * records of any producer can be read.
 */
function isFactor(factor: number, value: number): boolean {
  const quotient = value / factor
  if (Number.isInteger(quotient) && Math.abs(quotient) < QUOTIENT_MAX) return true
  return isMultiple(decimalOf({ text: String(value) }), decimalOf({ text: String(factor) }))
}

function areUnique(isWanted: boolean, items: readonly unknown[]): boolean {
  return !isWanted || new Set(items.map(sortedJson)).size === items.length
}

/** Sorts the fields, so that objects compare equal regardless of field order. */
function sortedJson(value: unknown): string {
  return JSON.stringify(value, (_name, part: unknown) => {
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part
    return Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => (a < b ? -1 : 1)))
  })
}

function check(validate: ValidateFunction, value: unknown): void {
  if (validate(value)) return
  const [error] = validate.errors ?? []
  throw new ValueError(reasonOf(error), error?.instancePath.split('/').slice(1).map(unescaped) ?? [])
}

function reasonOf(error: ErrorObject | undefined): string {
  const { keyword, message = 'the value does not match the schema', params } = error ?? {}
  if (keyword === 'additionalProperties') return `the schema has no field "${params!['additionalProperty']}"`
  if (keyword === 'enum') return `${message}: ${(params!['allowedValues'] as unknown[]).join(', ')}`
  return message
}

/** Unescapes a segment of a JSON pointer. */
function unescaped(part: string): string {
  return part.replaceAll('~1', '/').replaceAll('~0', '~')
}

/** Variants of JSON.parse and JSON.stringify that throw FormatError where the built-in functions would silently change a value. */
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
 * Whether the number represents the literal: either no precision is lost, or the literal is a printed double. Libraries print the same
 * double with different final digits (`%.17g`, Grisu2), so those digits are not compared if the literal has a fraction or an exponent.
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

/** Undefined properties and class methods are omitted. An object with `toJSON`, such as a Date, is encoded as the result of that method. */
function stringifyExactly(value: unknown): string {
  const text = JSON.stringify(value)
  if (text === undefined) throw new ValueError(`Cannot encode a value of type ${typeof value} as JSON`)
  // This check runs after JSON.stringify, which has already rejected circular values.
  checkEncodable(jsonForm(value, ''))
  return text
}

/** Returns what JSON.stringify encodes in place of a value. An invalid Date is returned unchanged, so that `checkEncodable` rejects it. */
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
