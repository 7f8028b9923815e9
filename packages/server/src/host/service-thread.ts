/**
 * The host's proxy for one service, to which it forwards requests. The work runs in a dedicated thread, so it does not block the
 * broker's event loop. The thread starts on the first request that passes the guard, and exits when it is idle, which frees its memory. If
 * the thread fails, its requests fail, and the next request starts a new thread.
 */
import { type Deferred, deferred, freeBuffer } from '@ottla/base'
import type { HttpReply, HttpRequest, HttpResponse } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import { family, type MetricDefinition } from '@ottla/base/metrics'
import type { BackgroundThread, BackgroundThreads } from '@ottla/base/threads'
import type { Timer, Timers } from '@ottla/base/time'
import {
  errorResponse,
  type ForwardedCaller,
  guard,
  HttpError,
  isTokenGiven,
  rulesAt,
  type ServiceCall,
  type ServiceConfig,
  type ServiceRequest,
  type Traffic,
} from '@ottla/service/host'
import { BodyBudget, hasBody } from './body-budget.ts'
import type { FromThread, Reply, ThreadRequest, ToThread } from './thread-messages.ts'
import { TokenGuesses } from './token-guesses.ts'

const IDLE_MS_MAX = 15 * 60_000
/** A metrics scrape omits a thread's metrics if the thread does not respond within this time. */
const METRICS_MS_MAX = 1_000
/**
 * How long a shutdown waits for the responses to mutating requests. A caller that receives no response cannot determine whether to retry.
 */
export const DRAIN_MS_MAX = 2_000
const NO_BODY = new Uint8Array()

/** The metrics that the host reports for every service. Their names get the prefix `ottla_SERVICE_`. */
export const HOST_METRICS = {
  http_requests_total: {
    type: 'counter',
    help: 'HTTP requests to the service.',
    labels: { status: 'HTTP status code' },
  },
  thread_failures_total: { type: 'counter', help: 'Failures of the service thread.' },
} as const satisfies Record<string, MetricDefinition>

export interface ServiceThreadOptions {
  readonly config: ServiceConfig
  readonly threads: BackgroundThreads
  readonly timers: Timers
  readonly logger: Logger
  /** This callback and the next two are undefined if the service runs standalone. */
  readonly traffic?: () => Promise<Traffic>
  readonly callerOf?: (request: HttpRequest) => ForwardedCaller | null
  readonly call?: (call: ServiceCall) => Promise<HttpReply>
}

export class ServiceThread implements AsyncDisposable {
  readonly config: ServiceConfig
  readonly #options: ServiceThreadOptions
  readonly #logger: Logger
  readonly #guesses: TokenGuesses
  readonly #budget: BodyBudget
  /** The pending replies from the thread, by request id. Each request waits for one reply at a time. */
  readonly #waiting = new Map<number, Deferred<Reply>>()
  /** The pending responses to requests other than GET and HEAD. */
  readonly #changes = new Set<Promise<Reply>>()
  readonly #countsByStatus = new Map<number, number>()
  #failures = 0
  #thread: BackgroundThread | null = null
  #idle: Timer | null = null
  /** The number of requests whose response is not complete. */
  #open = 0
  #lastId = 0
  /** Whether `load` is in progress. Failures are not logged during that time, because `load` reports them to its caller. */
  #isLoading = false
  #isDisposed = false

  constructor(options: ServiceThreadOptions) {
    const { config, timers, logger } = options
    this.config = config
    this.#options = options
    this.#logger = logger.child({ service: config.name })
    this.#guesses = new TokenGuesses({ service: config.name, timers, logger: this.#logger })
    this.#budget = new BodyBudget(config.name)
  }

  /** Starts the thread before the first request. Rejects if the service cannot start. */
  async load(): Promise<void> {
    this.#isLoading = true
    this.#thread ??= this.#start()
    const reply = await this.#send(this.#thread, { kind: 'metrics', id: ++this.#lastId })
    this.#isLoading = false
    if (reply.kind === 'failed') throw new Error(reply.message)
  }

  /**
   * Forwards a request to the thread. `listener` is the Kafka client listener on which it arrived, if any. Rejects if the thread fails or
   * the caller disconnects.
   */
  async respond(request: HttpRequest, listener?: string): Promise<HttpResponse> {
    let status = 500
    try {
      const response = await this.#handle(request, listener)
      status = response.status
      return response
    } finally {
      if (!request.gone.aborted) this.#countsByStatus.set(status, (this.#countsByStatus.get(status) ?? 0) + 1)
    }
  }

