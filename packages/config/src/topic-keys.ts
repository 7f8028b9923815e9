/**
 * Declares each topic setting, sorted by name within its table. Validation, DescribeConfigs, the reference, the
 * console's translations and the oracle's intended differences all follow from these rows. The package's README
 * explains how to add one.
 */
import { type ConfigKey, type ConfigType, type RowOptions, row } from './key.ts'

/** The effective settings of a topic: see topic-config.ts. */
export interface TopicSettings {
  text(name: string): string | null
  number(name: string): number
  boolean(name: string): boolean
  readonly compacted: boolean
}

/** How other features treat a setting. */
export type TopicTrait =
  /** A change can delete records, so `deletion.protection` rejects it. */
  | 'protected'
  /**
   * It decides which records the topic retains or accepts, so a mirror gets even the value that its source only
   * inherits.
   */
  | 'mirrored'
  /** A mirror never gets it, because it depends on the cluster's brokers, or would block the link's own changes. */
  | 'local'
  /** The brokers' default is stored with a tiered topic, for the cluster that attaches the topic. */
  | 'attached'

export interface TopicKey extends ConfigKey {
  readonly traits: readonly TopicTrait[]
  /**
   * Whether the topic's value makes the broker read each produced record, which rules out
   * `produce.validation=checksum`.
   */
  readonly readsRecords: false | ((topic: TopicSettings) => boolean)
  /** The documentation in DescribeConfigs and in the reference. */
  readonly description: string
  /** The description in the Chinese console. */
  readonly chinese: string
}

type TopicOptions = RowOptions & Pick<TopicKey, 'traits' | 'readsRecords' | 'description' | 'chinese'>

function topicRow(type: ConfigType): (name: string, defaultValue: string | null, options: TopicOptions) => TopicKey {
  return (name, defaultValue, { traits, readsRecords, description, chinese, ...options }) => {
    return { ...row(type)(name, defaultValue, options), traits, readsRecords, description, chinese }
  }
}

const boolean = topicRow('boolean')
const string = topicRow('string')
const int = topicRow('int')
const long = topicRow('long')
const double = topicRow('double')
const list = topicRow('list')

