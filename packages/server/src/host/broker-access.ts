/**
 * Derives the client configuration for services from the listeners of `ottla start`, with their SASL mechanisms and
 * certificates. It follows the brokers in this process. A supervisor has none, so it loads the certificates of the
 * static listeners itself, with the dynamic settings of its first broker.
 */
import { SILENT_LOGGER } from '@ottla/base/logging'
import {
  bracketed,
  configFor,
  type OpenListener,
  optionsOfBroker,
  portsFor,
  type StartOptions,
} from '@ottla/broker/options'
import type { ListenerTls } from '@ottla/broker/tls'
import { type BrokerConfig, type Listener, localHostOf } from '@ottla/config'
import type { ClusterAddress, ServiceConfig } from '@ottla/service/host'
import {
  hasCertifiedCallers,
  hasSasl,
  hasTls,
  lacksPasswords,
  listenerForUsers,
  oauthOf,
  passwordMechanisms,
  plainUsers,
  wantsCertificate,
} from './client-listeners.ts'

export interface ServingAddresses {
  /** The advertised addresses, as comma-separated HOST:PORT. */
  readonly bootstrap: string
  /** The port of the first listener; null with several brokers. */
  readonly port: number | null
  /** Returns the open listeners of the brokers in this process. Absent in a supervisor. */
  readonly listeners?: () => readonly OpenListener[]
  /** Returns the dynamic listener settings of a supervisor's first broker. It is a new map after each change. */
  readonly listenerSettings?: () => ReadonlyMap<string, string>
}

type Addresses = Pick<ServiceConfig, 'cluster' | 'listeners'>

export class BrokerAccess implements Disposable {
  readonly #options: StartOptions
  readonly #brokers: ServingAddresses
  /**
   * The listeners of the static settings, whose certificates this object owns. Empty if the brokers are in this
   * process.
   */
  readonly #static: readonly OpenListener[]
  /** The addresses, and the listeners and certificates from which they were derived. */
  #current: { readonly addresses: Addresses; readonly sources: readonly unknown[] } | null = null

  /** Rejects with ConfigError if the configuration is invalid. */
  static async open(options: StartOptions, brokers: ServingAddresses): Promise<BrokerAccess> {
    const { config } = configFor(options)
    const current = followed(config, brokers)
    const listeners: OpenListener[] = []
    for (const listener of brokers.listeners === undefined ? config.listeners : []) {
      const tls = hasTls(listener) ? await certificatesOf(listener, current, options) : null
      listeners.push({ ...listener, config, tls })
    }
    return new BrokerAccess(options, brokers, listeners)
  }

  private constructor(options: StartOptions, brokers: ServingAddresses, listeners: readonly OpenListener[]) {
    this.#options = options
    this.#brokers = brokers
    this.#static = listeners
  }

  /** The settings of the first broker, with its current listeners. */
  get config(): BrokerConfig {
    return this.#listeners[0]!.config
  }

  /**
   * The addresses and TLS settings for services. Returns new objects after the listeners or their certificates have
   * changed.
   */
  get addresses(): Addresses {
    for (const { tls } of this.#static) if (tls?.isOutdated === true) tls.reload()
    const sources = this.#listeners.flatMap((listener) => [listener, listener.tls?.visitor])
    const known = this.#current?.sources
    const isSame = known?.length === sources.length && known.every((one, i) => one === sources[i])
    if (!isSame) this.#current = { sources, addresses: this.#newAddresses() }
    return this.#current!.addresses
  }

  /**
   * The address for a service's own client. It uses the inter-broker listener, on which every broker can reach every
   * other broker.
   */
  get clusterForServices(): ClusterAddress {
    const listener = this.#named(this.config.interBrokerListenerName)
    const cluster = this.#clusterAt(listener)
    return wantsCertificate(listener.config, listener) ? cluster : { ...cluster, identity: null }
  }

  get #listeners(): readonly OpenListener[] {
    return this.#brokers.listeners?.() ?? this.#static
  }

