/**
 * Pure functions that define the settings of auto-created topics, including Kafka's internal topics, and that reject
 * changes which would make an internal topic lose its state.
 */
import { assert } from '@ottla/base'
import { type BrokerConfig, TopicConfig } from '@ottla/config'
import { isAuditTopic, type TopicImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { CreateTopic } from '../commands/controller-client.ts'
import { auditReplicas } from './audit-topic.ts'

/**
 * The command that auto-creates a topic. An internal topic without a configured replication factor gets at most as many
 * replicas as there are brokers (`independentCount`), so that a single broker can also coordinate groups.
 */
export function automaticTopic(name: string, config: BrokerConfig, brokerCount: number): CreateTopic {
  const settings = INTERNAL.get(name)
  if (settings === undefined) return { name, partitionCount: -1, replicationFactor: -1, assignments: [], configs: [] }
  return {
    name,
    partitionCount: config.int(`${settings.prefix}.num.partitions`),
    replicationFactor: replicationFactor(`${settings.prefix}.replication.factor`, config, brokerCount),
    assignments: [],
    configs: Object.entries(settings.configs).map(([key, value]) => ({ name: key, value: textOf(value, config) })),
  }
}

/** The target replication factor of an internal topic; null for other topics, or if an operator has configured it. */
export function wantedReplicas(
  { name, configs }: Pick<TopicImage, 'name' | 'configs'>,
  config: BrokerConfig,
  brokerCount: number,
): number | null {
  if (isAuditTopic(configs)) return auditReplicas(brokerCount)
  const settings = INTERNAL.get(name)
  if (settings === undefined) return null
  const key = `${settings.prefix}.replication.factor`
  return config.isSet(key) ? null : replicationFactor(key, config, brokerCount)
}

/**
 * Throws INVALID_PARTITIONS for an internal topic, because coordinators map a group id or transactional id to a
 * partition by its hash and the partition count. Kafka allows the change, and its brokers then lose the state when they
 * restart.
 */
export function checkInternalGrowth({
  name,
  partitions,
  configs,
}: Pick<TopicImage, 'name' | 'partitions' | 'configs'>): void {
  if (isAuditTopic(configs))
    throw new ProtocolError('INVALID_PARTITIONS', 'The audit topic must have exactly 1 partition')
  const contents = INTERNAL.get(name)?.contents
  if (contents === undefined) return
  const reason = `changing the partition count would make most of the stored ${contents} unreachable`
  throw new ProtocolError('INVALID_PARTITIONS', `${name} must have exactly ${partitions.length} partitions: ${reason}`)
}

/**
 * Throws INVALID_CONFIG if the new overrides would make an internal topic delete old records that it must retain. A
 * topic that already has such a cleanup policy may retain that policy.
 */
export function checkInternalPolicy(
  name: string,
  {
    before,
    after,
  }: { readonly before: ReadonlyMap<string, string> | null; readonly after: ReadonlyMap<string, string> },
  config: BrokerConfig,
): void {
  const internal = INTERNAL.get(name)
  if (internal?.configs['cleanup.policy'] !== 'compact' || !new TopicConfig(config, after).deleted) return
  if (before !== null && new TopicConfig(config, before).deleted) return
  const policy = after.get('cleanup.policy')
  const what = policy === undefined ? 'without a topic-level value' : `with ${policy}`
  const reason = `${what} the topic would delete ${internal.contents} that have not changed recently`
  throw new ProtocolError('INVALID_CONFIG', `${name} must keep cleanup.policy=compact: ${reason}`)
}

/**
 * Returns the configuration of a new topic. An internal topic is compacted unless the caller specifies a cleanup
 * policy.
 */
export function withInternalPolicy(name: string, configs: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const policy = INTERNAL.get(name)?.configs['cleanup.policy']
  return policy !== 'compact' || configs.has('cleanup.policy')
    ? configs
    : new Map([...configs, ['cleanup.policy', policy]])
}

function replicationFactor(key: string, config: BrokerConfig, brokerCount: number): number {
  const factor = config.int(key)
  return config.isSet(key) ? factor : Math.max(1, Math.min(factor, brokerCount))
}

interface InternalTopic {
  readonly prefix: string
  /** A description of the topic's contents, for error messages. */
  readonly contents: string
  /** A string is a literal value; `of` names the broker setting that supplies the value. */
  readonly configs: { readonly [name: string]: string | { readonly of: string } }
}

/** This is a map because `constructor` is a valid topic name. */
const INTERNAL: ReadonlyMap<string, InternalTopic> = new Map(
  Object.entries<InternalTopic>({
    __consumer_offsets: {
      prefix: 'offsets.topic',
      contents: 'groups and offsets',
      configs: {
        'cleanup.policy': 'compact',
        'compression.type': 'producer',
        'segment.bytes': { of: 'offsets.topic.segment.bytes' },
      },
    },
    __transaction_state: {
      prefix: 'transaction.state.log',
      contents: 'transactional ids',
      configs: {
        'unclean.leader.election.enable': 'false',
        'compression.type': 'uncompressed',
        'cleanup.policy': 'compact',
        'min.insync.replicas': { of: 'transaction.state.log.min.isr' },
        'segment.bytes': { of: 'transaction.state.log.segment.bytes' },
      },
    },
    __share_group_state: {
      prefix: 'share.coordinator.state.topic',
      contents: 'share groups',
      configs: {
        'cleanup.policy': 'delete',
        'compression.type': 'producer',
        'segment.bytes': { of: 'share.coordinator.state.topic.segment.bytes' },
        'min.insync.replicas': { of: 'share.coordinator.state.topic.min.isr' },
        // The share coordinator deletes old records itself.
        'retention.ms': '-1',
        'retention.bytes': '-1',
      },
    },
  }),
)

function textOf(value: string | { readonly of: string }, config: BrokerConfig): string {
  if (typeof value === 'string') return value
  const text = config.text(value.of)
  assert(text !== null, `Broker setting "${value.of}" must have a default`)
  return text
}
