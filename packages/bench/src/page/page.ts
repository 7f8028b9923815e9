/**
 * Writes measured figures into Markdown pages. A generated block stands between the lines `<!-- bench NAME -->` and
 * `<!-- end -->`, and everything else is written by hand. A block stays as it is unless all of its rows have samples.
 */
import { figureOf } from '../comparison.ts'
import { drillText } from '../drill/report.ts'
import type { Results } from '../results.ts'
import { groupOf, KAFKA, NATS, OTTLA, REDIS, RELEASE, type Row } from '../row.ts'
import { awaitingRowName } from '../rows/awaiting-rows.ts'
import { LIGHT_LOAD } from '../rows/light-rows.ts'
import { HIGHEST_RATE } from '../rows/open-messaging-rows.ts'
import { RECORDS_RATE, rivalRowName } from '../rows/rival-rows.ts'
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
  'packages/bench/rivals.md',
  'docs/operate/performance.md',
]

const PICTURE_TEXT = 'Latency against throughput, for Ottla and Kafka'
const BLOCK = /^(<!-- bench (\S+) -->\n)[\s\S]*?^(?=<!-- end -->$)/gm
const PRODUCER_TEST = 'replicated: producer test, 1 KB'
const STARTUP = 'footprint: startup'

interface SummaryLine {
  readonly row: string
  readonly metric: string
  readonly unit: string
  /** The contender beside Ottla. Default: Kafka. */
  readonly peer?: string
  readonly english: string
  readonly chinese: string
}

/** The lines of the READMEs' table. */
const SUMMARY: readonly SummaryLine[] = [
  {
    row: `${PRODUCER_TEST}, cached`,
    metric: 'MB/s',
    unit: 'MB/s',
    english: 'writing, neither fsyncs',
    chinese: '写入，两者都不执行 fsync',
  },
  {
    row: PRODUCER_TEST,
    metric: 'MB/s',
    unit: 'MB/s',
    english: 'writing, both defaults: only Ottla fsyncs',
    chinese: '写入，都用默认配置：只有 Ottla 执行 fsync',
  },
  {
    row: awaitingRowName({ producers: 16, durability: 'default' }),
    metric: 'operations/s',
    unit: '/s',
    english: '16 producers that await each send, both defaults',
    chinese: '16 个生产者逐条等待确认，都用默认配置',
  },
  {
    row: HIGHEST_RATE,
    metric: 'MB/s',
    unit: 'MB/s',
    english: "OpenMessaging's workload, both defaults",
    chinese: 'OpenMessaging 的负载，都用默认配置',
  },
  {
    row: LIGHT_LOAD,
    metric: 'consumer p99 ms',
    unit: 'ms',
    english: 'a light load: p99 until consumed',
    chinese: '轻负载：端到端延迟 p99',
  },
  {
    row: waitRowName(TRANSACTION, 'librdkafka'),
    metric: 'operations/s',
    unit: '/s',
    english: 'transactions of ten records, one at a time',
    chinese: '事务：每个 10 条消息，串行提交',
  },
  {
    row: STARTUP,
    metric: 'ready after ms',
    unit: 'ms',
    english: 'a broker is ready after',
    chinese: '单个 broker 的启动耗时',
  },
  {
    row: STARTUP,
    metric: 'idle MB',
    unit: 'MB',
    english: "an idle broker's memory",
    chinese: '单个 broker 空闲时的内存',
  },
  {
    row: rivalRowName({ replicas: 3, durability: 'cached', act: 'singly' }),
    metric: RECORDS_RATE,
    unit: '/s',
    peer: NATS,
    english: '100 callers in Node, three replicas, neither waits for fsync',
    chinese: 'Node 中 100 个调用方，三副本，两者都不等待 fsync',
  },
  {
    row: rivalRowName({ replicas: 1, durability: 'cached', act: 'singly' }),
    metric: RECORDS_RATE,
    unit: '/s',
    peer: REDIS,
    english: '100 callers in Node, one server, neither waits for fsync',
    chinese: 'Node 中 100 个调用方，单节点，两者都不等待 fsync',
  },
]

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
  for (const { row, metric, unit, peer = KAFKA, english, chinese } of SUMMARY) {
    const entries = [OTTLA, peer].flatMap((name) => rows[row]?.find((one) => one.name === name) ?? [])
    const figures = entries.flatMap((entry) => figureOf(entry, metric) ?? [])
    if (figures.length < 2) return null
    const [ours, theirs] = figures.map((figure) => `${numberText(figure)} ${unit}`)
    lines.push([isChinese ? chinese : english, ours!, `${peer}: ${theirs}`, ratioText(entries, peer, metric)])
  }
  const headings = ['', OTTLA, ...(isChinese ? ['对比对象', '比值（范围）'] : ['compared with', 'ratio (range)'])]
  const products = [OTTLA, KAFKA, NATS, REDIS].map((name) => `${name} ${versions[name]}`)
  return `${markdownTable([headings, ...lines])}\n${[`${machine.cpu} × ${machine.cores}`, ...products].join('; ')}\n`
}
