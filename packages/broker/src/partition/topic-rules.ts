/** Translates a topic's effective configuration into the rules for its partitions and logs. Performs no I/O. */
import { type BrokerConfig, isDiskless, TopicConfig, validatesChecksumOnly } from '@ottla/config'
import type { TopicImage } from '@ottla/metadata'
import type { Codec } from '@ottla/protocol/records'
import type { LogSettings, RetentionRules } from '@ottla/storage'
import type { LeaderRules } from './leader/leader-appends.ts'
import type { RecordPart, SchemaRules, SubjectNameStrategy } from './leader/schema-ids.ts'
import type { RemoteRules } from './remote/remote-records.ts'
import type { CompactionRules } from './storage/cleanable-log.ts'
import { type ThrottleRules, throttledReplicas } from './throttle/throttled-replicas.ts'

/** The topic settings that apply to a partition. The object is replaced when they change. */
export interface PartitionRules extends LeaderRules {
  /** Whether the log cleaner compacts the partition. */
  readonly compacted: boolean
  readonly compaction: CompactionRules
  /** Whether DeleteRecords is allowed. It is rejected if the cleanup policy is exactly compact. */
  readonly deletable: boolean
  /** The value of `unclean.leader.election.enable`. */
  readonly mayLoseRecords: boolean
  /** The rules that determine which segments the partition retains. */
  readonly retention: RetentionRules
  /** `retention.share.group`, or null. `retention.ms` deletes only the records that this group has finished. */
  readonly retainingGroup: string | null
  /** The tiered storage rules, or null if `remote.storage.enable` is not set. */
  readonly remote: RemoteRules | null
  /** The value of `diskless.enable`. */
  readonly isDiskless: boolean
  /** `remote.log.delete.on.disable` of a topic without `remote.storage.enable`. */
  readonly deletesRemote: boolean
  /** See `TopicImage`. */
  readonly tierId?: string | undefined
  readonly throttle: ThrottleRules
}

type SettingsOf = Pick<TopicImage, 'configs'> & Partial<Pick<TopicImage, 'internal' | 'name' | 'tierId' | 'defaults'>>

export function partitionRules(broker: BrokerConfig, topic: SettingsOf): PartitionRules {
  const config = new TopicConfig(broker, topic.configs, topic.defaults)
  const compression = compressionOf(config.text('compression.type'))
  const compacted = config.compacted && !isTiered(topic, config)
  const isMirror = topic.configs.has('mirror.link')
  return {
    append: {
      maxMessageBytes: config.number('max.message.bytes'),
      maxDecompressedMessageBytes: config.number('max.decompressed.message.bytes'),
      segmentBytes: config.segmentBytes,
      compacted,
      timestampType: config.text('message.timestamp.type') === 'LogAppendTime' ? 'LogAppendTime' : 'CreateTime',
      timestampBeforeMaxMs: config.number('message.timestamp.before.max.ms'),
      timestampAfterMaxMs: config.number('message.timestamp.after.max.ms'),
      compression,
      compressionLevel: levelOf(config, compression),
      schemas: schemaRules(topic, config),
      validatesChecksumOnly: validatesChecksumOnly(config),
    },
    compacted,
    deletable: config.deleted || !compacted,
    isMirror,
    minInSyncReplicas: config.number('min.insync.replicas'),
    throttle: {
      leader: throttledReplicas(config.list('leader.replication.throttled.replicas')),
      follower: throttledReplicas(config.list('follower.replication.throttled.replicas')),
    },
    mayLoseRecords: config.boolean('unclean.leader.election.enable'),
    // A mirror follows the log start offset of its source instead of applying its own retention, because the source's
    // segments have different boundaries and expire at different times.
    retention: {
      deletes: config.deleted,
      retentionMs: isMirror ? -1 : config.retentionMs,
      retentionBytes: isMirror ? -1 : config.retentionBytes,
    },
    retainingGroup: config.text('retention.share.group') || null,
    remote: isTiered(topic, config) ? remoteRules(config) : null,
    isDiskless: isTiered(topic, config) && isDiskless(topic.configs),
    deletesRemote: !config.boolean('remote.storage.enable') && config.boolean('remote.log.delete.on.disable'),
    tierId: topic.tierId,
    compaction: {
      minDirtyRatio: config.number('min.cleanable.dirty.ratio'),
      minLagMs: config.number('min.compaction.lag.ms'),
      maxLagMs: config.number('max.compaction.lag.ms'),
      deleteRetentionMs: config.number('delete.retention.ms'),
    },
  }
}

/**
 * As in Kafka, internal and compacted topics are not tiered. However, a topic stays tiered if only the broker's default
 * cleanup policy changes to `compact`: otherwise its records in the object store would be lost, and the references of a
 * diskless topic would be mistaken for records.
 */
