/**
 * Copies the fields that a statement reads from JSON objects to a spool. One pass over the bytes validates an object,
 * skips the other fields, and adds the copied values to the shape of the rows, so the columns come from all records
 * rather than from a sample. DuckDB then parses only the copied values. Its own inference from all records would cost
 * five times as much as the query.
 *
 * A copied value differs from the original in one way: numbers that DuckDB's parser would round are quoted.
 */
import { FormatError } from '@ottla/schemas'
import {
  CLOSE_BRACE,
  CLOSE_BRACKET,
  checkDepth,
  invalid,
  isBoolean,
  isDigit,
  isNull,
  MINUS,
  OPEN_BRACE,
  OPEN_BRACKET,
  POINT,
  QUOTE,
  skipColon,
  skipComma,
  skipDigits,
  skipNumber,
  skipSpace,
  skipString,
  skipValue,
  skipWord,
  startsWith,
} from './json-syntax.ts'
import { COLUMNS_MAX, type Field, KIND, type Shape } from './shape.ts'

/** A double preserves every decimal number of up to this many digits. */
export const SAFE_DIGITS = 15
const DOUBLE_DIGITS_MAX = 17
const INT64_DIGITS = 19
/**
 * The strings that DuckDB may read as dates or times. A column of only such strings starts with one, so the first
 * string is enough to find the candidates.
 */
const TIME_TEXT = /^(\d{1,4}-\d\d?-\d{1,4}([T ]\d\d?:.*)?|\d\d?:\d\d(:[\d.]+)?)$/
export const NUMBER_TEXT = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]\d+)?$/
/** The empty string and PostgreSQL's words occur among times, but also among other words, so the next string decides. */
const TIME_WORD = /^([+-]?infinity|epoch)?$/i
/** The bytes that may precede the first digit of a number in a string. */
const NUMBER_STARTS: readonly number[] = [...Buffer.from('+-. ')]
export const EMPTY_VALUE = 'the value is empty'
export const TOO_MANY_COLUMNS = `the table would have more than ${COLUMNS_MAX} columns`

interface Output {
  ascii(text: string): void
  /** Copies a part of valid JSON text. */
  json(source: Buffer, start: number, end: number): void
}
const NO_OUTPUT: Output = { ascii() {}, json() {} }
/** Also discards everything, and marks a dry run. */
const DISCARD: Output = { ...NO_OUTPUT }

/** Adds the types of a JSON object to a row. Throws FormatError, in which case the columns are unchanged. */
export function addJson(row: Shape, bytes: Buffer): void {
  new JsonCopier(NO_OUTPUT, row).copy(bytes)
}

export class JsonCopier {
  readonly #spool: Output
  readonly #row: Shape
  #bytes: Buffer = Buffer.alloc(0)
  /** The bytes of the current column's value before this position have been copied to the spool. */
  #copiedTo = 0
  #isValidated = false

  constructor(spool: Output, row: Shape) {
    this.#spool = spool
    this.#row = row
  }

