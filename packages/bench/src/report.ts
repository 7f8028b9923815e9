/** Writes the results of a run as a table and as JSON. */
import { judge, type MetricLine, metricLines } from './comparison.ts'
import type { Machine } from './machine.ts'
import type { RowResult, Target } from './row.ts'
import { rowTitle } from './row-title.ts'
import type { SystemName } from './systems/system-under-test.ts'

/** A benchmarked broker in the report. */
export interface Entry {
  readonly name: SystemName
  readonly description: string
  readonly settings: readonly string[]
  /** The topic settings for each durability level. */
  readonly topicConfigs: Readonly<Record<string, Readonly<Record<string, string>>>>
}

export interface Report {
  readonly machine: Machine
  /** The benchmarked brokers, starting with Ottla. */
  readonly systems: readonly Entry[]
  readonly quick: boolean
  readonly repeat: number
  readonly results: readonly RowResult[]
}

const GIGABYTE = 1e9
/** Values of this size or more are printed without decimals. */
const WHOLE_FROM = 1000
const DIGITS = 3

export function renderReport(report: Report): string {
  const { results, quick, repeat } = report
  const ran = results.filter(({ samples }) => samples.length > 0)
  const absent = results.flatMap(({ row, skipped, failures }) => [
    ...(skipped === null ? [] : [`Skipped: ${rowTitle(row)}: ${skipped}`]),
    ...failures.map(({ system, reason }) => `Failed: ${rowTitle(row)}, ${system}: ${reason}`),
  ])
  const runs = `${repeat} ${repeat === 1 ? 'run' : 'runs'} of each row, interleaved${quick && repeat === 1 ? '; quick: too short to quote' : ''}`
  const columns = columnsOf(report)
  const lines = [columns.map(({ heading }) => heading), ...ran.flatMap((result) => rowLines(result, columns))]
  const left = columns.flatMap(({ isText }, index) => (isText ? [index] : []))
  const ratios = peersOf(report.systems).map(
    (peer) => `× ${peer}: how many times as good Ottla is; more of a rate, less of a time or of memory.`,
  )
  const notes = [...results.flatMap(regressionLines), ...absent]
  return [...settingLines(report), ...ratios, runs, '', ...renderTable(lines, left), '', ...notes].join('\n')
}

