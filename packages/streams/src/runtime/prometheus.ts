/** Writes the metrics of an instance in Prometheus's text format. */
import { family, type Labels, type Sample } from '@ottla/base/metrics'
import { isMiss } from './dropped-records.ts'
import type { StreamsMetrics, TaskMetrics } from './options.ts'

const COUNTERS = [
  [
    'processed_records_total',
    'processedRecords',
    'Records read from source topics, including those that were rolled back.',
  ],
  ['restored_records_total', 'restoredRecords', 'Changelog records read by restores and standbys.'],
  ['commits_total', 'commits', 'Committed transactions.'],
  ['rollbacks_total', 'rollbacks', 'Failed commits, after which the work was repeated.'],
  ['rebalances_total', 'rebalances', 'Assignments that the instance has received.'],
] as const
const STATUSES: readonly TaskMetrics['status'][] = ['running', 'restoring', 'standby']

export function prometheusText(application: string, metrics: StreamsMetrics): string {
  const { tasks, dropped, cacheBytes } = metrics
  const write = (name: string, help: string, samples: readonly Sample[]): string => {
    const type = name.endsWith('_total') ? 'counter' : 'gauge'
    return family(
      `ottla_streams_${name}`,
      { type, help },
      samples.map(([labels, value]) => [{ application, ...labels }, value]),
    )
  }
  const samplesOf = (rows: typeof dropped): Sample[] => rows.map(({ type, source, count }) => [{ type, source }, count])
  const lags = tasks.flatMap(({ status, partitions }) =>
    partitions.flatMap(({ topic, partition, offset, endOffset }): [Labels, number][] =>
      endOffset < 0 ? [] : [[{ topic, partition: String(partition), status }, Math.max(0, endOffset - offset)]],
    ),
  )
  return [
    ...COUNTERS.map(([name, field, help]) => write(name, help, [[{}, metrics[field]]])),
    write(
      'dropped_records_total',
      'Records that were late, undecodable, skipped, failed or far in the future.',
      samplesOf(dropped.filter(({ type }) => !isMiss(type))),
    ),
    write(
      'missed_rows_total',
      'Rows that a join with a table may have missed.',
      samplesOf(dropped.filter(({ type }) => isMiss(type))),
    ),
    write('cache_bytes', 'The estimated memory of decoded state.', [[{}, cacheBytes]]),
    write(
      'tasks',
      'The tasks of the instance.',
      STATUSES.map((status) => [{ status }, tasks.filter((task) => task.status === status).length]),
    ),
    write(
      'watermark_timestamp_seconds',
      'The event time of a running task.',
      tasks.flatMap(({ id, watermarkMs }): Sample[] =>
        watermarkMs === null ? [] : [[{ task: id }, watermarkMs / 1000]],
      ),
    ),
    write('lag_records', 'The offsets that a task has not committed or restored yet.', lags),
  ].join('')
}
