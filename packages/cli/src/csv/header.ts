/**
 * Names the columns of a CSV file, and checks that each row is a row of that table. A row that cannot be one is an
 * error. A row that only looks odd is loaded, with a warning.
 */
import { InputError } from '@ottla/insight/record-json'
import { countOf } from '../output/output.ts'
import { linesOf, type Row } from './row.ts'
import { ZERO_BYTES } from './text-blocks.ts'

/** Prints a warning, once for each `cause`. */
export type Warn = (cause: string, text: string) => void

/** A title above the header has at most this many rows. */
const TITLE_ROWS_MAX = 20
const SHOWN_LENGTH_MAX = 60
/** A number, a date or a time. */
const FIGURE = /^\s*[-+]?\d[\d.,:/TZ +-]*$/

export class Header {
  /** The name of each column. A column without a name is null, and must be empty. */
  readonly names: (string | null)[]
  /** Null if the names come from --fields. */
  readonly line: number | null
  readonly #warn: Warn
  readonly #looseNames: ReadonlySet<string>
  /** The first rows of data. */
  readonly #first: Row[] = []

  /** `source` is the first row of the file, or the names of --fields. Throws InputError. */
  constructor(source: Row | { readonly cells: readonly string[]; readonly line: null }, warn: Warn) {
    const names = source.cells.map((cell) => cell.trim())
    this.names = names.map((name) => (name === '' ? null : name))
    this.line = source.line
    this.#warn = warn
    this.#looseNames = new Set(names.map(looseName).filter((name) => name !== ''))
    if (source.line !== null) this.#checkNames(source.line)
  }

  /** The remedy if this row is not the header. */
  get advice(): string {
    if (this.line === null) return ''
    return ` If line ${this.line} is a title, skip it with --ignore-lines. If the file has no header, add --fields NAME,…`
  }

  /** Throws InputError. */
  check(row: Row): void {
    const { cells, line } = row
    this.#checkNotHeader(row)
    this.#checkWidth(row)
    if (this.#first.length === 0 && this.#hasLabel(row)) this.names[0] = ''
    for (let i = 0; i < cells.length; i++) {
      if (this.names[i] != null || cells[i]!.trim() === '') continue
      const remedy = `To name all columns, add --fields NAME,…${this.line === null ? '' : ` --ignore-lines ${this.line}`}`
      throw new InputError(
        line,
        `column ${i + 1} has ${shown(cells[i]!)}, but no name.${this.#titleAdvice(row)}\n${remedy}`,
      )
    }
    if (this.#first.length < TITLE_ROWS_MAX && this.#first.push(row) === 3) this.#warnOfTitle()
  }

  #checkNames(line: number): void {
    const named = this.names.filter((name) => name !== null)
    if (named.some((name) => name.includes('\0'))) throw new InputError(line, `the header has ${ZERO_BYTES}`)
    const seen = new Set<string>()
    const repeated = named.find((name) => seen.size === seen.add(name).size)
    if (repeated !== undefined) {
      const remedy = `Rename one, or name all columns with --fields NAME,… --ignore-lines ${line}`
      throw new InputError(line, `two columns are named ${shown(repeated)}. ${remedy}`)
    }
    const figure = named.find((name) => FIGURE.test(name))
    if (figure === undefined) return
    this.#warn(
      'header',
      `Line ${line} is read as the header, although ${shown(figure)} looks like a value.${this.advice}`,
    )
  }

