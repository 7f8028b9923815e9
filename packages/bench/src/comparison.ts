/** Summarizes the samples of a row: a contender's figure for a metric, and its ratio to another contender. */
import { type Entry, GENERATOR, SENT_LATE } from './row.ts'
import { type Summary, summarize } from './statistics.ts'

export function isRate(metric: string): boolean {
  return metric.endsWith('/s')
}

/**
 * Returns the median of the rounds, or their maximum for a metric named `longest …`; null if no round has the metric.
 */
export function figureOf(entry: Entry | undefined, metric: string): number | null {
  const values = entry?.samples.flatMap((sample) => sample[metric] ?? []) ?? []
  if (values.length === 0) return null
  return summarize(values)[metric.startsWith('longest ') ? 'max' : 'median']
}

/**
 * Summarizes the ratios within each round, which hold even if the speed of the machine varies between rounds. Above 1,
 * `ours` is better. Returns null if no round has a ratio.
 */
export function ratioOf(metric: string, { ours, theirs }: { ours: Entry; theirs: Entry | undefined }): Summary | null {
  const ratios = ours.samples.map((sample, round) => {
    const [own, other] = [sample[metric] ?? Number.NaN, theirs?.samples[round]?.[metric] ?? Number.NaN]
    return isRate(metric) ? own / other : other / own
  })
  const known = ratios.filter(Number.isFinite)
  return known.length === 0 ? null : summarize(known)
}

/**
 * Whether a figure says more about the load generator than about the server: a rate if the generator needed more CPU
 * time than the server, and a p99 if the generator itself was late by more than half of it.
 */
export function isGeneratorBound(entry: Entry, metric: string): boolean {
  if (isRate(metric)) return (figureOf(entry, GENERATOR) ?? 0) > 1
  return metric === 'p99 ms' && (figureOf(entry, SENT_LATE) ?? 0) > figureOf(entry, metric)! / 2
}
