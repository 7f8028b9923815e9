/**
 * A broker's configuration as an immutable value: the static settings from files and the command line, overridden by
 * the dynamic settings in the metadata image, and by the safer defaults of other brokers (safer-defaults.ts). Provides
 * typed getters for settings that the broker uses, and `text`, `int` … for the others.
 */
import { resolve } from 'node:path'
import { assert } from '@ottla/base'
import type { ConfigKey } from './key.ts'
import { isListenerSetting, LISTENER_LISTS, type Listener, resolveListeners } from './listeners.ts'
import { BROKER_KEYS, brokerSynonyms } from './tables.ts'
import { items } from './values.ts'

/** The config source codes used in DescribeConfigs responses. */
export const CONFIG_SOURCE = {
  topic: 1,
  dynamicBroker: 2,
  dynamicDefaultBroker: 3,
  staticBroker: 4,
  default: 5,
  brokerLogger: 6,
  clientMetrics: 7,
  group: 8,
} as const

export type ConfigSource = (typeof CONFIG_SOURCE)[keyof typeof CONFIG_SOURCE]

/** The value of a setting, or of one of its synonyms, from one source. */
export interface ConfigSetting {
  readonly name: string
  readonly value: string
  readonly source: ConfigSource
}

/** The dynamic settings that apply to this broker. */
export interface DynamicOverrides {
  /** The settings for this broker only. */
  readonly broker: ReadonlyMap<string, string>
  /** The settings for all brokers (the resource with the empty name). */
  readonly cluster: ReadonlyMap<string, string>
}

export const NO_OVERRIDES: DynamicOverrides = { broker: new Map(), cluster: new Map() }

export interface BrokerConfigParts {
  readonly nodeId: number
  /** The listeners of the static settings. */
  readonly listeners: readonly Listener[]
  /** The host to advertise for a listener that specifies none, or null if every listener must specify one. */
  readonly hostName: string | null
  /** The settings from files and the command line, by name, validated and in canonical form. */
  readonly written: ReadonlyMap<string, string>
}

/** By the name of a setting, the configuration that provides its value instead of the broker's own. */
type SaferDefaults = ReadonlyMap<string, BrokerConfig>

export class BrokerConfig {
  readonly nodeId: number
  /**
   * The listeners for clients and brokers, excluding controller listeners. Never empty. Those of the static settings
   * come first, in their order, because the first listener is the broker's bootstrap address.
   */
  readonly listeners: readonly Listener[]
  /** The errors in the dynamic lists of listeners. If there are any, `listeners` has those of the static settings. */
  readonly listenerErrors: readonly string[]
  readonly #parts: BrokerConfigParts
  readonly #stored: DynamicOverrides
  /** The stored settings that are in effect (see `hasDynamicListeners`). */
  readonly #dynamic: DynamicOverrides
  readonly #safer: SaferDefaults | undefined
  /** Null until the first use. Each replica fetch needs it for each partition. */
  #selectsNearestReplica: boolean | null = null
  /** A cache of parsed numeric settings, by name. */
  readonly #numbers = new Map<string, number | null>()

  constructor(parts: BrokerConfigParts, dynamic: DynamicOverrides = NO_OVERRIDES, safer?: SaferDefaults) {
    assert(parts.listeners.length > 0, 'A broker must have at least one listener')
    this.nodeId = parts.nodeId
    this.#parts = parts
    this.#stored = dynamic
    this.#safer = safer
    this.#dynamic = this.hasDynamicListeners
      ? dynamic
      : { broker: withoutListenerSettings(dynamic.broker), cluster: withoutListenerSettings(dynamic.cluster) }
    const { broker } = this.#dynamic
    const errors: string[] = []
    const listeners = LISTENER_LISTS.some((name) => broker.has(name))
      ? resolveListeners({ values: new Map([...parts.written, ...broker]), hostName: parts.hostName }, errors)
      : parts.listeners
    this.listeners = errors.length === 0 ? inStaticOrder(listeners, parts.listeners) : parts.listeners
    this.listenerErrors = errors
  }

