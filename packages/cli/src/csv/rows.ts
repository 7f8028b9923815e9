/**
 * Splits a CSV file into rows of cells, with csv-parse, and finds its delimiter. Rows without any content are skipped.
 * What the rows mean is left to header.ts.
 */
import { InputError } from '@ottla/insight/record-json'
import { CsvError, parse } from 'csv-parse/sync'
import { parseEscapes, UsageError } from '../arguments.ts'
import { bytesText } from '../output.ts'
import { CR, LF, lineEndsIn, ROW_BYTES_MAX, type TextOptions, textBlocks } from './text-blocks.ts'

export interface Row {
  readonly cells: readonly string[]
  /** The line in which the row begins. */
  readonly line: number
  /** The line after the row. */
  readonly nextLine: number
}

export interface RowOptions extends TextOptions {
  readonly delimiter?: string | undefined
  readonly trim?: boolean | undefined
}

export interface Dialect {
  /**
   * There are several only if the first row has one cell. That row may be a title, so the file has one column only if
   * none of them splits a later row.
   */
  readonly delimiters: readonly string[]
  /** Whether the spaces around a delimiter belong to it. */
  readonly isPadded: boolean
}

interface Split {
  readonly rows: Row[]
  /** The text from the first row that is incomplete or invalid, and its line. */
  readonly rest: Buffer
  readonly line: number
  readonly isMisquoted: boolean
}

const SPACE = 32
const DELIMITERS = [',', ';', '\t', '|']
/** How much of a file decides between delimiters that all occur in its header. */
const SAMPLE_BYTES = 64 * 1024
/** Excel's way to name the delimiter. */
const SEP_LINE = /^"?sep=([^\r\n])"?[,;\t ]*(?=[\r\n]|$)/i
const QUOTE_ADVICE = 'Within quotes, write a quote twice: "5"" disk"'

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
    dialect ??= dialectOf(text, { delimiter, trim: options.trim, isAll: isEnd || text.length > ROW_BYTES_MAX })
    if (dialect === null) continue
    const found = split(text, { dialect, line })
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

function checkRest({ rest, line, isMisquoted }: Split, isEnd: boolean): void {
  if (isMisquoted)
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
function dialectOf(
  text: Buffer,
  { delimiter, trim = false, isAll }: { delimiter: string | undefined; trim: boolean | undefined; isAll: boolean },
): Dialect | null {
  const tried = (delimiter === undefined ? DELIMITERS : [delimiter]).map((one) => {
    const isPadded = trim || hasPaddedHeader(text, one)
    const dialect = { delimiters: [one], isPadded }
    const { rows } = split(text, { dialect, line: 1 })
    const width = rows[0]?.cells.length ?? 0
    return { dialect, rows, width, fitting: rows.filter(({ cells }) => cells.length === width).length }
  })
  if (!isAll && tried.some(({ width }) => width === 0) && !tried.some(({ width }) => width > 1)) return null
  const splitting = tried.filter(({ width }) => width > 1)
  // The comma in `id;"Name, first"` is no candidate, because it leaves half of a quoted name.
  const whole = splitting.filter(({ rows }) => !rows[0]!.cells.some((name) => name.includes('"')))
  const [best, second] = (whole.length > 0 ? whole : splitting).sort((a, b) => b.fitting - a.fitting)
  if (best === undefined) return { delimiters: delimiter === undefined ? DELIMITERS : [delimiter], isPadded: trim }
  if (second === undefined) return best.dialect
  if (!isAll && text.length < SAMPLE_BYTES) return null
  if (best.fitting > second.fitting) return best.dialect
  const [a, b] = [best, second].map(({ dialect }) => JSON.stringify(dialect.delimiters[0]))
  throw new InputError(best.rows[0]!.line, `the delimiter may be ${a} or ${b}. Specify it with --delimiter`)
}

/** Whether a space follows each delimiter in the first line, as in `id, name`. One may be missing before a quote. */
function hasPaddedHeader(text: Buffer, delimiter: string): boolean {
  const header = /\S[^\r\n]*/.exec(text.toString('utf8', 0, SAMPLE_BYTES))?.[0] ?? ''
  const [, ...names] = header.replaceAll(/"[^"]*"/g, '').split(delimiter)
  return names.some((name) => name !== '') && names.every((name) => name === '' || name.startsWith(' '))
}

/** Splits whole lines, up to a row whose quotes are wrong or still open. */
function split(text: Buffer, { dialect, line: firstLine }: { dialect: Dialect; line: number }): Split {
  if (dialect.delimiters.length === 1 && !dialect.isPadded && !text.includes('"'))
    return splitUnquoted(text, { delimiter: dialect.delimiters[0]!, line: firstLine })
  const rows: Row[] = []
  let line = firstLine
  let start = 0
  const skipEmptyLines = (end = text.length): void => {
    const from = start
    for (let i = from; i < end && text[i]! <= SPACE; i++) if (text[i] === LF || text[i] === CR) start = i + 1
    line += start === from ? 0 : lineEndsIn(text.subarray(from, start))
  }
  const add = (cells: string[], end: number): null => {
    skipEmptyLines(end)
    const source = (): string => text.toString('utf8', start, end)
    if (cells.some((cell) => cell.startsWith('"') && !isWellQuoted(cell, { source: source(), dialect })))
      throw new CsvError('CSV_INVALID_CLOSING_QUOTE', 'Invalid closing quote')
    const ends = lineEndsIn(text.subarray(start, end))
    const nextLine = line + ends + Number(text[end - 1] !== LF && text[end - 1] !== CR)
    // In a file with one column, `""` is the only way to write an empty value.
    if (cells.some(hasContent) || (cells.length === 1 && source().includes('"'))) rows.push({ cells, line, nextLine })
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
  return { rows, rest: text.subarray(start), line, isMisquoted }
}

/** Without quotes, there is nothing to parse. This takes a fraction of the parser's time. */
function splitUnquoted(text: Buffer, { delimiter, line }: { delimiter: string; line: number }): Split {
  const lines = text.toString().split(text.includes(CR) ? /\r\n?|\n/ : '\n')
  const rows = lines.map((one, i) => ({ cells: one.split(delimiter), line: line + i, nextLine: line + i + 1 }))
  const filled = rows.filter(({ cells }) => cells.some(hasContent))
  return { rows: filled, rest: text.subarray(text.length), line: line + lines.length - 1, isMisquoted: false }
}

function hasContent(cell: string): boolean {
  return cell.trim() !== ''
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
