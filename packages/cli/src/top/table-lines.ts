/** The lines of a table on a terminal: titles, and the rows that have room. Pure. */
import { printable } from '@ottla/base/printable.ts'
import { widthOf } from '../text-width.ts'
import type { Column, Row, Section } from './pages.ts'
import { fit, painted, type Span } from './styled-text.ts'

interface Shown {
  readonly column: Column
  readonly cells: readonly Span[]
}

const GAP = '  '
const NAME_WIDTH_MIN = 12
/** A name of another length does not move the other columns at once. */
const NAME_WIDTH_STEP = 20

export function tableLines(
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
    painted([{ text: fit(spans.map(({ text }) => text).join(''), width), style }])
  const titles = whole(
    lineOf(({ column }) => spanOf(column.title)),
    'strong',
  )
  if (rows.length === 0) return [titles, fit(empty, width)]
  const lines = visible.map((row, i) => {
    const spans = lineOf((one) => one.cells[i]!)
    return row === chosen ? whole(spans, 'chosen') : painted(spans)
  })
  return [titles, ...lines]
}

function spanOf(cell: string | Span): Span {
  return typeof cell === 'string' ? { text: cell, style: 'plain' } : cell
}

/** One column takes what the others leave. On a narrow screen the last ones are cut. */
function widthsOf(shown: readonly Shown[], width: number): number[] {
  const wanted = shown.map((one) =>
    one.column.isTight === true ? Math.min(one.column.width, widest(one)) : one.column.width,
  )
  const room = width - GAP.length * (shown.length - 1)
  const rest = Math.max(NAME_WIDTH_MIN, room - wanted.reduce((sum, own) => sum + own, 0))
  let left = room
  return shown.map((one, i) => {
    // On a wide screen the figures stay near the name that they belong to.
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
