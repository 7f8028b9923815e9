/**
 * Reads the settings of a group: the broker's settings, overridden by those set on the group itself (ConfigResource
 * GROUP).
 */
import { assert } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import { assignorName, GROUP_RESOURCE_KEYS, groupValue } from '@ottla/config'
import { dynamicConfig, hasShareGroups, hasStreamsGroups, type MetadataImage } from '@ottla/metadata'

/** The settings of a group. They have the same names and units as Kafka's settings. */
export interface GroupSettings {
  readonly minSessionTimeoutMs: number
  readonly maxSessionTimeoutMs: number
  readonly initialRebalanceDelayMs: number
  readonly maxSize: number
  readonly offsetMetadataBytesMax: number
  readonly offsetsRetentionMs: number
  /** Whether `group.coordinator.rebalance.protocols` and the group.version feature enable KIP-848. */
  readonly consumerProtocolEnabled: boolean
  readonly consumerSessionTimeoutMs: number
  readonly consumerHeartbeatIntervalMs: number
  readonly consumerMaxSize: number
  /** Assignor names in order of preference. The first is the default. */
  readonly consumerAssignors: readonly string[]
  readonly consumerMigrationPolicy: 'bidirectional' | 'upgrade' | 'downgrade' | 'disabled'
  readonly consumerRegexRefreshMs: number
  /** Whether the share.version feature enables share groups (KIP-932). */
  readonly shareGroupsEnabled: boolean
  readonly shareSessionTimeoutMs: number
  readonly shareHeartbeatIntervalMs: number
  readonly shareMaxSize: number
  readonly streams: StreamsSettings
}

/** The settings of streams groups, which Kafka Streams applications use. */
export interface StreamsSettings {
  /**
   * Whether `group.coordinator.rebalance.protocols` and the streams.version feature enable streams groups (KIP-1071).
   */
  readonly isEnabled: boolean
  readonly sessionTimeoutMs: number
  readonly heartbeatIntervalMs: number
  readonly maxSize: number
  readonly initialRebalanceDelayMs: number
  readonly standbyReplicas: number
  /** The `client.tag.` keys that members must provide. */
  readonly rackAwareTags: readonly string[]
  readonly taskOffsetIntervalMs: number
  readonly acceptableRecoveryLag: number
}

const MS_PER_MINUTE = 60_000
/** The lowest finalized level of group.version that allows KIP-848 consumer groups. */
const GROUP_VERSION_WITH_CONSUMER = 1
const STREAMS_TAGS = 'streams.rack.aware.assignment.tags'

/**
 * Reads group settings. Every request needs the settings, so the broker-wide settings are cached per metadata image and
 * configuration.
 */
export class GroupSettingsReader {
  readonly #config: () => BrokerConfig
  readonly #image: () => MetadataImage
  #last: { readonly config: BrokerConfig; readonly image: MetadataImage; readonly settings: GroupSettings } | null =
    null

  constructor(options: { config: () => BrokerConfig; image: () => MetadataImage }) {
    this.#config = options.config
    this.#image = options.image
  }

