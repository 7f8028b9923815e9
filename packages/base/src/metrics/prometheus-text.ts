/** Writes metrics in Prometheus' text format (version 0.0.4). */
import type { Histogram } from '../counters.ts'

export type Labels = Readonly<Record<string, string>>
export type Sample = readonly [labels: Labels, value: number]

/** A single value, or one sample for each combination of labels. */
export type Values = number | readonly Sample[]

export interface MetricDefinition {
  readonly type: 'counter' | 'gauge' | 'histogram' | 'summary'
  readonly help: string
  /**
   * Documents each label for the metrics reference: its values or meaning, or an empty string if its name is
   * self-explanatory.
   */
  readonly labels?: Labels
}

export function family(name: string, definition: MetricDefinition, values: Values): string {
  const samples: readonly Sample[] = typeof values === 'number' ? [[{}, values]] : values
  return head(name, definition) + samples.map(([labels, value]) => line(name, labels, value)).join('')
}

export function head(name: string, { type, help }: MetricDefinition): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`
}

export function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`)
  return `${name}${pairs.length > 0 ? `{${pairs.join(',')}}` : ''} ${value}\n`
}

/**
 * Returns the lines of one histogram. `bounds` are in the histogram's unit, and `scale` converts that to the metric's
 * unit.
 */
export function histogramLines(
  name: string,
  labels: Labels,
  { histogram, bounds, scale = 1 }: { histogram: Histogram; bounds: readonly number[]; scale?: number },
): string {
  const buckets = bounds.map((bound) =>
    line(`${name}_bucket`, { ...labels, le: String(bound * scale) }, countUpTo(histogram, bound)),
  )
  return [
    ...buckets,
    line(`${name}_bucket`, { ...labels, le: '+Inf' }, histogram.count),
    line(`${name}_sum`, labels, histogram.sum * scale),
    line(`${name}_count`, labels, histogram.count),
  ].join('')
}

function countUpTo(histogram: Histogram, bound: number): number {
  let sum = 0
  for (const { end, count } of histogram.buckets()) if (end <= bound) sum += count
  return sum
}

/** Escapes a label value. Label values such as group names may contain any character. */
export function escaped(text: string): string {
  return /["\\\n]/.test(text) ? text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n') : text
}
