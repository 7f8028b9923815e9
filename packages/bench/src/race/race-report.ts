/** Renders the client comparison as Markdown: one table per metric, with a row per workload and a column per client. */
import { isCost, summariesOf } from '../comparison.ts'
import { markdownTable, numberText } from '../report.ts'
import type { RowResult } from '../row.ts'

const ROW_NAME = /^race: (?<racer>\S+) (?<workload>.+)$/

type Medians = ReadonlyMap<string, number>

export function isRace({ row }: RowResult): boolean {
  return ROW_NAME.test(row.name)
}

/** Renders the tables. Returns an empty string if no workload of the client comparison has run. */
export function renderRace(results: readonly RowResult[]): string {
  const ran = results.filter((result) => isRace(result) && result.samples.length > 0)
  const racers = [...new Set(ran.map((result) => partOf(result, 'racer')))]
  const definitions = ran[0]?.row.metrics ?? []
  const byWorkload = Map.groupBy(ran, (result) => partOf(result, 'workload'))
  const tables = definitions.map(({ name }) => {
    const lines = Array.from(byWorkload, ([workload, own]) => lineOf(workload, mediansOf(own, name), { racers, name }))
    const head = [name, ...racers, 'ottla: times the best other']
    return markdownTable([head, ...lines])
  })
  return tables.join('\n')
}

function partOf({ row }: RowResult, part: 'racer' | 'workload'): string {
  return ROW_NAME.exec(row.name)!.groups![part]!
}

function mediansOf(results: readonly RowResult[], metric: string): Medians {
  return new Map(
    results.flatMap((result) => {
      const summary = summariesOf(result.samples, ({ metrics }) => metrics[metric] ?? null).get('ottla')
      return summary === undefined ? [] : [[partOf(result, 'racer'), summary.median]]
    }),
  )
}

function lineOf(workload: string, medians: Medians, table: { racers: readonly string[]; name: string }): string[] {
  const { racers, name } = table
  const cells = racers.map((racer) => {
    const median = medians.get(racer)
    return median === undefined ? '–' : numberText(median)
  })
  return [workload, ...cells, ratioText(medians, isCost(name))]
}

/** Formats the ratio to the best other client. A ratio above 1 means that Ottla's client is better. */
function ratioText(medians: Medians, costs: boolean): string {
  const ours = medians.get('ottla')
  const others = [...medians].filter(([racer]) => racer !== 'ottla').map(([, median]) => median)
  if (ours === undefined || others.length === 0) return '–'
  return (costs ? Math.min(...others) / ours : ours / Math.max(...others)).toFixed(2)
}
