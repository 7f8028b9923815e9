/**
 * The options of each broker of a host with `brokers.per.host`. The host is part of a cluster with an external metadata
 * store, unlike the cluster on one machine of cluster-options.ts.
 *
 * A slot is a broker's position on its host. As in the Helm chart, nothing about a slot depends on the number of slots
 * or hosts, so both can change. Slot 0 is the broker that the settings describe.
 *
 * | slot | id               | ports of the listeners | HTTP port | log directories        |
 * | ---- | ---------------- | ---------------------- | --------- | ---------------------- |
 * | n    | node.id + 1000 n | 10 n higher            | n higher  | `<log.dirs>/broker.ID` |
 *
 * The dot keeps the first broker, of any version, from mistaking these directories for partitions.
 */
import type { Disk } from '@ottla/base/disk'
import {
  BROKERS_PER_HOST_MAX,
  type BrokerConfig,
  ConfigError,
  HOST_ID_STEP,
  HOST_PORT_STEP,
  parseMetadataStore,
} from '@ottla/config'
import { META_PROPERTIES_NAME } from '@ottla/storage'
import { movedListeners, movedPort } from './cluster-options.ts'
import { bracketed, configFor, type StartOptions } from './start-options.ts'

const SETTING = 'brokers.per.host'
const PORT_MAX = 65_535
const CORDONED = 'cordoned.log.dirs'

export interface HostBroker {
  readonly id: number
  readonly options: StartOptions
  /** Whether the broker has no data yet. */
  readonly isNew: boolean
  /** Whether the setting no longer includes this broker. It runs, cordoned, until it has been drained. */
  readonly isRetiring: boolean
}

/**
 * Returns the brokers to start: those of the setting, and all others that have data. Returns null if that is just the
 * configured broker. Throws ConfigError or DiskError.
 */
export function brokersOfHost(options: StartOptions, disk: Pick<Disk, 'exists'>): HostBroker[] | null {
  const { config } = configFor(options)
  const count = config.int(SETTING)
  const problem = problemOf(config)
  if (problem !== null) {
    if (count === 1) return null
    throw new ConfigError([`Cannot use ${SETTING}=${count}: ${problem}`])
  }
  const hasData = (slot: number): boolean =>
    config.logDirs.some((path) => disk.exists(`${directoryOf(path, config, slot)}/${META_PROPERTIES_NAME}`))
  const slots = Array.from({ length: BROKERS_PER_HOST_MAX }, (_, slot) => slot).filter(
    (slot) => slot < count || hasData(slot),
  )
  if (slots.length === 1) return null
  checkPorts(slots, config, options.http?.port ?? 0)
  return slots.map((slot) => {
    const isRetiring = slot >= count
    const own = optionsOfSlot(options, config, { slot, isRetiring })
    return { id: idOf(config, slot), options: own, isNew: !hasData(slot), isRetiring }
  })
}

function problemOf(config: BrokerConfig): string | null {
  if (parseMetadataStore(config.text('metadata.store')!).type === 'embedded')
    return 'set metadata.store to etcd or PostgreSQL. For a cluster on one machine, use --brokers instead'
  if (!config.isNodeIdGiven || config.nodeId >= HOST_ID_STEP)
    return `set node.id to a number below ${HOST_ID_STEP} that no other host has. The other brokers of this host add multiples of ${HOST_ID_STEP} to it`
  return null
}

function checkPorts(slots: readonly number[], { listeners }: BrokerConfig, httpPort: number): void {
  const ports = slots
    .flatMap((slot) => [
      ...listeners.map(({ bindPort }) => movedPort(bindPort, slot * HOST_PORT_STEP)),
      movedPort(httpPort, slot),
    ])
    .filter((port) => port !== 0)
  const wrong = ports.find((port, i) => port > PORT_MAX || ports.indexOf(port) !== i)
  if (wrong === undefined) return
  const reason = `port ${wrong} ${wrong > PORT_MAX ? 'is out of range' : 'would be used twice'}`
  const rule = `Each broker adds ${HOST_PORT_STEP} to the ports of the listeners, and 1 to that of --http`
  throw new ConfigError([`Cannot start ${slots.length} brokers on this host: ${reason}. ${rule}`])
}

function optionsOfSlot(
  options: StartOptions,
  config: BrokerConfig,
  { slot, isRetiring }: { readonly slot: number; readonly isRetiring: boolean },
): StartOptions {
  const { advertise: _, http, ...others } = options
  const [id, offset] = [String(idOf(config, slot)), slot * HOST_PORT_STEP]
  const { bindPort, advertisedHost, advertisedPort } = config.listeners[0]!
  const hasAddress = options.host !== undefined || options.port !== undefined
  const advertise = `${bracketed(advertisedHost)}:${movedPort(advertisedPort, offset)}`
  const ownPaths = (paths: readonly string[]): string =>
    paths.map((path) => (path === '*' ? path : directoryOf(path, config, slot))).join(',')
  const cordoned = isRetiring ? '*' : ownPaths(config.cordonedDirectories)
  return {
    ...others,
    ...(hasAddress && { port: movedPort(bindPort, offset), advertise }),
    ...(slot > 0 && { dataDirectory: ownPaths(config.logDirs) }),
    ...(http !== undefined && { http: { ...http, port: movedPort(http.port, slot) } }),
    settings: {
      ...options.settings,
      ...(!hasAddress && movedListeners(config.listeners, offset)),
      ...(cordoned !== '' && { [CORDONED]: cordoned }),
      'node.id': id,
      'broker.id': id,
    },
  }
}

function idOf(config: BrokerConfig, slot: number): number {
  return config.nodeId + slot * HOST_ID_STEP
}

function directoryOf(path: string, config: BrokerConfig, slot: number): string {
  return slot === 0 ? path : `${path}/broker.${idOf(config, slot)}`
}
