/**
 * Configuration: the known settings with their rules (Kafka's and Ottla's own), the given values, and the effective ones.
 * Other folders import the files of `config/` only through this one.
 */

export { parseProperties } from '@ottla/base'
export {
  BrokerConfig,
  CONFIG_SOURCE,
  type ConfigSetting,
  type ConfigSource,
  type DynamicOverrides,
  NO_OVERRIDES,
} from './config/broker-config.ts'
export { type ClientPattern, clientPattern } from './config/client-pattern.ts'
export { configForConnections } from './config/connection-limits.ts'
export { brokenRules } from './config/constraints.ts'
export { dynamicBrokerKey, dynamicBrokerProblem, dynamicOverrides, isDynamic } from './config/dynamic-config.ts'
export { seemsToProtect, settingsFromEnvironment } from './config/environment.ts'
export { type BrokerLogin, brokerLogin, problemBetweenBrokers } from './config/inter-broker-credentials.ts'
export type { ConfigKey, ConfigType } from './config/key.ts'
export { isEveryAddress, isLoopback, type Listener, misleadingAddresses } from './config/listeners.ts'
export { ConfigError, type ConfigSources, type LoadedConfig, loadConfig } from './config/load.ts'
export { type EtcdPlace, type MetadataStorePlace, metadataStorePlace } from './config/metadata-store.ts'
export { objectStorePlace } from './config/object-store-place.ts'
export { patternSize } from './config/pattern-size.ts'
export {
  clientMetricsConfigProblem,
  groupConfigProblem,
  groupValue,
  linkConfigProblem,
} from './config/resource-config.ts'
export { hasPassword, isSecret } from './config/secret-settings.ts'
export {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  CLIENT_METRICS_RESOURCE_KEYS,
  GROUP_RESOURCE_KEYS,
  LINK_RESOURCE_KEYS,
  TOPIC_KEYS,
} from './config/tables.ts'
export { isDiskless, isTieringWanted, tieringChangeProblem } from './config/tiered-topics.ts'
export { TopicConfig, topicConfigProblem } from './config/topic-config.ts'
export { type IgnoredKey, ignoredBecause, topicSettingIgnoredBecause } from './config/unsupported.ts'
export { items, VALUE_LENGTH_MAX } from './config/values.ts'
