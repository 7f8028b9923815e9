/**
 * Defines every metric of a broker. Both `/metrics` and docs/reference/metrics.md are generated from these tables, and
 * `metric` accepts no other name. The names follow the Prometheus conventions. The help text names the corresponding
 * Kafka metric if there is one.
 */
import { family, head, type MetricDefinition, type Values } from '@ottla/base/metrics'

type Labels = Readonly<Record<string, string>>

const counter = (help: string, labels: Labels = {}): MetricDefinition => ({ type: 'counter', help, labels })
const gauge = (help: string, labels: Labels = {}): MetricDefinition => ({ type: 'gauge', help, labels })
const histogram = (help: string, labels: Labels = {}): MetricDefinition => ({ type: 'histogram', help, labels })

const API = { api: '' }
const DIRECTORY = { path: 'log directory' }
const TOPIC = { topic: '' }
const QUANTILE = { quantile: '0.5, 0.99, 0.999' }
const POOL = { share: 'memory pool: request frames, replies' }
const LIMIT = { limit: 'see the page Limits' }
const WORK = { class: 'replication, sessions, requests, writes, connections, responses, background' }
const MIRROR = { link: '', topic: '' }
const SHARE_PARTITION = { group: '', topic: '', partition: 'only with metrics.partitions=true' }
const REMOTE_OPERATION = { topic: '', operation: 'copy, fetch, delete' }

const REQUESTS = {
  ottla_requests_total: counter('Requests received.', API),
  ottla_request_failures_total: counter('Requests whose handler failed.', API),
  ottla_outdated_requests_total: counter(
    'Requests that were rejected because the client is too old. The log names the client.',
    API,
  ),
  ottla_request_duration_seconds: histogram('Time from the last byte of a request to its response.', API),
  ottla_request_latency_milliseconds: {
    type: 'summary',
    help: 'Time from the last byte of a request to its response, as quantiles since the start.',
    labels: { ...API, ...QUANTILE },
  },
  ottla_throttled_requests_total: counter('Requests that were throttled by a quota (throttle-time).', API),
  ottla_coordinator_events_total: counter(
    'Events of groups and transactions. `ottla group describe` and `ottla transaction describe` show them.',
    { cause: 'such as session-expired, commit-rejected, offsets-reset, records-missed, transaction-timed-out' },
  ),
  ottla_unsafe_writes_total: counter(
    'Batches that clients wrote to replicated topics with acks=0 or acks=1. `ottla client list` names the clients.',
    { acks: '0, 1' },
  ),
  ottla_sendfile_enabled: gauge('1 if fetches send ranges of segment files, 0 if they read all records into memory.'),
  ottla_file_range_sent_bytes_total: counter('Bytes of records that were sent from ranges of segment files.', {
    method: 'sendfile, copy (from the page cache, with TLS or a full socket), disk (evicted before they were sent)',
  }),
  ottla_file_ranges: gauge('Ranges of segment files in responses that are not sent yet.'),
  ottla_file_range_pinned_bytes: gauge('Disk space of deleted segments that responses to slow readers keep in use.'),
  ottla_file_range_revocations_total: counter('Ranges that were revoked, which closes their connection.', {
    reason: 'truncated, overdue (a slow reader of a deleted segment)',
  }),
  ottla_connections: gauge('Open client connections.'),
  ottla_refused_connections_total: counter('Connections that were refused because of a connection limit.'),
  ottla_closed_connections_total: counter('Connections that the broker closed because of a limit.', {
    reason: 'idle, authentication_timeout, stalled_request, unread_responses, max_connections',
  }),
  ottla_waiting_connections: gauge(
    'Connections whose requests wait because the event loop is saturated (RequestQueueSize).',
  ),
  ottla_limit_used: gauge('Use of a limit. If each listener, partition or user has its own, the highest use.', LIMIT),
  ottla_limit_max: gauge('Size of a limit.', LIMIT),
  ottla_authentications_total: counter(
    'Authentication attempts (successful-authentication-total, failed-authentication-total).',
    {
      outcome: 'accepted, refused',
    },
  ),
  ottla_fetch_sessions: gauge('Incremental fetch sessions.'),
  ottla_uncached_fetches_total: counter(
    'Fetches without a session that had to read all their partitions, because the cache of implicit sessions had no room for them.',
  ),
} as const

