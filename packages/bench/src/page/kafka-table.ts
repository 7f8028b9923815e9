/** The comparison with Apache Kafka as a Markdown table. */
import { judge, type MetricLine, metricLines } from '../comparison.ts'
import { markdownTable, numberText } from '../report.ts'
import type { RowResult } from '../row.ts'
import { rowTitle } from '../row-title.ts'
import type { SystemName } from '../systems/system-under-test.ts'

/** Informational metrics. They appear once per workload, in the last columns. */
const CPU = 'broker CPU s/GB'
const RESIDENT = 'resident MB'
/** Ratios of this size or more are printed without decimals. */
const WHOLE_RATIO_FROM = 10
/** A median latency above this at a fixed rate is time spent in a growing queue. It depends on the length of the run. */
const SATURATED_P50_MS = 100

/** Renders the table. Informational metrics other than CPU and memory are omitted. */
export function kafkaTable(results: readonly RowResult[]): string {
  const headings = ['workload', 'metric', 'Ottla', 'Kafka', '×', 'CPU s/GB', RESIDENT]
  const lines = results.flatMap(rowLines)
  const isUsed = (column: number): boolean => lines.some((cells) => cells[column] !== '')
  return markdownTable([headings, ...lines].map((cells) => cells.filter((_, column) => isUsed(column))))
}

function rowLines(result: RowResult): string[][] {
  const lines = metricLines(result)
  const ofBoth = (name: string): string => {
    const line = lines.find((one) => one.name === name)
    return line === undefined ? '' : `${medianText(line, 'ottla')}, ${medianText(line, 'kafka')}`
  }
  const own = lines.filter(({ name, required }) => required !== null && name !== RESIDENT)
  const medians = lines.find(({ name }) => name === 'p50 ms')?.summaries.values() ?? []
  const isSaturated = [...medians].some(({ median }) => median > SATURATED_P50_MS)
  return own.map((line, index) => [
    index === 0 ? rowTitle(result.row) : '',
    line.name,
    summaryText(line, 'ottla'),
    summaryText(line, 'kafka'),
    isSaturated ? 'saturated' : verdictText(line),
    ...(index === 0 ? [ofBoth(CPU), ofBoth(RESIDENT)] : ['', '']),
  ])
}

export function medianText({ summaries }: MetricLine, name: SystemName): string {
  const summary = summaries.get(name)
  return summary === undefined ? '–' : numberText(summary.median)
}

/** Formats one broker's result: the median, and the spread if there were several runs. */
export function summaryText(line: MetricLine, name: SystemName): string {
  const spread = line.summaries.get(name)?.spread ?? 0
  return spread === 0 ? medianText(line, name) : `${medianText(line, name)} (${Math.round(spread * 100)} %)`
}

/** Formats the ratio, in bold if Ottla misses the required ratio. There is none if the runs of a broker differ more than the brokers do. */
export function verdictText(line: MetricLine): string {
  const verdict = judge(line, 'kafka')
  if (verdict === null) return '–'
  const [ours, theirs] = [line.summaries.get('ottla')!, line.summaries.get('kafka')!]
  if (Math.max(ours.max - ours.min, theirs.max - theirs.min) > Math.abs(ours.median - theirs.median)) return 'noisy'
  const { ratio, isMet } = verdict
  const text = Number.isFinite(ratio) ? ratio.toFixed(ratio < WHOLE_RATIO_FROM ? 2 : 0) : '∞'
  return isMet === false ? `**${text}** of ${line.required}` : text
}
