/**
 * Hosts the HTTP services in an `ottla start` process. It receives the HTTP requests on the client listeners and on the
 * `--http` address, and routes each by its path. This file is loaded at every startup; all other code is loaded on the
 * first request, so an unused service starts no thread and loads no modules.
 */
import { isMarkedRate } from '@ottla/balance/rate-mark'
import { getOrInsert } from '@ottla/base'
import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { pause, systemClock, systemTimers as timers } from '@ottla/base/time'
import {
  configFor,
  type HealthScope,
  type HttpOwner,
  type HttpServices,
  type JudgedHealth,
  NO_CONSOLE,
  type SchemaIds,
  type StartOptions,
} from '@ottla/broker/options'
import type { Arrival, ServiceRequest, TrustedProxies } from '@ottla/service/host'
import { HEALTH, type ServiceEntry, serviceAt } from '../services.ts'
import type { HealthMonitor } from './health-monitor.ts'
import type { HostedServices, ServingBrokers } from './hosted-services.ts'

const text = (status: number, body: string): HttpResponse => ({ status, contentType: 'text/plain', body })

/**
 * The responses for operational endpoints on a client listener. They are constant, because a listener responds only
 * while its broker is serving.
 */
const OPERATIONAL_RESPONSES: ReadonlyMap<string, HttpResponse> = new Map([
  ['/live', text(200, 'live\n')],
  ['/ready', text(200, 'ready\n')],
  ['/metrics', text(404, 'Start the broker with --http HOST:PORT: /metrics is served on that address\n')],
])

const NOT_SERVING: HttpResponse = {
  status: 503,
  // The body has the same format as all other service errors.
  contentType: 'application/json',
  headers: { 'retry-after': '1' },
  body: '{"message":"The broker is starting or stopping"}\n',
}

const NOT_ON_THIS_PORT = text(
  404,
  'This is the inter-broker listener, which serves only the schema registry and the gateway. The web console is on the other listeners.\n',
)

const THIS_MACHINE = ['127.0.0.1', '::1']
/**
 * Matches the path in the request line. A connection whose first read does not contain the whole path is parsed by the
 * broker's thread.
 */
const REQUEST_PATH = /^[A-Z]+ ([^ ?]+)[ ?]/
const REQUEST_LINE_BYTES_MAX = 512
const BALANCER_CHECK_MS = 2_000

export class ServiceHost implements HttpServices, AsyncDisposable {
  readonly schemaIds: SchemaIds | undefined
  readonly #options: StartOptions
  readonly #services: readonly ServiceEntry[]
  #brokers: ServingBrokers | null = null
  #hosted: Promise<HostedServices> | null = null
  /** The value of `#hosted`, once the balancer has needed it. */
  #balancing: HostedServices | null = null
  /** The health monitor of each broker that has been scraped. */
  readonly #monitors = new Map<number, HealthMonitor>()
  readonly #stop = new AbortController()
  #library: Promise<typeof import('@ottla/service/host')> | null = null
  /** The allowed origins, keyed by service name. */
  readonly #origins = new Map<string, readonly string[]>()
  /** The schema id validator. It is created lazily, when a topic first requires validation. */
  #registeredIds: SchemaIds | null = null
  #proxies: TrustedProxies | null = null

