/**
 * Converts the text of a value, such as a CSV cell, to what the encoders take for its field. Whether a text stands for
 * null is the caller's decision.
 */
import { FormatError } from '../byte-reader.ts'
import type { FieldKind, FieldType } from '../field-types/field-type.ts'
import { specialTime } from '../time-text.ts'
import { BYTES_FORMS, type BytesForm, exportedForm } from './bytes.ts'
import { isNestedText, readNested } from './nested.ts'
import { type DecimalMark, type NumberText, readNumber } from './numbers.ts'
import { TextError } from './text-error.ts'
import { type TimeOptions, TimeReader } from './times.ts'

export interface TextOptions extends TimeOptions {
  readonly decimal?: DecimalMark | undefined
  /** By default, the forms that PostgreSQL and DuckDB export are decoded, and the encoder takes `0x01ff`. */
  readonly bytes?: BytesForm | undefined
}

/** `any` is a date or an instant, whichever the text has. */
export type TextType = Omit<FieldType, 'kind'> & { readonly kind: FieldKind | 'any' }

/** What differs between the receivers of values. */
export interface Destination {
  /** Parses JSON, which may be a single number, as exactly as the receiver needs it. Throws if it is invalid. */
  parse(json: string): unknown
  /** Converts a value from ProtoJSON. Throws FormatError. */
  readonly convert?: ((value: unknown) => unknown) | undefined
  /** Receives what a number says about the decimal mark, if the options name none. */
  readonly onPoint?: (point: NonNullable<NumberText['point']>) => void
}

const BOOLEANS = new Map([
  ...['true', 't', 'yes', 'y', '1', 'wahr', 'ja', 'vrai', 'oui'].map((word) => [word, true] as const),
  ...['false', 'f', 'no', 'n', '0', 'falsch', 'nein', 'faux', 'non'].map((word) => [word, false] as const),
])
/** A double holds any whole number of this many digits, and a float of 7. */
const EXACT_DIGITS = { double: 15, float: 7 } as const

export class TextReader {
  readonly #options: TextOptions
  readonly #times: TimeReader

  /** Throws RangeError for an unknown time zone. */
  constructor(options: TextOptions) {
    this.#options = options
    this.#times = new TimeReader(options)
  }

  /** Throws TextError. */
  read(text: string, type: TextType, to: Destination): unknown {
    try {
      if (type.parts === undefined && type.kind !== 'json') return this.#scalar(text, type, to, this.#options)
      if (isNestedText(text, type))
        return readNested(text, type, (part, own, forms) => this.#scalar(part, own, { parse: to.parse }, forms))
      const value = this.#scalar(text, type, to, this.#options)
      return to.convert === undefined ? value : to.convert(value)
    } catch (error) {
      throw error instanceof FormatError ? new TextError(`does not match its field: ${error.message}`) : error
    }
  }

  #scalar(text: string, type: TextType, to: Destination, { bytes, decimal }: TextOptions): unknown {
    const { kind, scale, time } = type
    switch (kind) {
      case 'text': {
        const form = type.isBytes === true ? (bytes ?? exportedForm(text)) : null
        return form === null ? text : BYTES_FORMS[form](text)
      }
      case 'symbol':
        return text
      case 'boolean':
        return booleanOf(text)
      case 'null':
      case 'json':
        return parsedJson(text, to)
      case 'decimal':
        return withinScale(numberOf(text, type, to, decimal), scale)
      case 'integer':
        return to.parse(wholeNumber(numberOf(text, type, to, decimal)))
      case 'number':
        return parsedJson(numberOf(text, type, to, decimal), to)
      case 'float':
      case 'double':
        return nonFinite(text) ?? to.parse(floatingPoint(numberOf(text, type, to, decimal), kind))
      default:
        if (time !== undefined && specialTime(text, time) !== null) return text
        return withinScale(this.#times.read(text, kind), scale)
    }
  }
}

function numberOf(written: string, { kind }: TextType, to: Destination, mark: DecimalMark | undefined): string {
  const { text, point } = readNumber(written, { mark, isExact: kind === 'integer' || kind === 'decimal' })
  if (point !== null) to.onPoint?.(point)
  return text
}

function booleanOf(text: string): boolean {
  const value = BOOLEANS.get(text) ?? BOOLEANS.get(text.toLowerCase())
  if (value === undefined) throw new TextError('is neither true nor false')
  return value
}

function parsedJson(text: string, to: Destination): unknown {
  try {
    return to.parse(text)
  } catch (error) {
    throw new TextError(error instanceof SyntaxError ? 'is not JSON, which its field needs' : 'is out of range')
  }
}

function withinScale(text: string, scale: number | undefined): string {
  const point = text.indexOf('.')
  if (scale !== undefined && point >= 0 && /[1-9]/.test(text.slice(point + 1 + scale)))
    throw new TextError(`has more than the ${scale} decimal places of its field`)
  return text
}

function wholeNumber(text: string): string {
  const whole = text.includes('.') ? text.replace(/\.0+$/, '') : text
  if (/[.e]/.test(whole)) throw new TextError('is not a whole number')
  return whole === '-0' ? '0' : whole
}

function nonFinite(text: string): string | null {
  const match = /^([-+]?)(?:(nan)|inf|infinity)$/i.exec(text)
  if (match === null) return null
  return match[2] !== undefined ? 'NaN' : match[1] === '-' ? '-Infinity' : 'Infinity'
}

/** A fraction is rounded to the type's precision. A whole number may be an id, so it must be exact. */
function floatingPoint(text: string, kind: 'float' | 'double'): string {
  const stored = kind === 'float' ? Math.fround(Number(text)) : Number(text)
  const isLost = !Number.isFinite(stored) || (stored === 0 && /^[^e]*[1-9]/.test(text))
  if (isLost || (text.length > EXACT_DIGITS[kind] && /^-?\d+$/.test(text) && !hasDigits(stored, text)))
    throw new TextError(`does not fit into a ${kind}`)
  return text
}

/** Zeros at the end only give the magnitude, as in 1e23, which no double equals. */
function hasDigits(stored: number, whole: string): boolean {
  const digits = whole.replaceAll(/^-|(?<=[1-9])0+$/g, '')
  const forms = [stored.toExponential(Math.min(digits.length - 1, 100)), stored.toExponential()]
  return forms.some((form) => form.replaceAll(/[-.]|e.*/g, '') === digits)
}
