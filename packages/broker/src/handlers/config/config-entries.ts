/**
 * Builds the config entries of a resource for DescribeConfigs and CreateTopics. Each entry has a value, a source and
 * synonyms.
 */

import { LOGGER_NAMES, type Logger } from '@ottla/base/logging'
import {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  type BrokerConfig,
  CLIENT_METRICS_RESOURCE_KEYS,
  CONFIG_SOURCE,
  type ConfigKey,
  type ConfigSetting,
  type ConfigSource,
  dynamicBrokerKey,
  GROUP_RESOURCE_KEYS,
  groupValue,
  hasPassword,
  isDynamic,
  isListenerSetting,
  LINK_RESOURCE_KEYS,
  OF_STORES,
  TOPIC_KEYS,
  TopicConfig,
} from '@ottla/config'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import { defaultReplicas } from '../../cluster/controller/default-replicas.ts'
import { withInternalProtection } from '../../cluster/controller/deletion-protection.ts'

export interface ConfigEntry {
  readonly key: Pick<ConfigKey, 'name' | 'type' | 'sensitive'>
  /** The setting's value, or null if it is unset or sensitive. */
  readonly value: string | null
  readonly isSecret: boolean
  readonly source: ConfigSource
  readonly readOnly: boolean
  /** The setting's value from each config source that defines it, in order of precedence. */
  readonly settings: readonly ConfigSetting[]
}

type Values = ReadonlyMap<string, string>

export function topicEntries(
  image: Pick<TopicImage, 'name' | 'configs' | 'defaults'>,
  config: BrokerConfig,
): ConfigEntry[] {
  const own = image.configs
  const topic = new TopicConfig(config, own, withInternalProtection(image))
  return [...TOPIC_KEYS.values()]
    .filter((key) => !key.internal || own.has(key.name))
    .map((key) => entry(key, { value: topic.text(key.name), settings: topic.settings(key.name), readOnly: false }))
}

/** The settings of one broker: static, dynamic and default values. */
export function brokerEntries(config: BrokerConfig, image: MetadataImage): ConfigEntry[] {
  const plain = [...BROKER_KEYS.values()]
    .filter((key) => !key.internal || config.isSet(key.name))
    .map((key) => {
      const settings = config.settings(key.name)
      // A stored list of listeners is described even while the broker ignores it.
      const value = isListenerSetting(key.name) ? (settings[0]?.value ?? null) : config.text(key.name)
      // As in Kafka, the settings of the stores count as dynamic, although they need a listener's prefix for that.
      return entry(key, { value, settings, readOnly: !isDynamic(key) && !OF_STORES.test(key.name) })
    })
  const changing = plain.map((entry) => withClusterDefault(withNodeId(entry, config), config, image))
  return [...changing, ...dynamicOnlyEntries(config), ...listenerEntries(config)]
}

/**
 * Returns the listener-specific settings, as Kafka does. Unknown settings, such as those of Java plugins, are treated
 * as sensitive.
 */
function listenerEntries(config: BrokerConfig): ConfigEntry[] {
  const unknown = { ...BROKER_KEYS.get('sasl.jaas.config')!, type: 'string' } as const
  return config.listenerSettings.map((name) => {
    const baseKey = BROKER_KEYS.values().find((key) => name.endsWith(`.${key.name}`))
    const settings = [...config.settings(name), ...(baseKey === undefined ? [] : config.settings(baseKey.name))]
    return entry({ ...(baseKey ?? unknown), name }, { value: settings[0]!.value, settings, readOnly: true })
  })
}

/**
 * As in Kafka, the two synonyms both report the broker's id, whichever of them is set. An id that the broker has chosen
 * is a default.
 */
function withNodeId(entry: ConfigEntry, config: BrokerConfig): ConfigEntry {
  const { name } = entry.key
  if ((name !== 'node.id' && name !== 'broker.id') || config.isSet(name)) return entry
  const value = String(config.nodeId)
  if (!config.isNodeIdGiven) return { ...entry, value, settings: [{ name, value, source: CONFIG_SOURCE.default }] }
  const source = CONFIG_SOURCE.staticBroker
  return { ...entry, value, source, settings: [{ name, value, source }, ...entry.settings] }
}

