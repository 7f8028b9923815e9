/**
 * Writes measured figures into Markdown pages. A generated block stands between the lines `<!-- bench NAME -->` and
 * `<!-- end -->`, and everything else is written by hand. A block stays as it is unless all of its rows have samples.
 */
import { figureOf } from '../comparison.ts'
import { drillText } from '../drill/report.ts'
import type { Results } from '../results.ts'
import { groupOf, KAFKA, OTTLA, RELEASE, type Row } from '../row.ts'
import { LIGHT_LOAD } from '../rows/light-rows.ts'
import { HIGHEST_RATE } from '../rows/open-messaging-rows.ts'
import { TRANSACTION, waitRowName } from '../rows/wait-rows.ts'
import { soakSummary } from '../soak/soak.ts'
import { comparisonTable, markdownTable, numberText, ratioText } from '../tables.ts'
import { PICTURES } from './pictures.ts'
import { SIZING_BLOCKS } from './sizing.ts'

export type PageRow = Pick<Row, 'name' | 'shown'>

/** The pages with generated blocks, relative to the repository. */
export const PAGES = [
  'packages/bench/results.md',
  'README.md',
  'README.zh-CN.md',
  'packages/bench/drill.md',
  'docs/operate/performance.md',
]

const PICTURE_TEXT = 'Latency against throughput, for Ottla and Kafka'
const BLOCK = /^(<!-- bench (\S+) -->\n)[\s\S]*?^(?=<!-- end -->$)/gm
const PRODUCER_TEST = 'replicated: producer test, 1 KB'
const STARTUP = 'footprint: startup'

/** The lines of the READMEs' table: row, metric, unit, and the label in English and in Chinese. */
const SUMMARY = [
  [`${PRODUCER_TEST}, cached`, 'MB/s', 'MB/s', 'writing, neither fsyncs', '写入，两者都不执行 fsync'],
  [
    PRODUCER_TEST,
    'MB/s',
    'MB/s',
    'writing, both defaults: only Ottla fsyncs',
    '写入，都用默认配置：只有 Ottla 执行 fsync',
  ],
  [HIGHEST_RATE, 'MB/s', 'MB/s', "OpenMessaging's workload, both defaults", 'OpenMessaging 的负载，都用默认配置'],
  [LIGHT_LOAD, 'consumer p99 ms', 'ms', 'a light load: p99 until consumed', '轻负载：端到端延迟 p99'],
  [
    waitRowName(TRANSACTION, 'librdkafka'),
    'operations/s',
    '/s',
    'transactions of ten records, one at a time',
    '事务：每个 10 条消息，串行提交',
  ],
  [STARTUP, 'ready after ms', 'ms', 'a broker is ready after', '单个 broker 的启动耗时'],
  [STARTUP, 'idle MB', 'MB', "an idle broker's memory", '单个 broker 空闲时的内存'],
] as const

/**
 * Returns the page with its blocks replaced, and the names of the blocks that lack samples. `only` selects blocks by
 * name.
 */
export function fillPage(
  page: string,
  { results, rows, only = null }: { results: Results; rows: readonly PageRow[]; only?: RegExp | null },
): { text: string; unchanged: string[] } {
  const unchanged: string[] = []
  const text = page.replaceAll(BLOCK, (block, marker: string, name: string) => {
    if (only?.test(name) === false) return block
    const content = contentOf(name, { results, rows })
    if (content === null) unchanged.push(name)
    return content === null ? block : `${marker}\n${content}\n`
  })
  return { text, unchanged }
}

function contentOf(name: string, { results, rows }: { results: Results; rows: readonly PageRow[] }): string | null {
  if (name === 'setup') return Object.keys(results.rows).length > 0 ? setupList(results) : null
  if (name === 'summary' || name === 'summary-zh') return summaryTable(results, name === 'summary-zh')
  if (name === 'picture') return PICTURES['latency.svg'](results) && `![${PICTURE_TEXT}](latency.svg)\n`
  if (name === 'soak') return results.soak ? `![Latency over time](soak.svg)\n\n${soakSummary(results.soak)}\n` : null
  if (name === 'drill')
    return results.drills ? `${setupList({ ...results, warmUps: {} })}\n${drillText(results.drills)}` : null
  if (Object.hasOwn(SIZING_BLOCKS, name)) return SIZING_BLOCKS[name]!(results)
  const own = rows.filter((row) => row.shown !== undefined && groupOf(row) === name)
  if (own.length === 0) throw new Error(`Cannot fill the block "${name}": no group has this name`)
  if (!own.every((row) => results.rows[row.name]?.[0]?.samples.length)) return null
  return comparisonTable(
    own.map((row) => ({
      workload: row.name.slice(name.length + 2),
      entries: results.rows[row.name]!.filter((entry) => entry.name !== RELEASE),
      metrics: row.shown,
    })),
  )
}

function setupList({ machine, versions, warmUps }: Results): string {
  const { cpu, cores, memoryBytes, system, fileSystem } = machine
  const warmed = Object.entries(warmUps).map(
    ([name, { rounds, isWarm }]) => `${name} ${rounds}${isWarm ? '' : ' (the bound was reached)'}`,
  )
  const lines = [
    `Machine: ${cpu}, ${cores} cores, ${Math.round(memoryBytes / 1e9)} GB, ${system}, ${fileSystem}.`,
    `Versions: ${Object.entries(versions)
      .map(([name, version]) => `${name} ${version}`)
      .join('; ')}.`,
    ...(warmed.length === 0 ? [] : [`Rounds of the first warm-up: ${warmed.join(', ')}.`]),
  ]
  return lines.map((line) => `- ${line}\n`).join('')
}

function summaryTable({ rows, machine, versions }: Results, isChinese: boolean): string | null {
  const lines: string[][] = []
  for (const [row, metric, unit, english, chinese] of SUMMARY) {
    const entries = [OTTLA, KAFKA].flatMap((name) => rows[row]?.find((one) => one.name === name) ?? [])
    const figures = entries.flatMap((entry) => figureOf(entry, metric) ?? [])
    if (figures.length < 2) return null
    const cells = figures.map((figure) => `${numberText(figure)} ${unit}`)
    lines.push([isChinese ? chinese : english, ...cells, ratioText(entries, KAFKA, metric)])
  }
  const headings = ['', OTTLA, 'Apache Kafka', isChinese ? '× Kafka（范围）' : '× Kafka (range)']
  const setup = `${machine.cpu} × ${machine.cores}; Ottla ${versions[OTTLA]}; Kafka ${versions[KAFKA]}`
  return `${markdownTable([headings, ...lines])}\n${setup}\n`
}