  /**
   * Sends a GET request on behalf of the host itself. Resolves to the JSON response, or to null for status 404. Rejects for any other
   * error.
   */
  async query(url: string): Promise<unknown> {
    const done = new AbortController()
    try {
      const request = { method: 'GET', url, headers: {}, isLocal: true, body: NO_BODY, isFromHost: true }
      const { status, body } = await this.#exchange(request, { id: ++this.#lastId, gone: done.signal })
      if (status === 404) return null
      const text = Buffer.from(body as Uint8Array).toString()
      if (status !== 200) throw new Error(`The ${this.config.name} responded with the status ${status}: ${text}`)
      return JSON.parse(text)
    } finally {
      done.abort()
    }
  }

  /** Returns the metrics in Prometheus' text format. Neither starts the thread nor keeps it running. */
  async metrics(): Promise<string> {
    const prefix = `ottla_${this.config.name}`
    const requests = Array.from(this.#countsByStatus, ([status, count]) => [{ status: `${status}` }, count] as const)
    const own =
      family(`${prefix}_http_requests_total`, HOST_METRICS.http_requests_total, requests) +
      family(`${prefix}_thread_failures_total`, HOST_METRICS.thread_failures_total, this.#failures)
    if (this.#thread === null) return own
    const id = ++this.#lastId
    const timeout = this.#options.timers.after(METRICS_MS_MAX, () => this.#resolve({ kind: 'end', id }))
    const reply = await this.#send(this.#thread, { kind: 'metrics', id })
    timeout.cancel()
    return reply.kind === 'part' ? own + reply.part : own
  }

  async #handle(request: HttpRequest, listener: string | undefined): Promise<HttpResponse> {
    const { method, url, headers, isLocal, gone } = request
    const caller = this.#options.callerOf?.(request) ?? null
    const head = {
      method,
      url,
      headers,
      isLocal,
      body: NO_BODY,
      ...(request.isHttp10 === true && { isHttp10: true }),
      ...(caller && { caller }),
      ...(listener && { listener }),
    }
    const rejection = await this.#rejectionOf(head, request)
    if (rejection !== null) return rejection
    // The brokers verify the password before the body is read. Otherwise unauthenticated callers could exhaust the budget with incomplete
    // requests.
    if (hasBody(request) && caller?.principal == null && rulesAt(this.config, listener).cluster.mechanisms.length > 0) {
      const response = await this.#exchange({ ...head, isLoginOnly: true }, { id: ++this.#lastId, gone })
      if (response.status >= 400) return response
    }
    const id = ++this.#lastId
    const body = await this.#budget.read(request, id)
    return body instanceof HttpError ? errorResponse(body) : await this.#exchange({ ...head, body }, { id, gone })
  }

  /** Runs the checks that need no broker, so that a rejected request does not start a thread. */
  async #rejectionOf(request: ServiceRequest, { remoteAddress, gone }: HttpRequest): Promise<HttpResponse | null> {
    const rules = rulesAt(this.config, request.listener)
    const isGuess = isTokenGiven(request, rules)
    if (isGuess && this.#guesses.areTooMany(remoteAddress)) {
      return errorResponse(new HttpError(429, 'Too many invalid tokens from this address: try again'))
    }
    try {
      guard(request, rules)
      return null
    } catch (error) {
      if (isGuess && error instanceof HttpError && error.status === 401) await this.#guesses.wait(remoteAddress, gone)
      return errorResponse(error)
    }
  }

  /** Sends the request to the thread, and resolves when its response begins. */
  async #exchange(request: ServiceRequest, { id, gone }: { id: number; gone: AbortSignal }): Promise<HttpResponse> {
    // An open browser page keeps polling until the HTTP server stops. Starting a new thread for those requests would delay the brokers'
    // shutdown.
    if (this.#isDisposed || gone.aborted) this.#budget.release(id)
    if (this.#isDisposed) return errorResponse(new HttpError(503, `The ${this.config.name} has stopped`))
    gone.throwIfAborted()
    this.#open++
    this.#idle?.cancel()
    gone.addEventListener('abort', () => this.#complete(id), { once: true })
    this.#thread ??= this.#start()
    const thread = this.#thread
    const replying = this.#send(thread, { kind: 'request', id, request })
    // The thread has its own copy of the body, so this buffer can be freed.
    if (Buffer.isBuffer(request.body)) freeBuffer(request.body)
    if (request.method !== 'GET' && request.method !== 'HEAD') this.#changes.add(replying)
    const first = await replying
    this.#changes.delete(replying)
    if (first.kind === 'failed' && this.#isDisposed) {
      return errorResponse(
        new HttpError(503, `The ${this.config.name} has stopped: the outcome of the request is unknown`),
      )
    }
    if (first.kind !== 'answer')
      throw new Error(first.kind === 'failed' ? first.message : 'The client has disconnected')
    const { body } = first.respond
    if (body === null) return { ...first.respond, body: this.#parts(thread, { id, gone }) }
    const excess = this.#budget.admitResponse(body, gone)
    return excess === null ? { ...first.respond, body } : errorResponse(excess)
  }

  #complete(id: number): void {
    this.#open--
    if (this.#open === 0 && !this.#isDisposed)
      this.#idle = this.#options.timers.after(IDLE_MS_MAX, () => void this.#end())
    this.#thread?.post({ kind: 'done', id } satisfies ToThread)
    this.#resolve({ kind: 'end', id })
  }

  async *#parts(
    thread: BackgroundThread,
    { id, gone }: { id: number; gone: AbortSignal },
  ): AsyncGenerator<string | Uint8Array, void, void> {
    while (!gone.aborted) {
      // Fail if the thread was restarted: the new thread would report this unknown stream as ended, making a truncated response look
      // complete.
      if (this.#thread !== thread) throw new Error(`The ${this.config.name} thread has exited`)
      const reply = await this.#send(thread, { kind: 'next', id })
      if (reply.kind === 'failed') throw new Error(reply.message)
      if (reply.kind !== 'part') return
      yield reply.part
    }
  }

  #send(thread: BackgroundThread, threadRequest: ThreadRequest): Promise<Reply> {
    const reply = deferred<Reply>()
    this.#waiting.set(threadRequest.id, reply)
    thread.post(threadRequest)
    return reply.promise
  }

  #resolve(reply: Reply): void {
    this.#waiting.get(reply.id)?.resolve(reply)
    this.#waiting.delete(reply.id)
  }

  #start(): BackgroundThread {
    const thread = this.#options.threads.start(new URL('./service-worker.ts', import.meta.url), {
      data: this.config,
      onMessage: (message) => this.#receive(message as FromThread),
      onFailure: (error) => {
        this.#failures++
        if (!this.#isLoading)
          this.#logger.error(`The ${this.config.name} thread failed; the next request restarts it`, {
            event: 'service.thread-failed',
            error,
          })
        // A thread can throw any value, including null.
        if (this.#thread === thread) void this.#end(error instanceof Error ? error.message : String(error))
      },
    })
    return thread
  }

  #receive(message: FromThread): void {
    if (message.kind === 'log') return this.#logger[message.level](message.message, message.fields)
    if (message.kind === 'count-traffic') return void this.#sendTraffic()
    if (message.kind === 'call') return void this.#sendReply(message)
    // Release the budget only now, even if the caller disconnected earlier, because the thread has held the body until now.
    this.#budget.release(message.id)
    this.#resolve(message)
  }

  async #sendTraffic(): Promise<void> {
    const traffic = (await this.#options.traffic?.()) ?? null
    this.#thread?.post({ kind: 'traffic', traffic } satisfies ToThread)
  }

  async #sendReply({ id, call }: FromThread & { kind: 'call' }): Promise<void> {
    const thread = this.#thread
    const reply = await this.#options.call!(call)
    // Send the result only to the thread that made the call, because a restarted thread reuses the same ids for other calls.
    if (this.#thread === thread) thread?.post({ kind: 'called', id, reply } satisfies ToThread)
  }

  /** Terminates the thread, and fails its requests with this message. */
  async #end(message = `The ${this.config.name} has stopped`): Promise<void> {
    const [thread, waiting, bodies] = [this.#thread, [...this.#waiting.keys()], this.#budget.ids()]
    this.#thread = null
    await thread?.[Symbol.asyncDispose]()
    for (const id of bodies) this.#budget.release(id)
    for (const id of waiting) this.#resolve({ kind: 'failed', id, message })
  }

  async #drain(): Promise<void> {
    const timedOut = deferred<void>()
    const timeout = this.#options.timers.after(DRAIN_MS_MAX, () => {
      this.#logger.warn(
        `Stopping the ${this.config.name} with ${this.#changes.size} requests in flight; their outcome is unknown`,
        { event: 'service.drain-timed-out' },
      )
      timedOut.resolve()
    })
    await Promise.race([Promise.all(this.#changes), timedOut.promise])
    timeout.cancel()
  }

  /** Rejects new requests immediately. Mutating requests in flight get a grace period; reads and streams do not. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true
    this.#idle?.cancel()
    await this.#drain()
    await this.#end()
  }
}
