/**
 * The resources shared by the brokers on one machine (`ottla start --brokers 3`), whether they run in one process or in
 * several: their options, their data directory and their metadata store.
 *
 *   <data>/metadata.sqlite   the metadata store
 *   <data>/broker-1 …        the log directory of each broker
 */
import type { Disk } from '@ottla/base/disk'
import { ConfigError, isEveryAddress, type Listener, parseMetadataStore, problemBetweenBrokers } from '@ottla/config'
import type { MetadataStore } from '@ottla/metadata'
import { portsFor } from './default-ports.ts'
import {
  directoryOfBroker,
  hasBrokerData,
  isMultiBrokerDirectory,
  lockOrExplain,
  rejectSingleBrokerData,
} from './partition/storage/log-directories.ts'
import { bracketed, configFor, type StartOptions } from './start-options.ts'

export interface LocalClusterOptions extends StartOptions {
  /** The number of brokers, 1 to 128. Their ids are 1, 2 and so on. */
  readonly brokers: number
}

export const BROKERS_MAX = 128
const DEFAULT_PORT = 9092
const DEFAULT_HOST = '127.0.0.1'
const DEFAULT_DIRECTORY = './data'
/**
 * Settings that differ for each broker. `settings` must not contain them. Values in a configuration file are
 * overridden, because the file may have been written for a single broker.
 */
const PER_BROKER_SETTINGS = ['log.dir', 'log.dirs']
const IDS = ['node.id', 'broker.id']
const PORT_MAX = 65_535
const BALANCE_INTERVAL = 'leader.imbalance.check.interval.seconds'
const BALANCE_SECONDS = 10

/** Validates the options. Throws ConfigError if they are invalid. */
export function checkClusterOptions(options: LocalClusterOptions): void {
  const { brokers, port = DEFAULT_PORT, settings = {}, dataDirectory = DEFAULT_DIRECTORY } = options
  if (!Number.isInteger(brokers) || brokers < 1 || brokers > BROKERS_MAX) {
    throw new ConfigError([`Cannot start ${brokers} brokers together: the number must be from 1 to ${BROKERS_MAX}`])
  }
  if (brokers > 1 && dataDirectory.includes(',')) {
    const reason = 'a comma separates log directories, and the brokers must share one data directory'
    throw new ConfigError([`Cannot start several brokers in "${dataDirectory}": ${reason}`])
  }
  for (const name of [...PER_BROKER_SETTINGS, ...(hasExternalStore(options) ? [] : IDS)]) {
    if (name in settings) throw new ConfigError([`Cannot set "${name}" when starting multiple brokers together`])
  }
  if (configFor(optionsOfBroker(options, 1)).config.int('brokers.per.host') > 1)
    throw new ConfigError(['Cannot use --brokers together with brokers.per.host: remove --brokers'])
  if (port + brokers - 1 > PORT_MAX)
    throw new ConfigError([`Cannot listen on consecutive ports from ${port}: the last port would be out of range`])
  const problem = brokers === 1 ? null : problemBetweenBrokers(configFor(optionsOfBroker(options, 1)).config)
  if (problem !== null) throw new ConfigError([problem])
}

/**
 * Whether the brokers share etcd or PostgreSQL with the brokers of other machines. Otherwise they have their own
 * metadata store.
 */
export function hasExternalStore(options: StartOptions): boolean {
  const { config } = configFor(optionsOfBroker(options, 1))
  return parseMetadataStore(config.text('metadata.store')!).type !== 'embedded'
}

/** Opens the metadata store that the brokers share, and adds it to `stack` for disposal. */
export async function openSharedStore(options: StartOptions, stack: AsyncDisposableStack): Promise<MetadataStore> {
  const { openStore } = portsFor(options)
  const { config } = configFor(optionsOfBroker(options, 1))
  return stack.use(await openStore(options.dataDirectory ?? DEFAULT_DIRECTORY, config))
}