  /**
   * Copies one JSON object as members of the current line. Throws FormatError, after which the caller must discard the
   * line.
   */
  copy(bytes: Buffer): void {
    this.#bytes = bytes
    this.#isValidated = this.#spool === DISCARD
    const start = skipSpace(bytes, 0)
    if (start === bytes.length) throw new FormatError(EMPTY_VALUE)
    // As in DuckDB, `null` is a row of NULLs.
    if (isNull(bytes, start) && skipSpace(bytes, skipWord(bytes, start)) === bytes.length) return
    if (bytes[start] !== OPEN_BRACE) throw new FormatError('the value is not a JSON object')
    if (skipSpace(bytes, this.#object(start, this.#row, 0)) < bytes.length) throw invalid()
  }

  /** Like the functions of json-syntax.ts, the following methods return the position after what they have read. */
  #object(start: number, shape: Shape, depth: number): number {
    const bytes = this.#bytes
    const count = ++shape.objectCount
    let previous: Field | null = null
    let at = skipSpace(bytes, start + 1)
    while (bytes[at] !== CLOSE_BRACE) {
      let field: Field | null = previous === null ? shape.firstField : previous.next
      if (field !== null && startsWith(bytes, at, field.token)) at += field.token.length
      else {
        const end = skipString(bytes, at)
        field = this.#lookUp(shape, bytes.toString('utf8', at, end))
        if (previous === null) shape.firstField = field
        else previous.next = field
        at = end
      }
      at = skipColon(bytes, at)
      if (field === null) at = depth === 0 ? skipValue(bytes, at, 1) : this.#value(at, shape.overflow(), depth + 1)
      else {
        if (field.partition > shape.partition) this.#touch(shape, field)
        if (field.isRead && field.seenAt === count) throw new FormatError('an object has two fields with the same name')
        field.seenAt = count
        at = depth === 0 ? this.#column(at, field) : this.#value(at, field.shape, depth + 1)
      }
      previous = field
      at = skipComma(bytes, at, CLOSE_BRACE)
    }
    return at + 1
  }

  #lookUp(shape: Shape, token: string): Field | null {
    const name: string = token.includes('\\') ? JSON.parse(token) : token.slice(1, -1)
    const known = shape.fields.get(name)
    if (known !== undefined) return known
    const isColumn = shape === this.#row
    if (isColumn && !shape.admits(name) && shape.reads(name)) throw new FormatError(TOO_MANY_COLUMNS)
    if (shape.admits(name) || !(isColumn || shape.kinds & KIND.map)) this.#validate()
    return shape.field(name)
  }

