/** What the splitter of a CSV file takes and returns. */
import { rangeText } from '../input/line-ranges.ts'

export interface Row {
  readonly cells: readonly string[]
  /** True at the index of each cell that quotes or escapes mark as text. Absent if there is none. */
  readonly quoted?: readonly (boolean | undefined)[] | undefined
  /** The cells that are not UTF-8, by index. `cells` has them in hex. */
  readonly binary?: ReadonlyMap<number, Buffer> | undefined
  /** The line in which the row begins. */
  readonly line: number
  /** The line after the row. */
  readonly nextLine: number
}

/** How a quote is written within quotes: as `""` or as `\"`. With `none`, a quote is an ordinary character. */
export type Quotes = 'doubled' | 'backslash' | 'none'

export interface Dialect {
  /**
   * There are several only if the first row has one cell. That row may be a title, so the file has one column only if
   * none of them splits a later row.
   */
  readonly delimiters: readonly string[]
  /** Whether the spaces around a delimiter belong to it. */
  readonly isPadded: boolean
  readonly quotes: Quotes
  /** With backslash escapes, the only text that ends a row. Otherwise null. */
  readonly escapedEnd: '\n' | '\r\n' | null
}

export interface Split {
  /** It includes blank rows, but no empty lines. */
  readonly rows: Row[]
  /** The text from the first row that is incomplete or invalid, and its line. */
  readonly rest: Buffer
  readonly line: number
  /** What is wrong with that row, if it is invalid. */
  readonly fault: 'quote' | 'escape' | 'after-end' | null
}

/** In a file with one column, `""` is the only way to write an empty value, so it is not blank. */
export function isBlank({ cells, quoted }: Row): boolean {
  return cells.every((cell) => cell.trim() === '') && !(cells.length === 1 && quoted?.[0] === true)
}

/** The lines of a row, for `--ignore-lines`. */
export function linesOf({ line, nextLine }: Row): string {
  return rangeText([line, nextLine - 1])
}