const REPLICATION = {
  ottla_partitions: gauge('Partitions with a replica on this broker.'),
  ottla_offline_partitions: gauge('Partitions whose log has failed on this broker.'),
  ottla_under_replicated_partitions: gauge(
    'Under-replicated partitions that this broker leads. Replicas that a move is adding do not count.',
  ),
  ottla_under_min_isr_partitions: gauge(
    'Partitions that this broker leads and whose ISR is below min.insync.replicas. They reject acks=all.',
  ),
  ottla_opening_partitions: gauge('Replicas whose log is being opened, or is queued for that.'),
  ottla_leaderless_partitions: gauge('Partitions with a replica on this broker that have no leader.'),
  ottla_partitions_sharing_host: gauge(
    'Partitions that this broker leads and that have several replicas on one host. Always 0 if the whole cluster is on one host.',
  ),
  ottla_throttled_replication_bytes_total: counter('Bytes replicated for throttled replicas.', {
    role: 'leader, follower',
  }),
  ottla_active_controller: gauge('1 on the active controller, otherwise 0 (ActiveControllerCount).'),
  ottla_isr_changes_total: counter('ISR changes that the controller made (IsrShrinksPerSec, IsrExpandsPerSec).', {
    change: 'shrink, expand',
  }),
  ottla_undrained_leader_transfers_total: counter(
    'Planned changes of leader that went ahead before a broker had confirmed that its pending batches were committed.',
  ),
  ottla_unclean_elections_total: counter(
    'Unclean leader elections. Each may have lost records (UncleanLeaderElectionsPerSec).',
  ),
  ottla_unclean_recoveries_total: counter('Leaders elected by comparing logs after unclean shutdowns.', {
    outcome: 'complete, timeout',
  }),
}

const STORAGE = {
  ottla_log_bytes: gauge('Size of the segments of all logs.'),
  ottla_open_segments: gauge('Segments whose file is open.'),
  ottla_open_segments_max: gauge('Number of open segments above which idle ones are closed.'),
  ottla_segment_index_bytes: gauge('Memory of the indexes of open segments.'),
  ottla_segment_evictions_total: counter('Segments that were closed because of a limit. The next use reopens them.', {
    reason: 'count, index_memory, descriptors (the process has few left)',
  }),
  ottla_descriptor_waits_total: counter(
    'Reads, searches and truncations of logs that had to wait for a file descriptor.',
  ),
  ottla_producer_states: gauge('States of idempotent producers in memory, one for each producer and partition.'),
  ottla_producer_state_bytes: gauge('Memory of those states.'),
  ottla_producer_states_expired_early_total: counter(
    'States of idle producers that expired before producer.id.expiration.ms, because there were too many.',
  ),
  ottla_log_syncs_total: counter('Fsyncs of files and directories.'),
  ottla_log_syncs_running: gauge('Fsyncs that the disk has not completed yet.', DIRECTORY),
  ottla_log_syncs_waiting: gauge('Fsyncs that wait until others have completed.'),
  ottla_log_sync_failures_total: counter('Fsyncs that failed.'),
  ottla_log_deleted_segments_total: counter('Segments deleted by retention.', { reason: 'start_offset, size, time' }),
  ottla_log_deleted_bytes_total: counter('Size of the segments deleted by retention.'),
  ottla_log_removals_waiting: gauge('Deleted segments and topics whose files are not removed yet.'),
  ottla_disk_free_bytes: gauge('Free space on the disk of the log directory.', DIRECTORY),
  ottla_disk_total_bytes: gauge('Size of the disk of the log directory.', DIRECTORY),
  ottla_disk_reserve_bytes: gauge('Free space below which the log directory rejects producers.', DIRECTORY),
  ottla_disk_below_reserve: gauge(
    '1 while the log directory rejects producers because its disk is almost full.',
    DIRECTORY,
  ),
  ottla_disk_sync_seconds: gauge(
    'Recent mean time of an fsync in the log directory, or for how long none has completed. Absent on a standalone broker.',
    { ...DIRECTORY, state: 'healthy, slow, full, hung or failed' },
  ),
  ottla_log_directory_cordoned: gauge(
    '1 if the log directory accepts no new partitions (LogDirectoryCordoned).',
    DIRECTORY,
  ),
  ottla_stray_directories: gauge('Partition directories that no replica uses. See "ottla broker strays".', DIRECTORY),
  ottla_stray_bytes: gauge('Size of the partition directories that no replica uses.', DIRECTORY),
  ottla_truncated_records_bytes: gauge('Size of the backups of possibly committed records that replicas truncated.', {
    ...DIRECTORY,
    reason: 'committed, possibly-committed, unclean-election',
  }),
  ottla_journal_bytes: gauge('Size of the journal.', DIRECTORY),
  ottla_journal_capacity_bytes: gauge(
    'Maximum size of the journal, excluding the files that offline partitions retain.',
    DIRECTORY,
  ),
  ottla_journal_checkpoint_seconds: gauge(
    'Duration of the last checkpoint, which fsyncs every log with batches in the journal.',
    DIRECTORY,
  ),
  ottla_journal_full_seconds_total: counter('Time that producers waited for space in the journal.', DIRECTORY),
  ottla_journal_fallbacks_total: counter(
    'Number of times that the files of a log were fsynced directly instead of through the journal.',
    {
      ...DIRECTORY,
      reason: 'large, metadata, error',
    },
  ),
  ottla_journal_errors_total: counter('Failed operations on journal files.', DIRECTORY),
  ottla_journal_offline_partitions: gauge('Offline partitions that still need the journal.', DIRECTORY),
}

