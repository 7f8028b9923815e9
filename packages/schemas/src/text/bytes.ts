/** The ways in which text can stand for bytes. */
import { isObject } from '@ottla/base'
import { HEX_BYTES } from '../display/json-values.ts'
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
/** The lengths at which the encoders of MIME, PEM and databases wrap their lines. */
const LINE_LENGTHS = [60, 64, 76]

export const BYTES_FORMS: Readonly<Record<BytesForm, BytesOf>> = {
  raw: (text) => Buffer.from(utf8Text(text)),
  hex: hexBytes,
  base64: base64Bytes,
  escaped: escapedBytes,
  octal: octalBytes,
}

/**
 * Returns the reader of the strings in the bytes fields of JSON. Without a form, they are written as the decoders print
 * them, and `advice` ends the error for any other.
 */
export function jsonBytesReader(form: BytesForm | undefined, advice = ''): BytesOf {
  return (text) => {
    const isPrinted = HEX_BYTES.test(text)
    if (form === 'base64' && isPrinted)
      throw new ValueError('the string looks like hex, but bytes are to be base64. If it is, write {"base64": "…"}')
    if (form !== undefined) return BYTES_FORMS[form](text)
    if (isPrinted || text === '') return hexBytes(text)
    throw new ValueError(`${wrongType('bytes like "0x01ff" or {"base64": "…"}', text).reason}${advice}`)
  }
}

/** Whether the parsed JSON is `{"base64": "…"}`. */
export function isBase64(value: unknown): value is { readonly base64: string } {
  return isObject(value) && typeof value['base64'] === 'string' && Object.keys(value).length === 1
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

/** Takes DuckDB's text of a BLOB. Unless that has only this reading, escapes every byte, which means the same to DuckDB. */
export function unambiguousBlob(text: string): string {
  if (exportedForm(text) === 'escaped') return text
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

/** Joins the lines of base64. A single line with a line break counts only if it is padded, because words end so too. */
function unwrapped(text: string): string {
  if (!text.includes('\n')) return text
  const lines = text.replace(/\r?\n$/, '').split(/\r?\n/)
  const isFull = ({ length }: string): boolean => LINE_LENGTHS.includes(length)
  const isWrapped = lines.length === 1 ? lines[0]!.endsWith('=') : lines.slice(0, -1).every(isFull)
  return isWrapped ? lines.join('') : text
}

function octalBytes(text: string): Buffer {
  if (/[^ -[\]-~]/.test(text.replace(OCTAL_ESCAPE, ''))) throw wrongType(String.raw`ASCII with escapes like \377`, text)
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