/**
 * Locks the shared data directory until `stack` is disposed. Throws LogDirectoryError if the directory holds the data
 * of a single broker.
 */
export function lockSharedDirectory(options: StartOptions, stack: AsyncDisposableStack): void {
  if (options.storage === 'memory') return
  const { disk } = portsFor(options)
  const { dataDirectory = DEFAULT_DIRECTORY } = options
  disk.makeDirectory(dataDirectory)
  const lock = lockOrExplain(disk, dataDirectory)
  stack.defer(() => lock.release())
  rejectSingleBrokerData(disk, dataDirectory)
}

/** Whether the cluster is already formatted, so that no broker has to wait for another to format it. */
export function isFormatted(options: StartOptions): boolean {
  if (options.storage === 'memory') return false
  return isMultiBrokerDirectory(portsFor(options).disk, options.dataDirectory ?? DEFAULT_DIRECTORY)
}

/**
 * Shortens the leader rebalance interval. When brokers shut down together, the last one ends up as the leader of all
 * partitions. With Kafka's default interval, that broker would remain their leader for the first five minutes after the
 * next start.
 */
export function withFastLeaderRebalance<Options extends StartOptions>(options: Options): Options {
  if (configFor(options).config.isSet(BALANCE_INTERVAL)) return options
  return { ...options, settings: { ...options.settings, [BALANCE_INTERVAL]: String(BALANCE_SECONDS) } }
}

/**
 * Applies the listeners of a configuration file as if they were in `settings`, unless an address is specified. Intended
 * for long-running brokers.
 */
export function withListenersOfFiles<Options extends StartOptions>(options: Options): Options {
  const { config } = configFor(options)
  if (options.host !== undefined || options.port !== undefined || !config.isSet('listeners')) return options
  return { ...options, settings: { ...options.settings, listeners: config.text('listeners')! } }
}

/**
 * Returns the number of brokers to start: one per core, but no fewer than the number of brokers with existing data,
 * because that data would otherwise be unreadable.
 */
export function brokersFor(cores: number, { dataDirectory = DEFAULT_DIRECTORY }: StartOptions, disk: Disk): number {
  let brokers = Math.min(cores, BROKERS_MAX)
  while (disk.exists(directoryOfBroker(dataDirectory, brokers + 1))) brokers++
  return brokers
}

/**
 * The options of a broker in a cluster with an external store, where node ids must be unique across machines. A
 * specified node id applies to the first broker, and the others use the following ids. Otherwise each broker claims a
 * free id and stores it in its directory.
 */
export function optionsWithExternalStore(options: StartOptions, id: number): StartOptions {
  const { config } = configFor(options)
  const nodeId = String(config.nodeId + id - 1)
  const ids = config.isNodeIdGiven ? { 'node.id': nodeId, 'broker.id': nodeId } : {}
  return optionsAt(options, id, ids)
}

/**
 * Returns the node ids that `optionsWithExternalStore` specifies for brokers without data, by the number of the broker.
 */
export function newNodeIdsOf(options: LocalClusterOptions): Map<number, number> {
  const { brokers, dataDirectory = DEFAULT_DIRECTORY } = options
  const { config } = configFor(options)
  const { disk } = portsFor(options)
  const numbers = Array.from({ length: config.isNodeIdGiven ? brokers : 0 }, (_, index) => index + 1)
  const empty = numbers.filter((id) => !hasBrokerData(disk, dataDirectory, id))
  return new Map(empty.map((id) => [id, config.nodeId + id - 1]))
}

/** The options of a broker in a cluster with its own metadata store. Its node id is `id`. */
export function optionsOfBroker(options: StartOptions, id: number): StartOptions {
  return optionsAt(options, id, { 'node.id': String(id), 'broker.id': String(id) })
}

/**
 * Returns the initial topics for one of several brokers that start together. The last one creates them, once all are
 * live.
 */
