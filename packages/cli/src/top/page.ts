/** The parts of a page: sentences, and tables with columns and rows. */
import type { PageLocation } from './readings.ts'
import type { Span } from './styled-text.ts'

export interface Column {
  readonly title: string
  /** The column width. A column with width 0 takes the remaining space. */
  readonly width: number
  readonly toTheRight?: boolean
  /**
   * Whether to shrink the column to its content. Use this only for columns whose width rarely changes, because a change
   * shifts the other columns.
   */
  readonly isTight?: boolean
  /** The column is shown only if the screen is at least this wide. */
  readonly from?: number
}

export interface Row {
  /** Identifies the row within its page. */
  readonly key: string
  /** The text that a filter matches against. */
  readonly name: string
  /** Computes the cells. It is called only for visible rows. */
  readonly cells: () => readonly (string | Span)[]
  readonly opens: PageLocation | null
}

export interface Section {
  readonly columns: readonly Column[]
  readonly rows: readonly Row[]
  /** The text to show if there are no rows. */
  readonly empty: string
}

export interface Page {
  readonly sentences: readonly Span[]
  readonly sections: readonly Section[]
}

export const UNKNOWN = '-'
/** The screen width from which the less important columns are shown. */
export const WIDE = 100

export function textOrDash(value: number | null, text: (value: number) => string): string {
  return value === null ? UNKNOWN : text(Math.round(value))
}
