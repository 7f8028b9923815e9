/** The settings of one log, derived from the configuration of its topic and broker. */
export interface LogSettings {
  /** `segment.bytes`: a batch that would make the active segment larger than this goes into a new segment. */
  readonly segmentBytes: number
  /** `segment.ms`: the maximum time span of one segment, by its appends (`agesByAppend`) or else its timestamps. */
  readonly segmentMs: number
  /**
   * Subtracted from `segmentMs`. Random for each log, in [0, segment.jitter.ms), so that logs do not roll at the same
   * time.
   */
  readonly segmentJitterMs: number
  /** `segment.index.bytes`: the maximum size of an index. A segment is rolled when its index is full. */
  readonly segmentIndexBytes: number
  /** `index.interval.bytes`: the approximate number of bytes between two index entries. */
  readonly indexIntervalBytes: number
  /** `flush.messages`: once this many offsets are unflushed, `whenWritten` also waits for an fsync. */
  readonly flushMessages: number
  /** `flush.ms`: how long written bytes may stay unsynced. */
  readonly flushMs: number
  /** `file.delete.delay.ms`: how long the renamed files of a deleted segment are retained. */
  readonly fileDeleteDelayMs: number
  /** The broker's `producer.id.expiration.ms`: how long a producer's state is retained after its last batch. */
  readonly producerIdExpirationMs: number
  /**
   * Whether the log retains the leader epochs below its start offset until its owner discards them. It is set if the
   * partition keeps these records elsewhere.
   */
  readonly retainsEarlierEpochs: boolean
  /**
   * `write.caching`: whether written bytes are considered replicated before they are fsynced. Read by the log's owner.
   */
  readonly writeCaching: boolean
  /**
   * `retention.time.basis=append`: a segment's age is that of its last append, however old the timestamps of its
   * records are.
   */
  readonly agesByAppend: boolean
}

/** Kafka's defaults. */
export const DEFAULT_LOG_SETTINGS: LogSettings = {
  segmentBytes: 1_073_741_824,
  segmentMs: 604_800_000,
  segmentJitterMs: 0,
  segmentIndexBytes: 10_485_760,
  indexIntervalBytes: 4096,
  flushMessages: Number.MAX_SAFE_INTEGER,
  flushMs: Number.MAX_SAFE_INTEGER,
  fileDeleteDelayMs: 60_000,
  producerIdExpirationMs: 86_400_000,
  retainsEarlierEpochs: false,
  writeCaching: false,
  agesByAppend: false,
}
