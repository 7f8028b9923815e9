/** The documentation of settings for DescribeConfigs. Only loaded when it is requested. */
import { ignoredBecause, topicSettingIgnoredBecause } from './unsupported.ts'

/** Null for keys that have no documentation here. A setting that has no effect with its value says so: `ottla broker alter` tells it. */
export function documentationOf(kind: string, { name, value }: { name: string; value: string | null }): string | null {
  const reasonOf = { broker: ignoredBecause, topic: topicSettingIgnoredBecause }[kind]
  const reason = reasonOf?.(name, value ?? '') ?? null
  return reason === null ? (TABLES[kind]?.[name] ?? null) : `Has no effect: ${reason}`
}

type Sentences = { readonly [key: string]: string }

const TOPIC: Sentences = {
  'cleanup.policy':
    'What happens to old segments: "delete" removes them by age and size, "compact" keeps the newest record of each key. Both can be set. An empty list keeps everything.',
  'compression.gzip.level': 'The effort of gzip where the broker compresses, 1 to 9, or -1 for its default.',
  'compression.lz4.level': 'The effort of lz4 where the broker compresses.',
  'compression.type':
    'How batches are stored: "producer" keeps the codec of the producer; otherwise "uncompressed" or the name of a codec.',
  'compression.zstd.level': 'The effort of zstd where the broker compresses.',
  'delete.retention.ms':
    'How long tombstones stay readable in a compacted topic after the first compaction that met them.',
  'errors.deadletterqueue.group.enable': 'Whether share groups may write the records here that they have given up.',
  'file.delete.delay.ms': 'How long the files of a deleted segment stay on the disk.',
  'flush.messages':
    'A sync is forced after this many records. Records written with acks=all are synced before they are acknowledged in any case.',
  'flush.ms': 'A sync is forced after this time.',
  'follower.replication.throttled.replicas': 'Replicas (partition:broker, or * for all) whose fetching is throttled.',
  'index.interval.bytes': 'Roughly how many bytes of log lie between two entries of the offset index.',
  'diskless.enable':
    'Whether the records are stored in the object store at once, and the brokers have only references to them. Fixed when the topic is created.',
  'internal.segment.bytes': 'Replaces segment.bytes, and may be smaller; for tests.',
  'leader.replication.throttled.replicas': 'Replicas (partition:broker, or * for all) to which sending is throttled.',
  'local.retention.bytes': 'The size kept on local disks of a tiered topic; -2 for retention.bytes.',
  'local.retention.ms': 'The age kept on local disks of a tiered topic; -2 for retention.ms.',
  'max.compaction.lag.ms': 'The longest time until a record can be compacted.',
  'max.decompressed.message.bytes': 'The largest record of a compressed batch, once it is unpacked.',
  'max.message.bytes': 'The largest record batch, after compression.',
  'message.timestamp.after.max.ms': "How far ahead of the broker's clock a record's own timestamp may be.",
  'message.timestamp.before.max.ms': "How far behind the broker's clock a record's own timestamp may be.",
  'message.timestamp.type': "CreateTime keeps the producer's timestamp, LogAppendTime replaces it by the broker's.",
  'min.cleanable.dirty.ratio': 'Compaction waits until this share of the log has not been compacted.',
  'min.compaction.lag.ms': 'A record is not compacted before this time has passed.',
  'min.insync.replicas': 'Writes with acks=all are refused while fewer replicas are in sync.',
  preallocate: 'Whether a new segment takes its whole size on the disk at once.',
  'remote.copy.lag.bytes':
    'A closed segment of a tiered topic is copied when this many bytes lie behind it; 0 for at once.',
  'remote.copy.lag.ms': 'A closed segment of a tiered topic is copied when it is this old; 0 for at once.',
  'remote.log.copy.disable': 'Whether a tiered topic stops copying segments to the remote tier.',
  'remote.log.delete.on.disable': 'Whether the remote segments of a topic are deleted when tiered storage is disabled.',
  'remote.storage.enable':
    'Whether closed segments are copied to the object store, which keeps them after the local limits.',
  'retention.bytes': 'The oldest segments of a partition are deleted when it is larger than this; -1 for no limit.',
  'retention.ms': 'Segments are deleted when their newest record is older than this; -1 for never.',
  'segment.bytes': 'A segment is closed, and a new one begun, before it is larger than this.',
  'segment.index.bytes': "The largest size of a segment's offset index.",
  'segment.jitter.ms': 'segment.ms is shortened by a random time up to this, so that not all segments roll at once.',
  'segment.ms': 'A segment is closed after this time even if it is small.',
  'unclean.leader.election.enable':
    'Whether a replica that was not in sync may lead when no other is left: the one that has the most. Records may be lost.',
  'mirror.link': 'The link (ottla link) that copies this topic from another cluster. The topic is read-only.',
  'mirror.promote': 'Ends the copy: when it has the last records of the source (caught-up), or at once (now).',
  'mirror.source.id': 'The id of the topic in the other cluster.',
  'share.delivery.delay.ms':
    'Share groups get a record when it is this old. The header ottla-deliver-at of a record names another time.',
  'write.caching':
    'Whether a batch counts as replicated before it is synced to the disk: faster, but acknowledged records may be lost in a power failure.',
}