const COMPACTION = {
  ottla_cleaner_runs_total: counter('Completed log compactions.'),
  ottla_cleaner_failures_total: counter('Failed log compactions.'),
  ottla_cleaner_read_bytes_total: counter('Bytes read by compaction.'),
  ottla_cleaner_written_bytes_total: counter('Bytes written by compaction.'),
  ottla_cleaner_records_read_total: counter('Records read by compaction.'),
  ottla_cleaner_records_kept_total: counter('Records retained by compaction.'),
  ottla_cleaner_dirty_ratio_max: gauge('Dirty ratio of the dirtiest log (max-dirty-percent).'),
  ottla_cleaner_uncleanable_partitions: gauge('Partitions that cannot be compacted (uncleanable-partitions-count).'),
  ottla_cleaner_partitions_retaining_tombstones: gauge(
    'Partitions that retain expired tombstones for out-of-sync replicas.',
  ),
}

const GROUP = { consumergroup: '' }

const TOPICS_AND_GROUPS = {
  ottla_topic_bytes_total: counter('Bytes from producers and to consumers (BytesInPerSec, BytesOutPerSec).', {
    ...TOPIC,
    direction: 'in, out',
  }),
  kafka_topic_partition_current_offset: gauge(
    'High watermark of a partition that this broker leads. Only with metrics.partitions=true.',
    { ...TOPIC, partition: '' },
  ),
  ottla_groups: gauge('Groups that this broker coordinates.'),
  ottla_committed_offsets: gauge('Committed offsets of the groups that this broker coordinates.'),
  kafka_consumergroup_members: gauge('Members of the group.', GROUP),
  kafka_consumergroup_lag_sum: gauge('Consumer lag on a topic, in records.', { ...GROUP, ...TOPIC }),
  kafka_consumergroup_lag: gauge('Consumer lag on a partition, in records. Only with metrics.partitions=true.', {
    ...GROUP,
    ...TOPIC,
    partition: '',
  }),
  kafka_consumergroup_current_offset: gauge('Committed offset. Only with metrics.partitions=true.', {
    ...GROUP,
    ...TOPIC,
    partition: '',
  }),
  ottla_group_lag_seconds: gauge('Age of the oldest record that the group has not committed.', GROUP),
  ottla_group_unknown_lag_partitions: gauge(
    'Partitions that the lag metrics lack: they have records but no commit, or their end offset is unknown to this broker. Absent if there are none.',
    { ...GROUP, ...TOPIC, reason: 'uncommitted, remote' },
  ),
}

