/**
 * Formats command output: aligned tables, JSON, and a progress line on a terminal. All functions return text. Only the
 * Progress class writes output itself, to standard error.
 */
import { bytesText, printable } from '@ottla/base'
import type { Stdio } from '@ottla/base/terminal'
import type { Clock } from '@ottla/base/time'
import { padded, widthOf } from './text-width.ts'

export { bytesText }

/** The last line that a delete command prints with --dry-run. */
export const NOTHING_DELETED = 'Nothing was deleted (--dry-run).\n'

export type Cell = string | number | null

/**
 * Formats a table. Columns are two spaces apart, numbers are right-aligned, null is shown as `-`, and lines have no
 * trailing spaces.
 */
export function table(columns: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const texts = [columns, ...rows.map((row) => row.map(cellText))]
  const widths = columns.map((_, column) =>
    texts.reduce((width, row) => Math.max(width, widthOf(row[column] ?? '')), 0),
  )
  const toTheRight = columns.map((_, column) => rows.length > 0 && rows.every((row) => isNumeric(row[column] ?? null)))
  const lines = texts.map((row) =>
    row
      .map((text, column) => padded(text, widths[column]!, { toTheRight: toTheRight[column]! }))
      .join('  ')
      .trimEnd(),
  )
  return `${lines.join('\n')}\n`
}

/** Formats one name-value pair per line, with the values aligned. */
export function fields(pairs: readonly (readonly [name: string, value: Cell])[]): string {
  const width = Math.max(...pairs.map(([name]) => widthOf(name)))
  return pairs.map(([name, value]) => `${padded(`${name}:`, width + 2)}${cellText(value)}\n`).join('')
}

/**
 * Formats the value as indented JSON with a trailing newline. Also escapes the control characters that JSON allows
 * unescaped.
 */
export function json(value: unknown): string {
  return `${printable(JSON.stringify(value, null, 2), { lines: true })}\n`
}

/** Formats a count, for example `1234567` as `1,234,567`. */
export function countText(count: number): string {
  return String(Math.round(count)).replace(/\B(?=(\d{3})+$)/g, ',')
}

/** Formats a count with its noun, for example `1 record` or `2,000 records`. */
export function countOf(count: number, what: string): string {
  return `${countText(count)} ${what}${count === 1 ? '' : 's'}`
}

/** Formats a duration, for example as `12 s`, `4 min`, `2.5 h` or `3 days`. */
export function spanText(ms: number): string {
  const seconds = ms / 1000
  if (seconds < 90) return `${Math.floor(seconds)} s`
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${(seconds / 3_600).toFixed(1)} h` : `${Math.floor(seconds / 86_400)} days`
}

/** The minimum interval between updates, in ms. */
const PROGRESS_INTERVAL_MS = 200

/** A progress line on standard error, shown only on a terminal. */
export class Progress {
  readonly #streams: Stdio
  readonly #clock: Clock
  readonly #startMs: number
  #shownMs: number
  #isShown = false

  constructor(streams: Stdio, clock: Clock) {
    this.#streams = streams
    this.#clock = clock
    this.#startMs = clock.monotonicMs()
    this.#shownMs = this.#startMs
  }

  update(records: number, bytes: number, label = ''): void {
    this.show((seconds) => {
      const rates = `${countText(records / seconds)} records/s, ${bytesText(bytes / seconds)}/s`
      return `${label}${countText(records)} records, ${bytesText(bytes)}; ${rates}`
    })
  }

  /** Shows any text. `textOf` receives the seconds since the start, and is called only if the line is due. */
  show(textOf: (seconds: number) => string): void {
    const nowMs = this.#clock.monotonicMs()
    if (!this.#streams.errorIsTerminal || nowMs - this.#shownMs < PROGRESS_INTERVAL_MS) return
    this.#shownMs = nowMs
    this.#isShown = true
    this.#streams.writeError(`\r\x1b[2K${textOf((nowMs - this.#startMs) / 1000)}`)
  }

  /** Removes the line. */
  clear(): void {
    if (this.#isShown) this.#streams.writeError('\r\x1b[2K')
    this.#isShown = false
  }
}

function cellText(cell: Cell): string {
  return cell === null ? '-' : printable(String(cell))
}

function isNumeric(cell: Cell): boolean {
  return cell === null || typeof cell === 'number'
}
