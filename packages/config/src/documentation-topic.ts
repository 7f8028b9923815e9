/** The descriptions of topic settings. The console looks up their translations by these texts (`settings-zh.ts`). */
export const TOPIC_DESCRIPTIONS: Readonly<Record<string, string>> = {
  'cleanup.policy':
    'The retention policy: "delete" removes old segments by age and size, "compact" retains the latest record of each key. Both can be set. An empty list retains everything.',
  'compression.gzip.level': 'The gzip level when the broker compresses: 1 to 9, or -1 for the default of gzip.',
  'compression.lz4.level': 'The lz4 level when the broker compresses.',
  'compression.type':
    'The codec of stored batches: "producer" retains the codec of the producer; otherwise "uncompressed" or the name of a codec.',
  'compression.zstd.level': 'The zstd level when the broker compresses.',
  'confluent.key.schema.validation': 'Whether each non-null key must have the id of a schema in the built-in registry.',
  'confluent.key.subject.name.strategy': 'The subjects under which the schema of a key must be registered.',
  'confluent.value.schema.validation':
    'Whether each non-null value must have the id of a schema in the built-in registry.',
  'confluent.value.subject.name.strategy': 'The subjects under which the schema of a value must be registered.',
  'delete.retention.ms':
    'How long a tombstone is retained after the compaction that removes the older records of its key; up to three days longer while a replica is out of sync.',
  'deletion.protection':
    'Whether the brokers reject requests to delete the topic or its records, to change its cleanup.policy or a retention setting, or to disable its tiered storage.',
  'diskless.enable':
    'Whether records are written directly to the object store, and the brokers store only references to them. Cannot be changed after the topic is created.',
  'errors.deadletterqueue.group.enable':
    'Whether share groups may use this topic as a dead-letter topic for the records that they archive.',
  'file.delete.delay.ms': 'How long the files of a deleted segment remain on disk.',
  'flush.messages':
    'Forces an fsync after this many records. Records written with acks=all are fsynced before they are acknowledged, unless write.caching is set.',
  'flush.ms': 'Forces an fsync after this time.',
  'follower.replication.throttled.replicas':
    'The replicas (partition:broker, or * for all) whose replication is throttled on the follower.',
  'index.interval.bytes': 'The approximate number of log bytes between two entries of the offset index.',
  'internal.segment.bytes': 'Overrides segment.bytes, and may be below its minimum. For tests.',
  'leader.replication.throttled.replicas':
    'The replicas (partition:broker, or * for all) whose replication is throttled on the leader.',
  'local.retention.bytes': 'The size that a partition of a tiered topic retains on local disk; -2 for retention.bytes.',
  'local.retention.ms': 'How long a tiered topic retains records on local disk; -2 for retention.ms.',
  'max.compaction.lag.ms': 'The maximum time until a record becomes eligible for compaction.',
  'max.decompressed.message.bytes': 'The maximum size of a record in a compressed batch, after decompression.',
  'max.message.bytes': 'The maximum size of a record batch, after compression.',
  'message.timestamp.after.max.ms': "How much later than the broker's clock the timestamp of a record may be.",
  'message.timestamp.before.max.ms': "How much earlier than the broker's clock the timestamp of a record may be.",
  'message.timestamp.type':
    "CreateTime retains the producer's timestamp; LogAppendTime replaces it with the broker's time.",
  'min.cleanable.dirty.ratio':
    'A log is compacted when at least this fraction of it is dirty, that is, not compacted yet.',
  'min.compaction.lag.ms': 'The minimum time for which a record remains uncompacted.',
  'min.insync.replicas':
    'The minimum size of the ISR. Writes with acks=all are rejected while fewer replicas are in sync. A value above the replication factor acts as the replication factor.',
  'mirror.link':
    'The cluster link (ottla link) that replicates this topic from another cluster. The topic is read-only.',
  'mirror.promote':
    'Stops the mirroring: when the topic has caught up with its source (caught-up), or immediately (now).',
  'mirror.source.id': 'The id of the topic in the source cluster.',
  preallocate: 'Whether the disk space of a new segment is allocated in advance.',
  'produce.validation':
    'What the broker checks of a compressed batch: every record (full), or only its checksum and header (checksum). The latter saves CPU time, but lets a faulty producer store records that consumers cannot read.',
  'remote.copy.lag.bytes':
    'A closed segment of a tiered topic is uploaded when the log has this many newer bytes, or when remote.copy.lag.ms is reached; 0 uploads it immediately, and -1 means local.retention.bytes.',
  'remote.copy.lag.ms':
    'A closed segment of a tiered topic is uploaded when it reaches this age, or when remote.copy.lag.bytes is reached; 0 uploads it immediately, and -1 means local.retention.ms.',
  'remote.log.copy.disable': 'Whether a tiered topic stops uploading segments to the object store.',
  'remote.log.delete.on.disable':
    'Confirms that the remote segments may be deleted. Without it, remote.storage.enable cannot be changed to false.',
  'remote.storage.enable':
    'Enables tiered storage: closed segments are uploaded to the object store, which retains them beyond the local retention.',
  'retention.bytes':
    'The oldest segment of a partition is deleted when the remaining segments total at least this size; -1 for no limit.',
  'retention.ms': 'A segment is deleted when its newest record is older than this; -1 for no limit.',
  'retention.time.basis':
    'What retention.ms applies to: "timestamp" is the newest timestamp in a segment, as in Kafka; "append" is the time of its last append, which protects a backfill of old records.',
  'segment.bytes': 'The maximum size of a segment. The log rolls to a new segment before it exceeds this.',
  'segment.index.bytes':
    'The maximum size of the offset index and of the time index of a segment. A full index rolls the segment.',
  'segment.jitter.ms':
    'The maximum random time that is subtracted from segment.ms, so that segments do not all roll at once.',
  'segment.ms':
    'The log rolls to a new segment when the timestamp of a new batch exceeds that of the first batch in the segment by this time, even if the segment is not full.',
  'share.delivery.delay.ms':
    'Share groups receive a record when it reaches this age. The record header ottla-deliver-at overrides the time.',
  'unclean.leader.election.enable':
    'Whether an out-of-sync replica may become leader when no other is available. The one with the most complete log is elected. Records may be lost.',
  'write.caching':
    'Whether a batch is treated as replicated before it is fsynced. This is faster, but a power failure may lose acknowledged records.',
}
