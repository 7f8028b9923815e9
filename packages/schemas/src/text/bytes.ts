/** The ways in which text can stand for bytes. */
import { bytesText, HEX_BYTES } from '../display/json-values.ts'
import { utf8Text } from '../exact-values.ts'
import { ValueError, wrongType } from '../value-error.ts'

/**
 * `raw`: the text's own bytes. `hex`: `01ff`, also after `0x` or `\x`. `escaped`: `\x01\xFFab`, as DuckDB writes a
 * BLOB. `octal`: `\001\377ab`, as PostgreSQL writes it with `bytea_output=escape`.
 */
export type BytesForm = 'raw' | 'hex' | 'base64' | 'escaped' | 'octal'

/** Throws ValueError. */
export type BytesOf = (text: string) => Buffer

const POSTGRES_HEX = /^\\x[\da-f]*$/
/** DuckDB escapes exactly these bytes: quotes, the backslash, and all that are not printable ASCII. */
const NEEDED_ESCAPE = /\\x(?:[0189A-F][\dA-F]|22|27|5C|7F)/g
const ANY_ESCAPE = /\\x([\dA-F]{2})/gi
const UNESCAPED = /^[ !#-&(-[\]-~]*$/
const OCTAL_ESCAPE = /\\(\\|[0-3][0-7]{2})/g
/** With the padding that encoders write. */
const BASE64 = /^(?=.)[\w+/-]*([AQgw]==|[AEIMQUYcgkosw048]=)?$/
/** The lengths at which the encoders of MIME, PEM and databases wrap their lines. */
const LINE_LENGTHS = [60, 64, 76]
/** The encoders for URLs write no padding. Every other short word would fit that, so this needs a length and both cases. */
const UNPADDED = /^(?=.*[a-z])(?=.*[A-Z])(?=.{16})[\w+/-]+$/

export const BYTES_FORMS: Readonly<Record<BytesForm, BytesOf>> = {
  raw: (text) => Buffer.from(utf8Text(text)),
  hex: hexBytes,
  base64: base64Bytes,
  escaped: escapedBytes,
  octal: octalBytes,
}

/** Reads what `ottla consume --decode` prints: `0x01ff`, or else text. */
export function shownBytes(text: string): Buffer {
  return HEX_BYTES.test(text) ? hexBytes(text) : BYTES_FORMS.raw(text)
}

/**
 * Like `shownBytes`, but throws ValueError for a text that is also valid in another form. `base64Option` is the option
 * that the error names for base64.
 */
export function strictBytes(text: string, base64Option: string): Buffer {
  const form = HEX_BYTES.test(text) ? null : otherForm(text)
  if (form === null) return shownBytes(text)
  const forms = form === 'hex' && isBase64(text) ? [form, 'base64'] : [form]
  const options = forms.map((one) => (one === 'base64' ? base64Option : `--bytes ${one}`))
  throw new ValueError(
    `the string in a bytes field may be text, or bytes in the form ${forms.join(' or ')}. Add --bytes raw or ${options.join(' or ')}`,
  )
}

/** Returns the text of bytes that `strictBytes` reads back. */
export function unambiguousText(bytes: Buffer): string {
  const text = bytesText(bytes)
  return otherForm(text) === null ? text : `0x${bytes.toString('hex')}`
}

function otherForm(text: string): BytesForm | null {
  if (text.length % 2 === 0 && /^([\da-f]+|[\dA-F]+)$/.test(text)) return 'hex'
  if (isBase64(text)) return 'base64'
  return exportedForm(text) ?? (text.includes('\\') && isOctal(text) ? 'octal' : null)
}

/**
 * Returns the form of a text that looks like a database's export of bytes, and otherwise null. `\x01ff` has both forms,
 * and is taken for PostgreSQL's two bytes, so `unambiguousBlob` avoids it.
 */
export function exportedForm(text: string): 'hex' | 'escaped' | null {
  if (!text.includes('\\x')) return null
  if (text.length % 2 === 0 && POSTGRES_HEX.test(text)) return 'hex'
  return UNESCAPED.test(text.replace(NEEDED_ESCAPE, '')) || text.replace(ANY_ESCAPE, '') === '' ? 'escaped' : null
}

/** Takes DuckDB's text of a BLOB. If that has another reading, escapes every byte, which means the same to DuckDB. */
export function unambiguousBlob(text: string): string {
  if (!HEX_BYTES.test(text) && (otherForm(text) ?? 'escaped') === 'escaped') return text
  return escapedBytes(text).toString('hex').toUpperCase().replaceAll(/../g, '\\x$&')
}

function hexBytes(text: string): Buffer {
  const digits = text.replace(/^[0\\]x/i, '')
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) throw wrongType('hex digits', text)
  return Buffer.from(digits, 'hex')
}

/** Accepts both alphabets, with or without padding, as Protobuf's libraries do, and wrapped lines. Throws ValueError. */
export function base64Bytes(given: string): Buffer {
  const text = unwrapped(given)
  if (!/^[\w+/-]*={0,2}$/.test(text) || text.replace(/=+$/, '').length % 4 === 1) throw wrongType('base64', text)
  return Buffer.from(text, 'base64')
}

function isBase64(given: string): boolean {
  const text = UNPADDED.test(given) ? given.padEnd(Math.ceil(given.length / 4) * 4, '=') : unwrapped(given)
  return text.length % 4 === 0 && BASE64.test(text)
}

/** Joins the lines of base64. A single line with a line break counts only if it is padded, because words end so too. */
function unwrapped(text: string): string {
  if (!text.includes('\n')) return text
  const lines = text.replace(/\r?\n$/, '').split(/\r?\n/)
  const isFull = ({ length }: string): boolean => LINE_LENGTHS.includes(length)
  const isWrapped = lines.length === 1 ? lines[0]!.endsWith('=') : lines.slice(0, -1).every(isFull)
  return isWrapped ? lines.join('') : text
}

function isOctal(text: string): boolean {
  return /^[ -[\]-~]*$/.test(text.replace(OCTAL_ESCAPE, ''))
}

function octalBytes(text: string): Buffer {
  if (!isOctal(text)) throw wrongType(String.raw`ASCII with escapes like \377`, text)
  const unescaped = (_: string, code: string) => (code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8)))
  return Buffer.from(text.replace(OCTAL_ESCAPE, unescaped), 'latin1')
}

function escapedBytes(text: string): Buffer {
  if (/[^\p{ASCII}]|\\(?!x[\dA-Fa-f]{2})/u.test(text)) throw wrongType(String.raw`ASCII with escapes like \xFF`, text)
  return Buffer.from(
    text.replace(ANY_ESCAPE, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  )
}
