/** The ways in which text can stand for bytes. */
import { HEX_BYTES } from '../display/json-values.ts'
import { utf8Text } from '../exact-values.ts'
import { wrongType } from '../value-error.ts'

/**
 * `raw`: the text's own bytes. `hex`: `01ff`, also after `0x` or `\x`. `escaped`: `\x01\xFFab`, as DuckDB writes a
 * BLOB.
 */
export type BytesForm = 'raw' | 'hex' | 'base64' | 'escaped'

/** Throws ValueError. */
export type BytesOf = (text: string) => Buffer

const POSTGRES_HEX = /^\\x[\da-f]*$/
/** DuckDB escapes exactly these bytes: quotes, the backslash, and all that are not printable ASCII. */
const NEEDED_ESCAPE = /\\x(?:[0189A-F][\dA-F]|22|27|5C|7F)/g
const ANY_ESCAPE = /\\x([\dA-F]{2})/gi
const UNESCAPED = /^[ !#-&(-[\]-~]*$/

export const BYTES_FORMS: Readonly<Record<BytesForm, BytesOf>> = {
  raw: (text) => Buffer.from(utf8Text(text)),
  hex: hexBytes,
  base64: base64Bytes,
  escaped: escapedBytes,
}

/** Reads what `ottla consume --decode` prints: `0x01ff`, or else text. */
export function shownBytes(text: string): Buffer {
  return HEX_BYTES.test(text) ? hexBytes(text) : BYTES_FORMS.raw(text)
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

/** Takes DuckDB's text of a BLOB. If that would be read as hex, escapes every byte, which means the same to DuckDB. */
export function unambiguousBlob(text: string): string {
  if (!HEX_BYTES.test(text) && exportedForm(text) !== 'hex') return text
  return escapedBytes(text).toString('hex').toUpperCase().replaceAll(/../g, '\\x$&')
}

function hexBytes(text: string): Buffer {
  const digits = text.replace(/^[0\\]x/i, '')
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) throw wrongType('hex digits', text)
  return Buffer.from(digits, 'hex')
}

/** Accepts both alphabets, with or without padding, as Protobuf's libraries do. Throws ValueError. */
export function base64Bytes(text: string): Buffer {
  if (!/^[\w+/-]*={0,2}$/.test(text) || text.replace(/=+$/, '').length % 4 === 1) throw wrongType('base64', text)
  return Buffer.from(text, 'base64')
}

function escapedBytes(text: string): Buffer {
  if (/[^\p{ASCII}]|\\(?!x[\dA-Fa-f]{2})/u.test(text)) throw wrongType(String.raw`ASCII with escapes like \xFF`, text)
  return Buffer.from(
    text.replace(ANY_ESCAPE, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  )
}
