/**
 * Finds the dialect of a CSV file, and reads its rows block by block. Empty lines are skipped.
 * What the rows mean is left to header.ts.
 */
import { InputError } from '@ottla/insight/record-json'
import { parseEscapes, UsageError } from '../arguments/arguments.ts'
import { bytesText } from '../output/output.ts'
import { type Dialect, isBlank, type Quotes, type Row, type Split } from './row.ts'
import { splitRows } from './splitter.ts'
import { ROW_BYTES_MAX, type TextOptions, textBlocks } from './text-blocks.ts'

export interface RowOptions extends TextOptions {
  readonly delimiter?: string | undefined
  readonly trim?: boolean | undefined
  readonly quotes?: Quotes | undefined
}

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
    const found = splitRows(text, { dialect, line, isEnd })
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
  if (fault === 'after-end')
    throw new InputError(line, "text follows PostgreSQL's end marker \\. Load only the lines before it")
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
  const { delimiter, trim = false, backslashEscapes = false, isAll } = options
  // A database adds no spaces, and may escape one.
  const mayBePadded = !backslashEscapes
  const tried = (delimiter === undefined ? DELIMITERS : [delimiter]).map((one) => {
    const dialect = {
      ...quotingOf(text, { ...options, delimiter: one }),
      delimiters: [one],
      isPadded: mayBePadded && (trim || hasPaddedHeader(text, one)),
    }
    const rows = splitRows(text, { dialect, line: 1, isEnd: isAll }).rows.filter((row) => !isBlank(row))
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
    return { ...quoting, delimiters: delimiter === undefined ? DELIMITERS : [delimiter], isPadded: mayBePadded && trim }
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
  const { rows, fault } = splitRows(text, { dialect, line: 1, isEnd: false })
  return fault === null && rows.every(({ cells }) => cells.length === rows[0]!.cells.length) ? '\n' : '\r\n'
}

/** Whether a space follows each delimiter in the first line, as in `id, name`. One may be missing before a quote. */
function hasPaddedHeader(text: Buffer, delimiter: string): boolean {
  const header = /\S[^\r\n]*/.exec(text.toString('utf8', 0, SAMPLE_BYTES))?.[0] ?? ''
  const [, ...names] = header.replaceAll(/"[^"]*"/g, '').split(delimiter)
  return names.some((name) => name !== '') && names.every((name) => name === '' || name.startsWith(' '))
}
