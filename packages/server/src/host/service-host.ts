/**
 * Hosts the HTTP services in an `ottla start` process. It receives the HTTP requests on the client listeners and on the `--http` address,
 * and routes each by its path. This file is loaded at every startup; all other code is loaded on the first request, so an unused service
 * starts no thread and loads no modules.
 */
import { getOrInsert } from '@ottla/base'
import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import { configFor, type HttpServices, NO_CONSOLE, type SchemaIds, type StartOptions } from '@ottla/broker/options'
import type { ServiceEntry } from '../services.ts'
import type { HostedServices, ServingBrokers } from './hosted-services.ts'

const text = (status: number, body: string): HttpResponse => ({ status, contentType: 'text/plain', body })

/**
 * The responses for operational endpoints on a client listener. They are constant, because a listener responds only while its broker is
 * serving.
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

export class ServiceHost implements HttpServices, AsyncDisposable {
  readonly schemaIds: SchemaIds | undefined
  readonly #options: StartOptions
  /**
   * The services in routing order, longest path first. Among services with the same path, a service that accepts only some requests comes
   * first.
   */
  readonly #services: readonly ServiceEntry[]
  #brokers: ServingBrokers | null = null
  #hosted: Promise<HostedServices> | null = null
  #webApps: Promise<typeof import('@ottla/service/host')> | null = null
  /** The allowed origins, keyed by service name. */
  readonly #origins = new Map<string, readonly string[]>()
  /** The schema id validator. It is created lazily, when a topic first requires validation. */
  #registeredIds: SchemaIds | null = null

  constructor(options: StartOptions, services: readonly ServiceEntry[]) {
    this.#options = options
    this.#services = services.toSorted((a, b) => b.path.length - a.path.length || Number(!a.only) - Number(!b.only))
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

  /** Returns the broker options, extended so that the broker forwards its HTTP requests to this host. */
  added(options: StartOptions): StartOptions {
    return this.#services.length === 0 ? options : { ...options, services: this }
  }

  /** Called once the brokers are serving. */
  serve(brokers: ServingBrokers): void {
    this.#brokers = brokers
  }

  async respond(request: HttpRequest, listener?: string): Promise<HttpResponse> {
    const page = listener === undefined ? undefined : OPERATIONAL_RESPONSES.get(request.url)
    if (page !== undefined) return page
    const found = route(this.#services, request.url)
    if (found === null) return text(404, NO_CONSOLE)
    const { service, url } = found
    const respond = (): Promise<HttpResponse> => this.#dispatch(service, { request: { ...request, url }, listener })
    if (service.access?.isForWebApps !== true) return await respond()
    this.#webApps ??= import('@ottla/service/host')
    const { respondToWebApp, originsIn } = await this.#webApps
    const origins = getOrInsert(this.#origins, service.name, () =>
      originsIn(configFor(this.#options).config.text(`${service.name}.allowed.origins`) ?? ''),
    )
    return await respondToWebApp(request, { origins, respond })
  }

  async #dispatch(
    service: ServiceEntry,
    { request, listener }: { readonly request: HttpRequest; readonly listener: string | undefined },
  ): Promise<HttpResponse> {
    if (this.#brokers === null) return NOT_SERVING
    try {
      const hosted = await this.#open(this.#brokers)
      if (this.#brokers === null) return NOT_SERVING
      return await hosted.threadOf(service).respond(request, listener)
    } catch (error) {
      if (!request.gone.aborted)
        this.#options.ports?.logger?.error(`The ${service.name} failed to handle a request`, {
          event: 'service.dispatch-failed',
          error,
        })
      throw error
    }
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
        HostedServices.open(this.#options, { ...brokers, dispatch: this.respond.bind(this) }),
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
    await (await this.#hosted?.catch(() => null))?.[Symbol.asyncDispose]()
  }
}

/** Returns the first service whose path is a prefix of the URL, and the rest of the URL, which is not decoded. */
function route(services: readonly ServiceEntry[], url: string): { service: ServiceEntry; url: string } | null {
  // Some proxies send an absolute URL.
  const target = url.replace(/^https?:\/\/[^/?]*/i, '')
  for (const service of services) {
    const isRoot = service.path === '/'
    const rest = isRoot ? target : target.slice(service.path.length)
    if (!isRoot && !(target.startsWith(service.path) && /^([/?]|$)/.test(rest))) continue
    if (service.only?.test(rest.split('?', 1)[0]!) !== false) return { service, url: rest.replace(/^\/?/, '/') }
  }
  return null
}