  #touch(shape: Shape, field: Field): void {
    this.#validate()
    shape.touch(field)
  }

  #column(start: number, field: Field): number {
    if (!field.isRead) return skipValue(this.#bytes, start, 1)
    const spool = this.#spool
    spool.ascii(field.label)
    this.#copiedTo = start
    const end = this.#value(start, field.shape, 1)
    spool.json(this.#bytes, this.#copiedTo, end)
    spool.ascii(',')
    return end
  }

  /** `shape` is null inside a value of type JSON, for which no types are inferred. */
  #value(at: number, shape: Shape | null, depth: number): number {
    const bytes = this.#bytes
    const byte = bytes[at]
    if (byte === QUOTE) {
      this.#note(shape, KIND.text)
      if (shape !== null) shape.counts.text++
      const end = skipString(bytes, at)
      if (shape?.firstText === null) {
        this.#validate()
        const text = bytes.toString('latin1', at + 1, end - 1)
        if (!TIME_WORD.test(text))
          shape.firstText = TIME_TEXT.test(text) ? 'time' : NUMBER_TEXT.test(text) ? 'number' : 'other'
      }
      if (shape?.hasDigitText === false && isDigit(bytes[NUMBER_STARTS.includes(bytes[at + 1]!) ? at + 2 : at + 1])) {
        this.#validate()
        shape.hasDigitText = true
      }
      return end
    }
    if (isDigit(byte === MINUS ? bytes[at + 1] : byte)) return this.#number(at, shape)
    if (byte !== OPEN_BRACE && byte !== OPEN_BRACKET) {
      const end = skipWord(bytes, at)
      if (isNull(bytes, at)) return end
      this.#note(shape, isBoolean(bytes, at) ? KIND.boolean : KIND.double)
      if (shape !== null) shape.counts[isBoolean(bytes, at) ? 'boolean' : 'number']++
      return end
    }
    checkDepth(depth)
    this.#note(shape, byte === OPEN_BRACE ? KIND.struct : KIND.list)
    if (shape !== null) shape.counts[byte === OPEN_BRACE ? 'object' : 'list']++
    if (byte === OPEN_BRACKET) return this.#elements(at, shape?.items() ?? null, depth)
    return shape === null || shape.kinds & KIND.json ? this.#elements(at, null, depth) : this.#object(at, shape, depth)
  }

  /** Reads a list, or an object whose names do not matter. */
  #elements(start: number, items: Shape | null, depth: number): number {
    const bytes = this.#bytes
    const closing = bytes[start] === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET
    let at = skipSpace(bytes, start + 1)
    while (bytes[at] !== closing) {
      if (closing === CLOSE_BRACE) at = skipColon(bytes, skipString(bytes, at))
      at = skipComma(bytes, this.#value(at, items, depth + 1), closing)
    }
    return at + 1
  }

  #number(start: number, shape: Shape | null): number {
    const bytes = this.#bytes
    const end = skipNumber(bytes, start)
    if (shape !== null) shape.counts.number++
    const first = bytes[start] === MINUS ? start + 1 : start
    const point = skipDigits(bytes, first)
    const digitsEnd = bytes[point] === POINT ? skipDigits(bytes, point + 1) : point
    if (end > digitsEnd) {
      this.#note(shape, KIND.double)
      return end
    }
    const integerDigits = point - first
    const scale = Math.max(0, digitsEnd - point - 1)
    const shortKind = scale === 0 ? KIND.safeInteger : KIND.fraction
    const kind = integerDigits + scale > SAFE_DIGITS ? this.#longNumber(start, end) : shortKind
    if (
      shape !== null &&
      (!(shape.kinds & kind) || integerDigits > shape.needed.integer || scale > shape.needed.scale)
    ) {
      this.#validate()
      shape.addNumber(kind, integerDigits, scale)
    }
    return end
  }

  /** Returns the kind of a number that a double may round, and quotes it if necessary. */
  #longNumber(start: number, end: number): number {
    const text = this.#bytes.toString('latin1', start, end)
    const kind = text.includes('.') ? (fitsDouble(text) ? KIND.fraction : KIND.decimal) : integerKind(text)
    // Quote a double that is not in its shortest form, because DuckDB would reformat it and so change its value in a
    // DECIMAL column.
    if (text.includes('.') && (kind === KIND.decimal || !isShortest(text))) {
      this.#spool.json(this.#bytes, this.#copiedTo, start)
      this.#spool.ascii(`"${text}"`)
      this.#copiedTo = end
    }
    return kind
  }

  #note(shape: Shape | null, kind: number): void {
    if (shape === null || shape.kinds & kind) return
    this.#validate()
    shape.kinds |= kind
  }

  /** Validates the record in a dry run before the columns are updated, so that a rejected record cannot affect them. */
  #validate(): void {
    if (this.#isValidated) return
    const own = this.#row.emptyRow()
    new JsonCopier(DISCARD, own).copy(this.#bytes)
    if (!this.#row.hasRoomFor(own)) throw new FormatError(TOO_MANY_COLUMNS)
    this.#isValidated = true
  }
}

function integerKind(text: string): number {
  if (Number.isSafeInteger(Number(text))) return KIND.safeInteger
  if (text.length > INT64_DIGITS + 1) return KIND.decimal
  const value = BigInt(text)
  return BigInt.asIntN(64, value) === value ? KIND.int64 : KIND.decimal
}

/** Whether converting a JSON number to a double preserves its significant digits. */
export function fitsDouble(text: string): boolean {
  const value = Number(text)
  const isSame = (digits: string): boolean =>
    digits.length <= DOUBLE_DIGITS_MAX && significantDigits(value.toPrecision(digits.length || 1)) === digits
  return String(value) === text || (Number.isFinite(value) && isSame(significantDigits(text)))
}

function isShortest(text: string): boolean {
  const shortest = String(Number(text))
  return shortest === text || significantDigits(shortest) === significantDigits(text)
}

function significantDigits(text: string): string {
  const digits = text.replace(/e.*|[-.]/gi, '').replace(/^0+/, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end)
}