  /**
   * R and pandas write the row's label into a first column without a name. Above only one other column, such a header
   * may instead be a title.
   */
  #hasLabel({ cells: [label = ''] }: Row): boolean {
    return this.names.lastIndexOf(null) === 0 && (this.names.length > 2 ? label.trim() !== '' : FIGURE.test(label))
  }

  /** Finds the header of a second export. With --fields, only the first line can be a header. */
  #checkNotHeader({ cells, line }: Row): void {
    if (this.line === null && line > 1) return
    // This test is cheap, and almost always decides.
    if (cells.some((cell) => FIGURE.test(cell) && !this.names.includes(cell))) return
    const names = cells.map(looseName)
    const matching = new Set(names.filter((name) => this.#looseNames.has(name)))
    const { size } = matching
    const isSame = this.names.every((name, i) => looseName(name ?? '') === (names[i] ?? ''))
    // Names can be figures, such as years or the 0 of pandas, and data can have these too.
    if (size === 0 || (!isSame && matching.values().every((name) => FIGURE.test(name)))) return
    const remedy = `To skip it, add --ignore-lines ${line}`
    // The second export may have other columns. It still has a name where the data has figures.
    const figureColumns = [...names.keys()].filter(
      (i) => matching.has(names[i]!) && !FIGURE.test(names[i]!) && this.#hasFiguresIn(i),
    )
    if (size === this.#looseNames.size || figureColumns.some((i) => names[i] === looseName(this.names[i] ?? ''))) {
      const other = this.line === null ? '' : `. If it is data, add --fields NAME,… --ignore-lines ${this.line}`
      const own = isSame ? remedy : 'Its columns differ, so load the rows below it separately'
      throw new InputError(line, `the row is a header. ${own}${other}`)
    }
    if (size > this.#looseNames.size / 2 || figureColumns.length > 0)
      this.#warn('repeat', `Line ${line} looks like a second header, but is read as data. ${remedy}`)
  }

  #hasFiguresIn(column: number): boolean {
    return this.#first.length > 0 && this.#first.every(({ cells }) => FIGURE.test(cells[column] ?? ''))
  }

  /**
   * Empty cells at the end are harmless only if all rows have them. In a single row, they show that a delimiter
   * without quotes has moved its cells to the right.
   */
  #checkWidth(row: Row): void {
    const { length } = row.cells
    const first = this.#first[0]
    if (length === first?.cells.length) return
    const namedWidth = this.names.findLastIndex((name) => name !== null) + 1
    const fitsHeader = length >= namedWidth && row.cells.slice(this.names.length).every((cell) => cell.trim() === '')
    if (first === undefined && fitsHeader && length > this.names.length)
      this.#warn(
        'width',
        `Line ${row.line} has more cells than there are names. They are empty, and are ignored. Check that no cell has a delimiter without quotes`,
      )
    if (first === undefined && fitsHeader) return
    const header = this.line === null ? '--fields' : `the header in line ${this.line}`
    if (first === undefined || first.cells.length === this.names.length)
      throw this.#widthError(row, { other: header, width: this.names.length })
    if (length === this.names.length) throw this.#widthError(first, { other: header, width: length })
    throw this.#widthError(row, { other: `line ${first.line}`, width: first.cells.length })
  }

  #widthError(row: Row, { other, width }: { other: string; width: number }): InputError {
    const { length } = row.cells
    const correction = length > width ? 'Put quotes around a cell that contains the delimiter' : 'Add the missing cells'
    const remedy =
      width === 1
        ? 'If the file has one column, name a --delimiter that it does not contain'
        : `${correction}, or skip the row with --ignore-lines ${linesOf(row)}`
    const escapes = row.cells.some((cell) => /\\("|$)/.test(cell))
      ? ' If the file escapes with backslashes, add --backslash-escapes.'
      : ''
    const title = length > width || this.#first.length === 0 ? this.#titleAdvice(row) : ''
    return new InputError(
      row.line,
      `the row has ${countOf(length, 'cell')}, but ${other} has ${width}.${escapes}${title}\n${remedy}`,
    )
  }

  #titleAdvice(row: Row): string {
    const { line } = row
    const isData = this.names.length > 1 && !this.names.includes(null) && hasFigure(row)
    if (isData || this.line === null || this.#first.length >= TITLE_ROWS_MAX) return ''
    return `\nIf line ${line} is the header, skip the title above it with --ignore-lines ${line === 2 ? 1 : `1-${line - 1}`}`
  }

  /** A title that fills every column passes as a header. Then the first row has only names, above columns of figures. */
  #warnOfTitle(): void {
    const [first, ...others] = this.#first as [Row, ...Row[]]
    if (this.line === null || !first.cells.every((cell) => /\p{L}/u.test(cell) && !FIGURE.test(cell))) return
    if (!first.cells.some((_, i) => others.every(({ cells }) => FIGURE.test(cells[i]!)))) return
    const advice = this.#titleAdvice(first).trim()
    this.#warn('title', `Line ${first.line} is read as data, but has text above a column of figures. ${advice}`)
  }
}

function hasFigure({ cells }: Row): boolean {
  return cells.some((cell) => FIGURE.test(cell))
}

/**
 * The form in which `Order ID`, `order_id` and `orderId` are equal. A quoted name keeps its quotes after the byte order
 * mark of a second file.
 */
export function looseName(name: string): string {
  return name
    .normalize()
    .toLowerCase()
    .replaceAll(/[\s"_-]/g, '')
}

/** Quotes a name or a cell for a message. */
export function shown(text: string): string {
  return JSON.stringify(text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX)}…` : text)
}
