/** The options with which a program or the command line starts a broker, and the configuration that results from them. */

import type { Random } from '@ottla/base'
import type { BlockingDisk, Disk } from '@ottla/base/disk'
import type { HttpAnswer, HttpHandler, HttpRequest } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import type { Network } from '@ottla/base/network'
import type { ObjectStore } from '@ottla/base/objects'
import type { Probes } from '@ottla/base/probes'
import type { Threads } from '@ottla/base/threads'
import type { Clock, Timers } from '@ottla/base/time'
import {
  type BrokerConfig,
  ConfigError,
  type ConfigSources,
  type IgnoredKey,
  isEveryAddress,
  type Listener,
  type LoadedConfig,
  loadConfig,
} from '@ottla/config'
import type { MetadataStore, SupportedFeature } from '@ottla/metadata'
import type { TailBudget } from '@ottla/storage'
import type { JournalLimits } from '@ottla/storage/journal'

export interface StartOptions {
  /** `memory` uses no disk, and all records are gone when the process ends: for tests. */
  readonly storage?: 'disk' | 'memory'
  /** The address for clients. Default: 127.0.0.1, which only this machine reaches. */
  readonly host?: string
  /** Default: 9092. Port 0 takes a free port, which `bootstrap` then names. */
  readonly port?: number
  /** The address that the broker tells its clients, as HOST:PORT, if it differs from `host` and `port`. */
  readonly advertise?: string
  /** Default: `./data`. */
  readonly dataDirectory?: string
  /** Settings by Kafka's names. They override those of `files`. */
  readonly settings?: { readonly [name: string]: string }
  /** The texts of configuration files. A later file overrides an earlier one. */
  readonly files?: readonly { readonly name: string; readonly text: string }[]
  /** The address of the HTTP endpoint with /live, /ready and /metrics. */
  readonly http?: {
    readonly host: string
    readonly port: number
    /** With the certificates that `listener.name.http.ssl.…` and `ssl.…` name, as a listener has them. */
    readonly tls?: boolean
    /** Answers all other paths, instead of `services`. The reference lists it, so applications may use it. @internal */
    readonly console?: HttpHandler
  }
  /** What `ottla start` serves over HTTP beside the broker. @internal */
  readonly services?: HttpServices
  /** Names of further settings, which the broker accepts unchecked and does not use: those of services. @internal */
  readonly foreignSettings?: readonly string[]
  /**
   * Users for SCRAM in the form of Kafka's `--add-scram`, such as `SCRAM-SHA-256=[name=alice,password=alice-secret]`. A user that
   * exists stays as it is, and one that was removed does not come back.
   */
  readonly addScram?: readonly string[]
  /** Replaces the machine's clock, disk, network and so on. @internal */
  readonly ports?: Partial<BrokerPorts>
}

/** What the host of services gives a broker. */
export interface HttpServices {
  /** For HTTP requests at the listener for clients with this name. Without a name: for other paths than the broker's own at `http`. */
  answer(request: HttpRequest, listener?: string): Promise<HttpAnswer>
  /** Is added to /metrics. Never rejects. */
  metrics(): Promise<string>
}

/** The ports that threads need. */
export type ThreadPorts = Pick<BrokerPorts, 'disk' | 'clock' | 'timers'>

/** Everything outside of the broker that it uses. */
export interface BrokerPorts {
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly logger: Logger
  readonly disk: BlockingDisk
  readonly network: Network
  /** Where certificates are read: the machine's disk, also if the storage is in memory. */
  readonly certificateFiles: Pick<Disk, 'readFile' | 'stat'>
  /** Called once, after the data directory is locked. The broker disposes the store. */
  readonly openStore: (directory: string, config: BrokerConfig) => Promise<MetadataStore>
  /** Called once, with `remote.log.storage.system.enable`. The broker disposes the store. */
  readonly openObjects: (place: string) => Promise<ObjectStore>
  /** The feature levels that the broker supports. Tests of mixed versions change them. */
  readonly features: readonly SupportedFeature[]
  /** How many files the process may have open. */
  readonly openFilesMax: () => number
  /** How much memory the broker may use: its part of it where several brokers share a container or machine. */
  readonly memoryBytesMax: () => number
  /** Called once. Makes the memory in which all logs keep their newest records, `bytesMax` in all. */
  readonly openTail: (bytesMax: number) => TailBudget
  /** Called for compaction, and for the inspection of compressed batches. The broker disposes the threads. */
  readonly openThreads: (ports: ThreadPorts) => Threads
  /** A text that is different after each start of the machine. Null if the machine has none. */
  readonly bootId: () => string | null
  /** The first address of a host; an address is its own. Rejects with the system's error. */
  readonly addressOf: (host: string) => Promise<string>
  /** The resident memory of the process, for the metrics. */
  readonly residentBytes: () => number
  /** For tests. See `Journal`. */
  readonly journalLimits?: JournalLimits
  /** For the simulator. */
  readonly probes?: Probes | undefined
}

