/**
 * The HTTP services of a test cluster, which all its brokers serve in the test's thread: the registry and the gateway.
 * The gateway is an ordinary client of the brokers, so the faults of a test apply to its requests. Its code is loaded
 * on the first request.
 */

import type { HttpRequest, HttpResponse } from '@ottla/base/http'
import { SILENT_LOGGER } from '@ottla/base/logging'
import type { HttpServices, SchemaIds } from '@ottla/broker/options'
import { SERVICES, serviceAt, settingsOf, TOKEN_SETTINGS } from '@ottla/server/services'
import type { ServiceRequest } from '@ottla/service/host'
import type { ServiceRuntime } from '@ottla/service/runtime'
import type { TestRegistry } from './test-registry.ts'

const GATEWAY = SERVICES.find(({ name }) => name === 'gateway')!
const NOT_FOUND: HttpResponse = {
  status: 404,
  contentType: 'application/json',
  body: JSON.stringify({ message: 'A test cluster serves only the registry and the gateway' }),
}

export interface ServicesHost {
  readonly settings: Readonly<Record<string, string>>
  readonly bootstrap: () => string
  readonly registry: TestRegistry
}

export class TestServices implements HttpServices, AsyncDisposable {
  readonly schemaIds: SchemaIds
  readonly #host: ServicesHost
  #gateway: Promise<ServiceRuntime> | null = null

  constructor(host: ServicesHost) {
    this.#host = host
    this.schemaIds = host.registry.schemaIds
  }

  async respond(request: HttpRequest): Promise<HttpResponse> {
    const { serviceRequestOf } = await import('@ottla/service/host')
    return await this.#dispatch(serviceRequestOf(request), request.gone)
  }

  async metrics(): Promise<string> {
    return ''
  }

  /** Stops the gateway, which forgets its idempotency keys and cached records. The next request starts another. */
  async stopGateway(): Promise<void> {
    const gateway = this.#gateway
    this.#gateway = null
    await (await gateway)?.[Symbol.asyncDispose]()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopGateway()
    await this.#host.registry[Symbol.asyncDispose]()
  }

  async #dispatch(request: ServiceRequest, gone: AbortSignal): Promise<HttpResponse> {
    const { service, url } = serviceAt(SERVICES, request.url) ?? { service: null, url: '' }
    if (service?.name === 'registry') return await this.#host.registry.handle({ ...request, url }, gone)
    if (service !== GATEWAY) return NOT_FOUND
    this.#gateway ??= this.#openGateway()
    const [gateway, { originsIn, respondToWebApp }] = await Promise.all([this.#gateway, import('@ottla/service/host')])
    const origins = originsIn(this.#host.settings['gateway.allowed.origins'])
    return await respondToWebApp(request, { origins, respond: () => gateway.handle({ ...request, url }, gone) })
  }

  async #openGateway(): Promise<ServiceRuntime> {
    const [{ service }, { ServiceRuntime }] = await Promise.all([GATEWAY.load(), import('@ottla/service/runtime')])
    const given = this.#host.settings
    const settings = settingsOf(GATEWAY, (name) => (given[name] === undefined ? null : `${given[name]}`))
    const tokenSetting = TOKEN_SETTINGS.find((name) => given[name] !== undefined)
    const policy = { loopback: [''], ...(tokenSetting !== undefined && { tokenSetting }) }
    const cluster = { bootstrap: this.#host.bootstrap(), mechanisms: [], tls: null, shortcuts: [] }
    // A service can call the registry only if its configuration has `listeners`, as in a broker.
    const config = { name: GATEWAY.name, access: GATEWAY.access, settings, policy, cluster, listeners: {} }
    const ports = { logger: SILENT_LOGGER, traffic: async () => null, call: this.#dispatch.bind(this) }
    return await ServiceRuntime.open(service, config, ports)
  }
}
