/**
 * Decides which cells stand for null. In a spreadsheet's file, quotes mean nothing, and an empty cell has no value. A
 * database writes NULL without quotes, and puts quotes around a text that looks the same: `1,,""` is NULL and the empty
 * string. A file that has both forms of one text can only be of the second kind.
 */

import type { Row } from './row.ts'
import { DATABASE_NULL } from './splitter.ts'

export interface NullOptions {
  readonly nullMarker?: readonly string[] | undefined
  /** Whether a null is only `unquoted`, or has `any` form. By default, a file's content decides. */
  readonly nulls?: 'unquoted' | 'any' | undefined
  readonly backslashEscapes?: boolean | undefined
}

/** `blank` is an empty cell that is null or the empty string, depending on its field. */
export type Meaning = 'value' | 'marker' | 'null' | 'blank'

/** What R, pandas and databases write for no value. */
const NULL_WORDS: ReadonlySet<string> = new Set(['NA', 'NULL', 'null', 'NaN', 'None'])
/** A word that no writer quotes, unless it quotes all text. */
const PLAIN_WORD = /^\p{L}[\p{L}\d_.]*$/u
const FIRST_LETTER = 0x41

export class NullRule {
  readonly #markers: ReadonlySet<string>
  readonly #isGiven: boolean
  #quotesDecide: boolean
  /** If quotes decide: whether the empty cell is null, besides the markers. */
  #emptyIsNull: boolean
  /** The empty text and the markers, if they were seen with quotes, and without. */
  readonly #quoted = new Set<string>()
  readonly #unquoted = new Set<string>()
  #hasUnquotedCell = false
  #hasQuotedNull = false
  #hasQuotedWord = false
  /** The columns that have a word without quotes, apart from NULL_WORDS. */
  readonly #bareColumns: boolean[] = []
  readonly #ignoresQuotes: boolean

  constructor({
    nullMarker = [],
    backslashEscapes = false,
    nulls = backslashEscapes ? 'unquoted' : undefined,
  }: NullOptions) {
    this.#markers = new Set(backslashEscapes ? [...nullMarker, DATABASE_NULL] : nullMarker)
    this.#isGiven = nulls !== undefined
    this.#quotesDecide = nulls === 'unquoted'
    this.#ignoresQuotes = nulls === 'any'
    this.#emptyIsNull = this.#markers.size === 0 || this.#markers.has('')
  }

  get quotesDecide(): boolean {
    return this.#quotesDecide
  }

  /** The options that give a second run the rule that `adopt` has found, even if it skips the rows that showed it. */
  get adoptedOptions(): string {
    return this.#quotesDecide && !this.#isGiven ? this.#optionsText() : ''
  }

  isMarker(text: string): boolean {
    return this.#markers.size > 0 && this.#markers.has(text)
  }

  /** For a cell of a text field. `text` has the cell's spaces unless they are to be trimmed. */
  meaningOf(text: string, isQuoted: boolean): Meaning {
    if (this.#quotesDecide) {
      if (isQuoted) return 'value'
      return text === '' ? (this.#emptyIsNull ? 'null' : 'value') : this.isMarker(text) ? 'marker' : 'value'
    }
    if (this.isMarker(text.trim())) return 'marker'
    // Only databases write `\N`, and their empty cell is then the empty string.
    return text !== '' || (!this.#isGiven && !isQuoted && this.#markers.has(DATABASE_NULL)) ? 'value' : 'blank'
  }

  /** Called when a cell with quotes has become null, although its field takes text. */
  noteQuotedNull(): void {
    this.#hasQuotedNull = true
  }

  /** Whether a cell without quotes may stand for null, although it is no marker. */
  isNullWord(text: string): boolean {
    return text.length <= 4 && !this.#ignoresQuotes && NULL_WORDS.has(text)
  }

  /** Whether the observed rows put quotes around all text, so that such a word in this column is hardly text. */
  quotesAllText(column: number): boolean {
    return this.#hasQuotedWord && this.#bareColumns[column] !== true
  }

  /** Whether an observed cell is empty or a marker, so that its meaning depends on the rule. */
  get hasDependentCells(): boolean {
    return this.#quoted.size + this.#unquoted.size > 0
  }

  /** Notes whether the row, which may be the header, has needless quotes. */
  observeQuotes({ cells, quoted }: Row): void {
    this.#hasQuotedWord ||= quoted?.some((isQuoted, i) => isQuoted && PLAIN_WORD.test(cells[i]!)) === true
  }

  /** Notes the forms of the cells whose columns have names. */
  observe(row: Row, names: readonly (string | null)[]): void {
    const { cells, quoted } = row
    this.observeQuotes(row)
    for (let i = 0; i < cells.length; i++) {
      if (names[i] == null) continue
      const cell = cells[i]!
      const isQuoted = quoted?.[i] === true
      this.#hasUnquotedCell ||= !isQuoted
      if (!isQuoted && cell.charCodeAt(0) >= FIRST_LETTER) this.#bareColumns[i] ||= !NULL_WORDS.has(cell)
      if (!this.#isGiven && (cell === '' || this.isMarker(cell))) (isQuoted ? this.#quoted : this.#unquoted).add(cell)
    }
  }

  /** Follows what the observed rows show. Returns whether the rule has changed, so that they must be read again. */
  adopt(): boolean {
    if (!this.#showsQuotes() || (this.#quotesDecide && (this.#emptyIsNull || !this.#hasBothForms('')))) return false
    this.#quotesDecide = true
    this.#emptyIsNull ||= this.#hasBothForms('')
    return true
  }

  /** Whether a cell with quotes has become null, although the quotes may mark it as text. */
  get isInDoubt(): boolean {
    return !this.#isGiven && !this.#quotesDecide && this.#hasQuotedNull && this.#hasUnquotedCell
  }

  /** Names the options that choose the rule. */
  get advice(): string {
    return `If quotes mark text, as in a database's export, add${this.#optionsText()}. Otherwise, add --nulls any`
  }

  #showsQuotes(): boolean {
    const isDatabase = this.#unquoted.has(DATABASE_NULL) && this.#quoted.has('')
    return isDatabase || this.#quoted.values().some((text) => this.#unquoted.has(text))
  }

  #hasBothForms(text: string): boolean {
    return this.#quoted.has(text) && this.#unquoted.has(text)
  }

  #optionsText(): string {
    const needsMarker = this.#markers.size > 0 && !this.#markers.has('') && this.#hasBothForms('')
    return ` --nulls unquoted${needsMarker ? " --null-marker ''" : ''}`
  }
}
