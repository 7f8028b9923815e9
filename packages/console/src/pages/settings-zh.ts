/**
 * Chinese translations of the topic settings' documentation, keyed by the broker's English text. If the English text changes, it is shown
 * untranslated instead of with an outdated translation.
 */
export const CHINESE_SETTINGS: Readonly<Partial<Record<string, string>>> = {
  'The retention policy: "delete" removes old segments by age and size, "compact" retains the latest record of each key. Both can be set. An empty list retains everything.':
    '如何处理旧的日志段：“delete”按时间和大小删除，“compact”只保留每个键的最新消息。两者可以同时设置；留空则全部保留。',
  'The gzip level when the broker compresses: 1 to 9, or -1 for the default of gzip.':
    'Broker 进行压缩时 gzip 的级别：1 到 9，-1 表示默认级别。',
  'The lz4 level when the broker compresses.': 'Broker 进行压缩时 lz4 的级别。',
  'The codec of stored batches: "producer" retains the codec of the producer; otherwise "uncompressed" or the name of a codec.':
    '批次的存储方式：“producer”保留生产者的压缩格式；也可以是“uncompressed”或某种压缩格式的名称。',
  'The zstd level when the broker compresses.': 'Broker 进行压缩时 zstd 的级别。',
  'How long a tombstone is retained after the compaction that removes the older records of its key; up to three days longer while a replica is out of sync.':
    '压缩删除某个键的旧消息之后，其墓碑消息还会保留多久；有副本未同步时最多再延长三天。',
  'Whether the brokers reject requests to delete the topic or its records, to change its cleanup.policy or a retention setting, or to disable its tiered storage.':
    'Broker 是否拒绝删除该主题或其消息、修改其 cleanup.policy 或保留设置，以及关闭其分层存储。',
  'How long the files of a deleted segment remain on disk.': '日志段被删除后，其文件还会在磁盘上保留多久。',
  'Forces an fsync after this many records. Records written with acks=all are fsynced before they are acknowledged, unless write.caching is set.':
    '每写入这么多条消息就强制同步到磁盘。除非设置了 write.caching，以 acks=all 写入的消息总是先同步再确认。',
  'Forces an fsync after this time.': '每隔这段时间强制同步到磁盘。',
  'The replicas (partition:broker, or * for all) whose replication is throttled on the follower.':
    '拉取速度受限的副本（partition:broker，* 表示全部）。',
  'The approximate number of log bytes between two entries of the offset index.':
    '位移索引中相邻两项之间大约相隔多少字节。',
  'The replicas (partition:broker, or * for all) whose replication is throttled on the leader.':
    '向其发送数据时限速的副本（partition:broker，* 表示全部）。',
  'The maximum time until a record becomes eligible for compaction.': '消息最迟在多长时间后可以被压缩。',
  'The maximum size of a record batch, after compression.': '压缩后单个消息批次的最大大小。',
  "How much later than the broker's clock the timestamp of a record may be.":
    '消息自带的时间戳最多可以比 broker 的时钟超前多久。',
  "How much earlier than the broker's clock the timestamp of a record may be.":
    '消息自带的时间戳最多可以比 broker 的时钟落后多久。',
  "CreateTime retains the producer's timestamp; LogAppendTime replaces it with the broker's time.":
    'CreateTime 保留生产者的时间戳，LogAppendTime 则改用 broker 的时间。',
  'A log is compacted when at least this fraction of it is dirty, that is, not compacted yet.':
    '日志中未压缩部分达到这一比例后才开始压缩。',
  'The minimum time for which a record remains uncompacted.': '消息在这段时间内不会被压缩。',
  'The minimum size of the ISR. Writes with acks=all are rejected while fewer replicas are in sync. A value above the replication factor acts as the replication factor.':
    '同步副本少于这个数目时，拒绝以 acks=all 方式的写入。大于副本数的值按副本数处理。',
  'Whether the disk space of a new segment is allocated in advance.': '新的日志段是否立即占用其全部磁盘空间。',
  'What the broker checks of a compressed batch: every record (full), or only its checksum and header (checksum). The latter saves CPU time, but lets a faulty producer store records that consumers cannot read.':
    '对压缩的批次检查哪些内容：每条消息（full），或只检查校验和与批次头（checksum）。后者节省 CPU 时间，但有缺陷的生产者可能写入消费者无法读取的消息。',
  'The oldest segment of a partition is deleted when the remaining segments total at least this size; -1 for no limit.':
    '分区的其余日志段至少达到这个大小时，删除最旧的日志段；-1 表示不限制。',
  'What retention.ms applies to: "timestamp" is the newest timestamp in a segment, as in Kafka; "append" is the time of its last append, which protects a backfill of old records.':
    'retention.ms 以什么时间为准：“timestamp”是日志段中最新的时间戳，与 Kafka 相同；“append”是日志段最后一次追加的时间，可保护回填的旧消息。',
  'A segment is deleted when its newest record is older than this; -1 for no limit.':
    '日志段中最新的消息早于这段时间时，删除该日志段；-1 表示从不删除。',
  'The maximum size of a segment. The log rolls to a new segment before it exceeds this.':
    '日志段在超过这个大小之前关闭，并开始新的日志段。',
  'The maximum size of the offset index and of the time index of a segment. A full index rolls the segment.':
    '单个日志段的位移索引和时间索引各自的最大大小。索引写满时滚动日志段。',
  'The maximum random time that is subtracted from segment.ms, so that segments do not all roll at once.':
    '将 segment.ms 随机缩短，最多缩短这段时间，以免所有日志段同时滚动。',
  'The log rolls to a new segment when the timestamp of a new batch exceeds that of the first batch in the segment by this time, even if the segment is not full.':
    '新批次比日志段的第一个批次晚这么久时，即使日志段未满也会滚动。',
  'Whether an out-of-sync replica may become leader when no other is available. The one with the most complete log is elected. Records may be lost.':
    '没有其他副本可用时，是否允许未同步的副本成为 leader（选择数据最多的副本）。可能丢失消息。',
  'Whether a batch is treated as replicated before it is fsynced. This is faster, but a power failure may lose acknowledged records.':
    '批次在同步到磁盘之前是否就算已复制：速度更快，但断电时可能丢失已确认的消息。',
}
