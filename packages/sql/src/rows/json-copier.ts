/**
 * Copies JSON objects to a spool. One pass over the bytes validates an object and adds its values to the shape of the rows, so the columns
 * come from all records rather than from a sample. `JSON.parse` cannot be used, because it rounds numbers.
 *
 * The copy differs from the original in two ways: fields whose names cannot be used as column names are renamed, and numbers that DuckDB's
 * parser would round are quoted.
 */
import { isUtf8 } from 'node:buffer'
import { FormatError } from '@ottla/schemas'
import { COLUMNS_MAX, type Field, KIND, Shape } from './shape.ts'
import type { Spool } from './spool.ts'

const TAB = 9
const NEWLINE = 10
const RETURN = 13
const SPACE = 32
const QUOTE = 34
const PLUS = 43
const COMMA = 44
const MINUS = 45
const POINT = 46
const ZERO = 48
const NINE = 57
const COLON = 58
const OPEN_BRACKET = 91
const BACKSLASH = 92
const CLOSE_BRACKET = 93
const LETTER_E = 101
const OPEN_BRACE = 123
const CLOSE_BRACE = 125
const LOWER_CASE_BIT = 32
const [TRUE, FALSE, NULL] = [Buffer.from('true'), Buffer.from('false'), Buffer.from('null')]

const NESTING_MAX = 500
/** A double preserves every decimal number of up to this many digits. */
const SAFE_DIGITS = 15
const DOUBLE_DIGITS_MAX = 17
const INT64_DIGITS = 19
const NOT_JSON = 'the value is not valid JSON'
const TOO_MANY_COLUMNS = `the table would have more than ${COLUMNS_MAX} columns`

type Output = Pick<Spool, 'bytes' | 'text' | 'unfoldLine'>
/** An output that discards everything, for dry runs. */
const DISCARD: Output = { bytes() {}, text() {}, unfoldLine() {} }

export class JsonCopier {
  readonly #spool: Output
  readonly #row: Shape
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0
  /** The bytes before this position have been copied to the spool. */
  #copiedTo = 0
  #infers = true
  #isValidated = false
  #hasLineBreak = false
  #hasNonAscii = false

  constructor(spool: Output, row: Shape) {
    this.#spool = spool
    this.#row = row
  }

