/** Assembles the configuration tables from the setting definitions in the other files of this directory. */
import { assert } from '@ottla/base'
import { CLUSTER_KEYS, DYNAMIC_ONLY_KEYS } from './broker-keys-cluster.ts'
import { COORDINATOR_KEYS } from './broker-keys-coordinators.ts'
import { LOG_KEYS } from './broker-keys-log.ts'
import { REMOTE_LOG_KEYS } from './broker-keys-remote-log.ts'
import { SECURITY_KEYS } from './broker-keys-security.ts'
import { SERVER_KEYS } from './broker-keys-server.ts'
import type { ConfigKey } from './key.ts'
import { OTTLA_BROKER_KEYS } from './ottla-keys.ts'
import { CLIENT_METRICS_KEYS, GROUP_KEYS, LINK_KEYS } from './resource-keys.ts'
import { KAFKA_TOPIC_KEYS, OTTLA_TOPIC_KEYS, type TopicKey, type TopicTrait } from './topic-keys.ts'

export type KeyTable<Key extends ConfigKey = ConfigKey> = ReadonlyMap<string, Key>

function tableOf<Key extends ConfigKey>(...parts: readonly (readonly Key[])[]): KeyTable<Key> {
  const rows = parts.flat().sort((a, b) => (a.name < b.name ? -1 : 1))
  const table = new Map(rows.map((row) => [row.name, row]))
  assert(table.size === rows.length, 'Each setting must be declared once')
  return table
}

/** The settings that are valid in a configuration file. */
export const BROKER_KEYS: KeyTable = tableOf(
  SERVER_KEYS,
  LOG_KEYS,
  SECURITY_KEYS,
  CLUSTER_KEYS,
  COORDINATOR_KEYS,
  REMOTE_LOG_KEYS,
  OTTLA_BROKER_KEYS,
)

/** Broker settings that can only be set dynamically. */
export const BROKER_DYNAMIC_ONLY_KEYS: KeyTable = tableOf(DYNAMIC_ONLY_KEYS)

export const TOPIC_KEYS: KeyTable<TopicKey> = tableOf(KAFKA_TOPIC_KEYS, OTTLA_TOPIC_KEYS)

/** The names of the topic settings whose rows declare the trait. */
export function topicSettingsWith(trait: TopicTrait): string[] {
  return [...TOPIC_KEYS.values()].filter(({ traits }) => traits.includes(trait)).map(({ name }) => name)
}

export const GROUP_RESOURCE_KEYS: KeyTable = tableOf(GROUP_KEYS)

export const CLIENT_METRICS_RESOURCE_KEYS: KeyTable = tableOf(CLIENT_METRICS_KEYS)

export const LINK_RESOURCE_KEYS: KeyTable = tableOf(LINK_KEYS)

/**
 * Groups of settings that express the same value in different units, or replace each other. Within a group, the first
 * setting that is set takes precedence.
 */
const SYNONYM_GROUPS: readonly (readonly string[])[] = [
  ['log.roll.ms', 'log.roll.hours'],
  ['log.roll.jitter.ms', 'log.roll.jitter.hours'],
  ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
  ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'],
]

/** The setting with its synonyms, in order of precedence. Most settings have none. */
export function brokerSynonyms(name: string): readonly string[] {
  return SYNONYM_GROUPS.find((names) => names.includes(name)) ?? [name]
}
