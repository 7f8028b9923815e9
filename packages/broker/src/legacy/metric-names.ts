/** Exposes the renamed metrics also under their names in Ottla 0.1.0. */
import { family, type MetricDefinition, type Values } from '@ottla/base/metrics'

/** By current name. */
export const DEPRECATED_METRIC_NAMES: ReadonlyMap<string, string> = new Map([
  ['ottla_authentications_total', 'ottla_logins_total'],
  ['ottla_cleaner_partitions_retaining_tombstones', 'ottla_cleaner_partitions_keeping_deletions'],
  ['ottla_client_metrics_dropped_total', 'ottla_client_metrics_left_out_total'],
])

/** Formats a metric under its deprecated name. Returns an empty text if it has none. */
export function deprecatedFamily(name: string, definition: MetricDefinition, values: Values): string {
  const deprecated = DEPRECATED_METRIC_NAMES.get(name)
  return deprecated === undefined ? '' : family(deprecated, { ...definition, help: `Deprecated: use ${name}.` }, values)
}
