/** Owns the settings of one log, from the configuration of its topic and broker. */
export interface LogSettings {
  /** `segment.bytes`: a batch that would make the active segment larger than this begins the next segment. */
  readonly segmentBytes: number
  /** `segment.ms`: how much record time one segment covers. */
  readonly segmentMs: number
  /**
   * Subtracted from `segmentMs`. Random for each log, in [0, segment.jitter.ms), so that logs do not roll at the same
   * time.
   */
  readonly segmentJitterMs: number
  /** `segment.index.bytes`: the largest size of an index. A full index ends its segment. */
  readonly segmentIndexBytes: number
  /** `index.interval.bytes`: about how many bytes of batches share one index entry. */
  readonly indexIntervalBytes: number
  /** `flush.messages`: with so many unsynced offsets, `whenWritten` also waits for a sync. */
  readonly flushMessages: number
  /** `flush.ms`: how long written bytes may stay unsynced. */
  readonly flushMs: number
  /** `file.delete.delay.ms`: how long the files of a removed segment stay, under another name. */
  readonly fileDeleteDelayMs: number
  /** `producer.id.expiration.ms`, the broker's: how long a producer is remembered after its last batch. */
  readonly producerIdExpirationMs: number
  /**
   * `remote.storage.enable`: an object store has the records below the log's start, so the log keeps their leader epochs until its
   * owner forgets them.
   */
  readonly isTiered: boolean
  /** `write.caching`: whether written bytes count as replicated before they are synced. Read by the log's owner. */
  readonly writeCaching: boolean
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
  isTiered: false,
  writeCaching: false,
}