export const DEFAULTS = {
  listeners: 'PLAINTEXT://127.0.0.1:9092',
  'log.dirs': './data',
}
/** What a disk in memory does not need. */
const MEMORY_DEFAULTS = { ...DEFAULTS, 'log.journal': 'false' }

/** Throws ConfigError. */
export function configFor(options: StartOptions): LoadedConfig {
  const { storage = 'disk', files = [], host, port, advertise, dataDirectory, foreignSettings = [] } = options
  if (storage !== 'disk' && storage !== 'memory')
    throw new ConfigError([`Cannot use storage "${storage}": expected "disk" or "memory"`])
  // A program without types may give numbers.
  const settings = Object.fromEntries(Object.entries(options.settings ?? {}).map(([name, value]) => [name, `${value}`]))
  const overrides: Record<string, string> = { ...settings }
  if (host !== undefined || port !== undefined) {
    const listener = `PLAINTEXT://${bracketed(host ?? '127.0.0.1')}:${port ?? 9092}`
    overrides['listeners'] = listener
    // `host` and `port` replace the file's listener, so they replace its advertised address too. A wildcard address cannot be
    // advertised; then the file's stays.
    if (files.length > 0 && !isEveryAddress(host ?? '127.0.0.1')) overrides['advertised.listeners'] ??= listener
  }
  if (advertise !== undefined) overrides['advertised.listeners'] = `PLAINTEXT://${advertise}`
  if (dataDirectory !== undefined) overrides['log.dirs'] = dataDirectory
  const defaults = storage === 'memory' ? MEMORY_DEFAULTS : DEFAULTS
  const isListenerReplaced = overrides['listeners'] !== settings['listeners']
  const hasReplaced = isListenerReplaced || dataDirectory !== undefined
  const given = hasReplaced ? withoutOptions({ files, overrides: settings, foreignSettings }) : null
  const isLessSecure = isListenerReplaced && given?.listeners.some(isSecured) === true
  const loaded = loadConfig({
    defaults,
    files,
    overrides,
    foreignSettings,
    hasHttps: options.http?.tls === true,
    hasOtherListeners: isListenerReplaced && given !== null && !isLessSecure,
  })
  const replaced = [
    ...(isLessSecure ? [REPLACED_LISTENERS] : []),
    ...(dataDirectory === undefined || given === null ? [] : replacedDirectories(given, dataDirectory)),
  ]
  return { ...loaded, ignored: [...loaded.ignored, ...replaced] }
}

const REPLACED_LISTENERS: IgnoredKey = {
  key: 'listeners',
  reason: 'the specified address replaces it, so clients need neither TLS nor authentication',
  isWarning: true,
}

function isSecured({ securityProtocol }: Listener): boolean {
  return securityProtocol !== 'PLAINTEXT'
}

/** Several brokers on a machine have a directory each in that of the file, or in another one. */
function replacedDirectories(given: BrokerConfig, dataDirectory: string): IgnoredKey[] {
  const key = ['log.dirs', 'log.dir'].find((name) => given.isSet(name))
  const isInside = `${dataDirectory}/`.startsWith(`${given.logDirs.join()}/`)
  if (key === undefined || isInside) return []
  const reason = `the broker stores its data in ${dataDirectory}, because --data and --brokers take precedence`
  return [{ key: `${key}=${given.text(key)}`, reason, isWarning: true }]
}

/** What the files and the settings say without the options beside them; null if they say nothing. */
function withoutOptions(
  sources: Required<Pick<ConfigSources, 'files' | 'overrides' | 'foreignSettings'>>,
): BrokerConfig | null {
  if (sources.files.length === 0 && Object.keys(sources.overrides).length === 0) return null
  try {
    return loadConfig({ ...sources, defaults: { listeners: DEFAULTS.listeners } }).config
  } catch (error) {
    // The files are for another machine, perhaps, and could not be used without the address.
    if (!(error instanceof ConfigError)) throw error
    return null
  }
}

/** Puts an IPv6 address in brackets, because it has colons of its own. */
export function bracketed(host: string): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]` : host
}

export function httpUrl({ host, tls = false }: NonNullable<StartOptions['http']>, port: number): string {
  return `${tls ? 'https' : 'http'}://${bracketed(host)}:${port}`
}
