/**
 * Splits files that escape with a backslash. CSV parsers only drop the backslash, so they would read `\n` as `n`, and
 * could not tell `\N` from `\\N`.
 *
 * - PostgreSQL's text format, MySQL and MariaDB escape in every cell. A backslash before the delimiter or a line break
 *   makes it text, and the cell `\N` is NULL. MySQL writes CR and binary data as they are.
 * - Spark escapes only the quote and the backslash, and only within quotes.
 */
import { isUtf8 } from 'node:buffer'
import type { Dialect, Row, Split } from './row.ts'
import { lineEndsIn } from './text-blocks.ts'

export const DATABASE_NULL = String.raw`\N`

const CONTROLS = new Map(Object.entries({ 0: '\0', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v', Z: '\x1a' }))
const IN_QUOTES = /\\.|""?/gs
/** Captures the letter or digit of an escape that no database writes. */
const UNKNOWN_ESCAPE = /\\(?:[0bfnrtvZ]|([a-zA-Z\d])|.)/gs

type Stop = NonNullable<Split['fault']> | 'incomplete'

/** Without `isEnd`, more text may follow. */
export function splitEscaped(
  bytes: Buffer,
  { dialect, line: firstLine, isEnd }: { dialect: Dialect; line: number; isEnd: boolean },
): Split {
  const scanner = new Scanner(bytes, { dialect, isEnd })
  const rows: Row[] = []
  let line = firstLine
  while (scanner.at < bytes.length) {
    const start = scanner.at
    const found = scanner.row()
    if (typeof found === 'string')
      return { rows, rest: bytes.subarray(start), line, fault: found === 'incomplete' ? null : found }
    const source = bytes.subarray(start, scanner.at)
    const ends = lineEndsIn(source)
    const nextLine = line + ends + Number(lineEndsIn(source.subarray(-1)) === 0)
    if (source.length > 2 || /[^\r\n]/.test(source.toString())) rows.push({ ...found, line, nextLine })
    line += ends
  }
  return { rows, rest: bytes.subarray(bytes.length), line, fault: null }
}

class Scanner {
  at = 0
  /** In Latin-1, so that each character is a byte. */
  readonly #text: string
  readonly #dialect: Dialect
  readonly #isEnd: boolean
  /** Finds the next escape, delimiter (group 1) or end of a row (group 2). */
  readonly #outsideQuotes: RegExp
  readonly #inQuotes = new RegExp(IN_QUOTES)

  constructor(bytes: Buffer, { dialect, isEnd }: { dialect: Dialect; isEnd: boolean }) {
    this.#text = bytes.toString('latin1')
    this.#dialect = dialect
    this.#isEnd = isEnd
    const { delimiters, escapedEnd } = dialect
    const delimiter = delimiters.map((one) => Buffer.from(one).toString('hex').replaceAll(/../g, '\\x$&')).join('|')
    const escaped = escapedEnd === null ? '' : String.raw`\\.|`
    this.#outsideQuotes = new RegExp(`${escaped}(${delimiter})|(${escapedEnd ?? '\r\n?|\n'}|$)`, 'gs')
  }

  row(): Pick<Row, 'cells' | 'quoted' | 'binary'> | Stop {
    const cells: string[] = []
    const quoted: boolean[] = []
    let binary: Map<number, Buffer> | undefined
    for (;;) {
      const start = this.at
      const isQuoted = this.#dialect.quotes !== 'none' && this.#text[start] === '"'
      const from = isQuoted ? this.#afterQuotes(start) : start
      if (from === null) return 'incomplete'
      const { index, 0: separator, 2: rowEnd } = this.#separatorAfter(from)
      if (separator === '' && !this.#isEnd) return 'incomplete'
      if (isQuoted && index > from) return 'quote'
      const written = isQuoted ? this.#text.slice(start + 1, from - 1) : this.#text.slice(start, index)
      const cell = this.#unescaped(written, isQuoted)
      if (cell === null) return 'escape'
      const bytes = /[\x80-\xff]/.test(cell) ? Buffer.from(cell, 'latin1') : null
      const isBinary = bytes !== null && !isUtf8(bytes)
      if (isBinary) binary = (binary ?? new Map<number, Buffer>()).set(cells.length, bytes)
      cells.push(bytes === null ? cell : isBinary ? `0x${bytes.toString('hex')}` : bytes.toString())
      quoted.push(isQuoted || cell !== written)
      this.at = index + separator.length
      if (rowEnd !== undefined) return { cells, quoted, binary }
    }
  }

  /** Returns null if the quote is not closed. */
  #afterQuotes(start: number): number | null {
    this.#inQuotes.lastIndex = start + 1
    for (;;) {
      const match = this.#inQuotes.exec(this.#text)
      if (match === null || match[0] === '"') return match && match.index + 1
    }
  }

  #separatorAfter(from: number): RegExpExecArray {
    this.#outsideQuotes.lastIndex = from
    for (;;) {
      const match = this.#outsideQuotes.exec(this.#text)!
      if ((match[1] ?? match[2]) !== undefined) return match
    }
  }

  /** Returns null for an unknown escape, which shows that the file's backslashes are text. */
  #unescaped(written: string, isQuoted: boolean): string | null {
    if (this.#dialect.escapedEnd === null) return isQuoted ? written.replaceAll(/\\(["\\])|"(")/g, '$1$2') : written
    if (isQuoted ? !/["\\]/.test(written) : written === DATABASE_NULL || !written.includes('\\')) return written
    if (written.matchAll(UNKNOWN_ESCAPE).some((match) => match[1] !== undefined)) return null
    const escapes = isQuoted ? /\\.|""/gs : /\\./gs
    return written.replaceAll(escapes, (pair) => CONTROLS.get(pair[1]!) ?? pair[1]!)
  }
}
