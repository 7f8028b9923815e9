/**
 * Renders results.md from the samples of one run. The page contains the results and the context needed to interpret them. The README
 * describes the methods.
 */
import { judge, type MetricLine, metricLines } from '../comparison.ts'
import { isRace, renderRace } from '../race/race-report.ts'
import { entryLine, machineLine, markdownTable, meets, type Report } from '../report.ts'
import type { RowResult } from '../row.ts'
import { rowTitle } from '../row-title.ts'
import { BURSTS, metricNames, RESIDENT } from '../rows/production-row.ts'
import { kafkaTable, medianText, summaryText, verdictText } from './kafka-table.ts'

interface Section {
  readonly heading: string
  readonly has: (result: RowResult) => boolean
  readonly text: string
  readonly render: (results: readonly RowResult[]) => string
}

const INTRODUCTION = `# Benchmark results

\`npm run bench:page\` measures the built package and writes this page, so do not edit it. [The README](README.md) describes the methods and
their limits. [Performance and sizing](../../docs/operate/performance.md) explains what the results mean for a deployment.
`

const LEGEND = `The brokers and the load generators share the machine's cores and its disk. A value is the median of the runs. The percentage is the
distance between the lowest and the highest run, relative to the median.

- **Synced**: a write with \`acks=all\` is acknowledged after fsync. This is Ottla's default, and Kafka with \`flush.messages=1\`.
- **Cached**: it is acknowledged from the page cache. This is Kafka's default, and Ottla with \`write.caching=true\`.
- **×** is the factor by which Ottla is better than Kafka. A bold value misses the project's target, which follows it. There is no factor
  where the spread exceeds the difference (noisy), or where a broker did not keep up with a fixed rate (saturated).
`

const SECTIONS: readonly Section[] = [
  {
    heading: 'Beside Apache Kafka',
    has: ({ row }) => !/^(replicated|production|floor|race)/.test(row.name),
    text: 'One broker. The last two columns give the CPU time and the memory of Ottla, then of Kafka.\nThe runs and the warm-up are short, so the JVM may still be compiling in the first runs, which understates Kafka.',
    render: kafkaTable,
  },
  {
    heading: 'Three replicas',
    has: ({ row }) => row.name.startsWith('replicated'),
    text: 'Three brokers with `min.insync.replicas=3`. They share one disk, so each byte is written to it three times.\nOn few cores, the three JVMs may still be compiling after the warm-up, which understates Kafka.',
    render: kafkaTable,
  },
  {
    heading: 'A production workload',
    has: ({ row }) => row.name.startsWith('production'),
    text: `The CPU time of three brokers for a request of ten records, in µs ([method](README.md#the-production-workload)). Ottla and the floor wait
for fsync, and Kafka does not. The noise is the ratio between two consecutive measurements of the same brokers.`,
    render: (results) => results.map(productionTable).join('\n'),
  },
  {
    heading: 'Distance from the floor',
    has: ({ row }) => row.name.startsWith('floor'),
    text: `The CPU time of Ottla, and of two minimal programs that only receive, check and write the same requests ([method](README.md#floors)).
Here a lower ratio is better.`,
    render: floorTable,
  },
  {
    heading: 'Clients for JavaScript',
    has: isRace,
    text: "Ottla's client and other clients, on one Ottla broker ([method](README.md#the-race-of-clients)).",
    render: renderRace,
  },
]

const REASON_LENGTH_MAX = 200

/** Renders the page, omitting the samples of an earlier version of Ottla. */
export function renderPage(report: Report): string {
  const results = report.results.map(({ samples, failures, ...rest }) => ({
    ...rest,
    samples: samples.filter(({ system }) => system !== 'earlier'),
    failures: failures.filter(({ system }) => system !== 'earlier'),
  }))
  const entries = report.systems.filter(({ name }) => name !== 'earlier').map(entryLine)
  const setup = list([machineLine(report.machine), ...entries])
  const sections = SECTIONS.flatMap((section) => sectionParts(section, results.filter(section.has)))
  return [INTRODUCTION, setup, LEGEND, ...sections].join('\n')
}

