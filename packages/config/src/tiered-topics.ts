/**
 * Validates a topic's tiered storage settings: Kafka's rules (KIP-405, KIP-950, KIP-1241), and the rules for attaching
 * existing objects. No I/O.
 */
import type { BrokerConfig } from './broker-config.ts'

type Values = ReadonlyMap<string, string>

/** The effective settings of a topic: see topic-config.ts. */
interface TopicSettings {
  text(name: string): string | null
  number(name: string): number
  boolean(name: string): boolean
  readonly compacted: boolean
  readonly localRetentionMs: number
  readonly localRetentionBytes: number
}

const ENABLE = 'remote.storage.enable'
const DISKLESS = 'diskless.enable'

/** Returns the first violated rule, or null if there is none. */
export function tieredProblem(topic: TopicSettings, broker: BrokerConfig): string | null {
  // As in Kafka, nothing is validated unless tiered storage is enabled for the topic.
  if (!topic.boolean(ENABLE)) {
    return topic.boolean(DISKLESS)
      ? `${DISKLESS}=true requires ${ENABLE}=true, because older records are moved to tiered storage`
      : null
  }
  if (!broker.hasTieredStorage) {
    return 'Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage: set remote.log.storage.system.enable=true and object.store on all brokers.'
  }
  if (topic.compacted) {
    return 'Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.'
  }
  if (topic.boolean(DISKLESS) && topic.text('mirror.link') !== null) return 'A mirror topic cannot be diskless'
  return limitProblem(topic, 'bytes') ?? limitProblem(topic, 'ms') ?? copyProblem(topic)
}

/** Checks that local retention does not exceed total retention. */
function limitProblem(topic: TopicSettings, unit: 'bytes' | 'ms'): string | null {
  const [name, totalName] = [`local.retention.${unit}`, `retention.${unit}`]
  const [own, total] = [topic.number(name), topic.number(totalName)]
  if (total < 0 || own === -2) return lagProblem(topic, unit)
  const invalid = `Invalid value ${own} for configuration ${name}`
  if (own === -1) return `${invalid}: Value must not be -1 as ${totalName} value is set as ${total}.`
  if (own > total) return `${invalid}: Value must not be more than ${totalName} property value: ${total}`
  return lagProblem(topic, unit)
}

/** Checks that segments are uploaded before their local retention expires. */
function lagProblem(topic: TopicSettings, unit: 'bytes' | 'ms'): string | null {
  const lag = topic.number(`remote.copy.lag.${unit}`)
  const limit = unit === 'ms' ? topic.localRetentionMs : topic.localRetentionBytes
  if (limit < 0 || lag <= limit) return null
  return `Invalid value ${lag} for configuration remote.copy.lag.${unit}: Value must not be more than the local retention, which is ${limit}`
}

function copyProblem(topic: TopicSettings): string | null {
  if (!topic.boolean('remote.log.copy.disable')) return null
  if (topic.boolean(DISKLESS)) return `remote.log.copy.disable=true is not possible with ${DISKLESS}=true`
  for (const unit of ['bytes', 'ms']) {
    const own = topic.number(`local.retention.${unit}`)
    if (own === -2 || own === topic.number(`retention.${unit}`)) continue
    return `When \`remote.log.copy.disable\` is set to true, the \`local.retention.${unit}\` and \`retention.${unit}\` must be set to the identical value because there will be no more logs copied to the remote storage.`
  }
  return null
}

/** Returns why the settings cannot change from `before` to `after`, or null if they can. */
export function tieringChangeProblem(before: TopicSettings, after: TopicSettings): string | null {
  const ends = before.boolean(ENABLE) && !after.boolean(ENABLE)
  if (!ends || after.boolean('remote.log.delete.on.disable')) return null
  return 'It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.'
}

export function isTieringWanted(configs: Values): boolean {
  return isTrue(configs, ENABLE)
}

/** Whether the topic has objects in the object store, or is configured to delete them. */
export function usesFolder(configs: Values): boolean {
  return isTrue(configs, ENABLE) || isTrue(configs, 'remote.log.delete.on.disable')
}

export function isDiskless(configs: Values): boolean {
  return isTrue(configs, DISKLESS)
}

function isTrue(configs: Values, name: string): boolean {
  return configs.get(name)?.trim().toLowerCase() === 'true'
}

/**
 * The key with which `ottla bucket attach` creates a topic whose objects it has already copied to the object store. The
 * value is `<topic id>:<leader epoch>`. It is an argument of CreateTopics rather than a setting: the controller does
 * not store it, and an earlier release rejects it as unknown.
 */
export const ATTACHMENT = 'attach.objects'

export interface Attachment {
  readonly topicId: string
  /**
   * The initial leader epoch of all partitions. It is positive and exceeds all epochs in the attached objects, so each
   * leader reads the partition's manifest before it appends.
   */
  readonly leaderEpoch: number
}

/**
 * The topic id must be the canonical base64url encoding of 16 bytes that are not all zero. The epoch has at most nine
 * digits, which leaves room for a billion further increments.
 */
const VALUE = /^(?!A{22})(\w[\w-]{20}[AQgw]):([1-9]\d{0,8})$/

export function formatAttachment({ topicId, leaderEpoch }: Attachment): string {
  return `${topicId}:${leaderEpoch}`
}

/** Parses an `attach.objects` value. Returns null if it is invalid. */
export function parseAttachment(text: string): Attachment | null {
  const [, topicId, leaderEpoch] = VALUE.exec(text) ?? []
  return topicId === undefined ? null : { topicId, leaderEpoch: Number(leaderEpoch) }
}
