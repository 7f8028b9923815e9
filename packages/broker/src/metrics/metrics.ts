/**
 * Writes the counters of the broker's components in the Prometheus text format (version 0.0.4) when `/metrics` is
 * requested. definitions.ts defines their names, types and help texts.
 */

import { type ByteBudget, type Counter, type Histogram, type LimitUse, VERSION } from '@ottla/base'
import type { SyncQueue } from '@ottla/base/disk'
import { TASK_NAMES, type TaskHealth } from '@ottla/base/logging'
import { histogramLines, type Labels, line, type ProcessStats, type Sample } from '@ottla/base/metrics'
import type { FileSender } from '@ottla/base/sending'
import type { WorkStats } from '@ottla/base/time'
import { type MetadataImage, NO_LEADER, requiredInSync } from '@ottla/metadata'
import { type OpenSegments, type ProducerBudget, RETENTION_REASONS, type TailBudget } from '@ottla/storage'
import type { Journal } from '@ottla/storage/journal'
import type { EventQueue } from '../audit/event-queue.ts'
import type { PartitionChangeCounters } from '../cluster/controller/partition-change-counters.ts'
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts'
import type { RequestCounters, RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import type { LazyParts } from '../handlers/dispatch/lazy-parts.ts'
import type { FetchSessions } from '../handlers/fetch-session/fetch-sessions.ts'
import type { DescribedMirror } from '../link/links.ts'
import type { LogCleaner } from '../partition/maintenance/log-cleaner.ts'
import type { Partitions } from '../partition/partitions.ts'
import type { ObjectRemoteStorage } from '../partition/remote-storage.ts'
import type { LogDirectory } from '../partition/storage/log-directories.ts'
import type { ClientTelemetry } from '../telemetry/client-telemetry.ts'
import { metric, metricHead } from './definitions.ts'
import { disklessMetrics, ownerMetrics, remoteMetrics } from './remote-metrics.ts'

export interface MetricSources {
  readonly requests: RequestDispatcher
  readonly partitions: Partitions
  readonly cleaner: LogCleaner
  readonly connections: {
    readonly count: number
    readonly outcomes: Readonly<Record<'logins' | 'failedLogins' | 'refused', Counter>>
    readonly closed: Readonly<Record<string, Counter>>
  }
  readonly waitingConnections: () => number
  readonly work: readonly WorkStats[]
  /** A name occurs several times if the limit applies to each part, such as each listener. */
  readonly limits: () => readonly LimitUse[]
  readonly fetchSessions: FetchSessions
  readonly remoteStorage: Pick<ObjectRemoteStorage, 'sharedObjects' | 'ownsBucket'> | null
  readonly groups: GroupCoordinator
  readonly image: () => MetadataImage
  readonly mirrors: () => Iterable<DescribedMirror>
  readonly health: TaskHealth
  readonly certificates: () => readonly { readonly user: string; readonly name: string; readonly leftMs: number }[]
  readonly late: LazyParts
  /** Null without an audit trail. */
  readonly audit: Pick<EventQueue, 'storedCount' | 'droppedCount' | 'length'> | null
  readonly shares: readonly ByteBudget[]
  readonly tail: TailBudget
  readonly sends: {
    readonly files: FileSender | null
    readonly rangeBytes: Readonly<Record<'sendfile' | 'copy' | 'disk', Counter>>
  }
  readonly openSegments: OpenSegments
  readonly producerBudget: ProducerBudget
  /** At the index `acks`. */
  readonly unsafeWrites: readonly Counter[]
  /** By cause. */
  readonly events: ReadonlyMap<string, Counter>
  readonly syncs: SyncQueue
  /** The event loop delay in milliseconds, measured by how late timers fire. */
  readonly loopDelay: Histogram
  /** Returns the duration of the longest event loop iteration since the previous call, in milliseconds. */
  readonly longestTurnMs: () => number
  readonly eventLoopBusyMs: () => number
  readonly residentBytes: () => number
  /** Whether the log directory is cordoned, and so accepts no new partitions. */
  readonly isCordoned: (directory: string) => boolean
  readonly process: () => ProcessStats
  readonly controller: {
    readonly isActive: boolean
    readonly undrainedTransfers: number
    readonly changes: PartitionChangeCounters
  }
  /** Counts the partitions that this broker leads, and that have several replicas on one host. */
  readonly sharingHostCount: () => number
}

const QUANTILES = [0.5, 0.99, 0.999]
/**
 * The bucket bounds for the event loop delay, as exponents of two. They range from 0.25 ms to 4 s, at the histogram's
 * own resolution.
 */
const DELAY_EXPONENTS = { first: -2, last: 12, step: 0.25 }
/** The bucket bounds for the request latency, as exponents of two. They range from 0.25 ms to 16 s. */
const LATENCY_EXPONENTS = { first: -2, last: 14, step: 1 }
const MS_IN_SECONDS = 1 / 1000

export function metricsText(sources: MetricSources): string {
  const { requests, partitions, connections, fetchSessions, shares, tail, syncs } = sources
  const counters = requests.counters
  const groups = sources.groups.counts()
  const held = countHeld(partitions)
  return [
    metric(
      'ottla_requests_total',
      perApi(counters, ({ requests }) => requests.value),
    ),
    metric(
      'ottla_request_failures_total',
      perApi(counters, ({ failures }) => failures.value),
    ),
    metric(
      'ottla_outdated_requests_total',
      perApi(
        counters.filter(({ api }) => api.servedVersions[0] > 0),
        ({ outdated }) => outdated.value,
      ),
    ),
    latencies(counters),
    metric(
      'ottla_throttled_requests_total',
      perApi(counters, ({ throttled }) => throttled.value),
    ),
    clientMetrics(connections),
    metric('ottla_waiting_connections', sources.waitingConnections()),
    limitMetrics(sources.limits()),
    metric('ottla_fetch_sessions', fetchSessions.count),
    metric('ottla_uncached_fetches_total', fetchSessions.uncachedCount),
    segmentMetrics(sources),
    producerMetrics(sources),
    rangeMetrics(sources),
    metric('ottla_groups', groups.groups),
    metric('ottla_committed_offsets', groups.offsets),
    metric('ottla_host_broker_up', 1),
    metric('ottla_partitions', held.count),
    metric('ottla_offline_partitions', held.offline),
    metric('ottla_opening_partitions', partitions.openingCount),
    metric('ottla_under_replicated_partitions', held.underReplicated),
    metric('ottla_under_min_isr_partitions', held.underMinIsr),
    metric('ottla_leaderless_partitions', held.leaderless),
    metric('ottla_partitions_sharing_host', sources.sharingHostCount()),
    metric('ottla_log_bytes', held.bytes),
    deletions(partitions),
    throttled(partitions),
    metric(
      'ottla_budget_used_bytes',
      shares.map((one) => [{ share: one.name }, one.usedBytes]),
    ),
    metric(
      'ottla_budget_peak_bytes',
      shares.map((one) => [{ share: one.name }, one.peakBytes]),
    ),
    metric('ottla_tail_bytes', tail.liveBytes + tail.pooledBytes),
    metric('ottla_log_syncs_total', syncs.syncs.value),
    metric(
      'ottla_log_syncs_running',
      partitions.directories.map(({ path }) => [
        { path },
        syncs.progressOf(path).started - syncs.progressOf(path).ended,
      ]),
    ),
    metric('ottla_log_syncs_waiting', syncs.waitingFiles),
    metric('ottla_log_sync_failures_total', syncs.failures.value),
    cleanings(sources.cleaner),
    metric('ottla_event_loop_busy_seconds_total', sources.eventLoopBusyMs() * MS_IN_SECONDS),
    loopDelays(sources.loopDelay),
    schedulerMetrics(sources.work),
    metric('ottla_event_loop_turn_max_milliseconds', sources.longestTurnMs()),
    metric('process_resident_memory_bytes', sources.residentBytes()),
    processMetrics(sources.process()),
    controllerMetrics(sources.controller),
    mirrorMetrics(sources.mirrors()),
    taskMetrics(sources.health),
    metric(
      'ottla_certificate_remaining_seconds',
      sources.certificates().map(({ user, name, leftMs }) => [{ user, subject: name }, Math.floor(leftMs / 1000)]),
    ),
    auditMetrics(sources.audit),
    telemetryMetrics(sources.late.clientTelemetry.made),
    diskMetrics(partitions, sources.isCordoned),
    remoteMetrics(partitions.all()),
    ownerMetrics(sources.remoteStorage),
    disklessMetrics(sources.remoteStorage?.sharedObjects ?? null),
  ].join('')
}

function auditMetrics(queue: MetricSources['audit']): string {
  if (queue === null) return ''
  const events = metric('ottla_audit_events_total', [
    [{ outcome: 'stored' }, queue.storedCount],
    [{ outcome: 'dropped' }, queue.droppedCount],
  ])
  return events + metric('ottla_audit_queued_events', queue.length)
}

function limitMetrics(uses: readonly LimitUse[]): string {
  const fullest = [
    ...new Map(
      uses
        .filter(({ max }) => Number.isFinite(max))
        .toSorted((a, b) => a.used - b.used)
        .map((use) => [use.name, use]),
    ).values(),
  ]
  const each = (value: 'used' | 'max'): Sample[] => fullest.map((use) => [{ limit: use.name }, use[value]])
  return metric('ottla_limit_used', each('used')) + metric('ottla_limit_max', each('max'))
}

function clientMetrics({ count, outcomes, closed }: MetricSources['connections']): string {
  return [
    metric('ottla_connections', count),
    metric('ottla_refused_connections_total', outcomes.refused.value),
    metric(
      'ottla_closed_connections_total',
      Object.entries(closed).map(([reason, { value }]) => [{ reason }, value]),
    ),
    metric('ottla_authentications_total', [
      [{ outcome: 'accepted' }, outcomes.logins.value],
      [{ outcome: 'refused' }, outcomes.failedLogins.value],
    ]),
  ].join('')
}

function segmentMetrics({ openSegments }: MetricSources): string {
  return [
    metric('ottla_open_segments', openSegments.fileCount),
    metric('ottla_open_segments_max', openSegments.filesMax),
    metric('ottla_segment_index_bytes', openSegments.indexBytes),
    metric(
      'ottla_segment_evictions_total',
      Object.entries(openSegments.evictions).map(([reason, { value }]) => [{ reason }, value]),
    ),
    metric('ottla_descriptor_waits_total', openSegments.waits.value),
  ].join('')
}

function producerMetrics({ producerBudget, unsafeWrites, events }: MetricSources): string {
  return [
    metric(
      'ottla_coordinator_events_total',
      Array.from(events, ([cause, { value }]) => [{ cause }, value]),
    ),
    metric(
      'ottla_unsafe_writes_total',
      unsafeWrites.map(({ value }, acks) => [{ acks: String(acks) }, value]),
    ),
    metric('ottla_producer_states', producerBudget.count),
    metric('ottla_producer_state_bytes', producerBudget.memoryBytes),
    metric('ottla_producer_states_expired_early_total', producerBudget.earlyExpirations.value),
  ].join('')
}

function rangeMetrics({ sends, openSegments: { ranges } }: MetricSources): string {
  return [
    metric('ottla_sendfile_enabled', Number(sends.files !== null)),
    metric(
      'ottla_file_range_sent_bytes_total',
      Object.entries(sends.rangeBytes).map(([method, { value }]) => [{ method }, value]),
    ),
    metric('ottla_file_ranges', ranges.count),
    metric('ottla_file_range_pinned_bytes', ranges.pinnedBytes),
    metric(
      'ottla_file_range_revocations_total',
      Object.entries(ranges.revocations).map(([reason, { value }]) => [{ reason }, value]),
    ),
  ].join('')
}

function schedulerMetrics(work: readonly WorkStats[]): string {
  const byClass = (field: Exclude<keyof WorkStats, 'name'>, scale = 1) =>
    work.map((one) => [{ class: one.name }, one[field] * scale] as const)
  return [
    metric('ottla_scheduler_busy_seconds_total', byClass('busyMs', MS_IN_SECONDS)),
    metric('ottla_scheduler_wait_seconds_total', byClass('waitedMs', MS_IN_SECONDS)),
    metric('ottla_scheduler_steps_total', byClass('steps')),
    metric('ottla_scheduler_waiting_steps', byClass('waiting')),
  ].join('')
}

/** The standard process metrics of Prometheus client libraries. */
function processMetrics(stats: ProcessStats): string {
  const { cpuSeconds, startSeconds, openFiles, openFilesMax, heapBytes, heapBytesMax, coreWaitSeconds } = stats
  return [
    metric('process_cpu_seconds_total', cpuSeconds),
    metric('ottla_build_info', [[{ version: VERSION }, 1]]),
    metric('process_start_time_seconds', startSeconds),
    metric('process_open_fds', openFiles),
    metric('process_max_fds', openFilesMax),
    metric('ottla_heap_used_bytes', heapBytes),
    metric('ottla_heap_max_bytes', heapBytesMax),
    metric('ottla_event_loop_core_wait_seconds_total', coreWaitSeconds),
  ].join('')
}

function controllerMetrics({ isActive, undrainedTransfers, changes }: MetricSources['controller']): string {
  const { uncleanElections, uncleanRecoveries, isrShrinks, isrExpansions } = changes
  return [
    metric('ottla_active_controller', Number(isActive)),
    metric('ottla_undrained_leader_transfers_total', undrainedTransfers),
    metric('ottla_unclean_elections_total', uncleanElections.value),
    metric('ottla_unclean_recoveries_total', [
      [{ outcome: 'complete' }, uncleanRecoveries.complete.value],
      [{ outcome: 'timeout' }, uncleanRecoveries.timeout.value],
    ]),
    metric('ottla_isr_changes_total', [
      [{ change: 'shrink' }, isrShrinks.value],
      [{ change: 'expand' }, isrExpansions.value],
    ]),
  ].join('')
}

function diskMetrics(
  { directories, reserves, monitors, strays }: Partitions,
  isCordoned: MetricSources['isCordoned'],
): string {
  const spaces = directories.map((directory) => ({ labels: { path: directory.path }, ...directory.space() }))
  const known = spaces.filter(({ totalBytes }) => totalBytes >= 0)
  return [
    metric(
      'ottla_disk_free_bytes',
      known.map(({ labels, usableBytes }) => [labels, usableBytes]),
    ),
    metric(
      'ottla_disk_total_bytes',
      known.map(({ labels, totalBytes }) => [labels, totalBytes]),
    ),
    metric(
      'ottla_disk_reserve_bytes',
      directories.map((directory) => [{ path: directory.path }, reserves.of(directory).bytes]),
    ),
    metric(
      'ottla_disk_below_reserve',
      directories.map((directory) => [{ path: directory.path }, Number(reserves.of(directory).isLow)]),
    ),
    metric(
      'ottla_disk_sync_seconds',
      Array.from(monitors, ([{ path }, { state, syncMs }]) => [{ path, state }, syncMs / 1000]),
    ),
    metric(
      'ottla_stray_directories',
      directories.map((directory) => [{ path: directory.path }, strays.knownIn(directory).length]),
    ),
    metric(
      'ottla_stray_bytes',
      directories.map((directory) => [
        { path: directory.path },
        strays.knownIn(directory).reduce((sum, { bytes }) => sum + bytes, 0),
      ]),
    ),
    metric(
      'ottla_truncated_records_bytes',
      directories.flatMap(({ path, truncatedRecords }) =>
        Object.entries(truncatedRecords.bytes()).map(([reason, bytes]): Sample => [{ path, reason }, bytes]),
      ),
    ),
    metric(
      'ottla_log_directory_cordoned',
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
    if (inSync < image.replicas.length - (image.addingReplicas?.length ?? 0)) held.underReplicated++
    if (inSync < requiredInSync(image, rules.minInSyncReplicas)) held.underMinIsr++
  }
  return held
}

/** Compaction metrics, which correspond to Kafka's kafka.log:type=LogCleaner and LogCleanerManager. */
function cleanings(cleaner: LogCleaner): string {
  const { runs, failures, bytesRead, bytesWritten, recordsRead, recordsKept, dirtyRatioMax, uncleanableCount } = cleaner
  const { keepingDeletionsCount } = cleaner
  return [
    metric('ottla_cleaner_runs_total', runs.value),
    metric('ottla_cleaner_failures_total', failures.value),
    metric('ottla_cleaner_read_bytes_total', bytesRead.value),
    metric('ottla_cleaner_written_bytes_total', bytesWritten.value),
    metric('ottla_cleaner_records_read_total', recordsRead.value),
    metric('ottla_cleaner_records_kept_total', recordsKept.value),
    metric('ottla_cleaner_dirty_ratio_max', dirtyRatioMax.value),
    metric('ottla_cleaner_uncleanable_partitions', uncleanableCount),
    metric('ottla_cleaner_partitions_retaining_tombstones', keepingDeletionsCount),
  ].join('')
}

function deletions({ retention, removalCount }: Partitions): string {
  const segments = RETENTION_REASONS.map(
    (reason): Sample => [{ reason: reason.replace(' ', '_') }, retention.deletedSegments[reason].value],
  )
  return [
    metric('ottla_log_deleted_segments_total', segments),
    metric('ottla_log_deleted_bytes_total', retention.deletedBytes.value),
    metric('ottla_log_removals_waiting', removalCount),
  ].join('')
}

/**
 * The replication throttling metrics, which correspond to byte-rate in kafka.server:type=LeaderReplication and
 * FollowerReplication.
 */
function throttled({ quotas }: Partitions): string {
  return metric('ottla_throttled_replication_bytes_total', [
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
  return metric(name, quantiles) + sums.join('') + counts.join('') + durations(used)
}

/**
 * Exposes the request latency as a histogram, because rates and alerts cannot be computed from quantiles that
 * accumulate since startup.
 */
function durations(used: readonly RequestCounters[]): string {
  const name = 'ottla_request_duration_seconds'
  const shape = { bounds: boundsMs(LATENCY_EXPONENTS), scale: MS_IN_SECONDS }
  const lines = used.map(({ api, latencyMs: histogram }) =>
    histogramLines(name, { api: api.name }, { histogram, ...shape }),
  )
  return metricHead(name) + lines.join('')
}

/** Exposes the event loop delay as a histogram, for computing rates between scrapes, and as quantiles since startup. */
function loopDelays(delay: Histogram): string {
  const name = 'ottla_event_loop_delay_milliseconds'
  const quantiles = QUANTILES.map((quantile): Sample => [{ quantile: String(quantile) }, delay.quantile(quantile)])
  return [
    metricHead(name),
    histogramLines(name, {}, { histogram: delay, bounds: boundsMs(DELAY_EXPONENTS) }),
    metric('ottla_event_loop_delay_since_start_milliseconds', quantiles),
  ].join('')
}

function boundsMs({ first, last, step }: typeof DELAY_EXPONENTS): number[] {
  return Array.from({ length: (last - first) / step + 1 }, (_, i) => 2 ** (first + i * step))
}

function taskMetrics(health: TaskHealth): string {
  const failures = Map.groupBy(health.failures(), ({ task }) => task)
  const counts = TASK_NAMES.map((task): Sample => [{ task }, failures.get(task)?.length ?? 0])
  const isOnHold = failures.has('metadata-hold')
  return metric('ottla_background_task_failures', counts) + metric('ottla_cluster_on_hold', Number(isOnHold))
}

/** The metrics of the journals (../../../storage/src/journal/journal.ts), by log directory. */
function journalMetrics(directories: readonly LogDirectory[]): string {
  const each = (read: (journal: Journal) => number): Sample[] =>
    directories.map(({ path, journal }) => [{ path }, journal === null ? 0 : read(journal)])
  const fallbacks = directories.flatMap(({ path, journal }) =>
    Object.entries(journal?.fallbacks ?? {}).map(([reason, { value }]): Sample => [{ path, reason }, value]),
  )
  return [
    metric(
      'ottla_journal_bytes',
      each(({ bytes }) => bytes),
    ),
    metric(
      'ottla_journal_capacity_bytes',
      each(({ limits }) => limits.capacityBytes),
    ),
    metric(
      'ottla_journal_checkpoint_seconds',
      each(({ checkpointMs }) => checkpointMs / 1000),
    ),
    metric(
      'ottla_journal_full_seconds_total',
      each(({ fullMs }) => fullMs.value / 1000),
    ),
    metric('ottla_journal_fallbacks_total', fallbacks),
    metric(
      'ottla_journal_errors_total',
      each(({ failures }) => failures.value),
    ),
    metric(
      'ottla_journal_offline_partitions',
      each(({ offlineCount }) => offlineCount),
    ),
  ].join('')
}

interface MirrorLag {
  readonly labels: Labels
  records: number
  seconds: number
  failed: number
}

/** The metrics of mirror topics: their lag relative to the source clusters. */
export function mirrorMetrics(mirrors: Iterable<DescribedMirror>): string {
  const topics = new Map<string, MirrorLag>()
  for (const { link, mirror } of mirrors) {
    const { partition, sourceOffset, behindMs, reportedState } = mirror
    const topic = partition.topicName
    const known = topics.get(`${link} ${topic}`) ?? { labels: { link, topic }, records: 0, seconds: 0, failed: 0 }
    topics.set(`${link} ${topic}`, known)
    known.records += Math.max(0, sourceOffset - partition.highWatermark)
    known.seconds = Math.max(known.seconds, behindMs / 1000)
    known.failed += Number(reportedState === 'failed')
  }
  const each = (value: (topic: MirrorLag) => number): Sample[] =>
    Array.from(topics.values(), (topic) => [topic.labels, value(topic)])
  // A failed mirror does not learn of new records, so a lag of 0 would be a guess.
  const withKnownLag = [...topics.values()].filter(({ records, failed }) => records > 0 || failed === 0)
  return [
    metric(
      'ottla_mirror_lag_records',
      withKnownLag.map(({ labels, records }): Sample => [labels, records]),
    ),
    metric(
      'ottla_mirror_lag_seconds',
      each(({ seconds }) => seconds),
    ),
    metric(
      'ottla_mirror_failed_partitions',
      each(({ failed }) => failed),
    ),
  ].join('')
}

/**
 * Client telemetry metrics: the number of pushing clients and the outcomes of their pushes, as in Kafka's
 * client-metrics group. The pushed metrics have their own names (telemetry/pushed-metrics.ts). `telemetry` is null
 * until the broker receives its first telemetry request.
 */
function telemetryMetrics(telemetry: ClientTelemetry | null): string {
  if (telemetry === null) return ''
  const { count, pushed, pushes } = telemetry
  return [
    metric('ottla_client_metrics_instances', count),
    metric('ottla_client_metrics_series', pushed.count),
    metric('ottla_client_metrics_dropped_total', pushed.leftOut),
    metric(
      'ottla_client_metrics_pushes_total',
      Object.entries(pushes).map(([outcome, times]) => [{ outcome }, times]),
    ),
  ].join('')
}