/** The topic settings of Kafka 4.4, with their broker synonyms. */
export const KAFKA_TOPIC_KEYS: readonly TopicKey[] = [
  list('cleanup.policy', 'delete', {
    valid: { list: { emptyAllowed: true, nullAllowed: false, itemOneOf: ['compact', 'delete'] } },
    from: ['log.cleanup.policy'],
    traits: ['protected', 'mirrored'],
    readsRecords: (topic) => topic.compacted,
    description:
      'The retention policy: "delete" removes old segments by age and size, "compact" retains the latest record of each key. Both can be set. An empty list retains everything.',
    chinese:
      '如何处理旧的日志段：“delete”按时间和大小删除，“compact”只保留每个键的最新消息。两者可以同时设置；留空则全部保留。',
  }),
  int('compression.gzip.level', '-1', {
    valid: { min: 1, max: 9, also: [-1] },
    from: ['compression.gzip.level'],
    traits: [],
    readsRecords: false,
    description: 'The gzip level when the broker compresses: 1 to 9, or -1 for the default of gzip.',
    chinese: 'Broker 进行压缩时 gzip 的级别：1 到 9，-1 表示默认级别。',
  }),
  int('compression.lz4.level', '9', {
    min: 1,
    max: 17,
    from: ['compression.lz4.level'],
    traits: [],
    readsRecords: false,
    description: 'The lz4 level when the broker compresses.',
    chinese: 'Broker 进行压缩时 lz4 的级别。',
  }),
  string('compression.type', 'producer', {
    valid: { oneOf: ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'] },
    from: ['compression.type'],
    traits: ['mirrored', 'attached'],
    readsRecords: (topic) => topic.text('compression.type') !== 'producer',
    description:
      'The codec of stored batches: "producer" retains the codec of the producer; otherwise "uncompressed" or the name of a codec.',
    chinese: '批次的存储方式：“producer”保留生产者的压缩格式；也可以是“uncompressed”或某种压缩格式的名称。',
  }),
  int('compression.zstd.level', '3', {
    min: -131072,
    max: 22,
    from: ['compression.zstd.level'],
    traits: [],
    readsRecords: false,
    description: 'The zstd level when the broker compresses.',
    chinese: 'Broker 进行压缩时 zstd 的级别。',
  }),
  long('delete.retention.ms', '86400000', {
    min: 0,
    from: ['log.cleaner.delete.retention.ms'],
    traits: ['mirrored'],
    readsRecords: false,
    description:
      'How long a tombstone is retained after the compaction that removes the older records of its key; up to three days longer while a replica is out of sync.',
    chinese: '压缩删除某个键的旧消息之后，其墓碑消息还会保留多久；有副本未同步时最多再延长三天。',
  }),
  boolean('errors.deadletterqueue.group.enable', 'false', {
    traits: [],
    readsRecords: false,
    description: 'Whether share groups may use this topic as a dead-letter topic for the records that they archive.',
    chinese: '共享组是否可以把该主题用作死信主题，存放其归档的消息。',
  }),
  long('file.delete.delay.ms', '60000', {
    min: 0,
    from: ['log.segment.delete.delay.ms'],
    traits: [],
    readsRecords: false,
    description: 'How long the files of a deleted segment remain on disk.',
    chinese: '日志段被删除后，其文件还会在磁盘上保留多久。',
  }),
  long('flush.messages', '9223372036854775807', {
    min: 1,
    from: ['log.flush.interval.messages'],
    traits: [],
    readsRecords: false,
    description:
      'Forces an fsync after this many records. Records written with acks=all are fsynced before they are acknowledged, unless write.caching is set.',
    chinese: '每写入这么多条消息就强制同步到磁盘。除非设置了 write.caching，以 acks=all 写入的消息总是先同步再确认。',
  }),
  long('flush.ms', '9223372036854775807', {
    min: 0,
    from: ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
    traits: [],
    readsRecords: false,
    description: 'Forces an fsync after this time.',
    chinese: '每隔这段时间强制同步到磁盘。',
  }),
  list('follower.replication.throttled.replicas', '', {
    valid: { form: 'throttled replicas' },
    traits: ['local'],
    readsRecords: false,
    description: 'The replicas (partition:broker, or * for all) whose replication is throttled on the follower.',
    chinese: '拉取速度受限的副本（partition:broker，* 表示全部）。',
  }),
  int('index.interval.bytes', '4096', {
    min: 0,
    from: ['log.index.interval.bytes'],
    traits: [],
    readsRecords: false,
    description: 'The approximate number of log bytes between two entries of the offset index.',
    chinese: '位移索引中相邻两项之间大约相隔多少字节。',
  }),
  int('internal.segment.bytes', null, {
    internal: true,
    traits: [],
    readsRecords: false,
    description: 'Overrides segment.bytes, and may be below its minimum. For tests.',
    chinese: '覆盖 segment.bytes，且可以低于其最小值。用于测试。',
  }),
  list('leader.replication.throttled.replicas', '', {
    valid: { form: 'throttled replicas' },
    traits: ['local'],
    readsRecords: false,
    description: 'The replicas (partition:broker, or * for all) whose replication is throttled on the leader.',
    chinese: '向其发送数据时限速的副本（partition:broker，* 表示全部）。',
  }),
  long('local.retention.bytes', '-2', {
    min: -2,
    from: ['log.local.retention.bytes'],
    traits: ['attached', 'local'],
    readsRecords: false,
    description: 'The size that a partition of a tiered topic retains on local disk; -2 for retention.bytes.',
    chinese: '分层主题的每个分区在本地磁盘上保留的大小；-2 表示使用 retention.bytes。',
  }),
  long('local.retention.ms', '-2', {
    min: -2,
    from: ['log.local.retention.ms'],
    traits: ['attached', 'local'],
    readsRecords: false,
    description: 'How long a tiered topic retains records on local disk; -2 for retention.ms.',
    chinese: '分层主题的消息在本地磁盘上保留多久；-2 表示使用 retention.ms。',
  }),
  long('max.compaction.lag.ms', '9223372036854775807', {
    min: 1,
    from: ['log.cleaner.max.compaction.lag.ms'],
    traits: ['mirrored'],
    readsRecords: false,
    description: 'The maximum time until a record becomes eligible for compaction.',
    chinese: '消息最迟在多长时间后可以被压缩。',
  }),
  int('max.decompressed.message.bytes', '2147483639', {
    min: 1,
    max: 2147483639,
    from: ['max.decompressed.message.bytes'],
    traits: [],
    readsRecords: (topic) => topic.number('max.decompressed.message.bytes') < 2147483639,
    description: 'The maximum size of a record in a compressed batch, after decompression.',
    chinese: '压缩批次中单条消息解压后的最大大小。',
  }),
  int('max.message.bytes', '1048588', {
    min: 0,
    from: ['message.max.bytes'],
    traits: ['mirrored', 'attached'],
    readsRecords: false,
    description: 'The maximum size of a record batch, after compression.',
    chinese: '压缩后单个消息批次的最大大小。',
  }),
  long('message.timestamp.after.max.ms', '3600000', {
    min: 0,
    from: ['log.message.timestamp.after.max.ms'],
    traits: ['mirrored'],
    // The header has the largest timestamp of a batch.
    readsRecords: false,
    description: "How much later than the broker's clock the timestamp of a record may be.",
    chinese: '消息自带的时间戳最多可以比 broker 的时钟超前多久。',
  }),
  long('message.timestamp.before.max.ms', '9223372036854775807', {
    min: 0,
    from: ['log.message.timestamp.before.max.ms'],
    traits: ['mirrored'],
    readsRecords: (topic) =>
      topic.number('message.timestamp.before.max.ms') < 2 ** 63 &&
      topic.text('message.timestamp.type') !== 'LogAppendTime',
    description: "How much earlier than the broker's clock the timestamp of a record may be.",
    chinese: '消息自带的时间戳最多可以比 broker 的时钟落后多久。',
  }),
  string('message.timestamp.type', 'CreateTime', {
    valid: { oneOf: ['CreateTime', 'LogAppendTime'] },
    from: ['log.message.timestamp.type'],
    traits: ['mirrored', 'attached'],
    readsRecords: false,
    description: "CreateTime retains the producer's timestamp; LogAppendTime replaces it with the broker's time.",
    chinese: 'CreateTime 保留生产者的时间戳，LogAppendTime 则改用 broker 的时间。',
  }),
  double('min.cleanable.dirty.ratio', '0.5', {
    min: 0,
    max: 1,
    from: ['log.cleaner.min.cleanable.ratio'],
    traits: [],
    readsRecords: false,
    description: 'A log is compacted when at least this fraction of it is dirty, that is, not compacted yet.',
    chinese: '日志中未压缩部分达到这一比例后才开始压缩。',
  }),
  long('min.compaction.lag.ms', '0', {
    min: 0,
    from: ['log.cleaner.min.compaction.lag.ms'],
    traits: ['mirrored'],
    readsRecords: false,
    description: 'The minimum time for which a record remains uncompacted.',
    chinese: '消息在这段时间内不会被压缩。',
  }),
  int('min.insync.replicas', '1', {
    min: 1,
    from: ['min.insync.replicas'],
    traits: [],
    readsRecords: false,
    description:
      'The minimum size of the ISR. Writes with acks=all are rejected while fewer replicas are in sync. A value above the replication factor acts as the replication factor.',
    chinese: '同步副本少于这个数目时，拒绝以 acks=all 方式的写入。大于副本数的值按副本数处理。',
  }),
  boolean('preallocate', 'false', {
    from: ['log.preallocate'],
    traits: ['local'],
    readsRecords: false,
    description: 'Whether the disk space of a new segment is allocated in advance.',
    chinese: '新的日志段是否立即占用其全部磁盘空间。',
  }),
  long('remote.copy.lag.bytes', '-1', {
    min: -1,
    from: ['log.remote.copy.lag.bytes'],
    traits: ['local'],
    readsRecords: false,
    description:
      'A closed segment of a tiered topic is uploaded when the log has this many newer bytes, or when remote.copy.lag.ms is reached; 0 uploads it immediately, and -1 means local.retention.bytes.',
    chinese:
      '日志中更新的数据达到这么多字节，或达到 remote.copy.lag.ms 时，上传分层主题已关闭的日志段；0 表示立即上传，-1 表示使用 local.retention.bytes。',
  }),
  long('remote.copy.lag.ms', '0', {
    min: -1,
    from: ['log.remote.copy.lag.ms'],
    traits: ['local'],
    readsRecords: false,
    description:
      'A closed segment of a tiered topic is uploaded when it reaches this age, or when remote.copy.lag.bytes is reached; 0 uploads it immediately, and -1 means local.retention.ms.',
    chinese:
      '分层主题已关闭的日志段经过这段时间，或达到 remote.copy.lag.bytes 时上传；0 表示立即上传，-1 表示使用 local.retention.ms。',
  }),
  boolean('remote.log.copy.disable', 'false', {
    traits: ['local'],
    readsRecords: false,
    description: 'Whether a tiered topic stops uploading segments to the object store.',
    chinese: '分层主题是否停止向对象存储上传日志段。',
  }),
  boolean('remote.log.delete.on.disable', 'false', {
    traits: ['local'],
    readsRecords: false,
    description:
      'Confirms that the remote segments may be deleted. Without it, remote.storage.enable cannot be changed to false.',
    chinese: '确认可以删除远程日志段。未设置时，不能把 remote.storage.enable 改为 false。',
  }),
  boolean('remote.storage.enable', 'false', {
    traits: ['local'],
    readsRecords: false,
    description:
      'Enables tiered storage: closed segments are uploaded to the object store, which retains them beyond the local retention.',
    chinese: '启用分层存储：已关闭的日志段上传到对象存储，超出本地保留范围后仍保存在那里。',
  }),
  long('retention.bytes', '-1', {
    from: ['log.retention.bytes'],
    traits: ['protected', 'mirrored', 'attached'],
    readsRecords: false,
    description:
      'The oldest segment of a partition is deleted when the remaining segments total at least this size; -1 for no limit.',
    chinese: '分区的其余日志段至少达到这个大小时，删除最旧的日志段；-1 表示不限制。',
  }),
  long('retention.ms', '604800000', {
    min: -1,
    from: [
      'log.retention.ms',
      { name: 'log.retention.minutes', unit: 'minutes' },
      { name: 'log.retention.hours', unit: 'hours' },
    ],
    traits: ['protected', 'mirrored', 'attached'],
    readsRecords: false,
    description: 'A segment is deleted this long after its last append (see retention.time.basis); -1 for no limit.',
    chinese: '日志段最后一次追加后经过这段时间即被删除（参见 retention.time.basis）；-1 表示从不删除。',
  }),
  int('segment.bytes', '1073741824', {
    min: 1048576,
    from: ['log.segment.bytes'],
    traits: [],
    readsRecords: false,
    description: 'The maximum size of a segment. The log rolls to a new segment before it exceeds this.',
    chinese: '日志段在超过这个大小之前关闭，并开始新的日志段。',
  }),
  int('segment.index.bytes', '10485760', {
    min: 4,
    from: ['log.index.size.max.bytes'],
    traits: [],
    readsRecords: false,
    description:
      'The maximum size of the offset index and of the time index of a segment. A full index rolls the segment.',
    chinese: '单个日志段的位移索引和时间索引各自的最大大小。索引写满时滚动日志段。',
  }),
  long('segment.jitter.ms', '0', {
    min: 0,
    from: ['log.roll.jitter.ms', { name: 'log.roll.jitter.hours', unit: 'hours' }],
    traits: [],
    readsRecords: false,
    description:
      'The maximum random time that is subtracted from segment.ms, so that segments do not all roll at once.',
    chinese: '将 segment.ms 随机缩短，最多缩短这段时间，以免所有日志段同时滚动。',
  }),
  long('segment.ms', '604800000', {
    min: 1,
    from: ['log.roll.ms', { name: 'log.roll.hours', unit: 'hours' }],
    traits: [],
    readsRecords: false,
    description:
      'The log rolls to a new segment when the timestamp of a new batch exceeds that of the first batch in the segment by this time, even if the segment is not full.',
    chinese: '新批次比日志段的第一个批次晚这么久时，即使日志段未满也会滚动。',
  }),
  boolean('unclean.leader.election.enable', 'false', {
    from: ['unclean.leader.election.enable'],
    traits: [],
    readsRecords: false,
    description:
      'Whether an out-of-sync replica may become leader when no other is available. The one with the most complete log is elected. Records may be lost.',
    chinese: '没有其他副本可用时，是否允许未同步的副本成为 leader（选择数据最多的副本）。可能丢失消息。',
  }),
]

const SUBJECT_NAME_STRATEGIES = ['TopicNameStrategy', 'RecordNameStrategy', 'TopicRecordNameStrategy'].map(
  (name) => `io.confluent.kafka.serializers.subject.${name}`,
)

/** Ottla's own topic settings. A name in `from` also declares that broker setting (`ottla-keys.ts`). */
export const OTTLA_TOPIC_KEYS: readonly TopicKey[] = [
  string('audit.trail', null, {
    internal: true,
    traits: [],
    readsRecords: false,
    description: 'Marks the topic that the brokers have created for audit.enable. Clients cannot write to it.',
    chinese: '标记 broker 为 audit.enable 创建的主题。客户端不能写入该主题。',
  }),
  boolean('confluent.key.schema.validation', 'false', {
    traits: [],
    readsRecords: (topic) => topic.boolean('confluent.key.schema.validation'),
    description: 'Whether each non-null key must have the id of a schema in the built-in registry.',
    chinese: '每个非空的键是否必须带有内置注册中心中某个 schema 的 ID。',
  }),
  string('confluent.key.subject.name.strategy', SUBJECT_NAME_STRATEGIES[0]!, {
    valid: { oneOf: SUBJECT_NAME_STRATEGIES },
    traits: [],
    readsRecords: false,
    description: 'The subjects under which the schema of a key must be registered.',
    chinese: '键的 schema 必须注册在哪些 subject 下。',
  }),
  boolean('confluent.value.schema.validation', 'false', {
    traits: [],
    readsRecords: (topic) => topic.boolean('confluent.value.schema.validation'),
    description: 'Whether each non-null value must have the id of a schema in the built-in registry.',
    chinese: '每个非空的值是否必须带有内置注册中心中某个 schema 的 ID。',
  }),
  string('confluent.value.subject.name.strategy', SUBJECT_NAME_STRATEGIES[0]!, {
    valid: { oneOf: SUBJECT_NAME_STRATEGIES },
    traits: [],
    readsRecords: false,
    description: 'The subjects under which the schema of a value must be registered.',
    chinese: '值的 schema 必须注册在哪些 subject 下。',
  }),
  boolean('deletion.protection', 'false', {
    traits: ['local'],
    readsRecords: false,
    description:
      'Whether the brokers reject requests to delete the topic or its records, to change its cleanup.policy or a retention setting, or to disable its tiered storage.',
    chinese: 'Broker 是否拒绝删除该主题或其消息、修改其 cleanup.policy 或保留设置，以及关闭其分层存储。',
  }),
  boolean('diskless.enable', 'false', {
    traits: ['local'],
    readsRecords: false,
    description:
      'Whether records are written directly to the object store, and the brokers store only references to them. Cannot be changed after the topic is created.',
    chinese: '是否把消息直接写入对象存储，broker 只保存对它们的引用。主题创建后不能更改。',
  }),
  string('mirror.link', null, {
    internal: true,
    traits: ['local'],
    readsRecords: false,
    description:
      'The cluster link (ottla link) that replicates this topic from another cluster. The topic is read-only.',
    chinese: '从另一个集群复制该主题的集群链接（ottla link）。该主题为只读。',
  }),
  string('mirror.promote', null, {
    internal: true,
    valid: { oneOf: ['caught-up', 'now'] },
    traits: ['local'],
    readsRecords: false,
    description: 'Stops the mirroring: when the topic has caught up with its source (caught-up), or immediately (now).',
    chinese: '停止镜像：在主题追上源主题之后（caught-up），或立即停止（now）。',
  }),
  string('mirror.source.id', null, {
    internal: true,
    traits: ['local'],
    readsRecords: false,
    description: 'The id of the topic in the source cluster.',
    chinese: '该主题在源集群中的 ID。',
  }),
  // An earlier release ignores this, and validates every record.
  string('produce.validation', 'full', {
    valid: { oneOf: ['full', 'checksum'] },
    traits: [],
    readsRecords: false,
    description:
      'What the broker checks of a compressed batch: every record (full), or only its checksum and header (checksum). The latter saves CPU time, but lets a faulty producer store records that consumers cannot read.',
    chinese:
      '对压缩的批次检查哪些内容：每条消息（full），或只检查校验和与批次头（checksum）。后者节省 CPU 时间，但有缺陷的生产者可能写入消费者无法读取的消息。',
  }),
  // An earlier release ignores this, and deletes unfinished records too.
  string('retention.share.group', '', {
    traits: ['protected', 'local'],
    readsRecords: false,
    description:
      'A share group whose unfinished records do not expire: retention.ms deletes only those that it has finished. A job queue sets this on its topics.',
    chinese: '该共享组尚未处理完的消息不会过期：retention.ms 只删除它已处理完的消息。任务队列会为自己的主题设置此项。',
  }),
  string('retention.time.basis', 'append', {
    from: ['log.retention.time.basis'],
    valid: { oneOf: ['timestamp', 'append'] },
    traits: ['protected'],
    readsRecords: false,
    description:
      'What retention.ms applies to: "append" is the time of the last append to a segment; "timestamp" is its newest timestamp, as in Kafka, so that old records expire as soon as they arrive.',
    chinese:
      'retention.ms 以什么时间为准：“append”是日志段最后一次追加的时间；“timestamp”是日志段中最新的时间戳，与 Kafka 相同，此时旧消息一到达就会过期。',
  }),
  long('share.delivery.delay.ms', '0', {
    min: 0,
    traits: [],
    readsRecords: (topic) => topic.number('share.delivery.delay.ms') > 0,
    description:
      'Share groups receive a record when it reaches this age. The record header ottla-deliver-at overrides the time.',
    chinese: '消息经过这段时间后才投递给共享组。消息头 ottla-deliver-at 可以覆盖这个时间。',
  }),
  boolean('write.caching', 'false', {
    from: ['log.write.caching'],
    traits: [],
    readsRecords: false,
    description:
      'Whether a batch is treated as replicated before it is fsynced. This is faster, but a power failure may lose acknowledged records.',
    chinese: '批次在同步到磁盘之前是否就算已复制：速度更快，但断电时可能丢失已确认的消息。',
  }),
]
