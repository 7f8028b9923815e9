/**
 * Derives the client configuration for services from the broker settings of `ottla start`: the listeners, with their SASL
 * mechanisms and certificates. Certificates are reloaded when their files change.
 */
import type { Logger } from '@ottla/base/logging'
import type { ClientTls } from '@ottla/base/tls'
import { bracketed, configFor, optionsOfBroker, type StartOptions } from '@ottla/broker/options'
import type { ListenerTls } from '@ottla/broker/tls'
import { type BrokerConfig, type Listener, localHostOf } from '@ottla/config'
import type { ClusterAddress, ServiceConfig } from '@ottla/service/host'
import {
  forClients,
  hasCertifiedCallers,
  hasSasl,
  lacksPasswords,
  listenerForUsers,
  passwordMechanisms,
  plainUsers,
  wantsCertificate,
} from './client-listeners.ts'

export interface ServingAddresses {
  /** The advertised addresses, as comma-separated HOST:PORT. */
  readonly bootstrap: string
  /** The port of the first listener; null with several brokers. */
  readonly port: number | null
}

type Addresses = Pick<ServiceConfig, 'cluster' | 'listeners'>

export class BrokerAccess implements Disposable {
  readonly #options: StartOptions
  readonly #brokers: ServingAddresses
  /** The certificates of the listeners that use TLS, by listener name. */
  readonly #certificates: ReadonlyMap<string, ListenerTls>
  #current: { readonly addresses: Addresses; readonly tls: readonly ClientTls[] } | null = null

  /** Loads the listener certificates. Rejects with ConfigError if the configuration is invalid. */
  static async open(options: StartOptions, brokers: ServingAddresses): Promise<BrokerAccess> {
    const { config } = configFor(options)
    const certificates = new Map<string, ListenerTls>()
    for (const listener of config.listeners) {
      if (!listener.securityProtocol.endsWith('SSL')) continue
      certificates.set(listener.name, await certificatesOf(listener, config, options.ports))
    }
    return new BrokerAccess(options, brokers, certificates)
  }

  private constructor(
    options: StartOptions,
    brokers: ServingAddresses,
    certificates: ReadonlyMap<string, ListenerTls>,
  ) {
    this.#options = options
    this.#brokers = brokers
    this.#certificates = certificates
  }

  /** The addresses and TLS settings for services. Returns new objects after the certificates have changed. */
  get addresses(): Addresses {
    const tls = [...this.#certificates.values()].map(({ visitor }) => visitor)
    const isSame = this.#current?.tls.every((one, i) => one === tls[i]) === true
    if (!isSame) this.#current = { tls, addresses: this.#newAddresses() }
    return this.#current!.addresses
  }

  /** The address for a service's own client. It uses the inter-broker listener, on which every broker can reach every other broker. */
  get clusterForServices(): ClusterAddress {
    const { config } = configFor(this.#options)
    const listener =
      config.listeners.find(({ name }) => name === config.interBrokerListenerName) ?? listenerForUsers(config)
    const cluster = this.#clusterAt(config, listener)
    return wantsCertificate(config, listener) ? cluster : { ...cluster, identity: null }
  }

  #newAddresses(): Addresses {
    const { config } = configFor(this.#options)
    return {
      cluster: this.#clusterForOthers(config),
      listeners: Object.fromEntries(forClients(config).map((one) => [one.name, this.#clusterAt(config, one)])),
    }
  }

  /**
   * Returns the address for callers that did not connect to a client listener. Such callers have presented no certificate to a listener,
   * but may have presented a certificate to the HTTP endpoint.
   */
  #clusterForOthers(config: BrokerConfig): ClusterAddress {
    const listener = listenerForUsers(config)
    const cluster = this.#clusterAt(config, listener)
    if (hasSasl(listener) && hasCertifiedCallers(this.#options, config, listener)) return cluster
    return { ...cluster, identity: null, lacksCertificate: wantsCertificate(config, listener) }
  }

  #clusterAt(config: BrokerConfig, listener: Listener): ClusterAddress {
    const certificates = this.#certificates.get(listener.name)
    // Send no client certificate for SASL users if client certificates are optional on this listener: a user may have no certificate, and
    // the brokers may not trust the listener's own certificate.
    const isShown = !hasSasl(listener) || wantsCertificate(config, listener)
    return {
      ...addressesOf(this.#options, this.#brokers, config.listeners.indexOf(listener)),
      mechanisms: passwordMechanisms(config, listener),
      plainUsers: plainUsers(config, listener),
      lacksPasswords: lacksPasswords(config, listener),
      tls: certificates?.visitor ?? null,
      identity: isShown ? (certificates?.peer.identity ?? null) : null,
    }
  }

  [Symbol.dispose](): void {
    for (const certificates of this.#certificates.values()) certificates[Symbol.dispose]()
  }
}

/** A logger that discards everything, because the broker itself already logs certificate problems. */
const NOOP_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => NOOP_LOGGER }

async function certificatesOf(
  listener: Listener,
  config: BrokerConfig,
  ports: StartOptions['ports'] = {},
): Promise<ListenerTls> {
  const [{ ListenerTls }, { NodeDisk }, { systemClock }, { systemTimers }] = await Promise.all([
    import('@ottla/broker/tls'),
    import('@ottla/base/disk'),
    import('@ottla/base/time'),
    import('@ottla/base/time'),
  ])
  const { certificateFiles: files = new NodeDisk(), clock = systemClock, timers = systemTimers } = ports
  const kind = { name: listener.name, hasSasl: hasSasl(listener), isBetweenBrokers: false, hasPeers: true }
  return new ListenerTls({ ...kind, config: () => config, files, clock, timers, logger: NOOP_LOGGER })
}

/** Returns the brokers' addresses for the listener with the given index. */
export function addressesOf(
  options: StartOptions,
  { bootstrap, port }: ServingAddresses,
  listenerIndex: number,
): Pick<ClusterAddress, 'bootstrap' | 'shortcuts'> {
  if (port === null) {
    const addresses = bootstrap.split(',').map((first, i) => {
      if (listenerIndex === 0) return first
      const { advertisedHost, advertisedPort } = configFor(optionsOfBroker(options, i + 1)).config.listeners[
        listenerIndex
      ]!
      return `${bracketed(advertisedHost)}:${advertisedPort}`
    })
    return { bootstrap: addresses.join(','), shortcuts: [] }
  }
  const { listeners } = configFor(options).config
  const portAt = (i: number): number => (i === 0 ? port : listeners[i]!.bindPort)
  const shortcuts = listeners.map((listener, i) => ({
    advertised: `${listener.advertisedHost}:${listener.advertisedPort || portAt(i)}`,
    host: localHostOf(listener, listeners),
    port: portAt(i),
  }))
  const { advertisedHost, advertisedPort } = listeners[listenerIndex]!
  return { bootstrap: `${bracketed(advertisedHost)}:${advertisedPort || port}`, shortcuts }
}