const SHARE_GROUPS = {
  ottla_share_sessions: gauge('Open share sessions (ShareSessionsCount).'),
  ottla_share_records: gauge('Records that are acquired, awaiting redelivery, or delayed (InFlightMessageCount).', {
    ...SHARE_PARTITION,
    state: 'locked, waiting, delayed',
  }),
  ottla_share_batches: gauge(
    'Number of ranges of consecutive offsets among the locked and waiting records (InFlightBatchCount).',
    SHARE_PARTITION,
  ),
  ottla_share_acknowledgements_total: counter('Acknowledged records (RecordAcknowledgementsPerSec).', {
    type: 'accept, release, reject, renew, unprocessed',
  }),
  ottla_share_lock_timeouts_total: counter('Records whose acquisition lock expired (AcquisitionLockTimeoutPerSec).'),
  ottla_share_deleted_records_total: counter(
    'Records that retention or DeleteRecords removed before their delivery was complete.',
  ),
  ottla_share_stalls_total: counter(
    'Number of times that a share-partition reached its limit on unacknowledged records at non-consecutive offsets.',
  ),
  ottla_share_lock_limits_total: counter(
    'Number of times that a share-partition reached share.partition.max.record.locks.',
  ),
  ottla_share_index_coarsenings_total: counter(
    'Number of times that the index of delayed records was full and had to merge its offset ranges.',
  ),
  ottla_share_dead_letters_total: counter(
    'Records written to a dead-letter topic (DeadLetterQueueRecordCount), and records in failed writes, which are retried.',
    { outcome: 'written, failed' },
  ),
  ottla_share_load_seconds: histogram('Time to load the state of a share-partition (PartitionLoadTimeMs).'),
  ottla_share_read_seconds: histogram('Time that a fetch holds the share-partition lock (FetchLockTimeMs).'),
  ottla_share_read_ratio: histogram('Fraction of time for which the fetch lock is held (FetchLockRatio).'),
  ottla_share_acquire_seconds: histogram(
    'Time from the start of a fetch until it acquires records (TopicPartitionsAcquireTimeMs).',
  ),
  ottla_share_batch_records: histogram('Records in an acquired batch (InFlightBatchMessageCount).'),
  ottla_share_fetched_partitions_ratio: histogram(
    'Fraction of the partitions of a fetch that returned records (RequestTopicPartitionsFetchRatio).',
  ),
}