  of(groupId: string): GroupSettings {
    const shared = this.#shared()
    const { values } = dynamicConfig(this.#image(), 'group', groupId)
    if (values.size === 0) return shared
    return {
      ...shared,
      consumerSessionTimeoutMs: this.#own('consumer.session.timeout.ms', values),
      consumerHeartbeatIntervalMs: this.#own('consumer.heartbeat.interval.ms', values),
      shareSessionTimeoutMs: this.#own('share.session.timeout.ms', values),
      shareHeartbeatIntervalMs: this.#own('share.heartbeat.interval.ms', values),
      streams: {
        ...shared.streams,
        sessionTimeoutMs: this.#own('streams.session.timeout.ms', values),
        heartbeatIntervalMs: this.#own('streams.heartbeat.interval.ms', values),
        initialRebalanceDelayMs: this.#own('streams.initial.rebalance.delay.ms', values),
        standbyReplicas: this.#own('streams.num.standby.replicas', values),
        rackAwareTags: values.has(STREAMS_TAGS)
          ? values
              .get(STREAMS_TAGS)!
              .split(',')
              .flatMap((tag) => tag.trim() || [])
          : shared.streams.rackAwareTags,
        taskOffsetIntervalMs: this.#own('streams.task.offset.interval.ms', values),
        acceptableRecoveryLag: this.#own('streams.acceptable.recovery.lag', values),
      },
    }
  }

  #shared(): GroupSettings {
    const [config, image] = [this.#config(), this.#image()]
    if (this.#last?.config !== config || this.#last.image !== image) {
      this.#last = { config, image, settings: sharedSettings(config, image) }
    }
    return this.#last.settings
  }

  #own(name: string, values: ReadonlyMap<string, string>): number {
    const key = GROUP_RESOURCE_KEYS.get(name)
    assert(key !== undefined, `"${name}" must be a known group setting`)
    return Number(groupValue(key, values, this.#config()))
  }
}

function sharedSettings(config: BrokerConfig, image: MetadataImage): GroupSettings {
  const policy = config.text('group.consumer.migration.policy')!.toLowerCase()
  return {
    minSessionTimeoutMs: config.int('group.min.session.timeout.ms'),
    maxSessionTimeoutMs: config.int('group.max.session.timeout.ms'),
    initialRebalanceDelayMs: config.int('group.initial.rebalance.delay.ms'),
    maxSize: config.int('group.max.size'),
    offsetMetadataBytesMax: config.int('offset.metadata.max.bytes'),
    offsetsRetentionMs: config.int('offsets.retention.minutes') * MS_PER_MINUTE,
    consumerProtocolEnabled: isConsumerProtocolEnabled(config, image),
    consumerSessionTimeoutMs: config.int('group.consumer.session.timeout.ms'),
    consumerHeartbeatIntervalMs: config.int('group.consumer.heartbeat.interval.ms'),
    consumerMaxSize: config.int('group.consumer.max.size'),
    consumerAssignors: config.list('group.consumer.assignors').flatMap((item) => assignorName(item) ?? []),
    consumerMigrationPolicy: policy as GroupSettings['consumerMigrationPolicy'],
    consumerRegexRefreshMs: config.int('group.consumer.regex.refresh.interval.ms'),
    shareGroupsEnabled: hasShareGroups(image.features),
    shareSessionTimeoutMs: config.int('group.share.session.timeout.ms'),
    shareHeartbeatIntervalMs: config.int('group.share.heartbeat.interval.ms'),
    shareMaxSize: config.int('group.share.max.size'),
    streams: {
      isEnabled: hasStreamsGroups(image.features) && isProtocolEnabled(config, 'streams'),
      sessionTimeoutMs: config.int('group.streams.session.timeout.ms'),
      heartbeatIntervalMs: config.int('group.streams.heartbeat.interval.ms'),
      maxSize: config.int('group.streams.max.size'),
      initialRebalanceDelayMs: config.int('group.streams.initial.rebalance.delay.ms'),
      standbyReplicas: config.int('group.streams.num.standby.replicas'),
      rackAwareTags: config.list('group.streams.rack.aware.assignment.tags'),
      taskOffsetIntervalMs: config.int('group.streams.task.offset.interval.ms'),
      acceptableRecoveryLag: config.int('group.streams.acceptable.recovery.lag'),
    },
  }
}

function isConsumerProtocolEnabled(config: BrokerConfig, { features }: MetadataImage): boolean {
  const level = features.levels.get('group.version') ?? 0
  return level >= GROUP_VERSION_WITH_CONSUMER && isProtocolEnabled(config, 'consumer')
}

function isProtocolEnabled(config: BrokerConfig, protocol: 'consumer' | 'streams'): boolean {
  return config.list('group.coordinator.rebalance.protocols').includes(protocol)
}
