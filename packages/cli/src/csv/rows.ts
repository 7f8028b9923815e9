/**
 * Splits a CSV file into rows of cells, with csv-parse, and finds its delimiter. Empty lines are skipped.
 * What the rows mean is left to header.ts.
 */
import { InputError } from '@ottla/insight/record-json'
import { CsvError, parse } from 'csv-parse/sync'
import { parseEscapes, UsageError } from '../arguments/arguments.ts'
import { bytesText } from '../output/output.ts'
import { splitEscaped } from './escaped-rows.ts'
import { type Dialect, isBlank, type Quotes, type Row, type Split } from './row.ts'
import { CR, LF, lineEndsIn, ROW_BYTES_MAX, type TextOptions, textBlocks } from './text-blocks.ts'

export interface RowOptions extends TextOptions {
  readonly delimiter?: string | undefined
  readonly trim?: boolean | undefined
  readonly quotes?: Quotes | undefined
}

const SPACE = 32
const DELIMITERS = [',', ';', '\t', '|']
/** How much of a file decides between delimiters that all occur in its header. */
const SAMPLE_BYTES = 64 * 1024
/** Excel's way to name the delimiter. */
const SEP_LINE = /^"?sep=([^\r\n])"?[,;\t ]*(?=[\r\n]|$)/i
const QUOTE_ADVICE = String.raw`Within quotes, write a quote twice: "5"" disk". For \" from Spark, add --quotes backslash. For an export of MySQL or MariaDB, or PostgreSQL's text format, add --backslash-escapes. For a file without quoting, add --quotes none`

/** Yields the rows of each block of the file. Throws InputError. */
export async function* csvRows(
  chunks: AsyncIterable<Buffer>,
  options: RowOptions,
): AsyncGenerator<{ readonly rows: readonly Row[]; readonly dialect: Dialect }> {
  let delimiter = options.delimiter === undefined ? undefined : parseDelimiter(options.delimiter)
  let dialect: Dialect | null = null
  let text: Buffer = Buffer.alloc(0)
  let line = 1
  let triedBytes = 0
  for await (const block of withEnd(textBlocks(chunks, options))) {
    const isEnd = block === null
    const sep = dialect === null && text.length === 0 ? SEP_LINE.exec(block?.toString() ?? '') : null
    delimiter ??= sep?.[1]
    if (!isEnd) text = Buffer.concat([text, block.subarray(Buffer.byteLength(sep?.[0] ?? ''))])
    // A long row is parsed again only when it has doubled, so that its cost stays linear.
    if (!isEnd && triedBytes > SAMPLE_BYTES && text.length <= Math.min(2 * triedBytes, ROW_BYTES_MAX)) continue
    triedBytes = text.length
    dialect ??= dialectOf(text, { ...options, delimiter, isAll: isEnd || text.length > ROW_BYTES_MAX })
    if (dialect === null) continue
    const found = split(text, { dialect, line, isEnd })
    if (found.rows.length > 0) yield { rows: found.rows, dialect }
    checkRest(found, isEnd)
    text = found.rest
    line = found.line
    triedBytes = text.length
  }
}

async function* withEnd<T>(items: AsyncIterable<T>): AsyncGenerator<T | null> {
  yield* items
  yield null
}