  /** A configured listener that has failed to open is replaced by the first one. */
  #named(name: string): OpenListener {
    return this.#listeners.find((listener) => listener.name === name) ?? this.#listeners[0]!
  }

  #newAddresses(): Addresses {
    return {
      cluster: this.#clusterForOthers(),
      listeners: Object.fromEntries(this.#listeners.map(({ name }) => [name, this.#clusterAt(this.#named(name))])),
    }
  }

  /**
   * Returns the address for callers that did not connect to a client listener. Such callers have presented no
   * certificate to a listener, but may have presented a certificate to the HTTP endpoint.
   */
  #clusterForOthers(): ClusterAddress {
    const { config } = this
    const listener = this.#named(listenerForUsers(config).name)
    const cluster = this.#clusterAt(listener)
    if (hasSasl(listener) && hasCertifiedCallers(this.#options, config, listener)) return cluster
    return { ...cluster, identity: null, lacksCertificate: wantsCertificate(config, listener) }
  }

  #clusterAt(listener: OpenListener): ClusterAddress {
    const { config, tls } = listener
    // Send no client certificate for SASL users if client certificates are optional on this listener: a user may have
    // no certificate, and the brokers may not trust the listener's own certificate.
    const isShown = !hasSasl(listener) || wantsCertificate(config, listener)
    return {
      ...this.#addressesOf(listener),
      ...(config.isOnlyForBrokers(listener.name) && { isInterBroker: true }),
      mechanisms: passwordMechanisms(config, listener),
      plainUsers: plainUsers(config, listener),
      lacksPasswords: lacksPasswords(config, listener),
      oauth: oauthOf(config, listener),
      tls: tls?.visitor ?? null,
      identity: isShown ? (tls?.peer.identity ?? null) : null,
    }
  }

  #addressesOf(listener: OpenListener): Pick<ClusterAddress, 'bootstrap' | 'shortcuts'> {
    if (this.#static.length > 0) {
      const bootstrap = staticBootstrap(this.#options, this.#brokers.bootstrap, this.#static.indexOf(listener))
      return { bootstrap, shortcuts: [] }
    }
    const all = this.#listeners
    const addresses = all.filter(({ name }) => name === listener.name)
    return {
      bootstrap: addresses.map((one) => `${bracketed(one.advertisedHost)}:${one.advertisedPort}`).join(','),
      shortcuts: all.map((one) => ({
        advertised: `${one.advertisedHost}:${one.advertisedPort}`,
        host: localHostOf(one, all),
        port: one.bindPort,
      })),
    }
  }

  [Symbol.dispose](): void {
    for (const { tls } of this.#static) tls?.[Symbol.dispose]()
  }
}

/**
 * Returns a function that adds the current dynamic listener settings to the static ones. It is called for every
 * request.
 */
function followed(written: BrokerConfig, { listenerSettings }: ServingAddresses): () => BrokerConfig {
  let known: { readonly settings: unknown; readonly config: BrokerConfig } = { settings: undefined, config: written }
  return () => {
    const settings = listenerSettings?.()
    if (settings !== known.settings) known = { settings, config: written.withValues(settings!) }
    return known.config
  }
}

async function certificatesOf(
  listener: Listener,
  config: () => BrokerConfig,
  options: StartOptions,
): Promise<ListenerTls> {
  const { ListenerTls } = await import('@ottla/broker/tls')
  const { certificateFiles: files, environment, clock, timers } = portsFor(options)
  const kind = { name: listener.name, hasSasl: hasSasl(listener), isBetweenBrokers: false, hasPeers: true }
  // The broker itself already logs certificate problems.
  return new ListenerTls({ ...kind, config, files, environment, clock, timers, logger: SILENT_LOGGER })
}

/**
 * Returns the addresses of a supervisor's brokers for the listener with this index. `bootstrap` has those of the first
 * listener.
 */
export function staticBootstrap(options: StartOptions, bootstrap: string, listenerIndex: number): string {
  if (listenerIndex === 0) return bootstrap
  const addresses = bootstrap.split(',').map((_, i) => {
    const { advertisedHost, advertisedPort } = configFor(optionsOfBroker(options, i + 1)).config.listeners[
      listenerIndex
    ]!
    return `${bracketed(advertisedHost)}:${advertisedPort}`
  })
  return addresses.join(',')
}
