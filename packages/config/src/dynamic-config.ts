/**
 * Dynamic broker settings: determines which settings are dynamic, validates changes, and reads the values from a
 * metadata image.
 */

import { namesProvider, nearest } from '@ottla/base'
import { dynamicConfig, type MetadataImage } from '@ottla/metadata'
import { type BrokerConfig, type DynamicOverrides, NO_OVERRIDES } from './broker-config.ts'
import { OF_STORES, prefixedKey } from './dynamic-listeners.ts'
import { brokerCredentials } from './inter-broker-credentials.ts'
import { KERBEROS_RULES, kerberosRulesProblem } from './kerberos-rules.ts'
import { KERBEROS_SERVICE } from './kerberos-settings.ts'
import type { ConfigKey } from './key.ts'
import { isListenerSetting } from './listeners.ts'
import { BROKER_DYNAMIC_ONLY_KEYS, BROKER_KEYS } from './tables.ts'
import { isHarmless, isUnlistedKafkaSetting, reasonIgnored } from './unsupported.ts'
import { VALUE_LENGTH_MAX, violation } from './values.ts'

export function dynamicOverrides(image: MetadataImage, brokerId: number): DynamicOverrides {
  const broker = dynamicConfig(image, 'broker', String(brokerId))
  const cluster = dynamicConfig(image, 'broker', '')
  if (broker.revision === 0 && cluster.revision === 0) return NO_OVERRIDES
  return { broker: broker.values, cluster: cluster.values }
}

export function dynamicBrokerKey(name: string): ConfigKey | undefined {
  return BROKER_KEYS.get(name) ?? BROKER_DYNAMIC_ONLY_KEYS.get(name) ?? prefixedKey(name)
}

/** Whether the setting can be changed dynamically on this broker. */
export function isDynamic(key: ConfigKey): boolean {
  if (isListenerSetting(key.name)) return true
  if (key.name === KERBEROS_RULES || key.name === KERBEROS_SERVICE) return true
  return key.updateMode === 'cluster-wide' || key.name === 'cordoned.log.dirs' || isHarmless(key.name)
}

/** With the value 0, no client could connect. */
const POSITIVE_LIMITS = /(^|\.)max\.connection\.creation\.rate$|\.max\.connections$/

/** The thread count settings. Kafka allows one change to at most halve or double them. */
const THREAD_COUNTS: ReadonlySet<string> = new Set([
  'num.io.threads',
  'num.network.threads',
  'num.replica.fetchers',
  'num.recovery.threads.per.data.dir',
  'background.threads',
  'remote.log.reader.threads',
  'remote.log.manager.copier.thread.pool.size',
  'remote.log.manager.expiration.thread.pool.size',
  'remote.log.manager.follower.thread.pool.size',
])

/**
 * Returns why this change of a broker setting is rejected, or null if it is valid. A `value` of null removes the
 * setting. With `cluster`, the change applies to all brokers. `config` is the configuration of the broker that
 * validates the change.
 */
export function dynamicBrokerProblem(
  change: { name: string; value: string | null; cluster: boolean },
  config: BrokerConfig,
): string | null {
  const { name, value, cluster } = change
  const key = dynamicBrokerKey(name)
  if (key === undefined) return value === null ? null : unknownProblem(name)
  if (key.updateMode === 'read-only') return `Cannot update these configs dynamically: ${name}`
  // Kafka accepts dynamic TLS and SASL settings. If they were accepted here without effect, an operator might wrongly
  // believe that clients are authenticated.
  const ignored = isDynamic(key) ? null : reasonIgnored(name, value ?? '')
  if (ignored !== null) return `Cannot update ${name}: ${ignored}`
  if (key.updateMode === 'per-broker' && cluster)
    return `Cannot set per-broker configs as cluster-wide defaults: ${name}`
  if (OF_STORES.test(name))
    return `Cannot update ${name} dynamically for all listeners: set listener.name.LISTENER.${name}`
  if (!isDynamic(key)) {
    return `Cannot update ${name} dynamically: set it in the broker's properties file and restart`
  }
  if (value === null) return null
  if (value.length > VALUE_LENGTH_MAX)
    return `Invalid value for configuration ${name}: longer than ${VALUE_LENGTH_MAX} characters`
  const wrong = violation(key, value) ?? kerberosChangeProblem({ name, value }, config)
  if (wrong !== null) return `Invalid value ${value} for configuration ${name}: ${wrong}`
  if (POSITIVE_LIMITS.test(name) && Number(value) === 0) return `Invalid ${name} 0: expected at least 1`
  if (isListenerSetting(name)) return listenerValueProblem(key, value)
  return THREAD_COUNTS.has(name) ? threadProblem(name, Number(value), config.int(name)) : null
}

/** Rejects invalid rules, and a value with which the brokers could no longer authenticate to each other. */
function kerberosChangeProblem({ name, value }: { name: string; value: string }, config: BrokerConfig): string | null {
  if (name !== KERBEROS_RULES && name !== KERBEROS_SERVICE) return null
  const own = brokerCredentials(config, config.interBrokerListenerName)
  const principal = 'principal' in own ? own.principal : undefined
  if (name === KERBEROS_RULES) return kerberosRulesProblem(value, principal)
  const isOwn = principal?.startsWith(`${value}/`) ?? true
  return isOwn ? null : `the brokers authenticate to each other as ${principal}`
}

function listenerValueProblem({ name, sensitive }: ConfigKey, value: string): string | null {
  if (name !== name.toLowerCase()) return `Unknown broker config name: ${name} (did you mean ${name.toLowerCase()}?)`
  // Error messages quote the values of other settings, which would reveal whatever a provider can read.
  if (sensitive || !namesProvider(value)) return null
  return `Cannot set ${name}: in dynamic settings, config providers supply only passwords, inline PEM and JAAS entries`
}

function unknownProblem(name: string): string {
  // A listener that is named SSL needs `listener.name.ssl.ssl.keystore.location`, and one `ssl` is easily omitted.
  const withSsl = name.replace(/^listener\.name\.[^.]+\./, '$&ssl.')
  if (prefixedKey(withSsl) !== undefined) return `Unknown broker config name: ${name} (did you mean ${withSsl}?)`
  if (isUnlistedKafkaSetting(name))
    return `Cannot update ${name}: ${reasonIgnored(name, '') ?? "set it in the broker's properties file and restart"}`
  const meant = nearest(name, BROKER_KEYS.keys())
  return `Unknown broker config name: ${name}${meant === null ? '' : ` (did you mean ${meant}?)`}`
}

function threadProblem(name: string, wanted: number, current: number): string | null {
  if (wanted < Math.floor(current / 2))
    return `Cannot set ${name}=${wanted}: the new value must be at least half the current value of ${current}`
  return wanted > current * 2
    ? `Cannot set ${name}=${wanted}: the new value must be at most double the current value of ${current}`
    : null
}
