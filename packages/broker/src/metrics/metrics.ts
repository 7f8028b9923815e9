/**
 * Writes the counters of the broker's parts in Prometheus' text format (version 0.0.4), when `/metrics` is requested. Names
 * follow Prometheus' conventions. The help text names Kafka's metric where there is one.
 */
import type { ByteBudget, Counter, Histogram } from '@ottla/base'
import type { SyncQueue } from '@ottla/base/disk'
import { TASK_NAMES, type TaskHealth } from '@ottla/base/logging'
import {
  counter,
  family,
  gauge,
  head,
  histogramLines,
  type Labels,
  line,
  type ProcessFigures,
  type Sample,
} from '@ottla/base/metrics'
import { NO_LEADER, requiredInSync } from '@ottla/metadata'
import { RETENTION_REASONS, type TailBudget } from '@ottla/storage'
import type { Journal } from '@ottla/storage/journal'
import type { PartitionChangeCounters } from '../cluster/controller/partition-change-counters.ts'
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts'
import type { RequestCounters, RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import type { LateParts } from '../handlers/dispatch/lazy-parts.ts'
import type { FetchSessions } from '../handlers/fetch-session/fetch-sessions.ts'
import type { DescribedMirror } from '../link/links.ts'
import type { LogCleaner } from '../partition/maintenance/log-cleaner.ts'
import type { Partitions } from '../partition/partitions.ts'
import type { ObjectRemoteStorage } from '../partition/remote-storage.ts'
import type { LogDirectory } from '../partition/storage/log-directories.ts'
import type { ClientTelemetry } from '../telemetry/client-telemetry.ts'
import { disklessMetrics, leaseMetrics, remoteMetrics } from './remote-metrics.ts'

export interface MetricSources {
  readonly requests: RequestDispatcher
  readonly partitions: Partitions
  readonly cleaner: LogCleaner
  readonly connections: {
    readonly count: number
    readonly outcomes: Readonly<Record<'logins' | 'refusedLogins' | 'refused', Counter>>
  }
  readonly fetchSessions: FetchSessions
  readonly remoteStorage: Pick<ObjectRemoteStorage, 'sharedObjects' | 'holdsLease'> | null
  readonly groups: GroupCoordinator
  readonly mirrors: () => Iterable<DescribedMirror>
  readonly health: TaskHealth
  readonly late: LateParts
  readonly shares: readonly ByteBudget[]
  readonly tail: TailBudget
  readonly syncs: SyncQueue
  /** How late timers fire because the event loop is busy, in milliseconds. */
  readonly loopDelay: Histogram
  /** The longest turn of the event loop since this was last called, in milliseconds. */
  readonly longestTurnMs: () => number
  readonly residentBytes: () => number
  /** Whether the log directory takes no new partitions. */
  readonly isCordoned: (directory: string) => boolean
  readonly process: () => ProcessFigures
  readonly controller: { readonly isActive: boolean; readonly changes: PartitionChangeCounters }
}

const QUANTILES = [0.5, 0.99, 0.999]
/**
 * Buckets of the event loop's delay, as powers of two: from a quarter of a millisecond to four seconds, in the histogram's
 * own steps.
 */
const DELAY_EXPONENTS = { first: -2, last: 12, step: 0.25 }
/** Of the latency of requests: from a quarter of a millisecond to 16 seconds. */
const LATENCY_EXPONENTS = { first: -2, last: 14, step: 1 }
const MS_IN_SECONDS = 1 / 1000

export function metricsText(sources: MetricSources): string {
  const { requests, partitions, connections, fetchSessions, shares, tail, syncs } = sources
  const counters = requests.counters
  const groups = sources.groups.counts()
  const held = countHeld(partitions)
  return [
    counter(
      'ottla_requests_total',
      'Requests by API',
      perApi(counters, ({ requests }) => requests.value),
    ),
    counter(
      'ottla_request_failures_total',
      'Requests whose handler failed',
      perApi(counters, ({ failures }) => failures.value),
    ),
    latencies(counters),
    counter(
      'ottla_throttled_requests_total',
      'Requests after which a client had to wait for its quota (throttle-time)',
      perApi(counters, ({ throttled }) => throttled.value),
    ),
    clientMetrics(connections),
    gauge('ottla_fetch_sessions', 'Incremental fetch sessions', fetchSessions.count),
    gauge('ottla_groups', 'Groups that this broker coordinates', groups.groups),
    gauge('ottla_committed_offsets', 'Committed offsets of these groups', groups.offsets),
    gauge('ottla_partitions', 'Partitions that this broker holds', held.count),
    gauge('ottla_offline_partitions', 'Partitions whose log failed', held.offline),
    gauge(
      'ottla_under_replicated_partitions',
      'Partitions that this broker leads without all replicas in sync',
      held.underReplicated,
    ),
    gauge(
      'ottla_under_min_isr_partitions',
      'Partitions that this broker leads and that refuse acks=all',
      held.underMinIsr,
    ),
    gauge('ottla_leaderless_partitions', 'Partitions that this broker holds and that have no leader', held.leaderless),
    gauge('ottla_log_bytes', 'Bytes in the segments of all logs', held.bytes),
    deletions(partitions),
    throttled(partitions),
    gauge(
      'ottla_budget_used_bytes',
      'Bytes in use, by share of the byte budget',
      shares.map((one) => [{ share: one.name }, one.usedBytes]),
    ),
    gauge(
      'ottla_budget_peak_bytes',
      'Largest number of bytes in use, by share',
      shares.map((one) => [{ share: one.name }, one.peakBytes]),
    ),
    gauge('ottla_tail_bytes', 'Log tails held in memory', tail.liveBytes + tail.pooledBytes),
    counter('ottla_log_syncs_total', 'Files and directories synced', syncs.syncs.value),
    counter('ottla_log_sync_failures_total', 'Syncs that failed', syncs.failures.value),
    cleanings(sources.cleaner),
    loopDelays(sources.loopDelay),
    gauge(
      'ottla_event_loop_turn_max_milliseconds',
      'The longest turn of the event loop since this was last read',
      sources.longestTurnMs(),
    ),
    gauge('process_resident_memory_bytes', 'Resident memory', sources.residentBytes()),
    processMetrics(sources.process()),
    controllerMetrics(sources.controller),
    mirrorMetrics(sources.mirrors()),
    taskMetrics(sources.health),
    telemetryMetrics(sources.late.clientTelemetry.made),
    diskMetrics(partitions, sources.isCordoned),
    remoteMetrics(partitions.all()),
    leaseMetrics(sources.remoteStorage),
    disklessMetrics(sources.remoteStorage?.sharedObjects ?? null),
  ].join('')
}

function clientMetrics({ count, outcomes }: MetricSources['connections']): string {
  return [
    gauge('ottla_connections', 'Open client connections', count),
    counter('ottla_refused_connections_total', 'Connections beyond a limit', outcomes.refused.value),
    counter('ottla_logins_total', 'successful-authentication-total and failed-authentication-total', [
      [{ outcome: 'accepted' }, outcomes.logins.value],
      [{ outcome: 'refused' }, outcomes.refusedLogins.value],
    ]),
  ].join('')
}

/** The names that all of Prometheus' libraries use. */
function processMetrics({ cpuSeconds, startSeconds, openFiles, openFilesMax }: ProcessFigures): string {
  return [
    counter('process_cpu_seconds_total', 'Processor time of all threads', cpuSeconds),
    gauge('process_start_time_seconds', 'Start of the process since 1970', startSeconds),
    gauge('process_open_fds', 'Open files and sockets', openFiles),
    gauge('process_max_fds', 'Allowed open files and sockets', openFilesMax),
  ].join('')
}

function controllerMetrics({ isActive, changes }: MetricSources['controller']): string {
  const { uncleanElections, uncleanRecoveries, isrShrinks, isrExpansions } = changes
  return [
    gauge('ottla_active_controller', 'ActiveControllerCount: 1 on the controller', Number(isActive)),
    counter(
      'ottla_unclean_elections_total',
      'UncleanLeaderElectionsPerSec: each may have lost records',
      uncleanElections.value,
    ),
    counter('ottla_unclean_recoveries_total', 'Leaders elected by comparing logs after unclean shutdowns', [
      [{ outcome: 'complete' }, uncleanRecoveries.complete.value],
      [{ outcome: 'timeout' }, uncleanRecoveries.timeout.value],
    ]),
    counter('ottla_isr_changes_total', 'IsrShrinksPerSec and IsrExpandsPerSec, as the controller decided', [
      [{ change: 'shrink' }, isrShrinks.value],
      [{ change: 'expand' }, isrExpansions.value],
    ]),
  ].join('')
}

function diskMetrics({ directories }: Partitions, isCordoned: MetricSources['isCordoned']): string {
  const spaces = directories.map((directory) => ({ labels: { path: directory.path }, ...directory.space() }))
  const known = spaces.filter(({ totalBytes }) => totalBytes >= 0)
  return [
    gauge(
      'ottla_disk_free_bytes',
      'Free space for the log directory',
      known.map(({ labels, usableBytes }) => [labels, usableBytes]),
    ),
    gauge(
      'ottla_disk_total_bytes',
      'Size of the disk of the log directory',
      known.map(({ labels, totalBytes }) => [labels, totalBytes]),
    ),
    gauge(
      'ottla_truncated_records_bytes',
      'Saved copies of records that replicas have truncated although they may have been committed',
      directories.flatMap(({ path, truncatedRecords }) =>
        Object.entries(truncatedRecords.bytes()).map(([reason, bytes]): Sample => [{ path, reason }, bytes]),
      ),
    ),
    gauge(
      'ottla_log_directory_cordoned',
      'LogDirectoryCordoned: 1 if the log directory takes no new partitions',
      directories.map(({ path }) => [{ path }, Number(isCordoned(path))]),
    ),
    journalMetrics(directories),
  ].join('')
}

/** Counts all partitions in one pass, as there may be tens of thousands. */
function countHeld(partitions: Partitions) {
  const held = {
    count: 0,
    offline: partitions.offlineCount,
    bytes: 0,
    underReplicated: 0,
    underMinIsr: 0,
    leaderless: 0,
  }
  for (const { log, image, rules, isLeader } of partitions.all()) {
    held.count++
    held.bytes += log.bytes
    if (image.leader === NO_LEADER) held.leaderless++
    if (!isLeader) continue
    const inSync = image.isr.length
    if (inSync < image.replicas.length) held.underReplicated++
    if (inSync < requiredInSync(image, rules.minInSyncReplicas)) held.underMinIsr++
  }
  return held
}

/** Compaction; Kafka's names are those of kafka.log:type=LogCleaner and LogCleanerManager. */
function cleanings(cleaner: LogCleaner): string {
  const { runs, failures, bytesRead, bytesWritten, recordsRead, recordsKept, dirtyRatioMax, uncleanableCount } = cleaner
  const { keepingDeletionsCount } = cleaner
  return [
    counter('ottla_cleaner_runs_total', 'Compactions of a log that were completed', runs.value),
    counter('ottla_cleaner_failures_total', 'Compactions that failed', failures.value),
    counter('ottla_cleaner_read_bytes_total', 'Bytes that compactions have read', bytesRead.value),
    counter('ottla_cleaner_written_bytes_total', 'Bytes that compactions have written', bytesWritten.value),
    counter('ottla_cleaner_records_read_total', 'Records that compactions have read', recordsRead.value),
    counter('ottla_cleaner_records_kept_total', 'Records that compactions have kept', recordsKept.value),
    gauge('ottla_cleaner_dirty_ratio_max', 'Dirty ratio of the dirtiest log (max-dirty-percent)', dirtyRatioMax.value),
    gauge('ottla_cleaner_uncleanable_partitions', 'uncleanable-partitions-count', uncleanableCount),
    gauge(
      'ottla_cleaner_partitions_keeping_deletions',
      'Partitions that keep deletions for replicas out of sync',
      keepingDeletionsCount,
    ),
  ].join('')
}

function deletions({ retention, removalCount }: Partitions): string {
  const segments = RETENTION_REASONS.map(
    (reason): Sample => [{ reason: reason.replace(' ', '_') }, retention.deletedSegments[reason].value],
  )
  return [
    counter('ottla_log_deleted_segments_total', 'Segments that retention deleted', segments),
    counter('ottla_log_deleted_bytes_total', 'Bytes in these segments', retention.deletedBytes.value),
    gauge('ottla_log_removals_waiting', 'Deleted segments and topics whose files are still there', removalCount),
  ].join('')
}

/** Kafka's byte-rate of kafka.server:type=LeaderReplication and FollowerReplication. */
function throttled({ quotas }: Partitions): string {
  return counter('ottla_throttled_replication_bytes_total', 'Bytes moved for throttled replicas', [
    [{ role: 'leader' }, quotas.leader.throttledBytes.value],
    [{ role: 'follower' }, quotas.follower.throttledBytes.value],
  ])
}

function perApi(counters: readonly RequestCounters[], value: (one: RequestCounters) => number): Sample[] {
  return counters.map((one) => [{ api: one.api.name }, value(one)])
}

function latencies(counters: readonly RequestCounters[]): string {
  const name = 'ottla_request_latency_milliseconds'
  const used = counters.filter(({ latencyMs }) => latencyMs.count > 0)
  const quantiles = used.flatMap(({ api, latencyMs }) =>
    QUANTILES.map((quantile): Sample => [{ api: api.name, quantile: String(quantile) }, latencyMs.quantile(quantile)]),
  )
  const sums = used.map(({ api, latencyMs }) => line(`${name}_sum`, { api: api.name }, latencyMs.sum))
  const counts = used.map(({ api, latencyMs }) => line(`${name}_count`, { api: api.name }, latencyMs.count))
  const help = 'From the last byte of a request to its reply'
  return family(name, 'summary', help, quantiles) + sums.join('') + counts.join('') + durations(used)
}

/** The same as a histogram: for rates and alerts, which cannot use quantiles that count from the start. */
function durations(used: readonly RequestCounters[]): string {
  const name = 'ottla_request_duration_seconds'
  const shape = { bounds: boundsMs(LATENCY_EXPONENTS), scale: MS_IN_SECONDS }
  const lines = used.map(({ api, latencyMs: histogram }) =>
    histogramLines(name, { api: api.name }, { histogram, ...shape }),
  )
  return head(name, 'histogram', 'From the last byte of a request to its reply') + lines.join('')
}

/** The delay of the event loop: a histogram for rates between two readings, and quantiles since the start. */
function loopDelays(delay: Histogram): string {
  const name = 'ottla_event_loop_delay_milliseconds'
  const quantiles = QUANTILES.map((quantile): Sample => [{ quantile: String(quantile) }, delay.quantile(quantile)])
  return [
    head(name, 'histogram', 'How late timers fire because the event loop is busy'),
    histogramLines(name, {}, { histogram: delay, bounds: boundsMs(DELAY_EXPONENTS) }),
    gauge(
      'ottla_event_loop_delay_since_start_milliseconds',
      'Quantiles of the delay of the event loop since the start',
      quantiles,
    ),
  ].join('')
}

function boundsMs({ first, last, step }: typeof DELAY_EXPONENTS): number[] {
  return Array.from({ length: (last - first) / step + 1 }, (_, i) => 2 ** (first + i * step))
}

function taskMetrics(health: TaskHealth): string {
  const failures = Map.groupBy(health.failures(), ({ task }) => task)
  return gauge(
    'ottla_background_task_failures',
    'Current failures of a background task',
    TASK_NAMES.map((task) => [{ task }, failures.get(task)?.length ?? 0]),
  )
}

/** The metrics of the journals (../../../storage/src/journal/journal.ts), by log directory. */
function journalMetrics(directories: readonly LogDirectory[]): string {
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

interface Behind {
  readonly labels: Labels
  records: number
  seconds: number
  failed: number
}

/** The metrics of mirrors: how far the copies of topics in other clusters are behind. */
export function mirrorMetrics(mirrors: Iterable<DescribedMirror>): string {
  const topics = new Map<string, Behind>()
  for (const { link, mirror } of mirrors) {
    const { partition, sourceOffset, behindMs, toldState } = mirror
    const topic = partition.topicName
    const known = topics.get(`${link} ${topic}`) ?? { labels: { link, topic }, records: 0, seconds: 0, failed: 0 }
    topics.set(`${link} ${topic}`, known)
    known.records += Math.max(0, sourceOffset - partition.highWatermark)
    known.seconds = Math.max(known.seconds, behindMs / 1000)
    known.failed += Number(toldState === 'failed')
  }
  const each = (value: (topic: Behind) => number): Sample[] =>
    Array.from(topics.values(), (topic) => [topic.labels, value(topic)])
  return [
    gauge(
      'ottla_mirror_lag_records',
      'Records of the source that this broker has not copied',
      each(({ records }) => records),
    ),
    gauge(
      'ottla_mirror_lag_seconds',
      'How long a record of the source has been missing',
      each(({ seconds }) => seconds),
    ),
    gauge(
      'ottla_mirror_failed_partitions',
      'Partitions whose copy has stopped',
      each(({ failed }) => failed),
    ),
  ].join('')
}

/**
 * How many clients push metrics, and what becomes of them. Kafka's names are those of the group client-metrics. What the clients push has
 * names of its own (telemetry/pushed-metrics.ts).
 * Null on a broker that no client has asked yet.
 */
function telemetryMetrics(telemetry: ClientTelemetry | null): string {
  if (telemetry === null) return ''
  const { count, pushed, pushes } = telemetry
  return [
    gauge('ottla_client_metrics_instances', 'instance-count: clients that have asked what to push', count),
    gauge('ottla_client_metrics_series', 'Values that clients have pushed and that are kept', pushed.count),
    counter('ottla_client_metrics_left_out_total', 'Values that were left out, as there are too many', pushed.leftOut),
    counter(
      'ottla_client_metrics_pushes_total',
      'plugin-export-count, throttle-count and refused pushes',
      Object.entries(pushes).map(([outcome, times]) => [{ outcome }, times]),
    ),
  ].join('')
}
