/**
 * Implements the text output formats of `ottla sql`. Values are escaped so that a terminal does not interpret them and
 * a spreadsheet does not evaluate them.
 */
import { printable } from '@ottla/base'
import { withoutFormulas } from '@ottla/insight/csv-cell'
import { unambiguousBlob } from '@ottla/schemas/text'
import type { QueryResult, ResultColumn } from '@ottla/sql'
import { padded, widthOf } from '../output/text-width.ts'

export type TextFormat = 'table' | 'csv' | 'jsonl'

export interface ResultStyle {
  readonly format: TextFormat
  readonly keepsFormulas: boolean
  readonly isTerminal: boolean
  readonly signal: AbortSignal
}

type Row = readonly (string | null)[]

/** The maximum column width. A longer cell is printed in full, but does not widen the column in other rows. */
const PADDING_MAX = 80
/** A signed number in a text column is no formula. */
const NUMBER = /^[-+]?\d+(\.\d+)?$/
/**
 * Matches NaN and Infinity, which DuckDB writes without quotes although that is invalid JSON. It also matches strings,
 * so that their content is skipped.
 */
const NON_FINITE = /"[^"\\]*(?:\\.[^"\\]*)*"|NaN|-?Infinity/g

export function resultText(result: QueryResult, style: ResultStyle): AsyncGenerator<string> {
  return { table: tableText, csv: csvText, jsonl: jsonLines }[style.format](result, style)
}

/**
 * Formats the result as a table. Column widths are computed from the first 2,048 rows, so that memory usage is bounded.
 */
async function* tableText(result: QueryResult, { signal }: ResultStyle): AsyncGenerator<string> {
  const { columns } = result
  const names = columns.map(({ name }) => printable(name))
  let widths: number[] | null = null
  const line = (cells: readonly string[]): string => {
    const texts = cells.map((cell, i) => padded(cell, widths![i]!, { toTheRight: columns[i]!.isNumeric }))
    return `${texts.join('  ').trimEnd()}\n`
  }
  for await (const rows of result.rows('text', { signal })) {
    const cells = rows.map((row) => row.map((cell) => (cell === null ? 'NULL' : printable(cell))))
    if (widths === null) {
      cells.unshift(names)
      widths = names.map((_, i) => Math.min(PADDING_MAX, Math.max(...cells.map((row) => widthOf(row[i]!)))))
    }
    yield cells.map(line).join('')
  }
  if (widths === null) yield `${names.join('  ')}\n`
}

/** Writes CSV (RFC 4180) with LF line endings. NULL is an empty field, and an empty string is `""`. */
async function* csvText(result: QueryResult, style: ResultStyle): AsyncGenerator<string> {
  const { columns } = result
  const field = (cell: string | null, column?: ResultColumn): string => {
    if (cell === null || column?.isNumeric === true) return cell ?? ''
    const exact = column?.type === 'BLOB' ? unambiguousBlob(cell) : cell
    const inert = style.keepsFormulas || NUMBER.test(exact) ? exact : withoutFormulas(exact)
    const text = style.isTerminal ? printable(inert, { lines: true }) : inert
    return text === '' || /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
  }
  yield `${columns.map(({ name }) => field(name)).join(',')}\n`
  // A row whose only column is NULL would be an empty line, which many readers skip.
  const line = (row: Row): string => `${row.map((cell, i) => field(cell, columns[i])).join(',') || '""'}\n`
  for await (const rows of result.rows('text', style)) yield rows.map(line).join('')
}

async function* jsonLines(result: QueryResult, { signal }: ResultStyle): AsyncGenerator<string> {
  const labels = result.columns.map(({ name }) => `${JSON.stringify(name)}:`)
  const line = (row: Row): string => `{${row.map((cell, i) => labels[i] + strictJson(cell ?? 'null')).join(',')}}\n`
  for await (const rows of result.rows('json', { signal })) yield printable(rows.map(line).join(''), { lines: true })
}

function strictJson(json: string): string {
  // A value of type JSON keeps its original whitespace, which may include line breaks.
  if (!/NaN|Infinity|[\t\r\n]/.test(json)) return json
  return json.replace(NON_FINITE, (match) => (match.startsWith('"') ? match : `"${match}"`)).replace(/[\t\r\n]/g, ' ')
}
