/**
 * Evaluates the samples: a summary per broker for every metric of a workload, Ottla's ratio to the other brokers, and whether it meets the
 * requirement.
 */

import type { Row, RowResult, Sample, Target } from './row.ts'
import { type Summary, summarize } from './statistics.ts'
import type { SystemName } from './systems/system-under-test.ts'

export interface MetricLine {
  readonly name: string
  readonly target?: Target
  /** The required ratio, or null if the metric is informational. */
  readonly required: number | null
  /** The summary statistics for each broker that has samples for this metric. */
  readonly summaries: ReadonlyMap<SystemName, Summary>
}

/** The result of comparing two medians. A `ratio` above 1 means that Ottla is better: higher throughput, or less time or memory. */
export interface Verdict {
  readonly ratio: number
  readonly isMet: boolean | null
}

/** The units for which lower is better. The last word of a metric's name is its unit. */
const COSTS = new Set(['ms', 'MB', 's/GB', 's/M', 'µs/batch', 'µs/request', 'B/batch', 'B/request', '×'])
/** The required ratio of another broker's resident memory to Ottla's. */
const RESIDENT_REQUIRED = 2
const MEGABYTE = 1e6

/** The metrics that every workload reports in addition to its own, in table order. */
const MEASURED: readonly { name: string; required: number | null; of: (sample: Sample) => number | null }[] = [
  { name: 'broker CPU s/GB', required: null, of: ({ brokerCpuPerGigabyte }) => brokerCpuPerGigabyte },
  { name: 'broker CPU s/M', required: null, of: ({ brokerCpuPerMillion }) => brokerCpuPerMillion },
  { name: 'load CPU s/M', required: null, of: ({ loadCpuPerMillion }) => loadCpuPerMillion },
  { name: 'resident MB', required: RESIDENT_REQUIRED, of: residentMegabytes },
  { name: 'loop delay p99 ms', required: null, of: ({ loopDelay }) => loopDelay?.p99Ms ?? null },
  { name: 'loop delay max ms', required: null, of: ({ loopDelay }) => loopDelay?.maxMs ?? null },
]

/** Returns one report line for each metric of the workload, omitting metrics without a sample. */
export function metricLines({ row, samples }: Pick<RowResult, 'row' | 'samples'>): MetricLine[] {
  const own = row.metrics.map((metric) => ({
    ...metric,
    required: requiredOf(row, metric.required),
    summaries: summariesOf(samples, (sample) => sample.metrics[metric.name] ?? null),
  }))
  const measured = MEASURED.map(({ name, required, of }) => ({ name, required, summaries: summariesOf(samples, of) }))
  return [...own, ...measured].filter(({ summaries }) => summaries.size > 0)
}

/** Computes summary statistics for each broker, ignoring samples without a value. */
export function summariesOf(
  samples: readonly Sample[],
  of: (sample: Sample) => number | null,
): Map<SystemName, Summary> {
  const known = samples.flatMap((sample) => {
    const value = of(sample)
    return value === null || Number.isNaN(value) ? [] : [{ system: sample.system, value }]
  })
  const groups = Map.groupBy(known, ({ system }) => system)
  return new Map([...groups].map(([name, values]) => [name, summarize(values.map(({ value }) => value))]))
}

/**
 * Compares Ottla with a peer. Returns null if either has no sample, or if the ratio is meaningless. Against an earlier version of Ottla,
 * the requirement is met if the best run is no worse than that version's worst run.
 */
export function judge({ name, required, summaries }: MetricLine, peer: SystemName): Verdict | null {
  const [ours, theirs] = [summaries.get('ottla')?.median, summaries.get(peer)?.median]
  if (ours === undefined || theirs === undefined) return null
  const costs = isCost(name)
  const ratio = costs ? theirs / ours : ours / theirs
  // An infinite ratio is valid if lower is better. For a throughput metric, it means that the other broker's measured throughput was zero.
  if (Number.isNaN(ratio) || (!costs && ratio === Number.POSITIVE_INFINITY)) return null
  if (required === null) return { ratio, isMet: null }
  if (peer !== 'earlier') return { ratio, isMet: ratio >= required }
  const [now, before] = [summaries.get('ottla')!, summaries.get(peer)!]
  return { ratio, isMet: costs ? now.min <= before.max : now.max >= before.min }
}

export function isCost(metricName: string): boolean {
  return COSTS.has(metricName.split(' ').at(-1)!)
}

export function residentMegabytes({ residentBytes }: Sample): number | null {
  return residentBytes === null ? null : residentBytes / MEGABYTE
}

function requiredOf(row: Row, required: number | null | undefined): number | null {
  return required === undefined ? (row.required ?? 1) : required
}