const OBJECT_STORE = {
  ottla_remote_lease_held: gauge(
    '1 if this broker may upload and delete objects, because its cluster owns the bucket.',
  ),
  ottla_remote_bytes_total: counter('Bytes uploaded and fetched (RemoteCopyBytesPerSec, RemoteFetchBytesPerSec).', {
    ...TOPIC,
    operation: 'copy, fetch',
  }),
  ottla_remote_requests_total: counter(
    'Operations on remote segments (RemoteCopyRequestsPerSec, RemoteFetchRequestsPerSec, RemoteDeleteRequestsPerSec).',
    REMOTE_OPERATION,
  ),
  ottla_remote_errors_total: counter(
    'Failed operations on remote segments (RemoteCopyErrorsPerSec, RemoteFetchErrorsPerSec, RemoteDeleteErrorsPerSec).',
    REMOTE_OPERATION,
  ),
  ottla_remote_log_bytes: gauge('Remote size of the partitions that this broker leads (RemoteLogSizeBytes).', TOPIC),
  ottla_remote_log_segments: gauge('Remote segments (RemoteLogMetadataCount).', TOPIC),
  ottla_remote_copy_lag_bytes: gauge('Size of the closed segments not uploaded yet (RemoteCopyLagBytes).', TOPIC),
  ottla_remote_copy_lag_segments: gauge('Closed segments not uploaded yet (RemoteCopyLagSegments).', TOPIC),
  ottla_remote_recovering_partitions: gauge(
    'Partitions that this broker leads and that are unavailable until it has taken over their manifests.',
    TOPIC,
  ),
  ottla_remote_stopped_partitions: gauge(
    'Partitions that this broker leads and whose manifests need an operator.',
    TOPIC,
  ),
  ottla_remote_full_partitions: gauge(
    'Partitions that this broker leads and whose uploads wait for free space in the object store.',
    TOPIC,
  ),
  ottla_remote_quarantined_objects: gauge('Quarantined objects, which no manifest lists.', TOPIC),
  ottla_remote_quarantined_bytes: gauge('Size of the quarantined objects.', TOPIC),
  ottla_remote_missing_offsets: gauge(
    'Offsets that are missing from both the local log and the object store, in partitions that this broker leads.',
    TOPIC,
  ),
  ottla_diskless_objects_total: counter('Uploads of objects that contain records of diskless topics.', {
    outcome: 'stored, failed',
  }),
  ottla_diskless_bytes_total: counter('Bytes uploaded for diskless topics.'),
  ottla_diskless_waiting_bytes: gauge('Size of the records of diskless topics that await upload.'),
  ottla_diskless_throttled_batches_total: counter(
    'Batches of diskless topics whose producer was throttled because the merges are overdue.',
    { outcome: 'delayed, rejected' },
  ),
  ottla_diskless_quarantined_objects: gauge(
    'Quarantined objects from other broker processes that are pending deletion.',
  ),
  ottla_diskless_quarantined_bytes: gauge(
    'Size of the quarantined objects from other broker processes that are pending deletion.',
  ),
  ottla_diskless_sweep_blocking_partitions: gauge('Partitions whose overdue merge keeps shared objects from deletion.'),
}

const LINKS = {
  ottla_mirror_lag_records: gauge(
    'Records of the source topic that this broker has not replicated yet. Absent if a failure hides the lag.',
    MIRROR,
  ),
  ottla_mirror_lag_seconds: gauge(
    'Time for which the mirror has been lagging behind the source topic, or failing.',
    MIRROR,
  ),
  ottla_mirror_failed_partitions: gauge('Mirror partitions whose replication has stopped.', MIRROR),
}

const TELEMETRY = {
  ottla_client_metrics_instances: gauge('Client instances that have requested their subscriptions (instance-count).'),
  ottla_client_metrics_series: gauge('Client metric series that the broker retains.'),
  ottla_client_metrics_dropped_total: counter('Pushed values that were dropped because a limit on series was reached.'),
  ottla_client_metrics_pushes_total: counter('Pushes of client metrics (plugin-export-count, throttle-count).', {
    outcome: 'stored, throttled, refused',
  }),
}

const AUDIT = {
  ottla_audit_events_total: counter('Audit events that left the queue, or did not fit into it.', {
    outcome: 'stored, dropped',
  }),
  ottla_audit_queued_events: gauge('Audit events that wait to be stored.'),
}

