/**
 * Runs one service: checks each request (guard.ts), authenticates its caller, and passes it to the service's routes. It owns no socket and
 * no thread. The host passes complete requests to the runtime, and bounds their size.
 */
import { getOrInsert } from '@ottla/base'
import type { HttpClient, HttpReply, HttpResponse } from '@ottla/base/http'
import type { Client } from '@ottla/client'
import { AuthenticationError } from '@ottla/client/errors'
import { Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { CallerClients } from './caller-clients.ts'
import { guard, rulesAt } from './guard.ts'
import { HttpError } from './http-error.ts'
import { OwnClient } from './own-client.ts'
import { errorResponse, withHeaders } from './responses.ts'
import type { Caller, Service, ServiceContext } from './service.ts'
import type { ServiceCall, ServiceConfig, ServiceRequest } from './service-config.ts'
import { ServiceMetrics } from './service-metrics.ts'
import { ServiceSettings } from './service-settings.ts'
import { TextResponse } from './text-response.ts'

/** What the host provides to a service. */
export interface RuntimePorts extends Pick<ServiceContext, 'logger' | 'traffic'> {
  readonly call?: (call: ServiceCall) => Promise<HttpReply>
}

/** A placeholder origin, which is needed to parse relative URLs. Routes get the real host name from the Host header. */
const ORIGIN = 'http://service'

export class ServiceRuntime implements AsyncDisposable {
  readonly #config: ServiceConfig
  readonly #logger: RuntimePorts['logger']
  readonly #call: RuntimePorts['call']
  /** The router. It matches undecoded paths and decodes only the parameters, so that it sees the same path as the access check. */
  readonly #routes = new Hono<{ Bindings: Caller }>({
    getPath: ({ url }) => url.slice(ORIGIN.length).split('?', 1)[0]!,
  })
  readonly #metrics: ServiceMetrics
  readonly #ownClient: OwnClient
  /** The per-caller clients, keyed by listener name. The empty name is used for addresses that are not Kafka listeners. */
  readonly #clients = new Map<string, CallerClients>()

  /** Starts the service. Rejects with any error that the service throws during setup. */
  static async open(service: Service, config: ServiceConfig, ports: RuntimePorts): Promise<ServiceRuntime> {
    const runtime = new ServiceRuntime(config, ports)
    const settings = new ServiceSettings(config.name, config.settings)
    const ownClient = (): Promise<Client> => runtime.#ownClient.get()
    await service({ ...ports, settings, ownClient, routes: runtime.#routes, metrics: runtime.#metrics })
    return runtime
  }

  private constructor(config: ServiceConfig, { logger, call }: RuntimePorts) {
    this.#call = config.listeners === undefined ? undefined : call
    this.#config = config
    this.#logger = logger
    this.#metrics = new ServiceMetrics(config.name)
    this.#ownClient = new OwnClient(config)
    this.#routes.notFound(({ req }) => {
      throw new HttpError(404, `Not found: ${req.path}`)
    })
    this.#routes.onError((error) => {
      // Hono's own middleware throws HTTPException. All other errors are rethrown, and `handle` converts them to responses.
      if (error instanceof HTTPException) return error.getResponse()
      throw error
    })
  }

  /**
   * Handles a request, and never rejects. `gone` must abort when the caller has disconnected or has received the whole response, because
   * the caller's client is in use until then.
   */
  async handle(request: ServiceRequest, gone: AbortSignal): Promise<HttpResponse> {
    try {
      return await this.#route(request, gone)
    } catch (error) {
      const errorReply = errorResponse(error)
      if (errorReply.status === 500 && !gone.aborted) {
        const fields = { request: `${request.method} ${request.url.split('?', 1)[0]}`, error }
        this.#logger.error(
          `A request to the ${this.#config.name} failed unexpectedly. If this recurs, please report it as a bug`,
          { event: 'service.request-failed', ...fields },
        )
      }
      return errorReply
    }
  }

  /** Returns the metrics in Prometheus' text format. */
  metrics(): string {
    return this.#metrics.text()
  }

  async #route(request: ServiceRequest, signal: AbortSignal): Promise<HttpResponse> {
    if (request.isFromHost === true) {
      const host = {
        client: () => this.#ownClient.get(),
        retainClient: () => {},
        user: null,
        callService: null,
        isHost: true,
        body: request.body,
        signal,
      }
      return await fromFetchResponse(await this.#routes.fetch(fetchRequestOf(request, this.#config), host), signal)
    }
    const rules = rulesAt(this.#config, request.listener)
    const user = { login: guard(request, rules), caller: request.caller ?? null }
    const clients = getOrInsert(this.#clients, request.listener ?? '', () => new CallerClients(rules))
    let opened: Promise<Client> | null = null
    const client = (): Promise<Client> => {
      opened ??= clients.of(user, signal)
      return opened
    }
    // Only the brokers can verify a password. No route may run before that verification, even if the route does not use the client.
    if (user.login !== null) await client()
    if (request.isLoginOnly === true) return { status: 204, contentType: 'text/plain', body: '' }
    const name = user.login?.user ?? user.caller?.principal?.replace('User:', '') ?? null
    try {
      const callService = this.#call === undefined ? null : clientForCaller(request, this.#call)
      const retainClient = (durationMs: number): void => clients.retain(user, durationMs)
      const { body, isHttp10 = false } = request
      const caller = { client, retainClient, user: name, callService, isHttp10, body, signal }
      const response = await this.#routes.fetch(fetchRequestOf(request, this.#config), caller)
      return await fromFetchResponse(response, signal)
    } catch (error) {
      if (error instanceof AuthenticationError) clients.requireReauth(user)
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const clients of this.#clients.values()) await clients[Symbol.asyncDispose]()
    await this.#ownClient[Symbol.asyncDispose]()
  }
}

/** Returns a client that calls other services as the request's caller. The client does not retain the body of the request. */
function clientForCaller(
  { headers: { authorization }, isLocal, listener, caller }: ServiceRequest,
  call: NonNullable<RuntimePorts['call']>,
): HttpClient {
  return ({ url, headers, body }) => {
    const all = { ...headers, ...(authorization !== undefined && { authorization }) }
    return call({ url: url.pathname + url.search, headers: all, body, isLocal, listener, caller })
  }
}

/**
 * Converts the request to a Fetch API Request. A body and a signal are the expensive parts to construct, so no signal is attached: routes
 * use the signal of their Caller.
 */
function fetchRequestOf({ method, url, headers, body }: ServiceRequest, { access }: ServiceConfig): Request {
  // The Fetch API cannot represent a TRACE request.
  if (method === 'TRACE') throw new HttpError(405, 'TRACE is not supported')
  // Accept absolute URLs, which some proxies send. Prefix paths with the origin, so that a leading `//` is not parsed as a host.
  const parsed = URL.parse(url.startsWith('/') ? ORIGIN + url : url, ORIGIN)
  if (parsed === null) throw new HttpError(400, 'The request URL is malformed')
  // Handle HEAD as GET: the HTTP server drops the response body, but needs the body to compute the content-length header.
  const hasBody = body.length > 0 && access?.bodies !== 'any'
  const init = { method: method === 'HEAD' ? 'GET' : method, headers, body: hasBody ? body : null }
  return new Request(`${ORIGIN}${parsed.pathname}${parsed.search}`, init)
}

async function fromFetchResponse(response: Response, gone: AbortSignal): Promise<HttpResponse> {
  const all = Object.fromEntries(response.headers)
  const {
    'content-type': contentType = 'text/plain',
    'transfer-encoding': encoding,
    'content-length': _,
    ...headers
  } = all
  if (response instanceof TextResponse)
    return withHeaders({ status: response.status, contentType, headers, body: response.content })
  const parts = response.body === null ? null : partsOf(response.body, gone)
  const body = parts !== null && encoding === 'chunked' ? parts : joined(await Array.fromAsync(parts ?? []))
  return withHeaders({ status: response.status, contentType, headers, body })
}

/**
 * Cancels the body as soon as `gone` aborts. The stream's own iterator would wait for a pending read, which an idle source never completes.
 */
function partsOf(body: ReadableStream<Uint8Array>, gone: AbortSignal): AsyncIterable<Uint8Array> {
  const reader = body.getReader()
  const cancel = (): void => void reader.cancel().catch(() => {})
  if (gone.aborted) cancel()
  else gone.addEventListener('abort', cancel, { once: true })
  const next = async (): Promise<IteratorResult<Uint8Array>> => {
    const { done, value } = await reader.read()
    // Throw on cancellation, so that a truncated body is not mistaken for a complete one.
    gone.throwIfAborted()
    return done ? { done, value: undefined } : { done, value }
  }
  return { [Symbol.asyncIterator]: () => ({ next }) }
}

/**
 * Concatenates the parts. `Buffer.concat` is avoided because a small result would be a view of a pooled buffer, and the whole pooled buffer
 * would be copied to the host.
 */
function joined(parts: readonly Uint8Array[]): Uint8Array {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  for (const part of parts) {
    whole.set(part, offset)
    offset += part.length
  }
  return whole
}