function isTiered({ configs, internal = false }: SettingsOf, config: TopicConfig): boolean {
  const isCompacted = config.compacted && configs.has('cleanup.policy')
  return config.boolean('remote.storage.enable') && !isCompacted && !internal
}

/** Returns the schema validation rules. The schema registry's own topic and the internal topics are never validated. */
function schemaRules({ name = '', internal = false }: SettingsOf, config: TopicConfig): SchemaRules | undefined {
  const strategyOf = (part: RecordPart): SubjectNameStrategy | null => {
    if (!config.boolean(`confluent.${part}.schema.validation`)) return null
    return config.text(`confluent.${part}.subject.name.strategy`)!.replace(/.*\./, '') as SubjectNameStrategy
  }
  const [key, value] = [strategyOf('key'), strategyOf('value')]
  return (key ?? value) === null || internal || name === '_schemas' ? undefined : { topic: name, key, value }
}

function remoteRules(config: TopicConfig): RemoteRules {
  if (config.boolean('diskless.enable')) {
    // Delete local segments immediately, because references are no longer needed once their records are merged.
    return { local: { deletes: true, retentionMs: -1, retentionBytes: 0 }, copies: true, copyLagMs: 0, copyLagBytes: 0 }
  }
  const { localRetentionMs: retentionMs, localRetentionBytes: retentionBytes } = config
  return {
    local: { deletes: true, retentionMs, retentionBytes },
    copies: !config.boolean('remote.log.copy.disable'),
    copyLagMs: config.number('remote.copy.lag.ms'),
    copyLagBytes: config.number('remote.copy.lag.bytes'),
  }
}

/**
 * Returns the settings of one log. `segmentJitter`, in [0, 1), is the fraction of the topic's maximum jitter that
 * applies to this log. The fraction stays the same when settings change.
 */
export function logSettings(broker: BrokerConfig, topic: SettingsOf, segmentJitter: number): LogSettings {
  const config = new TopicConfig(broker, topic.configs, topic.defaults)
  return {
    segmentBytes: config.segmentBytes,
    segmentMs: config.segmentMs,
    segmentJitterMs: Math.floor(segmentJitter * Math.min(config.number('segment.jitter.ms'), config.segmentMs)),
    segmentIndexBytes: config.number('segment.index.bytes'),
    indexIntervalBytes: config.number('index.interval.bytes'),
    flushMessages: config.number('flush.messages'),
    flushMs: config.number('flush.ms'),
    fileDeleteDelayMs: config.number('file.delete.delay.ms'),
    producerIdExpirationMs: broker.producerIdExpirationMs,
    retainsEarlierEpochs: isTiered(topic, config),
    agesByAppend: agesByAppend(config),
    // The broker's write caching default does not apply to the transaction log, because a power failure must not lose a
    // transaction's state while keeping its records.
    writeCaching:
      config.boolean('write.caching') && (topic.name !== '__transaction_state' || topic.configs.has('write.caching')),
  }
}

/** A topic that is only compacted has no retention, and rolls its segments by their timestamps, as in Kafka. */
function agesByAppend(config: TopicConfig): boolean {
  return config.deleted && config.text('retention.time.basis') === 'append'
}

function compressionOf(value: string | null): Codec | 'producer' {
  if (value === 'gzip' || value === 'snappy' || value === 'lz4' || value === 'zstd') return value
  return value === 'uncompressed' ? 'none' : 'producer'
}

function levelOf(config: TopicConfig, codec: Codec | 'producer'): number | undefined {
  return codec === 'gzip' || codec === 'zstd' ? config.number(`compression.${codec}.level`) : undefined
}

const WHOLE_JITTER = 1

interface Settings {
  readonly rules: PartitionRules
  /** The log settings with the topic's maximum jitter. */
  readonly log: LogSettings
}

/** Computes and caches the partition and log settings of each topic under the broker's configuration. */
export class TopicSettings {
  readonly #config: BrokerConfig
  /** The cached settings by topic image. A topic gets a new image when its own settings change. */
  readonly #settings = new WeakMap<TopicImage, Settings>()

  constructor(config: BrokerConfig) {
    this.#config = config
  }

  rules(topic: TopicImage): PartitionRules {
    return this.#of(topic).rules
  }

  /** Returns the settings of one log. If the topic has no segment jitter, all its logs share the same result. */
  log(topic: TopicImage, segmentJitter: number): LogSettings {
    const { log } = this.#of(topic)
    return log.segmentJitterMs === 0 ? log : logSettings(this.#config, topic, segmentJitter)
  }

  #of(topic: TopicImage): Settings {
    const known = this.#settings.get(topic)
    if (known !== undefined) return known
    const settings = {
      rules: partitionRules(this.#config, topic),
      log: logSettings(this.#config, topic, WHOLE_JITTER),
    }
    this.#settings.set(topic, settings)
    return settings
  }
}
