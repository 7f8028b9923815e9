/**
 * The listeners of a broker, and the resources that they share: connection limits, certificates and request buffers. Outgoing connections
 * to other brokers use the certificates and credentials of these listeners too.
 */
import type { ByteBudget } from '@ottla/base'
import type { Connection } from '@ottla/base/network'
import type { Timer } from '@ottla/base/time'
import type { ClientTls, ServerTls } from '@ottla/base/tls'
import { type BrokerConfig, brokerCredentials, type Listener, misleadingAddresses, sharesPort } from '@ottla/config'
import type { MetadataImage, SecurityProtocol } from '@ottla/metadata'
import { IDLE_MS } from '@ottla/storage'
import type { RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import type { ConnectionLimits } from '../network/connection-limits.ts'
import { FramePool } from '../network/frame-pool.ts'
import { BrokerListener, type ListenerOptions } from '../network/listener.ts'
import type { ListenerTls, ListenerTlsOptions } from '../network/listener-tls.ts'
import { RequestMemory } from '../network/request-memory.ts'
import type { SendScheduler } from '../network/send-scheduler.ts'
import { TurnBudget } from '../network/turn-budget.ts'
import type { Authorizer } from '../security/authorizer.ts'
import type { SaslMechanism } from '../security/sasl/mechanism.ts'
import type { SaslOptions } from '../security/sasl/mechanisms.ts'
import type { BrokerPorts, StartOptions } from '../start-options.ts'

/** The pseudo listener name under which the HTTP endpoint's TLS settings are configured. */
const HTTP = 'HTTP'
const FRAME_POOL_BYTES_MAX = 32 * 1_048_576
/** The buffer pool is limited to a fraction of the request budget, because pooled buffers are not charged to that budget. */
const POOL_DIVISOR = 4

interface Options {
  readonly ports: BrokerPorts
  readonly limits: ConnectionLimits
  readonly sends: SendScheduler
  readonly authorizer: Authorizer
  /** Whether this is a single-broker cluster, which has no inter-broker connections. */
  readonly isAlone: boolean
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
}

export class BrokerListeners implements AsyncDisposable {
  readonly #options: Options
  readonly #stack = new AsyncDisposableStack()
  readonly #listeners: BrokerListener[] = []
  /** The certificates of the TLS listeners, by listener name. */
  readonly #certificates = new Map<string, ListenerTls>()
  #idleTimer: Timer | null = null
  /** The configuration that was current when the host names in the connection limits were last resolved. */
  #learned: BrokerConfig | null = null

  constructor(options: Options) {
    this.#options = options
  }

  /** The bound ports, in the order in which the listeners are configured. Empty before `open`. */
  get ports(): number[] {
    return this.#listeners.map(({ port }) => port)
  }

  /**
   * Binds all addresses. Until `serve` is called, connecting clients wait, or are redirected to other brokers. After a restart within the
   * process, a listener with port 0 keeps its port from `boundBefore`.
   */
  async open(
    requests: RequestDispatcher,
    {
      services,
      frames,
      replyBytes,
      boundBefore,
    }: { readonly frames: ByteBudget; readonly boundBefore: readonly number[] } & Pick<ListenerOptions, 'replyBytes'> &
      Pick<StartOptions, 'services'>,
  ): Promise<void> {
    const { ports, config, limits, authorizer } = this.#options
    const { network, clock, timers, logger } = ports
    const { listeners } = config()
    const pool = new FramePool({ bytesMax: Math.min(FRAME_POOL_BYTES_MAX, frames.bytesMax / POOL_DIVISOR) })
    this.#freeIdleLater(pool)
    this.#stack.defer(() => this.#idleTimer?.cancel())
    const turn = new TurnBudget({ clock, timers })
    const memory = { frames: new RequestMemory(frames), replyBytes }
    for (const warning of misleadingAddresses(listeners, config().isSet('advertised.listeners')))
      logger.warn(warning, { event: 'listener.address-misleading' })
    await this.#learnHosts()
    for (const [i, wanted] of listeners.entries()) {
      const listener = await BrokerListener.open({
        ...(await this.#security(wanted)),
        name: wanted.name,
        host: wanted.bindHost,
        port: boundBefore[i] ?? wanted.bindPort,
        isOneFamily: sharesPort(wanted, listeners),
        network,
        limits,
        requests,
        ...memory,
        ...(services && { http: (request) => services.respond(request, wanted.name) }),
        findHttpOwner: async (begin) => (await services?.ownerOf?.(begin, wanted.name)) ?? null,
        pool,
        turn,
        sends: this.#options.sends,
        clock,
        timers,
        logger,
        config,
        othersServe: () => this.#isAnotherBrokerServing(),
        enforceConnectionLimit: () => this.#closeExcess(),
        authorizer,
      })
      this.#listeners.push(this.#stack.use(listener))
    }
  }

  serve(): void {
    for (const listener of this.#listeners) listener.serve()
  }

  /** Serves a loopback connection from this broker, and treats it as an inter-broker connection. */
  serveLoopback(connection: Connection): void {
    const { nodeId, interBrokerListenerName } = this.#options.config()
    this.#listeners.find(({ name }) => name === interBrokerListenerName)!.serveLoopback(connection, nodeId)
  }

  /** Called with each new metadata image. */
  publish({ quotas }: MetadataImage, config: BrokerConfig): void {
    const areRatesChanged = this.#options.limits.rates.publish(quotas)
    if (config !== this.#learned) this.#closeExcess()
    if (this.#listeners.length > 0 && (areRatesChanged || config !== this.#learned)) void this.#learnHosts()
  }

  /**
   * Returns the TLS settings for connecting to the given listener of a peer. During a rolling change of `inter.broker.listener.name`, the
   * controller may use a different listener than this broker.
   */
  peerTlsFor(listener: string): ClientTls | null {
    const own = this.#options.config().interBrokerListenerName
    return (this.#certificates.get(listener) ?? this.#certificates.get(own))?.peer ?? null
  }

  /**
   * Returns the credentials for connecting to the given listener of a peer. As with `peerTlsFor`, this broker may not have the listener
   * that the controller uses.
   */
  credentialsFor(listener: string): ReturnType<typeof brokerCredentials> {
    const config = this.#options.config()
    const isOwn = config.listeners.some(({ name }) => name === listener)
    return brokerCredentials(config, isOwn ? listener : config.interBrokerListenerName)
  }

  /** Returns a function that supplies the HTTP endpoint's certificates for each new connection. Rejects with ConfigError. */
  async httpCertificates(): Promise<() => ServerTls> {
    const { ports, config } = this.#options
    const { certificateFiles: files, clock, timers, logger } = ports
    const { ListenerTls } = await import('../network/listener-tls.ts')
    // Browsers authenticate with a password, so a client certificate is requested only if the HTTP listener's own setting requires it.
    const kind = { name: HTTP, hasSasl: true, isBetweenBrokers: false, hasPeers: false }
    const certificates = this.#stack.use(new ListenerTls({ ...kind, config, files, clock, timers, logger }))
    return () => certificates.settings
  }

  /** Schedules the release of idle buffers, at the same interval at which idle logs release their memory. */
  #freeIdleLater(pool: FramePool): void {
    this.#idleTimer = this.#options.ports.timers.after(IDLE_MS, () => {
      pool.freeIdle()
      this.#options.sends.slices.freeIdle()
      this.#freeIdleLater(pool)
    })
  }

  /** As in Kafka, closes the least recently used client connections in excess of `max.connections`. */
  #closeExcess(): void {
    const { config, limits, ports } = this.#options
    const excess = limits.excess(config())
    if (excess === 0) return
    const all = this.#listeners
      .filter(({ name }) => !config().isOnlyForBrokers(name))
      .flatMap((one) => [...one.connections])
    const staying = all.filter(({ isOfBroker, isLeaving }) => !isOfBroker && !isLeaving)
    const leaving = all.filter(({ isLeaving }) => isLeaving).length
    const times = new Map(staying.map((connection) => [connection, connection.idleSinceMs()]))
    const doomed = staying.sort((a, b) => times.get(a)! - times.get(b)!).slice(0, Math.max(0, excess - leaving))
    if (doomed.length === 0) return
    for (const connection of doomed) connection.destroy()
    ports.logger.warn('Closed the least recently used connections in excess of max.connections', {
      event: 'connection.excess-closed',
      connections: doomed.length,
    })
  }

  async #learnHosts(): Promise<void> {
    const { ports, limits } = this.#options
    const config = this.#options.config()
    this.#learned = config
    for (const host of await limits.learnHosts(config, ports.addressOf)) {
      ports.logger.warn(`Cannot resolve ${host}, so its connection limit has no effect`, {
        event: 'connection.limit-host-unresolved',
      })
    }
  }

  async #security({ name, securityProtocol }: Listener): Promise<ListenerSecurity> {
    const { ports, isAlone, config, image } = this.#options
    const { certificateFiles: files, clock, timers, logger, random } = ports
    const isBetweenBrokers = name === config().interBrokerListenerName && !isAlone
    const kind = { name, isBetweenBrokers, hasPeers: !isAlone }
    const options = { config, image, ...kind, files, clock, timers, logger, random }
    const security = await listenerSecurity(securityProtocol, options)
    for (const mechanism of security.mechanisms?.values() ?? []) this.#stack.defer(() => mechanism[Symbol.dispose]?.())
    if (security.tls !== undefined) this.#certificates.set(name, this.#stack.use(security.tls))
    return security
  }

  /**
   * Whether another broker is serving. This checks the sessions, because a broker that failed at the same time as this broker may not be
   * fenced yet.
   */
  #isAnotherBrokerServing(): boolean {
    const { brokers, sessions } = this.#options.image()
    const { nodeId } = this.#options.config()
    return brokers.values().some(({ id, fenced }) => id !== nodeId && !fenced && sessions.has(id))
  }

  /** Completes the requests in flight, and closes all connections. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

interface ListenerSecurity {
  /** The listener's certificates. The caller must dispose them. */
  readonly tls?: ListenerTls
  /** The SASL mechanisms, keyed by name. The caller must dispose them. */
  readonly mechanisms?: ReadonlyMap<string, SaslMechanism>
}

/**
 * Creates the certificates (for TLS) and the mechanisms (for SASL) that a listener's security protocol needs. The code is loaded lazily,
 * because most brokers use neither. Rejects with ConfigError.
 */
async function listenerSecurity(
  protocol: SecurityProtocol,
  options: Omit<ListenerTlsOptions, 'hasSasl'> & SaslOptions,
): Promise<ListenerSecurity> {
  const [hasSasl, hasTls] = [protocol.startsWith('SASL_'), protocol.endsWith('SSL')]
  const mechanisms = hasSasl
    ? await (await import('../security/sasl/mechanisms.ts')).saslMechanisms(options)
    : undefined
  await using opened = new AsyncDisposableStack()
  for (const mechanism of mechanisms?.values() ?? []) opened.defer(() => mechanism[Symbol.dispose]?.())
  const tls = hasTls ? new (await import('../network/listener-tls.ts')).ListenerTls({ ...options, hasSasl }) : undefined
  opened.move()
  return { ...(mechanisms && { mechanisms }), ...(tls && { tls }) }
}