/**
 * Reports the replication factor that a new topic would get now, because its default depends on the machines in the
 * cluster.
 */
function withClusterDefault(entry: ConfigEntry, config: BrokerConfig, image: MetadataImage): ConfigEntry {
  const { name } = entry.key
  if (name !== 'default.replication.factor' || config.isSet(name)) return entry
  const value = String(defaultReplicas(image, config))
  return { ...entry, value, settings: [{ name, value, source: CONFIG_SOURCE.default }] }
}

/** Returns the settings that can only be set dynamically. As in Kafka, unset settings are omitted. */
function dynamicOnlyEntries(config: BrokerConfig): ConfigEntry[] {
  return [...BROKER_DYNAMIC_ONLY_KEYS.values()].flatMap((key) => {
    const settings = config.settings(key.name)
    return settings.length === 0 ? [] : [entry(key, { value: settings[0]!.value, settings, readOnly: false })]
  })
}

/** Returns the cluster-wide defaults for all brokers, which consist only of dynamic values. */
export function clusterEntries(own: Values): ConfigEntry[] {
  return [...own].flatMap(([name, value]) => {
    const key = dynamicBrokerKey(name)
    if (key === undefined) return []
    const settings = [{ name, value, source: CONFIG_SOURCE.dynamicDefaultBroker }]
    return [entry(key, { value, settings, readOnly: false })]
  })
}

/** A group setting defaults to the corresponding broker setting, which has a different name (KIP-1240). */
export function groupEntries(own: Values, config: BrokerConfig): ConfigEntry[] {
  const shown = [...GROUP_RESOURCE_KEYS.values()].filter((key) => !key.internal || own.has(key.name))
  return shown.map((key) => {
    const fallbacks =
      key.defaultFrom === undefined
        ? [{ name: key.name, value: groupValue(key, new Map(), config), source: CONFIG_SOURCE.default }]
        : config.settings(key.defaultFrom)
    const settings = [...ownSetting(key, own, CONFIG_SOURCE.group), ...fallbacks]
    return entry(key, { value: groupValue(key, own, config), settings, readOnly: false })
  })
}

export function clientMetricsEntries(own: Values): ConfigEntry[] {
  return [...CLIENT_METRICS_RESOURCE_KEYS.values()].map((key) => {
    const settings = ownSetting(key, own, CONFIG_SOURCE.clientMetrics)
    return entry(key, { value: own.get(key.name) ?? key.defaultValue, settings, readOnly: false })
  })
}

/** Returns the settings that are explicitly set on a cluster link, without defaults. */
export function linkEntries(own: Values): ConfigEntry[] {
  return [...LINK_RESOURCE_KEYS.values()].flatMap((key) => {
    const settings = ownSetting(key, own, CONFIG_SOURCE.clientMetrics)
    return settings.length === 0 ? [] : [entry(key, { value: own.get(key.name)!, settings, readOnly: false })]
  })
}

function ownSetting(key: ConfigKey, own: Values, source: ConfigSource): ConfigSetting[] {
  const value = own.get(key.name)
  return value === undefined ? [] : [{ name: key.name, value, source }]
}

/** The effective level of each logger. Empty if the application of an embedded broker has given it a logger. */
export function loggerEntries({ levels }: Logger): ConfigEntry[] {
  if (levels === undefined) return []
  return LOGGER_NAMES.map((name) => ({
    key: { name, type: 'string', sensitive: false },
    value: levels.get(name),
    isSecret: false,
    source: CONFIG_SOURCE.brokerLogger,
    readOnly: false,
    settings: [],
  }))
}

function entry(key: ConfigKey, parts: Pick<ConfigEntry, 'value' | 'settings' | 'readOnly'>): ConfigEntry {
  const { settings, readOnly } = parts
  const isSecret = key.sensitive || settings.some(({ value }) => hasPassword(value))
  return {
    key,
    value: isSecret ? null : parts.value,
    isSecret,
    source: settings[0]?.source ?? CONFIG_SOURCE.default,
    readOnly,
    settings,
  }
}