/** Renders a Markdown table. The first line contains the headings. */
export function markdownTable([headings = [], ...lines]: readonly (readonly string[])[]): string {
  return [headings, headings.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

/** Aligns columns, separated by two spaces. Columns that are not `left` are aligned to the right. */
export function renderTable(lines: readonly (readonly string[])[], left: readonly number[]): string[] {
  const widths = (lines[0] ?? []).map((_, column) => Math.max(...lines.map((cells) => cells[column]!.length)))
  return lines.map((cells) => {
    const padded = cells.map((cell, column) =>
      left.includes(column) ? cell.padEnd(widths[column]!) : cell.padStart(widths[column]!),
    )
    return padded.join('  ').trimEnd()
  })
}

export function numberText(value: number): string {
  if (Math.abs(value) >= WHOLE_FROM) return Math.round(value).toLocaleString('en-US')
  return String(Number(value.toPrecision(DIGITS)))
}

export function targetText(target: Target): string {
  return 'atLeast' in target ? `≥ ${numberText(target.atLeast)}` : `≤ ${numberText(target.atMost)}`
}

export function meets(value: number, target: Target): boolean {
  return 'atLeast' in target ? value >= target.atLeast : value <= target.atMost
}

/** The content of the `--json` file. */
export function reportData({ machine, systems, quick, repeat, results }: Report) {
  const peers = peersOf(systems)
  const rows = results.map(({ row, samples, failures, skipped }) => ({
    name: row.name,
    durability: row.durability,
    samples,
    failures,
    skipped,
    metrics: metricLines({ row, samples }).map((line) => ({
      name: line.name,
      target: line.target ?? null,
      required: line.required,
      summaries: Object.fromEntries(line.summaries),
      verdicts: Object.fromEntries(peers.map((peer) => [peer, judge(line, peer)])),
    })),
  }))
  return { machine, systems, quick, repeat, rows }
}

/** Describes the machine, the brokers and their settings, which are needed to interpret the results. */
export function settingLines({ machine, systems }: Pick<Report, 'machine' | 'systems'>): string[] {
  const peers = peersOf(systems)
  const shared =
    peers.length === 0
      ? ''
      : 'The brokers run one at a time while the others are suspended, and all are warmed up before they are measured. '
  return [
    machineLine(machine),
    ...systems.map(entryLine),
    `Load generators share the machine with the broker. ${shared}Load before the run: ${machine.load.map(numberText).join(' ')}`,
    'Durability: synced, acks=all is acknowledged after fsync; cached, once the records are in the page cache. acks=1 never waits for the disk. MB are 1,000,000 bytes of values.',
  ]
}

export function machineLine({ cpu, cores, memoryBytes, system, node, fileSystem }: Machine): string {
  return `${cpu}, ${cores} cores, ${numberText(memoryBytes / GIGABYTE)} GB, ${system}; data on ${fileSystem}; Node ${node}`
}

function regressionLines(result: RowResult): string[] {
  const runs = result.samples.filter(({ system }) => system === 'earlier').length
  return metricLines(result).flatMap((line) => {
    const verdict = judge(line, 'earlier')
    if (verdict?.isMet !== false) return []
    const scope = runs === 1 ? 'a single run' : 'every run'
    return [`Worse than earlier in ${scope}: ${rowTitle(result.row)}, ${line.name}: × ${ratioText(verdict.ratio)}`]
  })
}

interface Column {
  readonly heading: string
  /** Whether the column contains text, which is aligned to the left. */
  readonly isText: boolean
  readonly cell: (line: MetricLine) => string
}

function columnsOf({ systems }: Report): Column[] {
  const peers = peersOf(systems)
  const required = { heading: 'required', isText: true, cell: (line: MetricLine) => requiredText(line) }
  return [
    { heading: 'workload', isText: true, cell: () => '' },
    { heading: 'figure', isText: true, cell: ({ name }) => name },
    ...systems.flatMap(({ name }) => summaryColumns(name)),
    ...peers.flatMap((peer) => verdictColumns(peer, required)),
    { heading: 'target', isText: true, cell: ({ target }) => (target === undefined ? '' : targetText(target)) },
    { heading: '', isText: true, cell: targetVerdict },
  ]
}

function summaryColumns(name: SystemName): Column[] {
  return [
    { heading: name, isText: false, cell: ({ summaries }) => textOr(summaries.get(name)?.median, numberText) },
    { heading: 'spread', isText: false, cell: ({ summaries }) => textOr(summaries.get(name)?.spread, percentText) },
  ]
}

function verdictColumns(peer: SystemName, required: Column): Column[] {
  return [
    {
      heading: `× ${peer}`,
      isText: false,
      cell: (line) => textOr(judge(line, peer)?.ratio, ratioText),
    },
    ...(peer === 'earlier' ? [] : [required]),
    { heading: '', isText: true, cell: (line) => metText(judge(line, peer)?.isMet ?? null) },
  ]
}

/** Returns one line per metric of the workload. Only the first line shows the workload's name. */
function rowLines({ row, samples }: RowResult, columns: readonly Column[]): string[][] {
  const lines = metricLines({ row, samples })
  return lines.map((line, index) =>
    columns.map(({ cell }, column) => (column === 0 && index === 0 ? rowTitle(row) : cell(line))),
  )
}

function targetVerdict({ target, summaries }: MetricLine): string {
  const ours = summaries.get('ottla')
  return target === undefined || ours === undefined ? '' : metText(meets(ours.median, target))
}

export function entryLine({ name, description, settings, topicConfigs }: Entry): string {
  const topics = Object.entries(topicConfigs).map(([durability, configs]) => {
    const pairs = Object.entries(configs).map(([key, value]) => `${key}=${value}`)
    return `${durability}: ${pairs.length === 0 ? 'default' : pairs.join(' ')}`
  })
  return `${name}: ${description}; ${settings.join(', ')}; topics ${topics.join(', ')}`
}

function peersOf(systems: readonly Entry[]): SystemName[] {
  return systems.map(({ name }) => name).filter((name) => name !== 'ottla')
}

function requiredText({ required }: MetricLine): string {
  return required === null ? '' : `≥ ${required}`
}

function metText(isMet: boolean | null): string {
  return isMet === null ? '' : isMet ? 'met' : 'MISSED'
}

function ratioText(ratio: number): string {
  return Number.isFinite(ratio) ? ratio.toFixed(2) : '∞'
}

function percentText(share: number): string {
  return `${Math.round(share * 100)} %`
}

function textOr(value: number | undefined, toText: (value: number) => string): string {
  return value === undefined ? '–' : toText(value)
}
