/**
 * Hosts the services of an embedded broker: the schema registry and the HTTP gateway. All other code is loaded on the
 * first request.
 */
import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import type { Broker } from '@ottla/broker'
import type { HttpServices, SchemaIds, StartOptions } from '@ottla/broker/options'
import type { ServiceHost } from './host/service-host.ts'

const NOT_SERVING: HttpResponse = {
  status: 503,
  contentType: 'text/plain',
  body: 'The broker is starting or stopping\n',
}

export class EmbeddedServices implements HttpServices, AsyncDisposable {
  readonly #options: StartOptions
  #broker: Broker | null = null
  #host: Promise<ServiceHost> | null = null
  #opened: ServiceHost | null = null
  readonly schemaIds: SchemaIds = {
    check: (use, rules) => {
      if (this.#opened !== null) return this.#opened.schemaIds!.check(use, rules)
      const result = this.#load().then((host) => host.schemaIds!.check(use, rules))
      result.catch(() => {})
      return result
    },
  }

  constructor(options: StartOptions) {
    this.#options = options
  }

  /** Called once the broker is serving. */
  serve(broker: Broker): void {
    this.#broker = broker
  }

  async respond(request: HttpRequest, listener?: string): Promise<HttpResponse> {
    if (this.#broker === null) return NOT_SERVING
    return await (await this.#load()).respond(request, listener)
  }

  async metrics(): Promise<string> {
    return (await (await this.#host?.catch(() => null))?.metrics()) ?? ''
  }

  async #load(): Promise<ServiceHost> {
    if (this.#broker === null) throw new Error('The broker is starting or stopping')
    this.#host ??= this.#open(this.#broker)
    this.#opened = await this.#host
    return this.#opened
  }

  async #open(broker: Broker): Promise<ServiceHost> {
    const { ServiceHost } = await import('./host/service-host.ts')
    const { SERVICES } = await import('./services.ts')
    const host = new ServiceHost(
      this.#options,
      SERVICES.filter(({ name }) => name === 'registry' || name === 'gateway'),
    )
    host.serve({
      bootstrap: broker.bootstrap,
      port: broker.port,
      listeners: () => broker.listeners,
      traffic: async () => (await import('./supervisor/traffic-counts.ts')).trafficOf([broker]),
      signPrincipal: (caller) => broker.signPrincipal(caller),
      auditTrail: () => broker.auditTrail,
    })
    return host
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#broker = null
    await (await this.#host?.catch(() => null))?.[Symbol.asyncDispose]()
  }
}
