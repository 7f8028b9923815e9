/** Writes the results of the scalability benchmarks as Markdown: a table for each dimension, with a column for each size. */
import { metricLines } from '../comparison.ts'
import { markdownTable, numberText } from '../report.ts'
import type { RowResult } from '../row.ts'

const ROW_NAME = /^growth: (?<size>[\d,]+) (?<dimension>.+)$/

interface Column {
  readonly size: string
  readonly values: ReadonlyMap<string, number>
}

export function isGrowth({ row }: RowResult): boolean {
  return ROW_NAME.test(row.name)
}

/** Renders the tables. Returns an empty string if no scalability benchmark has run. */
export function renderGrowth(results: readonly RowResult[]): string {
  const ran = results.filter((result) => isGrowth(result) && result.samples.length > 0)
  const byDimension = Map.groupBy(ran, ({ row }) => ROW_NAME.exec(row.name)!.groups!['dimension']!)
  return Array.from(byDimension, ([dimension, own]) => tableOf(dimension, own.map(columnOf))).join('\n')
}

function columnOf({ row, samples }: RowResult): Column {
  const lines = metricLines({ row, samples })
  const values = new Map(lines.map(({ name, summaries }) => [name, summaries.get('ottla')?.median ?? Number.NaN]))
  return { size: ROW_NAME.exec(row.name)!.groups!['size']!, values }
}

/** Renders the table for one dimension. The last column is the ratio between the results at the two largest sizes. */
function tableOf(dimension: string, columns: readonly Column[]): string {
  const [before, last] = columns.slice(-2)
  const ratio = (name: string): string =>
    last === undefined ? '–' : (last.values.get(name)! / before!.values.get(name)!).toPrecision(2)
  const names = [...columns[0]!.values.keys()]
  const lines = names.map((name) => [name, ...columns.map(({ values }) => numberText(values.get(name)!)), ratio(name)])
  const head = [dimension, ...columns.map(({ size }) => size), 'last ÷ the one before']
  return markdownTable([head, ...lines])
}
