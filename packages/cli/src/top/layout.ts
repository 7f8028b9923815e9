/** Lays out a page as screen lines. It has no side effects. */

import { printable } from '@ottla/base'
import { widthOf } from '../output/text-width.ts'
import type { Column, Page, Row, Section } from './page.ts'
import { colorized, fit, type Span, wrapped } from './styled-text.ts'

const GAP = '  '
const NAME_WIDTH_MIN = 12
/**
 * The name column's width is a multiple of this step, so that small changes in name length do not shift the other
 * columns.
 */
const NAME_WIDTH_STEP = 20

export interface Area {
  readonly columns: number
  readonly rows: number
}

export interface Layout {
  readonly sentences: readonly Span[]
  readonly sections: readonly PlacedSection[]
  /** The rows that can be selected with the arrow keys. */
  readonly reachable: readonly Row[]
  /** The index of the selected row in `reachable`, or −1 if there is none. */
  readonly chosen: number
}

interface PlacedSection extends Section {
  readonly visible: readonly Row[]
  /** The number of rows that fit on the screen. */
  readonly height: number
}

export interface Choice {
  /** The key of the selected row, or null to select whichever row is first. */
  readonly key: string | null
  /** The most recent index of the selected row, which is used if the row disappears. */
  readonly index: number
}

/** The lines above a table's rows: an empty line and the header. */
const TITLE_LINES = 2

/** Lays out a page. A single table is scrollable. If there are several tables, each shows only its first rows. */
export function layoutOf(page: Page, { area, choice }: { area: Area; choice: Choice }): Layout {
  const { sections } = page
  const titles = sections.length * TITLE_LINES
  const sentences = sentencesIn(page, {
    columns: area.columns,
    rows: Math.max(1, area.rows - titles - sections.length),
  })
  const heights = heightsOf(sections, area.rows - titles - sentences.length)
  const isScrolled = sections.length === 1
  const reachable = isScrolled ? sections[0]!.rows : sections.flatMap(({ rows }, i) => rows.slice(0, heights[i]))
  const found = choice.key === null ? 0 : reachable.findIndex(({ key }) => key === choice.key)
  const chosen = Math.min(found < 0 ? choice.index : found, reachable.length - 1)
  const placed = sections.map((section, i) => {
    const height = heights[i]!
    // Keep the selected row in the middle of the screen, so that the adjacent rows are visible.
    const start = isScrolled ? clamp(chosen - Math.floor(height / 2), 0, section.rows.length - height) : 0
    return { ...section, height, visible: section.rows.slice(start, start + height) }
  })
  return { sentences, sections: placed, reachable, chosen }
}

function sentencesIn({ sentences }: Page, { columns, rows }: Area): Span[] {
  const lines = sentences.flatMap(({ text, style }) => wrapped(text, columns).map((line) => ({ text: line, style })))
  if (lines.length <= rows) return lines
  const more: Span = { text: `… and ${lines.length - rows + 1} more lines: enlarge the window`, style: 'dim' }
  return [...lines.slice(0, rows - 1), more]
}

/** Divides the screen height equally among the tables, and redistributes the lines that a table does not need. */
function heightsOf(sections: readonly Section[], rows: number): number[] {
  const needed = sections.map((section) => Math.max(1, section.rows.length))
  const heights = sections.map(() => 0)
  for (let left = Math.max(0, rows); left > 0;) {
    const hungry = heights.flatMap((height, i) => (height < needed[i]! ? [i] : []))
    if (hungry.length === 0) break
    for (const i of hungry.slice(0, left)) heights[i]!++
    left -= Math.min(left, hungry.length)
  }
  return heights
}

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(value, max))
}

export function linesOf({ sentences, sections, reachable, chosen }: Layout, columns: number): string[] {
  return [
    ...sentences.map(({ text, style }) => colorized([{ text: fit(text, columns), style }])),
    ...sections.flatMap((section) => [
      '',
      ...tableLines(section, { width: columns, chosen: reachable[chosen] ?? null }),
    ]),
  ]
}

interface Shown {
  readonly column: Column
  readonly cells: readonly Span[]
}

/** Renders the headers of a table and as many rows as fit. */
function tableLines(
  { columns, rows, visible, empty }: Section & { readonly visible: readonly Row[] },
  { width, chosen }: { readonly width: number; readonly chosen: Row | null },
): string[] {
  const cells = visible.map((row) => row.cells().map(spanOf))
  const shown = columns
    .map((column, i) => ({ column, cells: cells.map((row) => row[i]!) }))
    .filter(({ column }) => width >= (column.from ?? 0))
  const widths = widthsOf(shown, width)
  const lineOf = (cellOf: (one: Shown) => Span): Span[] =>
    shown.flatMap((one, i): Span[] => {
      const { text, style } = cellOf(one)
      const own: Span = { text: fit(text, widths[i]!, one.column), style }
      return i === 0 ? [own] : [{ text: GAP, style: 'plain' }, own]
    })
  const whole = (spans: readonly Span[], style: Span['style']): string =>
    colorized([{ text: fit(spans.map(({ text }) => text).join(''), width), style }])
  const titles = whole(
    lineOf(({ column }) => spanOf(column.title)),
    'strong',
  )
  if (rows.length === 0) return [titles, fit(empty, width)]
  const lines = visible.map((row, i) => {
    const spans = lineOf((one) => one.cells[i]!)
    return row === chosen ? whole(spans, 'chosen') : colorized(spans)
  })
  return [titles, ...lines]
}

function spanOf(cell: string | Span): Span {
  return typeof cell === 'string' ? { text: cell, style: 'plain' } : cell
}

/**
 * Computes the column widths. One flexible column fills the remaining space. On a narrow screen the last columns are
 * truncated.
 */
function widthsOf(shown: readonly Shown[], width: number): number[] {
  const wanted = shown.map((one) =>
    one.column.isTight === true ? Math.min(one.column.width, widest(one)) : one.column.width,
  )
  const available = width - GAP.length * (shown.length - 1)
  const rest = Math.max(NAME_WIDTH_MIN, available - wanted.reduce((sum, own) => sum + own, 0))
  let left = available
  return shown.map((one, i) => {
    // On a wide screen, limit the name column so that the numbers stay close to their name.
    const near = NAME_WIDTH_STEP * Math.ceil((widest(one) + 1) / NAME_WIDTH_STEP)
    const filled = i === shown.length - 1 ? rest : Math.min(rest, Math.max(near, 2 * NAME_WIDTH_STEP))
    const own = Math.max(0, Math.min(wanted[i] === 0 ? filled : wanted[i]!, left))
    left -= own
    return own
  })
}

function widest({ column, cells }: Shown): number {
  return cells.reduce((most, { text }) => Math.max(most, widthOf(printable(text))), column.title.length)
}
