/**
 * Validates and skips the parts of JSON text. Each function takes the position at which a part starts, returns the
 * position after it, and throws FormatError if it is invalid. The syntax is that of DuckDB's reader, which also accepts
 * NaN, Infinity and trailing commas.
 */
import { FormatError } from '@ottla/schemas'

const TAB = 9
const NEWLINE = 10
const RETURN = 13
const SPACE = 32
export const QUOTE = 34
const PLUS = 43
const COMMA = 44
export const MINUS = 45
export const POINT = 46
const ZERO = 48
const NINE = 57
const COLON = 58
export const OPEN_BRACKET = 91
const BACKSLASH = 92
export const CLOSE_BRACKET = 93
const LETTER_E = 101
export const OPEN_BRACE = 123
export const CLOSE_BRACE = 125
const LOWER_CASE_BIT = 32
const ASCII_END = 128
const [TRUE, FALSE, NULL] = [Buffer.from('true'), Buffer.from('false'), Buffer.from('null')]
const NON_FINITE = /^-?(nan|infinity|inf)/i
const NON_FINITE_BYTES_MAX = '-infinity'.length

const NESTING_MAX = 500

export function invalid(): FormatError {
  return new FormatError('the value is not valid JSON')
}

export function checkDepth(depth: number): void {
  if (depth > NESTING_MAX) throw new FormatError('the value is nested too deeply')
}

export function skipSpace(bytes: Buffer, start: number): number {
  let at = start
  for (; at < bytes.length; at++) {
    const byte = bytes[at]!
    if (byte > SPACE || (byte !== SPACE && byte !== NEWLINE && byte !== RETURN && byte !== TAB)) break
  }
  return at
}

/** Skips from the end of a member's name to its value. */
export function skipColon(bytes: Buffer, start: number): number {
  const at = bytes[start] === COLON ? start : skipSpace(bytes, start)
  if (bytes[at] !== COLON) throw invalid()
  return bytes[at + 1]! > SPACE ? at + 1 : skipSpace(bytes, at + 1)
}

/** Skips from the end of an element to the next element, or to the closing bracket. */
export function skipComma(bytes: Buffer, start: number, closing: number): number {
  const at = bytes[start]! > SPACE ? start : skipSpace(bytes, start)
  const byte = bytes[at]
  if (byte === closing) return at
  if (byte !== COMMA) throw invalid()
  return bytes[at + 1]! > SPACE ? at + 1 : skipSpace(bytes, at + 1)
}

export function startsWith(bytes: Buffer, at: number, token: Buffer): boolean {
  const { length } = token
  if (at + length > bytes.length) return false
  for (let i = 0; i < length; i++) if (bytes[at + i] !== token[i]) return false
  return true
}

export function skipValue(bytes: Buffer, at: number, depth: number): number {
  const byte = bytes[at]!
  if (byte === QUOTE) return skipString(bytes, at)
  if (byte <= NINE) return skipNumber(bytes, at)
  if (byte === OPEN_BRACE) return skipContainer(bytes, at, depth)
  return byte === OPEN_BRACKET ? skipContainer(bytes, at, depth) : skipWord(bytes, at)
}

function skipContainer(bytes: Buffer, start: number, depth: number): number {
  checkDepth(depth)
  const closing = bytes[start] === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET
  let at = skipSpace(bytes, start + 1)
  while (bytes[at] !== closing) {
    if (closing === CLOSE_BRACE) at = skipColon(bytes, skipString(bytes, at))
    at = skipComma(bytes, skipValue(bytes, at, depth + 1), closing)
  }
  return at + 1
}

/** Skips `true`, `false`, `null`, NaN or an infinity. */
export function skipWord(bytes: Buffer, at: number): number {
  const word = bytes[at] === NULL[0] ? NULL : bytes[at] === TRUE[0] ? TRUE : FALSE
  if (startsWith(bytes, at, word)) return at + word.length
  const match = NON_FINITE.exec(bytes.toString('latin1', at, at + NON_FINITE_BYTES_MAX))
  if (match === null) throw invalid()
  return at + match[0].length
}

export function isNull(bytes: Buffer, at: number): boolean {
  return startsWith(bytes, at, NULL)
}

/** Whether a valid word is `true` or `false`. */
export function isBoolean(bytes: Buffer, at: number): boolean {
  return bytes[at] === TRUE[0] || bytes[at] === FALSE[0]
}

export function isDigit(byte: number | undefined): boolean {
  return byte! >= ZERO && byte! <= NINE
}

export function skipNumber(bytes: Buffer, start: number): number {
  const first = bytes[start] === MINUS ? start + 1 : start
  if (!isDigit(bytes[first])) return skipWord(bytes, start)
  let at = bytes[first] === ZERO ? first + 1 : skipDigits(bytes, first)
  if (bytes[at] === POINT) at = skipDigits(bytes, at + 1)
  if ((bytes[at]! | LOWER_CASE_BIT) !== LETTER_E) return at
  return skipDigits(bytes, bytes[at + 1] === PLUS || bytes[at + 1] === MINUS ? at + 2 : at + 1)
}

export function skipDigits(bytes: Buffer, start: number): number {
  let at = start
  while (isDigit(bytes[at])) at++
  if (at === start) throw invalid()
  return at
}

export function skipString(bytes: Buffer, start: number): number {
  if (bytes[start] !== QUOTE) throw invalid()
  const { length } = bytes
  for (let at = start + 1; at < length;) {
    const byte = bytes[at]!
    if (byte === QUOTE) return at + 1
    if (byte === BACKSLASH) at = skipEscape(bytes, at)
    else if (byte >= ASCII_END) at = skipCharacter(bytes, at)
    else if (byte >= SPACE) at++
    else break
  }
  throw invalid()
}

function skipEscape(bytes: Buffer, at: number): number {
  if ('"\\/bfnrt'.includes(String.fromCharCode(bytes[at + 1] ?? 0))) return at + 2
  const text = bytes.toString('latin1', at, at + 12)
  if (/^\\u(?![dD][89a-fA-F])[\da-fA-F]{4}/.test(text)) return at + 6
  if (/^\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}/.test(text)) return at + 12
  throw new FormatError('a string has an invalid escape or a lone surrogate')
}

/** Skips a UTF-8 sequence of two to four bytes (RFC 3629, section 4). */
function skipCharacter(bytes: Buffer, start: number): number {
  const [lead, second] = [bytes[start]!, bytes[start + 1]!]
  const secondMin = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80
  const secondMax = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf
  if (!(lead >= 0xc2 && lead <= 0xf4 && second >= secondMin && second <= secondMax)) throw invalid()
  const end = start + (lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4)
  for (let at = start + 2; at < end; at++) if ((bytes[at]! & 0xc0) !== 0x80) throw invalid()
  return end
}
