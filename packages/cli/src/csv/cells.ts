/** Gives a cell the value of its field: null by the rule of nulls.ts, or else what `TextReader` makes of its text. */
import { errorMessageOf } from '@ottla/base'
import { InputError } from '@ottla/insight/record-json'
import { type Destination, TextError, type TextOptions, TextReader, type TextType } from '@ottla/schemas/text'
import { UsageError } from '../arguments/arguments.ts'
import { shown, type Warn } from './header.ts'
import { type NullOptions, NullRule } from './nulls.ts'
import { linesOf, type Quotes, type Row } from './row.ts'
import { DATABASE_NULL } from './splitter.ts'
import { NOT_UTF8 } from './text-blocks.ts'

export interface CellOptions extends TextOptions, NullOptions {
  readonly trim?: boolean | undefined
  readonly quotes?: Quotes | undefined
  readonly encoding?: string | undefined
}

export interface Column {
  readonly index: number
  readonly name: string
  readonly type: TextType
  /** Whether a blank cell is the empty string, although the field can be null. */
  readonly keepsEmpty?: boolean
  /** The columns that have the same `scope` have the same decimal mark. */
  readonly scope: number
}

/** Returns undefined if the field is to be omitted. Throws InputError. */
export type ReadCell = (row: Row) => unknown

const QUOTE = 0x22
const ASCII_END = 0x80
const AMBIGUOUS_MARK = 'may have a decimal mark or a thousands separator. Add --decimal point or --decimal comma'
const CONVERTED_BYTES = 'has bytes that --encoding would change. Export the column with HEX(), and add --bytes hex'
const REQUIRED_TEXT =
  'is null, but the schema requires a value. Make the field optional, or store the empty string with --nulls any'
const REMEDIES = {
  spaces: 'To remove them, add --trim',
  quotes: 'If the file encloses cells in quotes, add --quotes backslash. Otherwise, add --quotes none',
  backslashes:
    "For an export of MySQL or MariaDB, or PostgreSQL's text format, add --backslash-escapes. If only \\N has a meaning, add --null-marker '\\N' --quotes doubled",
}

export class CellReader {
  readonly nulls: NullRule
  readonly #options: CellOptions
  readonly #warn: Warn
  readonly #texts: TextReader
  /** MySQL writes a BLOB's bytes as they are, and --encoding converts the whole file. */
  readonly #convertsBytes: boolean
  /** For each scope: that its decimal mark is a point, or else the error of the first cell that depends on that. */
  readonly #points = new Map<number, 'proven' | InputError>()
  /** For each column, the error of its first cell that is a word such as NA without quotes. */
  readonly #nullWords = new Map<number, InputError>()

  constructor(options: CellOptions, warn: Warn) {
    this.nulls = new NullRule(options)
    this.#options = options
    this.#warn = warn
    const { backslashEscapes = false, encoding = 'utf-8' } = options
    this.#convertsBytes = backslashEscapes && !/utf[-_]?8/i.test(encoding)
    try {
      this.#texts = new TextReader(options)
    } catch (cause) {
      throw new UsageError(errorMessageOf(cause), { cause })
    }
  }