  /**
   * Copies one JSON object, and updates the column types if `infers` is set. Throws FormatError, after which the caller must discard the
   * line.
   */
  copy(bytes: Buffer, infers: boolean): void {
    this.#bytes = bytes
    this.#at = 0
    this.#infers = infers
    this.#isValidated = this.#hasLineBreak = this.#hasNonAscii = false
    if (this.#peek() !== OPEN_BRACE) throw new FormatError('the value is not a JSON object')
    this.#copiedTo = this.#at
    this.#object(this.#row, 0)
    const end = this.#at
    if (this.#peek() >= 0 || (this.#hasNonAscii && !isUtf8(bytes))) throw new FormatError(NOT_JSON)
    this.#spool.bytes(bytes, this.#copiedTo, end)
    if (this.#hasLineBreak) this.#spool.unfoldLine()
  }

  /** Skips whitespace. Returns the next byte, or −1 at the end. */
  #peek(): number {
    const bytes = this.#bytes
    for (; this.#at < bytes.length; this.#at++) {
      const byte = bytes[this.#at]!
      if (byte > SPACE) return byte
      if (byte === NEWLINE || byte === RETURN) this.#hasLineBreak = true
      else if (byte !== SPACE && byte !== TAB) return byte
    }
    return -1
  }

  /** Copies one value. `shape` is null inside a value of type JSON, for which no types are inferred. */
  #value(shape: Shape | null, depth: number): void {
    if (depth > NESTING_MAX) throw new FormatError('the value is nested too deeply')
    const byte = this.#peek()
    if (byte === QUOTE) {
      this.#string()
      this.#note(shape, KIND.text)
    } else if (byte <= NINE) this.#number(shape)
    else if (byte === OPEN_BRACE) {
      this.#note(shape, KIND.struct)
      this.#object(shape !== null && shape.kinds & KIND.json ? null : shape, depth)
    } else if (byte === OPEN_BRACKET) {
      this.#note(shape, KIND.list)
      this.#list(shape?.items() ?? null, depth)
    } else if (this.#skips(TRUE) || this.#skips(FALSE)) this.#note(shape, KIND.boolean)
    else if (!this.#skips(NULL)) throw new FormatError(NOT_JSON)
  }

  #note(shape: Shape | null, kind: number): void {
    if (shape === null || shape.kinds & kind) return
    this.#validate()
    shape.kinds |= kind
  }

  /** Validates the record in a dry run before the columns are updated, so that a rejected record cannot affect them. */
  #validate(): void {
    if (this.#isValidated || this.#spool === DISCARD) return
    const own = new Shape()
    new JsonCopier(DISCARD, own).copy(this.#bytes, false)
    const { fields } = this.#row
    const added = [...own.fields.keys()].filter((name) => !fields.has(name))
    if (fields.size + added.length > COLUMNS_MAX) throw new FormatError(TOO_MANY_COLUMNS)
    this.#isValidated = true
  }

  #object(shape: Shape | null, depth: number): void {
    if (shape !== null) shape.objectCount++
    let previous: Field | null = null
    for (let more = this.#opens(CLOSE_BRACE); more; more = this.#continues(CLOSE_BRACE)) {
      if (this.#peek() !== QUOTE) throw new FormatError(NOT_JSON)
      if (shape === null) this.#string()
      else previous = this.#field(shape, previous)
      if (this.#peek() !== COLON) throw new FormatError(NOT_JSON)
      this.#at++
      this.#value(previous !== null && this.#infers ? previous.shape : null, depth + 1)
    }
  }

  #list(items: Shape | null, depth: number): void {
    for (let more = this.#opens(CLOSE_BRACKET); more; more = this.#continues(CLOSE_BRACKET))
      this.#value(items, depth + 1)
  }

  /** Skips the opening bracket, and also the closing bracket if the container is empty. Returns whether an element follows. */
  #opens(closing: number): boolean {
    this.#at++
    if (this.#peek() !== closing) return true
    this.#at++
    return false
  }

  #continues(closing: number): boolean {
    const byte = this.#peek()
    if (byte !== COMMA && byte !== closing) throw new FormatError(NOT_JSON)
    this.#at++
    return byte === COMMA
  }

  #field(shape: Shape, previous: Field | null): Field | null {
    const start = this.#at
    let field = previous === null ? shape.firstField : previous.next
    if (field === null || !this.#skips(field.token)) {
      field = this.#lookUp(shape)
      if (field === null) return null
      if (previous === null) shape.firstField = field
      else previous.next = field
    }
    if (field.seenAt === shape.objectCount) {
      if (shape === this.#row) throw new FormatError('the value has two fields with the same name')
      this.#note(shape, KIND.json)
    }
    field.seenAt = shape.objectCount
    if (field.isRenamed) this.#replace(start, JSON.stringify(field.column))
    return field
  }

  #lookUp(shape: Shape): Field | null {
    const start = this.#at
    this.#string()
    const token = this.#bytes.toString('utf8', start, this.#at)
    const name: string = token.includes('\\') ? JSON.parse(token) : token.slice(1, -1)
    if (!shape.fields.has(name)) this.#validate()
    const field = shape.field(name)
    if (field === null && shape === this.#row) throw new FormatError(TOO_MANY_COLUMNS)
    return field
  }

  #skips(token: Buffer): boolean {
    const bytes = this.#bytes
    const at = this.#at
    if (at + token.length > bytes.length) return false
    for (let i = 0; i < token.length; i++) if (bytes[at + i] !== token[i]) return false
    this.#at += token.length
    return true
  }

  #string(): void {
    const bytes = this.#bytes
    let allBits = 0
    for (let at = this.#at + 1; at < bytes.length; at++) {
      const byte = bytes[at]!
      if (byte === QUOTE) {
        this.#at = at + 1
        if (allBits > 127) this.#hasNonAscii = true
        return
      }
      if (byte === BACKSLASH) at += this.#escapeLength(at) - 1
      else if (byte < SPACE) break
      allBits |= byte
    }
    throw new FormatError(NOT_JSON)
  }

  #escapeLength(at: number): number {
    if ('"\\/bfnrt'.includes(String.fromCharCode(this.#bytes[at + 1] ?? 0))) return 2
    const text = this.#bytes.toString('latin1', at, at + 12)
    if (/^\\u(?![dD][89a-fA-F])[\da-fA-F]{4}/.test(text)) return 6
    if (/^\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}/.test(text)) return 12
    throw new FormatError('a string has an invalid escape or a lone surrogate')
  }

  #number(shape: Shape | null): void {
    const start = this.#at
    if (this.#byte() === MINUS) this.#at++
    const startsWithZero = this.#byte() === ZERO
    const integerDigits = this.#digits()
    if (startsWithZero && integerDigits > 1) throw new FormatError(NOT_JSON)
    const scale = this.#byte() === POINT ? this.#digitsAfter(1) : 0
    const hasExponent = (this.#byte() | LOWER_CASE_BIT) === LETTER_E
    if (hasExponent) this.#digitsAfter([PLUS, MINUS].includes(this.#bytes[this.#at + 1]!) ? 2 : 1)
    let kind: number = scale === 0 ? KIND.safeInteger : KIND.fraction
    if (hasExponent || integerDigits + scale > SAFE_DIGITS) {
      const text = this.#bytes.toString('latin1', start, this.#at)
      kind = scale === 0 && !hasExponent ? integerKind(text) : fractionKind(text, hasExponent)
      // Quote a double that is not in its shortest form, because DuckDB would reformat it and so change its value in a DECIMAL column.
      const isReprinted = kind === KIND.fraction && !isShortest(text)
      if (kind === KIND.decimal || kind === KIND.text || isReprinted) this.#replace(start, `"${text}"`)
    }
    // A number is stored as text only as a last resort. Setting both kinds marks the column as mixed, which is reported to the user.
    this.#note(shape, kind === KIND.text ? KIND.decimal : kind)
    if (shape !== null && (integerDigits > shape.integerDigits || scale > shape.scale || kind === KIND.text)) {
      this.#validate()
      shape.addNumber(kind, integerDigits, scale)
    }
  }

  #byte(): number {
    return this.#at < this.#bytes.length ? this.#bytes[this.#at]! : 0
  }

  #digitsAfter(skipped: number): number {
    this.#at += skipped
    return this.#digits()
  }

  #digits(): number {
    const bytes = this.#bytes
    const start = this.#at
    let at = start
    while (at < bytes.length && bytes[at]! >= ZERO && bytes[at]! <= NINE) at++
    if (at === start) throw new FormatError(NOT_JSON)
    this.#at = at
    return at - start
  }

  /** Replaces the bytes from `start` to the current position. */
  #replace(start: number, text: string): void {
    this.#spool.bytes(this.#bytes, this.#copiedTo, start)
    this.#spool.text(text)
    this.#copiedTo = this.#at
  }
}

function integerKind(text: string): number {
  if (Number.isSafeInteger(Number(text))) return KIND.safeInteger
  if (text.length > INT64_DIGITS + 1) return KIND.decimal
  const value = BigInt(text)
  return BigInt.asIntN(64, value) === value ? KIND.unsafeInteger : KIND.decimal
}

/** Classifies a non-integer number. It fits in a double if converting it to a double preserves its significant digits. */
function fractionKind(text: string, hasExponent: boolean): number {
  const value = Number(text)
  const isSame = (digits: string): boolean =>
    digits.length <= DOUBLE_DIGITS_MAX && significantDigits(value.toPrecision(digits.length || 1)) === digits
  const isDouble = String(value) === text || isSame(significantDigits(text))
  if (hasExponent) return isDouble ? KIND.double : KIND.text
  return isDouble ? KIND.fraction : KIND.decimal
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
