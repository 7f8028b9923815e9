/** The comparison with other brokers as a Markdown table, for packages/bench/results.md. */
import { type FigureLine, figureLines, judge } from './comparison.ts'
import type { ContestantName } from './contestants/contestant.ts'
import { numberText } from './report.ts'
import type { RowResult } from './row.ts'
import { rowTitle } from './row-title.ts'

/** Informational metrics. They appear once per row, in the last columns. */
const CPU = /^broker CPU s\/(GB|M)$/
const RESIDENT = 'resident MB'
/** Ratios from here on need no decimals. */
const WHOLE_RATIO_FROM = 10

/** Omits rows that only one broker ran, and informational metrics. */
export function renderMarkdown(results: readonly RowResult[], peers: readonly ContestantName[]): string {
  const headings = [
    'workload',
    'figure',
    'Ottla',
    ...peers.flatMap((peer) => [peer, '×']),
    'CPU s/GB or M',
    'resident MB',
  ]
  const rows = results.flatMap((result) => rowLines(result, peers))
  return [headings, headings.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

function rowLines({ row, samples }: RowResult, peers: readonly ContestantName[]): string[][] {
  const lines = figureLines({ row, samples }).filter(({ summaries }) => summaries.has('ottla') && summaries.size > 1)
  const ofAll = (line: FigureLine | undefined): string =>
    line === undefined ? '' : ['ottla' as const, ...peers].map((name) => medianText(line, name)).join(', ')
  const cpu = ofAll(lines.find(({ name }) => CPU.test(name)))
  const resident = ofAll(lines.find(({ name }) => name === RESIDENT))
  const own = lines.filter(({ name, required }) => required !== null && name !== RESIDENT)
  return own.map((line, index) => [
    index === 0 ? rowTitle(row) : '',
    line.name,
    summaryText(line, 'ottla'),
    ...peers.flatMap((peer) => [summaryText(line, peer), verdictText(line, peer)]),
    ...(index === 0 ? [cpu, resident] : ['', '']),
  ])
}

function medianText({ summaries }: FigureLine, name: ContestantName): string {
  const summary = summaries.get(name)
  return summary === undefined ? '–' : numberText(summary.median)
}

/** The median of several runs is shown with their spread. */
function summaryText(line: FigureLine, name: ContestantName): string {
  const spread = line.summaries.get(name)?.spread ?? 0
  return spread === 0 ? medianText(line, name) : `${medianText(line, name)} (${Math.round(spread * 100)} %)`
}

/** Bold if Ottla misses the row's requirement. */
function verdictText(line: FigureLine, peer: ContestantName): string {
  const verdict = judge(line, peer)
  if (verdict === null) return ''
  const { ratio, isMet } = verdict
  const text = Number.isFinite(ratio) ? ratio.toFixed(ratio < WHOLE_RATIO_FROM ? 2 : 0) : '∞'
  if (isMet !== false) return text
  return peer === 'earlier' ? `**${text}**` : `**${text}** of ${line.required}`
}