function sectionParts({ heading, text, render }: Section, results: readonly RowResult[]): string[] {
  const measured = results.filter(({ samples }) => samples.length > 0)
  const gaps = results.flatMap(gapsOf)
  return [
    `## ${heading}\n`,
    ...(measured.length === 0 ? [] : [`${text} ${runsText(measured)}\n`, render(measured)]),
    ...(gaps.length === 0 ? [] : [list(gaps)]),
  ]
}

function runsText(results: readonly RowResult[]): string {
  const counts = results.flatMap(({ samples }) =>
    Array.from(Map.groupBy(samples, ({ system }) => system).values(), ({ length }) => length),
  )
  const [least, most] = [Math.min(...counts), Math.max(...counts)]
  if (most === 1) return 'Each row was run once, so small differences are not significant.'
  return `Each row was run ${least === most ? most : `${least} to ${most}`} times.`
}

function gapsOf({ row, samples, failures, skipped }: RowResult): string[] {
  // Shorten the reason, because it may quote a program's output with local file paths.
  const brief = (reason: string): string =>
    `\`${reason
      .split('\n')[0]!
      .replace(/\/\S*\/|`/g, '')
      .slice(0, REASON_LENGTH_MAX)}\``
  if (skipped !== null) return [`Skipped: ${rowTitle(row)}: ${brief(skipped)}`]
  if (samples.length === 0 && failures.length === 0) return [`Not measured: ${rowTitle(row)}`]
  return failures.map(({ system, reason }) => `A run of ${system} failed: ${rowTitle(row)}: ${brief(reason)}`)
}

function productionTable(result: RowResult): string {
  const lines = new Map(metricLines(result).map((line) => [line.name, line]))
  const cells = BURSTS.map(({ requests }) => {
    const names = metricNames(requests)
    const [cpu, noise] = [lines.get(names.cpu)!, lines.get(names.noise)!]
    const noiseRatio = Math.max(...Array.from(noise.summaries.values(), ({ median }) => median))
    const isNoise = Math.abs(Math.log(judge(cpu, 'kafka')?.ratio ?? Number.POSITIVE_INFINITY)) < Math.log(noiseRatio)
    return [
      `bursts of ${requests}`,
      ...[summaryText(cpu, 'ottla'), summaryText(cpu, 'kafka'), isNoise ? 'noisy' : verdictText(cpu)],
      ...[summaryText(lines.get(names.floor)!, 'ottla'), ratioText(lines.get(names.ratio)!)],
      `${medianText(noise, 'ottla')}, ${medianText(noise, 'kafka')}`,
    ]
  })
  const resident = lines.get(RESIDENT)!
  return markdownTable([
    [result.row.name.replace('production: ', ''), 'Ottla', 'Kafka', '×', 'floor', 'Ottla ÷ floor', 'noise'],
    ...cells,
    [RESIDENT, summaryText(resident, 'ottla'), summaryText(resident, 'kafka'), '', '', '', ''],
  ])
}

/** Renders the comparison with the minimal reference servers, with one column per metric. */
function floorTable(results: readonly RowResult[]): string {
  const unitOf = ({ name }: MetricLine): string => name.split(' ').at(-1)!
  const lines = results.map((result) => {
    const [cpu, c, node, againstC, againstNode, allocated] = metricLines(result)
    return [
      rowTitle(result.row).replace('floor: ', ''),
      unitOf(cpu!),
      ...[cpu!, c!, node!].map((line) => summaryText(line, 'ottla')),
      ...[againstC!, againstNode!].map(ratioText),
      allocated === undefined ? '–' : `${medianText(allocated, 'ottla')} ${unitOf(allocated)}`,
    ]
  })
  const headings = [
    'workload',
    'unit',
    'Ottla',
    'floor in C',
    'floor in Node',
    'Ottla ÷ C',
    'Ottla ÷ Node',
    'allocated',
  ]
  return markdownTable([headings, ...lines])
}

function ratioText({ summaries, target }: MetricLine): string {
  const median = summaries.get('ottla')?.median
  if (median === undefined) return '–'
  const isMissed = target !== undefined && 'atMost' in target && !meets(median, target)
  return isMissed ? `**${median.toFixed(2)}**, target ${target.atMost}` : median.toFixed(2)
}

function list(items: readonly string[]): string {
  return items.map((item) => `- ${item}\n`).join('')
}
