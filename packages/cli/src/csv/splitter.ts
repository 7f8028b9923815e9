/**
 * Splits text into rows of cells. A quote has a meaning only at the start of a cell, so `5" disk` is text. CSV parsers
 * allow that only if an unclosed quote may also swallow rows, and they cannot read the escapes of databases:
 *
 * - PostgreSQL's text format, MySQL and MariaDB escape in every cell. A backslash before the delimiter or a line break
 *   makes it text, and the cell `\N` is NULL. MySQL writes CR and binary data as they are.
 * - Spark escapes only the quote and the backslash, and only within quotes.
 */
import { isUtf8 } from 'node:buffer'
import type { Dialect, Row, Split } from './row.ts'
import { CR, LF } from './text-blocks.ts'

export const DATABASE_NULL = String.raw`\N`

const QUOTE = 0x22
const BACKSLASH = 0x5c
const CONTROLS = new Map(Object.entries({ 0: '\0', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v', Z: '\x1a' }))
/** Captures the letter or digit of an escape that no database writes. */
const UNKNOWN_ESCAPE = /\\(?:[0bfnrtvZ]|([a-zA-Z\d])|.)/gs

type Stop = NonNullable<Split['fault']> | 'incomplete' | 'done'

/** Splits up to the first row that is invalid or incomplete. Without `isEnd`, more text may follow. */
export function splitRows(bytes: Buffer, place: { dialect: Dialect; line: number; isEnd: boolean }): Split {
  return new Splitter(bytes, place).split()
}

class Splitter {
  readonly #dialect: Dialect
  readonly #isEnd: boolean
  readonly #hasEscapes: boolean
  /** A database's cell may be binary. In Latin-1, each character is a byte. */
  readonly #encoding: 'latin1' | 'utf8'
  readonly #text: string
  readonly #delimiters: readonly string[]
  /** 1 for the lowest byte of each character that may end a cell without quotes, or escape. */
  readonly #stops = new Uint8Array(256)
  #at = 0
  #line: number

  constructor(bytes: Buffer, { dialect, line, isEnd }: { dialect: Dialect; line: number; isEnd: boolean }) {
    this.#dialect = dialect
    this.#isEnd = isEnd
    this.#line = line
    this.#hasEscapes = dialect.escapedEnd !== null
    this.#encoding = this.#hasEscapes ? 'latin1' : 'utf8'
    this.#text = bytes.toString(this.#encoding)
    this.#delimiters = dialect.delimiters.map((one) => Buffer.from(one).toString(this.#encoding))
    for (const stop of [...this.#delimiters, '\r', '\n', '\\']) this.#stops[stop.charCodeAt(0) & 0xff] = 1
  }

  split(): Split {
    const rows: Row[] = []
    for (;;) {
      const start = this.#at
      const row = start < this.#text.length ? (this.#endMarker() ?? this.#row()) : 'incomplete'
      if (typeof row === 'string') {
        const rest = Buffer.from(row === 'done' ? '' : this.#text.slice(start), this.#encoding)
        return { rows, rest, line: this.#line, fault: row === 'incomplete' || row === 'done' ? null : row }
      }
      if (row.cells.length > 1 || row.quoted !== undefined || /[^\r\n]/.test(row.cells[0]!)) rows.push(row)
      this.#line = row.nextLine
    }
  }

  /** PostgreSQL's text format may end with the line `\.`, which is no row. */
  #endMarker(): Stop | null {
    if (!this.#hasEscapes || !this.#text.startsWith('\\.', this.#at)) return null
    const after = this.#text.slice(this.#at + 2)
    if (after.trim() === '') return this.#isEnd ? 'done' : 'incomplete'
    return /^\r?\n/.test(after) ? 'after-end' : null
  }

  #row(): Row | Stop {
    const text = this.#text
    const { isPadded, quotes } = this.#dialect
    const rowStart = this.#at
    const cells: string[] = []
    let quoted: true[] | undefined
    for (let at = rowStart; ;) {
      const start = isPadded ? this.#afterSpaces(at) : at
      const isQuoted = quotes !== 'none' && text.charCodeAt(start) === QUOTE
      const closed = isQuoted ? this.#afterQuotes(start) : start
      if (closed === null) return 'incomplete'
      const end = this.#cellEnd(closed)
      if (isQuoted && end > (isPadded ? this.#afterSpaces(closed) : closed)) return 'quote'
      const written = isQuoted ? text.slice(start + 1, closed - 1) : text.slice(start, end)
      const cell = this.#unescaped(written, isQuoted)
      if (cell === null) return 'escape'
      if (isQuoted || cell !== written) {
        quoted ??= []
        quoted[cells.length] = true
      }
      cells.push(isPadded && !isQuoted ? cell.trimEnd() : cell)
      at = end + this.#delimiterLength(end)
      if (at > end) continue
      if (end === text.length && !this.#isEnd) return 'incomplete'
      this.#at = end + this.#rowEndLength(end)
      const line = this.#line
      const mayWrap = quoted !== undefined || this.#hasEscapes
      const row = { cells, quoted, line, nextLine: line + 1 + (mayWrap ? this.#lineEnds(rowStart, this.#at - 1) : 0) }
      return this.#hasEscapes ? decoded(row) : row
    }
  }

  #afterSpaces(from: number): number {
    let at = from
    while (/[^\S\r\n]/.test(this.#text.charAt(at)) && this.#delimiterLength(at) === 0) at++
    return at
  }

  /** Returns null if the quote is not closed. */
  #afterQuotes(start: number): number | null {
    const text = this.#text
    const mayEscape = this.#hasEscapes || this.#dialect.quotes === 'backslash'
    for (let at = start + 1; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code === QUOTE && text.charCodeAt(at + 1) !== QUOTE) return at + 1
      if (code === QUOTE || (code === BACKSLASH && mayEscape)) at++
    }
    return null
  }

  #cellEnd(from: number): number {
    const text = this.#text
    const stops = this.#stops
    for (let at = from; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (stops[code & 0xff] === 0) continue
      if (code === BACKSLASH && this.#hasEscapes) at++
      else if (this.#delimiterLength(at) > 0 || this.#rowEndLength(at) > 0) return at
    }
    return text.length
  }

  #delimiterLength(at: number): number {
    const code = this.#text.charCodeAt(at)
    for (const one of this.#delimiters)
      if (one.charCodeAt(0) === code && (one.length === 1 || this.#text.startsWith(one, at))) return one.length
    return 0
  }

  #rowEndLength(at: number): number {
    const text = this.#text
    const { escapedEnd } = this.#dialect
    if (escapedEnd !== null) return text.startsWith(escapedEnd, at) ? escapedEnd.length : 0
    const code = text.charCodeAt(at)
    return code === CR && text.charCodeAt(at + 1) === LF ? 2 : Number(code === CR || code === LF)
  }

  #lineEnds(from: number, to: number): number {
    const text = this.#text
    let count = 0
    for (let at = from; at < to; at++) {
      const code = text.charCodeAt(at)
      if (code === LF || (code === CR && text.charCodeAt(at + 1) !== LF)) count++
    }
    return count
  }

  /** Returns null for an unknown escape, which shows that the file's backslashes are text. */
  #unescaped(written: string, isQuoted: boolean): string | null {
    if (!this.#hasEscapes) {
      if (!isQuoted) return written
      if (this.#dialect.quotes === 'backslash') return written.replaceAll(/\\(["\\])|"(")/g, '$1$2')
      return written.includes('"') ? written.replaceAll('""', '"') : written
    }
    if (isQuoted ? !/["\\]/.test(written) : written === DATABASE_NULL || !written.includes('\\')) return written
    if (written.matchAll(UNKNOWN_ESCAPE).some((match) => match[1] !== undefined)) return null
    const escapes = isQuoted ? /\\.|""/gs : /\\./gs
    return written.replaceAll(escapes, (pair) => CONTROLS.get(pair[1]!) ?? pair[1]!)
  }
}

/** Turns cells in Latin-1 into the text that their bytes are in UTF-8. */
function decoded(row: Row): Row {
  let binary: Map<number, Buffer> | undefined
  const cells = row.cells.map((cell, index) => {
    if (!/[\x80-\xff]/.test(cell)) return cell
    const bytes = Buffer.from(cell, 'latin1')
    if (isUtf8(bytes)) return bytes.toString()
    binary = (binary ?? new Map<number, Buffer>()).set(index, bytes)
    return `0x${bytes.toString('hex')}`
  })
  return { ...row, cells, binary }
}
