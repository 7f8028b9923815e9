/**
 * Decides which cells stand for null. In a spreadsheet's file, quotes mean nothing, and an empty cell has no value. A
 * database writes NULL without quotes, and puts quotes around a text that looks the same: `1,,""` is NULL and the empty
 * string. A file that has both forms of one text can only be of the second kind.
 */
import { DATABASE_NULL } from './escaped-rows.ts'
import type { Row } from './row.ts'

export interface NullOptions {
  readonly nullMarker?: readonly string[] | undefined
  /** Whether a null is only `unquoted`, or has `any` form. By default, a file's content decides. */
  readonly nulls?: 'unquoted' | 'any' | undefined
  readonly backslashEscapes?: boolean | undefined
}

/** `blank` is an empty cell that is null or the empty string, depending on its field. */
export type Meaning = 'value' | 'marker' | 'null' | 'blank'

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

  constructor({
    nullMarker = [],
    backslashEscapes = false,
    nulls = backslashEscapes ? 'unquoted' : undefined,
  }: NullOptions) {
    this.#markers = new Set(backslashEscapes ? [...nullMarker, DATABASE_NULL] : nullMarker)
    this.#isGiven = nulls !== undefined
    this.#quotesDecide = nulls === 'unquoted'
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
    if (this.#markers.size > 0 && this.#markers.has(text.trim())) return 'marker'
    // Only databases write `\N`, and their empty cell is then the empty string.
    return text !== '' || (!this.#isGiven && !isQuoted && this.#markers.has(DATABASE_NULL)) ? 'value' : 'blank'
  }

  /** Called when a cell with quotes has become null, although its field takes text. */
  noteQuotedNull(): void {
    this.#hasQuotedNull = true
  }

  /** Notes the forms of the cells whose columns have names. */
  observe({ cells, quoted }: Row, names: readonly (string | null)[]): void {
    if (this.#isGiven) return
    for (let i = 0; i < cells.length; i++) {
      if (names[i] == null) continue
      const isQuoted = quoted?.[i] === true
      this.#hasUnquotedCell ||= !isQuoted
      if (cells[i] === '' || this.isMarker(cells[i]!)) (isQuoted ? this.#quoted : this.#unquoted).add(cells[i]!)
    }
  }

  /** Follows what the observed rows show. Returns whether the rule has changed, so that they must be read again. */
  adopt(): boolean {
    if (!this.#showsQuotes() || (this.#quotesDecide && (this.#emptyIsNull || !this.#hasBothForms('')))) return false
    this.#quotesDecide = true
    this.#emptyIsNull ||= this.#hasBothForms('')
    return true
  }

  /** Returns a warning if the quotes were ignored, although they may have a meaning. */
  warning(): string | null {
    if (this.#isGiven || this.#quotesDecide) return null
    if (!this.#showsQuotes() && !(this.#hasQuotedNull && this.#hasUnquotedCell)) return null
    return `An empty cell or a null marker is read the same with and without quotes. If quotes mark text, as in a database's export, add${this.#optionsText()}. Otherwise, add --nulls any`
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
