/** Share group metrics for the partitions that this broker leads and that have a consumer. */
import type { Histogram } from '@ottla/base'
import { histogramLines, type Sample } from '@ottla/base/metrics'
import type { ShareDelivery } from '../share-partition/share-delivery.ts'
import type { SharePartition } from '../share-partition/share-partition.ts'
import { type MetricName, metric, metricHead } from './definitions.ts'

const MS_PER_S = 1000
/** The histogram bucket bounds for durations: powers of two from a millisecond to half a minute. */
const BOUNDS_MS = Array.from({ length: 16 }, (_, exponent) => 2 ** exponent)
/**
 * The histogram bucket bounds for record counts: powers of two, extending beyond a partition's in-flight record limit.
 */
const BOUNDS_RECORDS = Array.from({ length: 13 }, (_, exponent) => 2 ** exponent)
const BOUNDS_SHARE = [1 / 8, 1 / 4, 1 / 2, 1]

/** Formats the share group metrics. `delivery` is null until the broker receives its first share consumer request. */
export function shareMetrics(delivery: ShareDelivery | null, byPartition: boolean): string {
  if (delivery === null) return ''
  const { acknowledged, lockTimeouts, deadLetters, loadMs, readMs, acquireMs } = delivery.counters
  const { rangeRecords, fetchedShare, readShare, deletedUnfinished, stalls, lockLimits, indexCoarsenings } =
    delivery.counters
  return [
    metric('ottla_share_sessions', delivery.sessions.count),
    metric('ottla_share_records', recordsOf(delivery, byPartition)),
    metric('ottla_share_batches', batchesOf(delivery, byPartition)),
    metric(
      'ottla_share_acknowledgements_total',
      Object.entries(acknowledged).map(([type, count]) => [{ type }, count]),
    ),
    metric('ottla_share_lock_timeouts_total', lockTimeouts),
    metric('ottla_share_deleted_records_total', deletedUnfinished),
    metric('ottla_share_stalls_total', stalls),
    metric('ottla_share_lock_limits_total', lockLimits),
    metric('ottla_share_index_coarsenings_total', indexCoarsenings),
    metric(
      'ottla_share_dead_letters_total',
      Object.entries(deadLetters).map(([outcome, count]) => [{ outcome }, count]),
    ),
    times('ottla_share_load_seconds', loadMs),
    times('ottla_share_read_seconds', readMs),
    values('ottla_share_read_ratio', { histogram: readShare, bounds: BOUNDS_SHARE }),
    times('ottla_share_acquire_seconds', acquireMs),
    values('ottla_share_batch_records', {
      histogram: rangeRecords,
      bounds: BOUNDS_RECORDS,
    }),
    values('ottla_share_fetched_partitions_ratio', {
      histogram: fetchedShare,
      bounds: BOUNDS_SHARE,
    }),
  ].join('')
}

function times(name: MetricName, histogram: Histogram): string {
  return values(name, { histogram, bounds: BOUNDS_MS, scale: 1 / MS_PER_S })
}

function values(name: MetricName, shown: Parameters<typeof histogramLines>[2]): string {
  return metricHead(name) + histogramLines(name, {}, shown)
}

function recordsOf(delivery: ShareDelivery, byPartition: boolean): Sample[] {
  return sumsOf(delivery, byPartition, ({ counts }) => ({ ...counts })).flatMap(([labels, counts]) =>
    Object.entries(counts).map(([state, count]): Sample => [{ ...labels, state }, count]),
  )
}

function batchesOf(delivery: ShareDelivery, byPartition: boolean): Sample[] {
  return sumsOf(delivery, byPartition, ({ spansInFlight }) => ({ spansInFlight })).map(
    ([labels, { spansInFlight }]): Sample => [labels, spansInFlight!],
  )
}

type Labels = Sample[0]
type Counts = Readonly<Record<string, number>>

/** Aggregates the counts per topic, or per partition if partition-level metrics are enabled. */
function sumsOf(
  { partitions }: ShareDelivery,
  byPartition: boolean,
  countsOf: (partition: SharePartition) => Counts,
): (readonly [Labels, Counts])[] {
  const sums = new Map<string, readonly [Labels, Counts]>()
  for (const one of partitions.all()) {
    const { id, partition } = one
    const labels = {
      group: id.groupId,
      topic: partition.topicName,
      ...(byPartition && { partition: String(partition.index) }),
    }
    const key = JSON.stringify(labels)
    const before = sums.get(key)?.[1] ?? {}
    const counts = Object.entries(countsOf(one)).map(([name, count]) => [name, count + (before[name] ?? 0)] as const)
    sums.set(key, [labels, Object.fromEntries(counts)])
  }
  return [...sums.values()]
}