const PROCESS = {
  ottla_cluster_on_hold: gauge('1 while this broker waits for `ottla cluster recover`, otherwise 0.'),
  ottla_background_task_failures: gauge('Current failures of a background task.', { task: '' }),
  ottla_certificate_remaining_seconds: gauge(
    'Time until a certificate that the broker uses expires; negative afterwards.',
    { user: 'a listener, its identity provider, a link or metadata.store', subject: '' },
  ),
  ottla_heap_used_bytes: gauge('JavaScript heap in use by the event loop.'),
  ottla_heap_max_bytes: gauge('Heap size at which the process fails.'),
  ottla_budget_used_bytes: gauge('Memory in use in a pool.', POOL),
  ottla_budget_peak_bytes: gauge('Peak memory use of a pool.', POOL),
  ottla_tail_bytes: gauge('Memory used by the log tail cache.'),
  ottla_event_loop_busy_seconds_total: counter(
    'Time in which the event loop did not wait for events. Its rate is the utilization, and 1 is the limit of a broker.',
  ),
  ottla_event_loop_core_wait_seconds_total: counter(
    'Time in which the event loop had work, but no core. Only on Linux.',
  ),
  ottla_event_loop_delay_milliseconds: histogram('Delay of timers caused by a busy event loop.'),
  ottla_event_loop_delay_since_start_milliseconds: gauge('Event loop delay, as quantiles since the start.', QUANTILE),
  ottla_event_loop_turn_max_milliseconds: gauge('Longest event loop iteration since the previous scrape.'),
  ottla_scheduler_busy_seconds_total: counter('Time of the event loop that a class of work has used.', WORK),
  ottla_scheduler_wait_seconds_total: counter('Time that the steps of a class have waited in its queue.', WORK),
  ottla_scheduler_steps_total: counter('Steps that have left the queue. Work that runs at once is not counted.', WORK),
  ottla_scheduler_waiting_steps: gauge('Steps in the queue of a class.', WORK),
  process_resident_memory_bytes: gauge('Resident memory.'),
  process_cpu_seconds_total: counter('CPU time of all threads.'),
  ottla_build_info: gauge('Always 1. The label has the version that this broker runs.', { version: '' }),
  process_start_time_seconds: gauge('Start time of the process, in seconds since the Unix epoch.'),
  process_open_fds: gauge('Open file descriptors, including sockets.'),
  process_max_fds: gauge('Maximum number of open file descriptors.'),
}

/** The sections of the reference page. `about` is a note that applies to all metrics of a section. */
export const METRIC_SECTIONS = [
  { title: 'Requests and connections', metrics: REQUESTS },
  { title: 'Partitions, replication and the controller', metrics: REPLICATION },
  { title: 'Logs, disks and the journal', metrics: STORAGE },
  { title: 'Log compaction', metrics: COMPACTION },
  {
    title: 'Topics and consumer groups',
    about:
      'The `kafka_…` metrics use the same names as kafka_exporter. The coordinator of a group reports the lag only for partitions that have an in-sync replica on the same broker. As in kafka_exporter, the lag in records covers the partitions that have a commit. A lag of 0 seconds is omitted while the lag of some partition is unknown.',
    metrics: TOPICS_AND_GROUPS,
  },
  {
    title: 'Share groups',
    about: 'Reported by the leaders of the partitions, after the first request of a share consumer.',
    metrics: SHARE_GROUPS,
  },
  {
    title: 'Tiered storage and diskless topics',
    about:
      'Reported by brokers that have an object store. Most of these metrics also require a topic that uses the object store.',
    metrics: OBJECT_STORE,
  },
  { title: 'Cluster links', metrics: LINKS },
  {
    title: 'Client metrics',
    about:
      'Reported after the first telemetry request of a client (KIP-714). The metrics that clients push are named `org_apache_kafka_…` or `client_…`.',
    metrics: TELEMETRY,
  },
  { title: 'Audit trail', about: 'Only with `audit.enable=true`.', metrics: AUDIT },
  { title: 'Process', metrics: PROCESS },
  {
    title: 'Hosts',
    about:
      'With `brokers.per.host`, the first broker of a host reports every metric of this page for each broker of the host, with the label `broker`.',
    metrics: {
      ottla_host_broker_up: gauge(
        '1, or 0 for a broker that does not report its metrics to the first broker of its host.',
      ),
    },
  },
] as const

type NamesOf<Section> = Section extends { readonly metrics: infer Metrics } ? keyof Metrics : never

export type MetricName = NamesOf<(typeof METRIC_SECTIONS)[number]>

const DEFINITIONS: ReadonlyMap<string, MetricDefinition> = new Map(
  METRIC_SECTIONS.flatMap(({ metrics }) => Object.entries<MetricDefinition>(metrics)),
)

/** Formats a metric and its samples in the Prometheus text format. */
export function metric(name: MetricName, values: Values): string {
  return family(name, DEFINITIONS.get(name)!, values)
}

/** Returns the HELP and TYPE lines of a metric whose samples the caller writes. */
export function metricHead(name: MetricName): string {
  return head(name, DEFINITIONS.get(name)!)
}