  /**
   * Whether the dynamic listener settings are in effect. If not, they are still described, so that an operator can
   * delete them.
   */
  get hasDynamicListeners(): boolean {
    return this.#parts.written.get('dynamic.listeners.enable') !== 'false'
  }

  /** The listener settings that are stored for this broker or for all brokers, whether or not they are in effect. */
  get storedListenerSettings(): ReadonlyMap<string, string> {
    return new Map([...this.#stored.cluster, ...this.#stored.broker].filter(([name]) => isListenerSetting(name)))
  }

  /**
   * The settings of the config providers. They are always static, so that the owner of the broker's file decides what
   * can be read.
   */
  get providerSettings(): ReadonlyMap<string, string> {
    return new Map(this.#parts.written.entries().filter(([name]) => name.startsWith('config.providers')))
  }

  /** Whether an operator has set `nodeId`. If not, `nodeId` holds a placeholder default. */
  get isNodeIdGiven(): boolean {
    return this.isSet('node.id') || this.isSet('broker.id')
  }

  /** Returns a copy with a different node id. */
  withNodeId(nodeId: number): BrokerConfig {
    return new BrokerConfig({ ...this.#parts, nodeId }, this.#stored)
  }

  /** Returns a copy with different dynamic overrides. Omitted scopes are unchanged. */
  withDynamic(dynamic: Partial<DynamicOverrides>): BrokerConfig {
    return new BrokerConfig(this.#parts, { ...this.#stored, ...dynamic })
  }

  /**
   * Returns a copy in which each of these settings, with its synonyms, has the value of another configuration. Every
   * other copy has only the broker's own settings.
   */
  withSaferDefaults(defaults: readonly { readonly name: string; readonly safer: BrokerConfig }[]): BrokerConfig {
    const sources = defaults.flatMap(({ name, safer }) => brokerSynonyms(name).map((one) => [one, safer] as const))
    return new BrokerConfig(this.#parts, this.#stored, new Map(sources))
  }

  /** This broker's own settings, without the safer defaults of others. */
  get own(): BrokerConfig {
    return this.withDynamic({})
  }

  /** Returns the configuration of another broker, as far as `written` has its static settings. Not its listeners. */
  ofOtherBroker(other: Pick<BrokerConfigParts, 'nodeId' | 'written'>, dynamic: DynamicOverrides): BrokerConfig {
    return new BrokerConfig(
      { ...this.#parts, ...other },
      { ...dynamic, broker: withoutListenerSettings(dynamic.broker) },
    )
  }

  /** Returns a configuration in which these dynamic settings of the broker have other values. */
  withValues(values: ReadonlyMap<string, string>): BrokerConfig {
    return values.size === 0 ? this : this.withDynamic({ broker: new Map([...this.#stored.broker, ...values]) })
  }

  /**
   * Returns all values of the setting and its synonyms, in order of precedence: per-broker dynamic, cluster-wide
   * dynamic, static, default. As in Kafka's DescribeConfigs, synonyms that precede the first value of the setting
   * itself are omitted.
   */
  settings(name: string): ConfigSetting[] {
    const safer = this.#safer?.get(name)
    if (safer !== undefined) return safer.settings(name)
    const names = brokerSynonyms(name)
    const found = [
      ...settingsIn(this.#stored.broker, names, CONFIG_SOURCE.dynamicBroker),
      ...settingsIn(this.#stored.cluster, names, CONFIG_SOURCE.dynamicDefaultBroker),
      ...settingsIn(this.#parts.written, names, CONFIG_SOURCE.staticBroker),
      ...names.flatMap((one) => this.#defaultSetting(one)),
    ]
    const first = found.findIndex((setting) => setting.name === name)
    return first < 0 ? [] : found.slice(first)
  }

  /** Whether the setting has a value from a file or a dynamic change, even if that value equals the default. */
  isSet(name: string): boolean {
    return this.#override(name) !== undefined
  }

  /** Returns the setting as a string, or null if it has neither a value nor a default. */
  text(name: string): string | null {
    return this.#override(name) ?? keyNamed(name).defaultValue
  }

  /**
   * Returns a listener's value for a setting. `listener.name.LISTENER.NAME` overrides NAME. Returns null if neither is
   * set.
   */
  listenerText(listener: string, name: string): string | null {
    return this.ownListenerText(listener, name) ?? (BROKER_KEYS.has(name) ? this.text(name) : null)
  }

  /** The names of all listener-prefixed settings, static and stored. */
  get listenerSettings(): string[] {
    const names = new Set([...this.#parts.written.keys(), ...this.storedListenerSettings.keys()])
    return [...names].filter((name) => name.startsWith('listener.name.'))
  }

  /** The listener-prefixed value only, without falling back to the broker-wide setting. */
  ownListenerText(listener: string, name: string): string | null {
    return this.#override(`listener.name.${listener.toLowerCase()}.${name}`) ?? null
  }

  /**
   * Whether clients of the listener present a certificate: `none`, `requested` or `required`. As in Kafka, SASL
   * listeners use only the listener-prefixed setting.
   */
  clientAuth(listener: string, { hasSasl }: { readonly hasSasl: boolean }): string {
    const name = 'ssl.client.auth'
    const text = hasSasl ? this.ownListenerText(listener, name) : this.listenerText(listener, name)
    return text?.trim() || 'none'
  }

  /**
   * A setting for one SASL mechanism of a listener: `listener.name.LISTENER.MECHANISM.NAME` overrides the per-listener
   * and broker-wide values.
   */
  mechanismText(of: { readonly listener: string; readonly mechanism: string }, name: string): string | null {
    const own = this.ownListenerText(of.listener, `${of.mechanism.toLowerCase()}.${name}`)
    return own ?? this.listenerText(of.listener, name)
  }

  /** The maximum lifetime of a SASL session, in ms. Zero or negative means unlimited. */
  sessionMsMax(listener: string, mechanism: string): number {
    return Number(this.mechanismText({ listener, mechanism }, 'connections.max.reauth.ms'))
  }

  /** The maximum request size of an unauthenticated client on the listener, in bytes. Infinite if there is no limit. */
  saslReceiveBytesMax(listener: string): number {
    const bytesMax = Number(this.listenerText(listener, 'sasl.server.max.receive.size'))
    return bytesMax === -1 ? Number.POSITIVE_INFINITY : bytesMax
  }

  int(name: string): number {
    return this.intOrNull(name) ?? this.#missing(name)
  }

  /**
   * 64-bit values are rounded to a double. This is harmless, because the only value of that magnitude in use is
   * 9223372036854775807, which means never or unlimited.
   */
  intOrNull(name: string): number | null {
    // Each value is parsed only once, because some settings are read for every request. Caching is safe because a
    // BrokerConfig never changes.
    const known = this.#numbers.get(name)
    if (known !== undefined) return known
    const text = this.text(name)
    const value = text === null ? null : Number(text)
    this.#numbers.set(name, value)
    return value
  }

  /** Returns a boolean setting. Parsing is case-insensitive, because values set by clients are stored verbatim. */
  boolean(name: string): boolean {
    return this.text(name)?.trim().toLowerCase() === 'true'
  }

  list(name: string): string[] {
    return items(this.text(name) ?? '')
  }

  get rack(): string | null {
    return this.text('broker.rack')
  }

  /** The log directories. Never empty. */
  get logDirs(): string[] {
    return this.list(this.text('log.dirs') === null ? 'log.dir' : 'log.dirs')
  }

  /** Paths of log directories that accept no new partitions, or `*` for all. */
  get cordonedDirectories(): string[] {
    return this.list('cordoned.log.dirs').map((path) => (path === '*' ? path : resolve(path)))
  }

  isCordoned(directory: string): boolean {
    const cordoned = this.cordonedDirectories
    return cordoned.includes('*') || cordoned.includes(resolve(directory))
  }

  /** The name of the listener that other brokers connect to. */
  get interBrokerListenerName(): string {
    return (this.text('inter.broker.listener.name') ?? this.text('security.inter.broker.protocol')!).toUpperCase()
  }

  /**
   * Whether this is the inter-broker listener and there is another listener, static or dynamic. As in Kafka, it then
   * has its own limits for the number and the rate of connections, so that the clients of other listeners cannot lock
   * out the brokers.
   */
  isProtectedListener(listener: string): boolean {
    return this.listeners.length > 1 && listener === this.interBrokerListenerName
  }

  /**
   * Whether this is the inter-broker listener and clients have a separate listener. A listener that is added
   * dynamically does not take the clients from the only static one.
   */
  isOnlyForBrokers(listener: string): boolean {
    if (this.boolean('inter.broker.listener.shared')) return false
    return this.isProtectedListener(listener) && this.#parts.listeners.length > 1
  }

  /** Whether ACLs are enforced. */
  get hasAuthorizer(): boolean {
    return this.text('authorizer.class.name') !== ''
  }

  /** Whether topics can offload old segments to an object store. */
  get hasTieredStorage(): boolean {
    return this.boolean('remote.log.storage.system.enable') && (this.text('object.store') ?? '') !== ''
  }

  /** Principals that bypass ACLs. */
  get superUsers(): string[] {
    const named = this.text('super.users')!.split(';')
    return named.map((principal) => principal.trim()).filter((principal) => principal !== '')
  }

  /**
   * Whether consumers are redirected to a replica in their own rack, as Kafka's RackAwareReplicaSelector does
   * (KIP-392).
   */
  get selectsNearestReplica(): boolean {
    this.#selectsNearestReplica ??= (this.text('replica.selector.class') ?? '') !== ''
    return this.#selectsNearestReplica
  }

  /**
   * The replication throttle rate for the leader or follower side, in bytes per second. It can only be set dynamically.
   */
  throttledRate(role: 'leader' | 'follower'): number {
    const text = this.#override(`${role}.replication.throttled.rate`)
    return text === undefined ? Number.POSITIVE_INFINITY : Number(text)
  }

  /** The throttle of moves between log directories. Like `throttledRate`, it can only be set dynamically. */
  get logDirMoveQuota(): { readonly bytesPerSecond: number; readonly windows: number; readonly windowMs: number } {
    const text = this.#override('replica.alter.log.dirs.io.max.bytes.per.second')
    return {
      bytesPerSecond: text === undefined ? Number.POSITIVE_INFINITY : Number(text),
      windows: this.int('alter.log.dirs.replication.quota.window.num'),
      windowMs: this.int('alter.log.dirs.replication.quota.window.size.seconds') * 1000,
    }
  }

  get clientQuotaWindows(): { readonly windows: number; readonly windowMs: number } {
    return { windows: this.int('quota.window.num'), windowMs: this.int('quota.window.size.seconds') * 1000 }
  }

  get mutationQuotaWindows(): { readonly windows: number; readonly windowMs: number } {
    const windowMs = this.int('controller.quota.window.size.seconds') * 1000
    return { windows: this.int('controller.quota.window.num'), windowMs }
  }

  get replicationQuotaWindows(): { readonly windows: number; readonly windowMs: number } {
    const windowMs = this.int('replication.quota.window.size.seconds') * 1000
    return { windows: this.int('replication.quota.window.num'), windowMs }
  }

  get numPartitions(): number {
    return this.int('num.partitions')
  }

  get defaultReplicationFactor(): number {
    return this.int('default.replication.factor')
  }

  get autoCreateTopics(): boolean {
    return this.boolean('auto.create.topics.enable')
  }

  get deleteTopics(): boolean {
    return this.boolean('delete.topic.enable')
  }

  get requestBytesMax(): number {
    return this.int('socket.request.max.bytes')
  }

  /** The maximum size of queued requests, or −1 to use the broker's own memory budget for requests. */
  get queuedRequestBytesMax(): number {
    return this.int('queued.max.request.bytes')
  }

  get listenBacklog(): number {
    return this.int('socket.listen.backlog.size')
  }

  get connectionsMax(): number {
    return this.int('max.connections')
  }

  /** `listener.name.LISTENER.max.connections`; infinite if the listener has no limit of its own. */
  listenerConnectionsMax(listener: string): number {
    return Number(this.ownListenerText(listener, 'max.connections') ?? Number.POSITIVE_INFINITY)
  }

  get connectionsPerIpMax(): number {
    return this.int('max.connections.per.ip')
  }

  /** Connection limits for individual addresses and hosts. */
  get connectionsPerIpMaxOverrides(): ReadonlyMap<string, number> {
    return new Map(this.list('max.connections.per.ip.overrides').flatMap(addressesAndLimit))
  }

  /** The idle timeout for connections. A negative value means that idle connections are never closed. */
  get connectionsIdleMsMax(): number {
    return this.int('connections.max.idle.ms')
  }

  get fetchBytesMax(): number {
    return this.int('fetch.max.bytes')
  }

  get fetchSessionsMax(): number {
    return this.int('max.incremental.fetch.session.cache.slots')
  }

  get describedPartitionsMax(): number {
    return this.int('max.request.partition.size.limit')
  }

  get producerIdExpirationMs(): number {
    return this.int('producer.id.expiration.ms')
  }

  get retentionCheckIntervalMs(): number {
    return this.int('log.retention.check.interval.ms')
  }

  get unstableApiVersions(): boolean {
    return this.boolean('unstable.api.versions.enable')
  }

  #override(name: string): string | undefined {
    const safer = this.#safer?.get(name)
    if (safer !== undefined) return safer.#override(name)
    return this.#dynamic.broker.get(name) ?? this.#dynamic.cluster.get(name) ?? this.#parts.written.get(name)
  }

  #defaultSetting(name: string): ConfigSetting[] {
    const value = BROKER_KEYS.get(name)?.defaultValue ?? null
    return value === null ? [] : [{ name, value, source: CONFIG_SOURCE.default }]
  }

  #missing(name: string): never {
    assert(false, `Cannot read "${name}": it has no value`)
  }
}

export function withoutListenerSettings(values: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  return new Map(values.entries().filter(([name]) => !isListenerSetting(name)))
}

function inStaticOrder(listeners: readonly Listener[], written: readonly Listener[]): Listener[] {
  const names = [...written, ...listeners].map(({ name }) => name)
  return listeners.toSorted((a, b) => names.indexOf(a.name) - names.indexOf(b.name))
}

function settingsIn(
  values: ReadonlyMap<string, string>,
  names: readonly string[],
  source: ConfigSource,
): ConfigSetting[] {
  return names.flatMap((name) => {
    const value = values.get(name)
    return value === undefined ? [] : [{ name, value, source }]
  })
}

function keyNamed(name: string): ConfigKey {
  const key = BROKER_KEYS.get(name)
  assert(key !== undefined, `"${name}" is not a broker setting`)
  return key
}

/** Parses `address:limit`, where an IPv6 address may itself contain colons. `localhost` expands to two addresses. */
function addressesAndLimit(item: string): [string, number][] {
  const at = item.lastIndexOf(':')
  const host = item.slice(0, at).trim()
  const limit = Number(item.slice(at + 1))
  return (host.toLowerCase() === 'localhost' ? ['127.0.0.1', '::1'] : [host]).map((address) => [address, limit])
}