  readerOf(column: Column, { parse, convert }: Destination): ReadCell {
    let current: Row
    const to: Destination = { parse, convert, onPoint: (point) => this.#notePoint(point, { row: current, column }) }
    const isText = column.type.kind === 'text' && column.type.isBytes !== true && column.type.parts === undefined
    return (row) => {
      const cell = row.cells[column.index]!
      if (
        isText &&
        isOrdinary(cell) &&
        row.binary === undefined &&
        !this.nulls.isMarker(cell) &&
        !this.nulls.isNullWord(cell)
      )
        return cell
      current = row
      try {
        return this.#valueOf(row, column, to)
      } catch (error) {
        if (!(error instanceof TextError)) throw error
        if (column.type.kind === 'text' || /\d/.test(cell)) throw cellError(error.message, { row, column })
        const advice = `If the row is no data, such as a title, units or totals, skip it with --ignore-lines ${linesOf(row)}`
        throw cellError(`${error.message}\n${advice}`, { row, column })
      }
    }
  }

  /**
   * Throws InputError if the cells so far have two readings: a number such as `1.209`, if no other has shown what its
   * mark means, or `NA` without quotes among texts that have them.
   */
  checkDoubts(): void {
    for (const state of this.#points.values()) if (state !== 'proven') throw state
    for (const [index, error] of this.#nullWords) if (this.nulls.quotesAllText(index)) throw error
  }

  #valueOf(row: Row, column: Column, to: Destination): unknown {
    const { index, type } = column
    const binary = row.binary?.get(index)
    if (binary !== undefined && type.isBytes !== true) throw new TextError(NOT_UTF8)
    if (binary !== undefined) return type.parts === undefined || to.convert === undefined ? binary : to.convert(binary)
    const cell = row.cells[index]!
    const isQuoted = row.quoted?.[index] === true
    if (type.kind !== 'text') {
      const text = cell.trim()
      // The symbol of an enum is text to the writer, so `"NA"` may differ from the marker `NA`.
      const isSymbol = type.kind === 'symbol' && isQuoted && this.nulls.quotesDecide
      return text === '' || (!isSymbol && this.nulls.isMarker(text)) ? noValue(type) : this.#texts.read(text, type, to)
    }
    if (type.isBytes === true && this.#convertsBytes && /\P{ASCII}/u.test(cell)) throw new TextError(CONVERTED_BYTES)
    const text = this.#options.trim === true ? cell.trim() : cell
    const meaning = this.nulls.meaningOf(text, isQuoted)
    if (meaning === 'value') {
      this.#warnOfText(text, row, column)
      if (!isQuoted && this.nulls.isNullWord(text) && !this.#nullWords.has(index)) {
        const reason = `has no quotes, unlike the texts. If it means no value, add --null-marker ${text} --nulls unquoted. If it is text, add --nulls any`
        this.#nullWords.set(index, cellError(reason, { row, column }))
      }
    } else if (meaning === 'marker' || (type.none !== undefined && !(meaning === 'blank' && column.keepsEmpty))) {
      if (isQuoted) this.nulls.noteQuotedNull()
      return noValue(type)
    } else if (meaning === 'null') throw new TextError(REQUIRED_TEXT)
    return this.#texts.read(text, type, to)
  }

  #notePoint(point: 'proven' | 'assumed', place: { row: Row; column: Column }): void {
    const { scope, type, index } = place.column
    if (point === 'proven') this.#points.set(scope, point)
    if (this.#points.has(scope)) return
    // If the English reading does not fit the type, a message about its decimal places would hide the remedy.
    const isTooFine = type.kind === 'integer' || (type.scale ?? 3) < 3
    if (isTooFine && place.row.cells[index]!.includes('.')) throw new TextError(AMBIGUOUS_MARK)
    this.#points.set(scope, cellError(AMBIGUOUS_MARK, place))
  }

  #warnOfText(text: string, row: Row, column: Column): void {
    const { quotes, backslashEscapes = false } = this.#options
    if (text.length !== text.trim().length && !backslashEscapes) this.#warnOfKept('spaces', row, column)
    if (quotes !== undefined || column.type.isBytes === true) return
    if (backslashEscapes) {
      if (row.quoted?.[column.index] !== true && /^".*"$/s.test(text)) this.#warnOfKept('quotes', row, column)
    } else if (text.includes('\\') && this.#looksEscaped(text)) this.#warnOfKept('backslashes', row, column)
  }

  #warnOfKept(what: keyof typeof REMEDIES, { line }: Row, { name }: Column): void {
    const subject = what === 'backslashes' ? what : `${what} around the text`
    this.#warn(what, `Line ${line}: the ${subject} in column ${shown(name)} are kept. ${REMEDIES[what]}`)
  }

  /** JSON has escapes of its own. */
  #looksEscaped(text: string): boolean {
    if (this.nulls.isMarker(DATABASE_NULL)) return !this.nulls.quotesDecide || text !== DATABASE_NULL
    return text === DATABASE_NULL || (text.includes('\\"') && !/^[[{"]/.test(text))
  }
}

/** A fast test for most cells: text that is not empty, and has nothing to trim or to warn of. */
function isOrdinary(cell: string): boolean {
  const first = cell.charCodeAt(0)
  const last = cell.charCodeAt(cell.length - 1)
  return first > QUOTE && first < ASCII_END && last > QUOTE && last < ASCII_END && !cell.includes('\\')
}

function noValue({ none }: TextType): null | undefined {
  if (none === undefined)
    throw new TextError('is no value, but the schema requires one. Fill the cell, or make the field optional')
  return none === 'null' ? null : undefined
}

export function cellError(reason: string, { row, column }: { row: Row; column: Column }): InputError {
  const cell = row.cells[column.index]!
  const subject = cell.trim() === '' ? 'the empty cell' : shown(cell)
  return new InputError(row.line, `${subject} in column ${shown(column.name)} ${reason}`)
}
