/** The metrics of the journals (../log/journal/journal.ts), by log directory. */
import { counter, gauge, type Sample } from '@ottla/base/prometheus-text.ts'
import type { Journal } from '../log/journal/journal.ts'
import type { LogDirectory } from '../partition/storage/log-directories.ts'

export function journalMetrics(directories: readonly LogDirectory[]): string {
  const each = (read: (journal: Journal) => number): Sample[] =>
    directories.map(({ path, journal }) => [{ path }, journal === null ? 0 : read(journal)])
  const fallbacks = directories.flatMap(({ path, journal }) =>
    Object.entries(journal?.fallbacks ?? {}).map(([reason, { value }]): Sample => [{ path, reason }, value]),
  )
  return [
    gauge(
      'ottla_journal_bytes',
      'Size of the journal of the log directory',
      each(({ bytes }) => bytes),
    ),
    gauge(
      'ottla_journal_capacity_bytes',
      'Largest size of the journal, without the files that offline partitions retain',
      each(({ limits }) => limits.capacityBytes),
    ),
    gauge(
      'ottla_journal_checkpoint_seconds',
      'Duration of the last checkpoint, which fsyncs every log with batches in the journal',
      each(({ checkpointMs }) => checkpointMs / 1000),
    ),
    counter(
      'ottla_journal_full_seconds_total',
      'Time for which producers waited for space in the journal',
      each(({ fullMs }) => fullMs.value / 1000),
    ),
    counter(
      'ottla_journal_fallbacks_total',
      'Fsyncs that logs made of their own files instead of the journal',
      fallbacks,
    ),
    counter(
      'ottla_journal_errors_total',
      'Failed operations on journal files',
      each(({ failures }) => failures.value),
    ),
    gauge(
      'ottla_journal_offline_partitions',
      'Offline partitions that need the journal of the log directory',
      each(({ offlineCount }) => offlineCount),
    ),
  ].join('')
}