const BROKER: Sentences = {
  'allow.everyone.if.no.acl.found': 'Whether everybody may use a resource for which there is no ACL.',
  'advertised.listeners': 'The addresses that clients should connect to, if they differ from listeners.',
  'auto.create.topics.enable': 'Whether a missing topic is created when a client asks for it.',
  'broker.id': 'The older name of node.id.',
  'broker.rack': 'The rack, or zone, of this broker: replicas are spread over racks.',
  'connections.max.idle.ms': 'A connection without requests is closed after this time; negative for never.',
  'console.masked.fields': 'Fields of records whose values the console hides, as password, *secret* or card.number.',
  'console.read.only': 'Whether the console in the browser refuses everything that changes something.',
  'console.schema.registry.token': 'A token for this registry, instead of a user and a password.',
  'console.schema.registry.url': 'The schema registry with which the console shows records in Avro and Protobuf.',
  'console.schema.registry.user.info': 'The login at this registry: USER:PASSWORD.',
  'diskless.cache.bytes':
    'How much of what it has written or read of diskless topics a broker keeps on its disk, so that it need not read that from the object store.',
  'diskless.merge.interval.ms':
    'When the records of diskless topics go to tiered storage, where those of one partition are together.',
  'diskless.upload.bytes': 'The records of diskless topics are stored when a broker has this many bytes of them.',
  'diskless.upload.interval.ms': 'How long the records of diskless topics wait for others before they are stored.',
  'console.shown.fields': 'If it is not empty, the console hides the values of all other fields.',
  'console.token': 'The password of the console in the browser, on a cluster without logins. Other machines need it.',
  'cordoned.log.dirs':
    'Log directories that take no new partitions, or * for all. A broker with none left gets no new replicas; those that it has stay.',
  'default.replication.factor':
    'The replicas of a new topic if its creator gives no number. Without a value: one on each machine, up to three.',
  'delete.topic.enable': 'Whether topics can be deleted.',
  'fetch.max.bytes': 'The largest size of a fetch response, except for a single larger batch.',
  'inter.broker.listener.name': 'The listener that other brokers connect to.',
  'listener.security.protocol.map': 'The protocol of each listener name.',
  listeners: 'Where the broker listens: NAME://host:port, an empty host for all interfaces.',
  'log.dir': 'The data directory, if log.dirs is not set.',
  'log.dirs': 'The data directories.',
  'log.journal':
    'Whether small batches of all partitions of a data directory are synced to the disk together, in one file.',
  'log.retention.check.interval.ms': 'How often the broker checks for segments to delete.',
  'unclean.recovery.timeout.ms':
    'How long a replica that had an unclean shutdown waits for the other candidates before it leads without comparing logs with them.',
  'log.write.caching': 'The write.caching of topics that do not set it.',
  'max.connections': 'The largest number of open connections.',
  'max.connections.per.ip': 'The largest number of open connections from one address.',
  'max.connections.per.ip.overrides': 'Other limits for some addresses: address:limit.',
  'max.incremental.fetch.session.cache.slots': 'The maximum number of fetch sessions. Followers get at least 100.',
  'max.request.partition.size.limit': 'The largest number of partitions in one response to DescribeTopicPartitions.',
  'metadata.store':
    'Where cluster metadata is kept: "embedded" in this broker\'s data directory, or etcd://host:port,host:port/prefix.',
  'metrics.partitions': 'Whether the metrics of topics and groups have a series for each partition, besides sums.',
  'node.id':
    'The number of this broker in its cluster. Without it, the broker takes the number from its data directory. A new broker takes 1, or the next free number in a cluster.',
  'num.partitions': 'The number of partitions of a topic that was created without one.',
  'object.store':
    'The object store for tiered topics: s3://BUCKET/PREFIX, or file:///PATH for a directory that all brokers share.',
  'offsets.topic.num.partitions':
    'The number of partitions of __consumer_offsets. Do not change it once the topic exists.',
  'offsets.topic.replication.factor': 'The number of replicas of __consumer_offsets.',
  'process.roles': 'broker,controller: here both live in one process.',
  'producer.id.expiration.ms': 'An idempotent producer is forgotten after this time without records.',
  'queued.max.request.bytes': 'The largest size of all waiting requests together.',
  'socket.listen.backlog.size': 'The largest number of connections that wait to be accepted.',
  'socket.request.max.bytes': 'The largest request.',
  'super.users': 'Principals that may do everything, separated by semicolons: User:alice;User:bob.',
}

const TABLES: { readonly [kind: string]: Sentences } = { topic: TOPIC, broker: BROKER }
