/**
 * Owns the threads of the services that have been used in this process, and connects the services to this process's
 * brokers.
 */

import { parseJaas } from '@ottla/base'
import { NodeDisk } from '@ottla/base/disk'
import { type Logger, NodeLogger } from '@ottla/base/logging'
import { memoryBytesMax } from '@ottla/base/process'
import { nodeBackgroundThreads as threads } from '@ottla/base/threads'
import { systemClock, systemTimers as timers } from '@ottla/base/time'
import { type ClientTls, clientTls } from '@ottla/base/tls'
import type { Broker } from '@ottla/broker'
import { configFor, type StartOptions } from '@ottla/broker/options'
import { servicePrincipal } from '@ottla/broker/service-principal'
import type { OwnIdentity, Traffic } from '@ottla/service/host'
import { BALANCER, HEALTH, type ServiceEntry, settingsOf } from '../services.ts'
import type { BalancerHost } from './balancer-host.ts'
import { BrokerAccess, type ServingAddresses } from './broker-access.ts'
import { listenerForUsers } from './client-listeners.ts'
import { portPolicy } from './port-policy.ts'
import { RegisteredIds } from './registered-ids.ts'
import type { Handler } from './request-channel.ts'
import { ServiceThread } from './service-thread.ts'

export interface ServingBrokers extends ServingAddresses {
  readonly traffic: () => Promise<Traffic>
  /**
   * Signs a forwarded principal. Absent in the supervisor process, which runs no broker and serves only local callers.
   */
  readonly signPrincipal?: Broker['signPrincipal']
  /** Absent in the supervisor process. Returns null while the cluster is on hold. */
  readonly auditTrail?: () => Broker['auditTrail']
  /** Returns the settings of the controller, if it is in this process. Absent where the balancer does not run. */
  readonly controllerConfig?: () => Broker['controllerConfig']
}

type Host = ServingBrokers & { readonly dispatch: Handler }

export class HostedServices implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack()
  readonly #options: StartOptions
  readonly #brokers: Host
  readonly #access: BrokerAccess
  readonly #threads = new Map<string, ServiceThread>()
  #balancer: BalancerHost | null = null

  /** Creates the service host. Rejects with ConfigError if the configuration is invalid. */
  static async open(options: StartOptions, brokers: Host): Promise<HostedServices> {
    return new HostedServices(options, brokers, await BrokerAccess.open(options, brokers))
  }

  private constructor(options: StartOptions, brokers: Host, access: BrokerAccess) {
    this.#options = options
    this.#brokers = brokers
    this.#access = this.#stack.use(access)
  }

  /**
   * Returns the service's thread, and starts a new thread after the listeners or their certificates have changed. The
   * old thread completes its responses, and exits when it is idle.
   */
  threadOf(service: ServiceEntry): ServiceThread {
    const { addresses } = this.#access
    const known = this.#threads.get(service.name)
    if (known?.config.cluster === addresses.cluster) return known
    known?.retire()
    const { name, access } = service
    const { config } = configFor(this.#options)
    const settings = settingsOf(service, (name) => (config.isSet(name) ? config.text(name) : null))
    const policy = { ...portPolicy(this.#access.config, this.#options.http), providerTls: this.#providerTls(settings) }
    const thread = new ServiceThread({
      config: { name, access, policy, settings, ...addresses, own: this.#identityOf(service) },
      threads,
      timers,
      logger: this.#logger,
      traffic: this.#brokers.traffic,
      dispatch: this.#brokers.dispatch,
      audit: config.boolean('audit.enable')
        ? { service: name, trail: () => this.#brokers.auditTrail?.() ?? null }
        : undefined,
      memoryBytesMax: (this.#options.ports?.memoryBytesMax ?? memoryBytesMax)(),
    })
    this.#threads.set(service.name, this.#stack.use(thread))
    return thread
  }

  /**
   * Runs the balancer until its host ends (`BalancerHost.run`). Its thread then ends too, so that no later run has its
   * memory.
   */
  async runBalancer(signal: AbortSignal): Promise<void> {
    const { BalancerHost } = await import('./balancer-host.ts')
    this.#balancer = new BalancerHost({
      config: this.#brokers.controllerConfig!,
      query: (url) => this.threadOf(BALANCER).query(url),
      trail: () => this.#brokers.auditTrail?.() ?? null,
      timers,
      logger: this.#logger,
    })
    await this.#balancer.run(signal)
    this.#balancer = null
    const thread = this.#threads.get(BALANCER.name)
    this.#threads.delete(BALANCER.name)
    await thread?.[Symbol.asyncDispose]()
  }

  get balancer(): BalancerHost | null {
    return this.#balancer
  }

  /** A service that signs browsers in trusts the CAs with which the brokers fetch the provider's keys. */
  #providerTls(settings: Readonly<Record<string, string>>): ClientTls | undefined {
    if (settings['oidc.issuer'] === undefined) return undefined
    const { config } = this.#access
    const of = { listener: listenerForUsers(config).name, mechanism: 'OAUTHBEARER' }
    const options = parseJaas(config.mechanismText(of, 'sasl.jaas.config') ?? '')?.options
    const files = this.#options.ports?.certificateFiles ?? new NodeDisk()
    return clientTls({ setting: (name) => options?.get(name) ?? null, readFile: (path) => files.readFile(path) })
  }

  /** Returns the schema id validator. The caller should retain it, because it holds a cache. */
  registeredIds(registry: ServiceEntry): RegisteredIds {
    const query = async (url: string): Promise<unknown> => await this.threadOf(registry).query(url)
    return new RegisteredIds({ query, clock: systemClock, logger: this.#logger })
  }

  get #logger(): Logger {
    return this.#options.ports?.logger ?? new NodeLogger({ clock: systemClock, level: 'error', format: 'human' })
  }

  async metrics(): Promise<string> {
    // The health monitor has its own metrics, and its thread is busy during a scrape.
    const threads = this.#threads.values().filter(({ config }) => config.name !== HEALTH.name)
    const ofThreads = await Promise.all(Array.from(threads, (thread) => thread.metrics()))
    return ofThreads.join('') + (this.#balancer?.metrics() ?? '')
  }

  /**
   * Returns the identity of the service's own client. The supervisor cannot sign principals, so its services connect
   * anonymously.
   */
  #identityOf({ name, owns }: ServiceEntry): OwnIdentity | undefined {
    const principal = owns && servicePrincipal(name, owns)
    const signed = principal && this.#brokers.signPrincipal?.({ address: '127.0.0.1', principal })
    return signed ? { cluster: this.#access.clusterForServices, signed } : undefined
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}