  constructor(options: StartOptions, services: readonly ServiceEntry[]) {
    this.#options = options
    this.#services = services
    const registry = services.find(({ name }) => name === 'registry')
    this.schemaIds = registry && {
      check: (use, rules) => {
        if (this.#registeredIds !== null) return this.#registeredIds.check(use, rules)
        const result = this.#openRegisteredIds(registry).then((ids) => ids.check(use, rules))
        result.catch(() => {})
        return result
      },
    }
  }

  /**
   * Returns the broker options, extended so that the broker forwards its HTTP requests to this host, and has its health
   * judged here.
   */
  added(options: StartOptions): StartOptions {
    return {
      ...options,
      judgeHealth: (scope) => this.#judgeHealth(scope),
      ...(this.#services.length > 0 && { services: this }),
    }
  }

  async #judgeHealth(scope: HealthScope): Promise<JudgedHealth> {
    // If an upgrade has replaced the file, the scrape still gets the broker's own metrics, as with
    // metrics.health=false.
    const module = await import('./health-monitor.ts').catch(() => null)
    if (module === null) return { groups: new Map(), metrics: '' }
    const query = async (url: string): Promise<unknown> => {
      const hosted = this.#brokers && (await this.#open(this.#brokers))
      if (hosted === null || this.#brokers === null) throw new Error('The broker is starting or stopping')
      return await hosted.threadOf(HEALTH).query(url)
    }
    const ports = { clock: systemClock, timers, logger: this.#options.ports?.logger ?? SILENT_LOGGER }
    const open = () => new module.HealthMonitor({ ...ports, query, signal: this.#stop.signal })
    return await getOrInsert(this.#monitors, scope.brokerId, open).judge(scope)
  }

  /**
   * Called when the brokers are serving or on hold. Only the first call counts, because the services keep its object.
   */
  serve(brokers: ServingBrokers): void {
    if (this.#brokers !== null) return
    this.#brokers = brokers
    if (brokers.controllerConfig !== undefined) void this.#hostBalancer(brokers)
  }

  balancerStatus(): string | null {
    const status = this.#balancing?.balancer?.status
    return status == null ? null : JSON.stringify(status)
  }

  /**
   * Runs the balancer whenever the controller is in this process. One that is off still runs to remove a throttle that
   * it has left.
   */
  async #hostBalancer(brokers: ServingBrokers): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      const config = brokers.controllerConfig!()
      if (config !== null && (config.boolean('balancer.enable') || isMarkedRate(config.throttledRate('leader')))) {
        try {
          this.#balancing = await this.#open(brokers)
          await this.#balancing.runBalancer(signal)
        } catch (error) {
          const fields = { event: 'balancer.start-failed', error }
          this.#options.ports?.logger?.error(
            'Cannot start the balancer; retrying. Check the settings of the listeners',
            fields,
          )
        }
      }
      await pause(BALANCER_CHECK_MS, { timers, signal })
    }
  }

  async respond(request: HttpRequest, listener?: string): Promise<HttpResponse> {
    const { serviceRequestOf } = await this.#load()
    const proxies = await this.#trustedProxies()
    const remoteAddress = proxies.callerOf(request.remoteAddress, request.headers['x-forwarded-for'])
    const arrival = this.#arrivalOf({ remoteAddress, principal: request.principal }, listener)
    return await this.#dispatch({ ...serviceRequestOf(request, arrival), remoteAddress }, request.gone)
  }

  async #trustedProxies(): Promise<TrustedProxies> {
    const library = await this.#load()
    this.#proxies ??= new library.TrustedProxies(this.#config().list('http.trusted.proxies'))
    return this.#proxies
  }

  #config(): ReturnType<typeof configFor>['config'] {
    return (this.#brokers?.listeners?.()[0] ?? configFor(this.#options)).config
  }

  async ownerOf(
    begin: Buffer,
    { listener, address }: { listener: string; address: string },
  ): Promise<HttpOwner | null> {
    const path = REQUEST_PATH.exec(begin.toString('latin1', 0, REQUEST_LINE_BYTES_MAX))?.[1]
    const service = path === undefined ? undefined : serviceAt(this.#services, path)?.service
    if (service?.isOnDataPath !== true || this.#brokers === null) return null
    // After a failure the broker's thread serves the connection, and reports the error.
    const [hosted, proxies] = await Promise.all([this.#open(this.#brokers), this.#trustedProxies()]).catch(() => [])
    if (hosted === undefined || this.#brokers === null) return null
    // The requests of a proxy's connection have different callers, whose addresses only this thread can sign.
    if (proxies!.has(address)) return null
    const thread = hosted.threadOf(service)
    return ({ principal, ...connection }) =>
      thread.take(connection, this.#arrivalOf({ remoteAddress: connection.socket.remoteAddress, principal }, listener))
  }

  #arrivalOf(
    { remoteAddress: address, principal }: Pick<HttpRequest, 'remoteAddress' | 'principal'>,
    listener: string | undefined,
  ): Arrival {
    // An anonymous local caller needs no forwarded identity, because the brokers already see this machine's address.
    const isKnown = principal === null && THIS_MACHINE.includes(address)
    const signed = isKnown ? null : this.#brokers?.signPrincipal?.({ address, principal })
    // The signature is copied, because a message to a thread would copy the whole pooled buffer.
    return {
      ...(listener && { listener }),
      ...(signed && { caller: { address, principal, signed: new Uint8Array(signed) } }),
    }
  }

  async #dispatch(request: ServiceRequest, gone: AbortSignal): Promise<HttpResponse> {
    const found = serviceAt(this.#services, request.url)
    // Each request is checked, because a connection that began with the registry may continue with the console.
    if (found?.service.isOnDataPath !== true && this.#isInterBroker(request)) return NOT_ON_THIS_PORT
    const page = request.listener && OPERATIONAL_RESPONSES.get(request.url.split('?', 1)[0]!)
    if (page) return page
    if (found === null) return text(404, NO_CONSOLE)
    const { service, url } = found
    const respond = (): Promise<HttpResponse> => this.#forward(service, { request: { ...request, url }, gone })
    if (service.access?.isForWebApps !== true) return await respond()
    const { respondToWebApp, originsIn } = await this.#load()
    const origins = getOrInsert(this.#origins, service.name, () =>
      originsIn(configFor(this.#options).config.text(`${service.name}.allowed.origins`) ?? ''),
    )
    return await respondToWebApp(request, { origins, respond })
  }

  #isInterBroker({ listener }: ServiceRequest): boolean {
    if (listener === undefined) return false
    return this.#config().isOnlyForBrokers(listener)
  }

  async #forward(
    service: ServiceEntry,
    { request, gone }: { readonly request: ServiceRequest; readonly gone: AbortSignal },
  ): Promise<HttpResponse> {
    if (this.#brokers === null) return NOT_SERVING
    try {
      const hosted = await this.#open(this.#brokers)
      if (this.#brokers === null) return NOT_SERVING
      return await hosted.threadOf(service).respond(request, gone)
    } catch (error) {
      if (!gone.aborted)
        this.#options.ports?.logger?.error(`The ${service.name} failed to handle a request`, {
          event: 'service.dispatch-failed',
          error,
        })
      throw error
    }
  }

  #load(): Promise<typeof import('@ottla/service/host')> {
    this.#library ??= import('@ottla/service/host')
    return this.#library
  }

  async metrics(): Promise<string> {
    return (await (await this.#hosted?.catch(() => null))?.metrics()) ?? ''
  }

  async #openRegisteredIds(registry: ServiceEntry): Promise<SchemaIds> {
    if (this.#brokers === null) throw new Error('The broker is starting or stopping')
    const hosted = await this.#open(this.#brokers)
    this.#registeredIds ??= hosted.registeredIds(registry)
    return this.#registeredIds
  }

  #open(brokers: ServingBrokers): Promise<HostedServices> {
    this.#hosted ??= import('./hosted-services.ts')
      .then(({ HostedServices }) =>
        HostedServices.open(this.#options, { ...brokers, dispatch: this.#dispatch.bind(this) }),
      )
      .catch((error) => {
        // Discard the failed attempt, so that the next request retries.
        this.#hosted = null
        throw error
      })
    return this.#hosted
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#brokers = null
    this.#stop.abort()
    await (await this.#hosted?.catch(() => null))?.[Symbol.asyncDispose]()
  }
}
