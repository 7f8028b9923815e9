/**
 * The definitions and validation of settings (Kafka's and Ottla's own), their configured values, and their effective
 * values.
 */

export { assignorName, STREAMS_ASSIGNOR } from './assignor-names.ts'
export {
  BrokerConfig,
  CONFIG_SOURCE,
  type ConfigSetting,
  type ConfigSource,
  type DynamicOverrides,
  NO_OVERRIDES,
  withoutListenerSettings,
} from './broker-config.ts'
export { type ClientPattern, clientPattern } from './client-pattern.ts'
export { configForConnections } from './connection-limits.ts'
export { brokenRules } from './constraints.ts'
export { dynamicBrokerKey, dynamicBrokerProblem, dynamicOverrides, isDynamic } from './dynamic-config.ts'
export {
  changedAccessSetting,
  isSameSocket,
  listenerChangeProblem,
  OF_STORES,
  storedListenerProblems,
} from './dynamic-listeners.ts'
export { type EnvironmentSettings, looksLikeSecuritySetting, settingsFromEnvironment } from './environment.ts'
export {
  type BrokerCredentials,
  brokerCredentials,
  problemBetweenBrokers,
} from './inter-broker-credentials.ts'
export { KERBEROS_RULES, KerberosRuleError, KerberosRules, kerberosRulesProblem } from './kerberos-rules.ts'
export { listenerKerberos } from './kerberos-settings.ts'
export type { ConfigKey, ConfigType } from './key.ts'
export { tokenListeners } from './listener-settings.ts'
export {
  isEveryAddress,
  isListenerSetting,
  isLoopback,
  type Listener,
  localHostOf,
  misleadingAddresses,
  sharesPort,
} from './listeners.ts'
export { ConfigError, type ConfigSources, type LoadedConfig, loadConfig } from './load.ts'
export {
  type EtcdLocation,
  type ExternalLocation,
  type MetadataStoreLocation,
  parseMetadataStore,
  type StoreNames,
  storeNamesOf,
} from './metadata-store.ts'
export { ObjectStoreProblem, parseObjectStore } from './object-store-location.ts'
export { BROKERS_PER_HOST_MAX, GROUPS_CLAIM, HOST_ID_STEP, HOST_PORT_STEP, REQUIRED_CLAIMS } from './ottla-keys.ts'
export { patternSize } from './pattern-size.ts'
export { validatesChecksumOnly, validationProblem } from './produce-validation.ts'
export {
  clientMetricsConfigProblem,
  groupConfigProblem,
  groupValue,
  linkConfigProblem,
} from './resource-config.ts'
export {
  type DifferingDefault,
  defaultText,
  differingDefaults,
  GUARDED_DEFAULTS,
  publishedDefaults,
} from './safer-defaults.ts'
export { hasPassword, isSecret } from './secret-settings.ts'
export { signInProblems } from './sign-in.ts'
export {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  brokerSynonyms,
  CLIENT_METRICS_RESOURCE_KEYS,
  GROUP_RESOURCE_KEYS,
  LINK_RESOURCE_KEYS,
  TOPIC_KEYS,
  topicSettingsWith,
} from './tables.ts'
export {
  ATTACHMENT,
  type Attachment,
  formatAttachment,
  isDiskless,
  isTieringWanted,
  parseAttachment,
  tieringChangeProblem,
  usesFolder,
} from './tiered-topics.ts'
export { inheritedValue, TopicConfig, topicConfigProblem } from './topic-config.ts'
export { type IgnoredKey, reasonIgnored, reasonTopicSettingIgnored } from './unsupported.ts'
export { canonical, items, VALUE_LENGTH_MAX, violation } from './values.ts'