export function initialTopicsOf(
  { initialTopics }: StartOptions,
  { isLast, brokers }: { readonly isLast: boolean; readonly brokers: number },
): StartOptions['initialTopics'] {
  return isLast ? initialTopics && { ...initialTopics, brokers } : undefined
}

/** Returns the options with the given broker's directory and ports. */
function optionsAt(options: StartOptions, id: number, ids: StartOptions['settings'] & {}): StartOptions {
  const { host = DEFAULT_HOST, port = DEFAULT_PORT, http, advertise: _, ...others } = options
  const listeners = namedListeners(options, id)
  return {
    ...others,
    ...(listeners === null && { host, port: portAfter(port, id), advertise: advertisedBy(options, id) }),
    dataDirectory: directoryOfBroker(options.dataDirectory ?? DEFAULT_DIRECTORY, id),
    settings: { ...options.settings, ...listeners, ...ids },
    ...(http === undefined ? {} : { http: { ...http, port: portAfter(http.port, id) } }),
  }
}

/**
 * Returns the configured listeners, each moved to this broker's port. Returns null if none are configured, or if an
 * address is specified. A configuration file may have been written for a single broker, so its listeners are normally
 * ignored. They apply only if one of them uses TLS or SASL, because the operator relies on that security.
 */
function namedListeners(options: StartOptions, id: number): StartOptions['settings'] | null {
  if (options.host !== undefined || options.port !== undefined) return null
  const { listeners } = configFor(options).config
  const isOfFile = options.settings?.['listeners'] === undefined
  if (isOfFile && listeners.every(({ securityProtocol }) => securityProtocol === 'PLAINTEXT')) return null
  return movedListeners(listeners, (id - 1) * stepBetween(listeners))
}

/** Returns the settings of these listeners on higher ports. */
export function movedListeners(listeners: readonly Listener[], offset: number): StartOptions['settings'] & {} {
  const textOf = (addressOf: (listener: Listener) => [host: string, port: number]): string =>
    listeners
      .map((listener) => {
        const [host, port] = addressOf(listener)
        return `${listener.name}://${bracketed(host)}:${movedPort(port, offset)}`
      })
      .join(',')
  return {
    listeners: textOf(({ bindHost, bindPort }) => [bindHost, bindPort]),
    'advertised.listeners': textOf(({ advertisedHost, advertisedPort }) => [advertisedHost, advertisedPort]),
  }
}

/** The smallest port offset between consecutive brokers that avoids port collisions. */
function stepBetween(listeners: readonly Listener[]): number {
  const ports = listeners.map(({ bindPort }) => bindPort).filter((port) => port !== 0)
  const gaps = ports.flatMap((port) => ports.map((other) => other - port)).filter((gap) => gap > 0)
  let step = 1
  while (gaps.some((gap) => gap % step === 0 && gap / step < BROKERS_MAX)) step++
  return step
}

/**
 * The advertised address. For a broker that listens on the wildcard address, the address comes from a configuration
 * file, and defaults to localhost.
 */
function advertisedBy(options: StartOptions, id: number): string {
  const { host = DEFAULT_HOST, port = DEFAULT_PORT, advertise } = options
  if (advertise !== undefined) {
    const colon = advertise.lastIndexOf(':')
    return `${advertise.slice(0, colon)}:${portAfter(Number(advertise.slice(colon + 1)), id)}`
  }
  if (!isEveryAddress(host)) return `${bracketed(host)}:${portAfter(port, id)}`
  const { advertisedHost, advertisedPort } = configFor(options).config.listeners[0]!
  return `${bracketed(advertisedHost)}:${portAfter(advertisedPort, id)}`
}

/** Returns the port of the broker with this id. */
function portAfter(first: number, id: number): number {
  return movedPort(first, id - 1)
}

/** Port 0 stays 0, which selects a free port. */
export function movedPort(port: number, offset: number): number {
  return port === 0 ? 0 : port + offset
}