function parseDelimiter(text: string): string {
  const delimiter = text === 'tab' ? '\t' : parseEscapes(text).toString()
  if (/^[^"\r\n]+$/.test(delimiter)) return delimiter
  throw new UsageError('The delimiter must not be empty, or contain a quote or a line break')
}

function checkRest({ rest, line, fault }: Split, isEnd: boolean): void {
  if (fault === 'escape')
    throw new InputError(
      line,
      'a backslash begins no known escape. If only quotes are escaped, replace --backslash-escapes with --quotes backslash',
    )
  if (fault === 'quote')
    throw new InputError(line, `a cell is not closed, or has text after its closing quote. ${QUOTE_ADVICE}`)
  if (rest.length > (isEnd ? 0 : ROW_BYTES_MAX)) {
    const limit = isEnd ? '' : ` within ${bytesText(ROW_BYTES_MAX)}`
    throw new InputError(line, `a quote is not closed${limit}. ${QUOTE_ADVICE}`)
  }
}

/**
 * Chooses the delimiter that splits the header. If several do, it is the one that gives the most rows the header's
 * width. Returns null if that needs more text.
 */
function dialectOf(text: Buffer, options: RowOptions & { readonly isAll: boolean }): Dialect | null {
  const { delimiter, trim = false, isAll } = options
  const tried = (delimiter === undefined ? DELIMITERS : [delimiter]).map((one) => {
    const dialect = {
      ...quotingOf(text, { ...options, delimiter: one }),
      delimiters: [one],
      isPadded: trim || hasPaddedHeader(text, one),
    }
    const rows = split(text, { dialect, line: 1, isEnd: isAll }).rows.filter((row) => !isBlank(row))
    const width = rows[0]?.cells.length ?? 0
    return { dialect, rows, width, fitting: rows.filter(({ cells }) => cells.length === width).length }
  })
  if (!isAll && tried.some(({ width }) => width === 0) && !tried.some(({ width }) => width > 1)) return null
  const splitting = tried.filter(({ width }) => width > 1)
  // The comma in `id;"Name, first"` is no candidate, because it leaves half of a quoted name.
  const whole = splitting.filter(({ rows }) => !rows[0]!.cells.some((name) => name.includes('"')))
  const [best, second] = (whole.length > 0 ? whole : splitting).sort((a, b) => b.fitting - a.fitting)
  if (best === undefined) {
    const quoting = quotingOf(text, { ...options, delimiter: delimiter ?? '\t' })
    return { ...quoting, delimiters: delimiter === undefined ? DELIMITERS : [delimiter], isPadded: trim }
  }
  if (second === undefined) return best.dialect
  if (!isAll && text.length < SAMPLE_BYTES) return null
  if (best.fitting > second.fitting) return best.dialect
  const [a, b] = [best, second].map(({ dialect }) => JSON.stringify(dialect.delimiters[0]))
  throw new InputError(best.rows[0]!.line, `the delimiter may be ${a} or ${b}. Specify it with --delimiter`)
}

/** Databases that write tabs and backslash escapes add no quotes by default. */
function quotingOf(text: Buffer, options: RowOptions & { delimiter: string }): Pick<Dialect, 'quotes' | 'escapedEnd'> {
  const {
    delimiter,
    backslashEscapes = false,
    quotes = backslashEscapes && delimiter === '\t' ? 'none' : 'doubled',
  } = options
  return { quotes, escapedEnd: backslashEscapes ? escapedEndOf(text, { quotes, delimiter }) : null }
}

/**
 * MySQL escapes only the first character of its row end. So a cell may end with CR if rows end with LF, and may
 * contain LF if rows end with CR LF. If the text has both line ends, it is LF only if that gives rows of one width.
 */
function escapedEndOf(text: Buffer, { quotes, delimiter }: { quotes: Quotes; delimiter: string }): '\n' | '\r\n' {
  const sample = text.toString('latin1')
  if (!/[^\r\n]\r\n/.test(sample)) return '\n'
  if (!/(?<![\r\\])\n/.test(sample)) return '\r\n'
  const dialect = { delimiters: [delimiter], isPadded: false, quotes, escapedEnd: '\n' } as const
  const { rows, fault } = splitEscaped(text, { dialect, line: 1, isEnd: false })
  return fault === null && rows.every(({ cells }) => cells.length === rows[0]!.cells.length) ? '\n' : '\r\n'
}

/** Whether a space follows each delimiter in the first line, as in `id, name`. One may be missing before a quote. */
function hasPaddedHeader(text: Buffer, delimiter: string): boolean {
  const header = /\S[^\r\n]*/.exec(text.toString('utf8', 0, SAMPLE_BYTES))?.[0] ?? ''
  const [, ...names] = header.replaceAll(/"[^"]*"/g, '').split(delimiter)
  return names.some((name) => name !== '') && names.every((name) => name === '' || name.startsWith(' '))
}

/** Splits whole lines, up to a row whose quotes are wrong or still open. */
function split(text: Buffer, place: { dialect: Dialect; line: number; isEnd: boolean }): Split {
  const { delimiters, isPadded, quotes, escapedEnd } = place.dialect
  if (escapedEnd !== null || quotes === 'backslash') return splitEscaped(text, place)
  if (delimiters.length === 1 && !isPadded && (quotes === 'none' || !text.includes('"')))
    return splitUnquoted(text, { delimiter: delimiters[0]!, line: place.line })
  return splitQuoted(text, place)
}

function splitQuoted(text: Buffer, { dialect, line: firstLine }: { dialect: Dialect; line: number }): Split {
  const hasQuotes = dialect.quotes !== 'none'
  const rows: Row[] = []
  let line = firstLine
  let start = 0
  const skipEmptyLines = (end = text.length): void => {
    const from = start
    for (let i = from; i < end && text[i]! <= SPACE; i++) if (text[i] === LF || text[i] === CR) start = i + 1
    line += start === from ? 0 : lineEndsIn(text.subarray(from, start))
  }
  const add = (cells: string[], end: number): null => {
    // The row itself may be blank, so its own line end is not skipped.
    skipEmptyLines(end - (text[end - 1] === LF && text[end - 2] === CR ? 2 : 1))
    const source = hasQuotes ? text.toString('utf8', start, end) : ''
    if (hasQuotes && cells.some((cell) => cell.startsWith('"') && !isWellQuoted(cell, { source, dialect })))
      throw new CsvError('CSV_INVALID_CLOSING_QUOTE', 'Invalid closing quote')
    const ends = lineEndsIn(text.subarray(start, end))
    const nextLine = line + ends + Number(text[end - 1] !== LF && text[end - 1] !== CR)
    rows.push({
      cells,
      quoted: source.includes('"') ? quotedCells(cells, { source, dialect }) : undefined,
      line,
      nextLine,
    })
    line += ends
    start = end
    return null
  }
  let isMisquoted = false
  try {
    parse(text, {
      delimiter: [...dialect.delimiters],
      record_delimiter: ['\r\n', '\n', '\r'],
      trim: dialect.isPadded,
      quote: hasQuotes,
      relax_quotes: true,
      relax_column_count: true,
      skip_empty_lines: true,
      on_record: (cells, { bytes }) => add(cells, bytes),
    })
    line += lineEndsIn(text.subarray(start))
    start = text.length
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    isMisquoted = error.code !== 'CSV_QUOTE_NOT_CLOSED'
    skipEmptyLines()
  }
  return { rows, rest: text.subarray(start), line, fault: isMisquoted ? 'quote' : null }
}

/** Finds each cell in the row's text. The parser could tell which have quotes, but takes several times as long then. */
function quotedCells(cells: readonly string[], { source, dialect }: { source: string; dialect: Dialect }): boolean[] {
  const delimiter = dialect.delimiters[0]!
  let at = 0
  return cells.map((cell) => {
    while (dialect.isPadded && /\s/.test(source[at] ?? '') && !source.startsWith(delimiter, at)) at++
    const inner = cell.includes('"') ? cell.replaceAll('"', '""') : cell
    const isQuoted = source[at] === '"' && source.startsWith(inner, at + 1) && source[at + 1 + inner.length] === '"'
    at = source.indexOf(delimiter, at + (isQuoted ? inner.length + 2 : cell.length)) + delimiter.length
    return isQuoted
  })
}

/** Without quotes, there is nothing to parse. This takes a fraction of the parser's time. */
function splitUnquoted(text: Buffer, { delimiter, line }: { delimiter: string; line: number }): Split {
  const lines = text.toString().split(text.includes(CR) ? /\r\n?|\n/ : '\n')
  const rows = lines.map((one, i) => ({ cells: one.split(delimiter), line: line + i, nextLine: line + i + 1 }))
  const filled = rows.filter(({ cells }) => cells.length > 1 || cells[0] !== '')
  return { rows: filled, rest: text.subarray(text.length), line: line + lines.length - 1, fault: null }
}

/**
 * `relax_quotes` is needed for `5" disk`. But it also lets an unclosed quote swallow the rows up to the next quote, and
 * then returns them as a cell that begins with a quote. Such a cell is right only if the file has it with doubled
 * quotes, or if it merely begins with a quoted word, as `"Big" Joe` does.
 */
function isWellQuoted(cell: string, { source, dialect }: { source: string; dialect: Dialect }): boolean {
  if (source.includes(`"${cell.replaceAll('"', '""')}"`)) return true
  return /^"[^"\r\n]*" +[^" ][^"]*$/.test(cell) && !dialect.delimiters.some((delimiter) => cell.includes(delimiter))
}
