/**
 * The schema registry of a test cluster, which all its brokers serve. It runs in the test's thread, and reaches the
 * brokers over the in-memory network, so the faults of a test do not apply to its own requests. Its code is loaded on
 * the first request.
 */
import type { HttpResponse } from '@ottla/base/http'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { SchemaIds } from '@ottla/broker/options'
import type { Client } from '@ottla/client'
import type { RegistryPorts } from '@ottla/registry'
import { RegisteredIds } from '@ottla/server/registered-ids'
import { SERVICES } from '@ottla/server/services'
import type { Service } from '@ottla/service'
import type { ServiceRequest } from '@ottla/service/host'
import type { ServiceRuntime } from '@ottla/service/runtime'

export const SCHEMAS_TOPIC = '_schemas'

export interface RegistryHost {
  /** The value of `registry.token`. */
  readonly token: string | undefined
  readonly bootstrap: () => string
  readonly openClient: () => Promise<Client>
}

export class TestRegistry implements AsyncDisposable {
  readonly schemaIds: SchemaIds = new RegisteredIds({
    query: (url) => this.#query(url),
    clock: systemClock,
    logger: SILENT_LOGGER,
  })
  readonly #host: RegistryHost
  #runtime: Promise<ServiceRuntime> | null = null
  #client: Promise<Client> | null = null

  constructor(host: RegistryHost) {
    this.#host = host
  }

  get isUsed(): boolean {
    return this.#runtime !== null
  }

  async handle(request: ServiceRequest, gone: AbortSignal): Promise<HttpResponse> {
    this.#runtime ??= this.#open()
    return await (await this.#runtime).handle(request, gone)
  }

  /** Queries the registry. Resolves with null if it responds with HTTP 404. */
  async #query(url: string): Promise<unknown> {
    this.#runtime ??= this.#open()
    const done = new AbortController()
    const request = { method: 'GET', url, headers: {}, isLocal: true, body: new Uint8Array(), isFromHost: true }
    const { status, body } = await (await this.#runtime).handle(request, done.signal).finally(() => done.abort())
    if (status === 404) return null
    if (status !== 200) throw new Error(`The registry responded with ${status}`)
    return JSON.parse(Buffer.from(body as Uint8Array).toString())
  }

  async #open(): Promise<ServiceRuntime> {
    const { serveRegistry } = await import('@ottla/registry')
    const { runCheck: check } = await import('@ottla/registry/checks')
    const { ServiceRuntime } = await import('@ottla/service/runtime')
    const runCheck = (async (one: Parameters<typeof check>[0]) => check(one)) as RegistryPorts['runCheck']
    const service: Service = (context) =>
      serveRegistry({ ...context, ownClient: () => this.#ownClient() }, { runCheck, timers: systemTimers })
    const { name, access } = SERVICES.find((entry) => entry.name === 'registry')!
    const cluster = { bootstrap: this.#host.bootstrap(), mechanisms: [], tls: null, shortcuts: [] }
    const ports = { logger: SILENT_LOGGER, traffic: async () => null }
    const { token } = this.#host
    const settings = token === undefined ? {} : { token }
    return await ServiceRuntime.open(service, { name, access, settings, policy: { loopback: [''] }, cluster }, ports)
  }

  #ownClient(): Promise<Client> {
    this.#client ??= this.#host.openClient().catch((error) => {
      this.#client = null
      throw error
    })
    return this.#client
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await (await this.#runtime)?.[Symbol.asyncDispose]()
    const client = await this.#client?.catch(() => null)
    for (const part of client?.parts ?? []) await part[Symbol.asyncDispose]()
    await client?.[Symbol.asyncDispose]()
  }
}
