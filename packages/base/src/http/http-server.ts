/**
 * An HTTP server for operators and for the console. One handler receives each request and returns the response, whose
 * body may be a stream. `node:http` is loaded on the first connection, because loading is slow and most brokers never
 * receive an HTTP request.
 */

import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from 'node:http'
import { type AddressInfo, createServer, type Server as NetServer, type Socket } from 'node:net'
import { deferred } from '../deferred.ts'
import { ConnectionStream } from '../network/connection-stream.ts'
import { listenOn } from '../network/listen-address.ts'
import { NetworkError } from '../network/network.ts'
import { plainAddress } from '../network/node-connection.ts'
import { carrierOf, descriptorOf, takenBytesOf } from '../network/socket-internals.ts'
import { HandshakeQueue } from '../network/tls/handshake-queue.ts'
import type { ServerTls } from '../network/tls/tls-settings.ts'
import { Notifier } from '../notifier.ts'
import { DescriptorBudget } from '../process/descriptor-budget.ts'
import { isBytes } from '../realms.ts'
import { systemTimers } from '../time/node-timers.ts'
import { HttpClients } from './http-clients.ts'
import { type BodyTime, bodyOf, chunksOf, hasBody, REAL_TIME, watchBody } from './http-server-body.ts'

/** Maximum number of queued requests per connection. A connection that exceeds it is closed. */
export const WAITING_REQUESTS_MAX = 100

/** A client is disconnected unless it reads TAKEN_BYTES_MIN bytes, or the rest of the response, within this time. */
export const STALL_TIMEOUT_MS = 60_000
const TAKEN_BYTES_MIN = 16 * 1024
/**
 * The status codes 204 (No Content) and 304 (Not Modified). These responses omit Content-Length, which would refer to
 * the client's cached content or be rejected by a proxy.
 */
const WITHOUT_CONTENT: readonly number[] = [204, 304]

export interface HttpResponse {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>>
  /** The values of the Set-Cookie headers, which cannot be joined into one. */
  readonly cookies?: readonly string[]
  /**
   * The next chunk of a stream is requested when the client has read the previous one. The stream is closed if the
   * client disconnects.
   */
  readonly body: string | Uint8Array | AsyncIterable<string | Uint8Array>
}

export interface HttpRequest {
  readonly method: string
  /** The path and query string, as the client sent them. */
  readonly url: string
  /** The request headers, with lower-case names. */
  readonly headers: Readonly<Record<string, string>>
  /** Whether the request uses HTTP/1.0, which has no chunked encoding, so that a truncated stream looks complete. */
  readonly isHttp10?: boolean
  /** Whether the client has a loopback address. */
  readonly isLocal: boolean
  /** The IP address of the client. */
  readonly remoteAddress: string
  /** The principal from the client certificate, if the listener that accepted the connection has determined one. */
  readonly principal: string | null
  /** What the owner of the connection has passed to `HttpConnections.take`. */
  readonly context?: unknown
  /** Aborts when the client closes the connection or the response is complete. */
  readonly gone: AbortSignal
  /** Reads the whole body. Resolves with null if it exceeds `bytesMax`. */
  body(bytesMax: number): Promise<Buffer | null>
  /** The body, which is read from the connection as it is iterated. Null if the request has none. */
  readonly chunks: AsyncIterable<Uint8Array> | null
}

export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>

export interface HttpServerOptions {
  readonly host: string
  /** The port to listen on. Port 0 selects a free port. */
  readonly port: number
  readonly respond: HttpHandler
  /** Returns the TLS settings, and is called for each connection. Absent for plaintext HTTP. */
  readonly tls?: () => ServerTls
  /** Overrides the timeout for the request headers, for tests. */
  readonly headersMsMax?: number
  /** The clock and timers for request timeouts. */
  readonly time?: BodyTime
  /** The budget of the process, which closes idle files for a new connection. Default: one that closes none. */
  readonly descriptors?: DescriptorBudget | undefined
}

const HEADERS_TIMEOUT_MS = 10_000
/** Interval at which Node checks for header timeouts. */
const HEADERS_CHECK_MS = 5_000
/**
 * Proxies keep an idle connection for 60 s. If the server closed it first, a proxy could send a request into the
 * closing connection.
 */
const KEEP_ALIVE_MS = 75_000
/**
 * A client may send a body and disconnect at once, as a beacon does. Its request is aborted only this long after it has
 * arrived.
 */
const UNAWAITED_MS_MAX = 1_000
const HEADER_BYTES_MAX = 65_536
/**
 * The connection limit. It is further capped at an eighth of the open file limit, so that monitoring clients cannot
 * lock out Kafka clients.
 */
const CONNECTIONS_MAX = 1_000
const FILES_DIVISOR = 8
/**
 * The abort reason of the `gone` signal. It is shared because the default reason would capture a stack trace for each
 * request.
 */
const RESPONSE_ENDED = Object.assign(new Error('The response has ended'), { name: 'AbortError' })
const ABSOLUTE_FORM = /^https?:\/\/([^/?#]+)/i
const FAILED: HttpResponse = { status: 500, contentType: 'text/plain', body: 'Internal server error\n' }

export class HttpServer implements AsyncDisposable {
  readonly port: number
  readonly #listener: NetServer
  readonly #options: HttpServerOptions
  readonly #descriptors: DescriptorBudget
  readonly #handshakes = new HandshakeQueue({ idleTimeoutMs: HEADERS_TIMEOUT_MS })
  #http: Promise<Server> | null = null
  readonly #clients = new HttpClients()

  private constructor(listener: NetServer, options: HttpServerOptions) {
    this.#listener = listener
    this.#options = options
    this.#descriptors = options.descriptors ?? new DescriptorBudget()
    this.port = (listener.address() as AddressInfo).port
    listener.on('connection', (socket: Socket) => void this.#take(socket))
    // Errors from accepting a connection are ignored, because the client will retry.
    listener.on('error', () => {})
  }

  /** Starts the server. Rejects with NetworkError if the address cannot be bound. */
  static async listen(options: HttpServerOptions): Promise<HttpServer> {
    const { host, port, tls } = options
    // Half-open sockets are disabled for TLS, because a disconnect during the handshake would go undetected until the
    // timeout.
    const listener = createServer({ noDelay: true, pauseOnConnect: true, allowHalfOpen: tls === undefined })
    try {
      await listenOn(listener, { host, port })
    } catch (error) {
      const { message, code = 'EUNKNOWN' } = error as NodeJS.ErrnoException
      throw new NetworkError(`Cannot listen on ${host}:${port} for HTTP: ${message}`, code, { cause: error })
    }
    return new HttpServer(listener, options)
  }

  /** The descriptor of the listening socket. Null where sockets have none, as on Windows. */
  get descriptor(): number | null {
    const descriptor = (this.#listener as { _handle?: { fd?: number } })._handle?.fd ?? -1
    return descriptor < 0 ? null : descriptor
  }

  async #take(socket: Socket): Promise<void> {
    systemTimers.scheduler.pollAgain()
    if (!this.#descriptors.admitsConnection(descriptorOf(socket)) || !this.#hasCapacity()) return void socket.destroy()
    this.#clients.add(socket)
    this.#http ??= this.#open()
    const http = await this.#http
    const begin = () => void http.emit('connection', socket)
    // Leave the socket paused, because the TLS layer reads directly from the underlying handle.
    if (this.#options.tls !== undefined) return this.#handshakes.add(socket, { begin, failed: () => {} })
    begin()
    socket.resume()
  }

  get connectionCount(): number {
    return this.#clients.count
  }

  get connectionsMax(): number {
    return Math.min(CONNECTIONS_MAX, Math.ceil(this.#descriptors.filesMax / FILES_DIVISOR))
  }

  #hasCapacity(): boolean {
    return this.connectionCount < this.connectionsMax || this.#clients.closeIdle()
  }

  async #open(): Promise<Server> {
    const http = await nodeHttpServer(this.#options)
    this.#clients.follow(http)
    return http
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = deferred<void>()
    this.#listener.close(() => closed.resolve())
    const http = await this.#http
    http?.close()
    this.#clients[Symbol.dispose]()
    await closed.promise
  }
}

export type NodeHttpOptions = Pick<HttpServerOptions, 'respond' | 'tls' | 'time' | 'headersMsMax'>

/** Creates a Node HTTP server that never listens. The caller passes it accepted connections. */
export async function nodeHttpServer(options: NodeHttpOptions): Promise<Server> {
  const http = await newNodeServer(options)
  // Emit 'listening' manually, because Node starts enforcing header timeouts on this event.
  http.emit('listening')
  return http
}

async function newNodeServer(options: NodeHttpOptions): Promise<Server> {
  const { tls, headersMsMax = HEADERS_TIMEOUT_MS } = options
  const limits = {
    headersTimeout: headersMsMax,
    connectionsCheckingInterval: Math.min(headersMsMax, HEADERS_CHECK_MS),
    // Node's fixed request timeout is disabled, because the timeout for a body depends on its size.
    requestTimeout: 0,
    keepAliveTimeout: KEEP_ALIVE_MS,
    maxHeaderSize: HEADER_BYTES_MAX,
    noDelay: true,
  }
  const turns = new RequestSerializer()
  const listener = (request: IncomingMessage, response: ServerResponse) =>
    turns.take(request.socket, response, () => void serve(options, request, response))
  if (tls === undefined) return (await import('node:http')).createServer(limits, listener)
  const { createHttpsServer } = await import('../network/tls/https-server.ts')
  return createHttpsServer({ ...limits, tls, handshakeMsMax: HEADERS_TIMEOUT_MS }, listener)
}

async function serve(
  { respond: handler, time = REAL_TIME }: NodeHttpOptions,
  message: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  watchBody(message, response, time)
  const gone = new AbortController()
  const abort = () => gone.abort(RESPONSE_ENDED)
  const startMs = time.clock.monotonicMs()
  response.on('close', () => {
    const leftMs = startMs + UNAWAITED_MS_MAX - time.clock.monotonicMs()
    if (leftMs > 0 && !response.headersSent && hasBody(message) && message.complete) time.timers.after(leftMs, abort)
    else abort()
  })
  const sender = new ResponseSender(response, { isHead: message.method === 'HEAD', time })
  try {
    await sender.send(violationOf(message) ?? (await handler(requestOf(message, gone.signal))))
  } catch {
    // If the response has started, closing the connection signals that it is incomplete.
    if (response.headersSent) response.destroy()
    else await sender.send(FAILED)
  }
}

/** Returns the error response for a request that violates RFC 9112 in a way that Node's parser accepts. */
function violationOf({ rawHeaders, headers }: IncomingMessage): HttpResponse | null {
  const closing = { contentType: 'text/plain', headers: { connection: 'close' } }
  if (rawHeaders.filter((text, i) => i % 2 === 0 && text.toLowerCase() === 'host').length > 1)
    return { ...closing, status: 400, body: 'A request must have only one Host header\n' }
  if (!/^chunked$/i.test(headers['transfer-encoding'] ?? 'chunked'))
    return { ...closing, status: 501, body: 'The only transfer coding is chunked: for gzip, use Content-Encoding\n' }
  return null
}

function requestOf(message: IncomingMessage, gone: AbortSignal): HttpRequest {
  const { socket, url = '/' } = message
  const headers = textsOf(message.headers)
  // Proxies may send an absolute URL, whose host takes precedence over the Host header (RFC 9112, 3.2.2).
  const [origin = '', host] = ABSOLUTE_FORM.exec(url) ?? []
  if (host !== undefined) headers['host'] = host
  const chunks = chunksOf(message)
  const remoteAddress = plainAddress(socket.remoteAddress ?? '')
  return {
    method: message.method ?? 'GET',
    url: host === undefined ? url : url.slice(origin.length).replace(/^\/?/, '/'),
    headers,
    isHttp10: message.httpVersion === '1.0',
    isLocal: /^127\.|^::1$/.test(remoteAddress),
    remoteAddress,
    principal: 'principal' in socket ? (socket.principal as string | null) : null,
    context: socket instanceof ConnectionStream ? socket.context : undefined,
    gone,
    body: (bytesMax) => bodyOf(chunks, bytesMax),
    chunks,
  }
}

function textsOf(headers: IncomingHttpHeaders): Record<string, string> {
  const texts: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) texts[name] = typeof value === 'string' ? value : value.join(', ')
  }
  return texts
}

/**
 * Limits each connection to one request in progress. A client can pipeline many requests in a few kilobytes, and Node
 * would dispatch them all at once. Browsers do not pipeline.
 */
class RequestSerializer {
  /** The queued requests of each connection that has a request in progress. */
  readonly #waiting = new WeakMap<Socket, (() => void)[]>()

  /** Calls `serve` when all earlier responses are complete, or never if the connection closes first. */
  take(socket: Socket, response: ServerResponse, serve: () => void): void {
    const waiting = this.#waiting.get(socket)
    const begin = (): void => {
      response.once('close', () => this.#next(socket))
      serve()
    }
    if (waiting === undefined) {
      this.#waiting.set(socket, [])
      begin()
    } else if (waiting.length < WAITING_REQUESTS_MAX) waiting.push(begin)
    else socket.destroy()
  }

  #next(socket: Socket): void {
    const begin = socket.destroyed ? undefined : this.#waiting.get(socket)?.shift()
    if (begin === undefined) this.#waiting.delete(socket)
    else begin()
  }
}

/**
 * Sends responses. The next chunk of a stream is requested when the client has read the previous one. A client that
 * stalls during a response is disconnected, because such clients could otherwise hold connections and memory
 * indefinitely.
 */
class ResponseSender {
  readonly #response: ServerResponse
  readonly #isHead: boolean
  readonly #changes = new Notifier()

  constructor(response: ServerResponse, { isHead, time }: { readonly isHead: boolean; readonly time: BodyTime }) {
    this.#response = response
    this.#isHead = isHead
    response.on('drain', () => this.#changes.notifyAll())
    response.on('close', () => this.#changes.notifyAll())
    closeWhenStalled(response, time)
  }

  async send({ status, contentType, headers = {}, cookies, body }: HttpResponse): Promise<void> {
    const response = this.#response
    const isHead = this.#isHead
    const isWhole = typeof body === 'string' || isBytes(body)
    const length = isWhole && !WITHOUT_CONTENT.includes(status) ? { 'content-length': Buffer.byteLength(body) } : {}
    // Disable content sniffing, so that browsers never treat text that contains untrusted names as HTML.
    response.writeHead(status, {
      'content-type': contentType,
      'x-content-type-options': 'nosniff',
      ...headers,
      ...(cookies && { 'set-cookie': [...cookies] }),
      ...length,
    })
    if (isWhole || isHead) {
      response.end(isHead ? undefined : body)
      return
    }
    for await (const part of body) {
      if (response.destroyed) return
      if (!response.write(part)) await this.#changes.wait()
    }
    response.end()
  }
}

function closeWhenStalled(response: ServerResponse, { timers }: BodyTime): void {
  const { socket } = response
  if (socket === null) return
  /** The number of bytes that had been sent at the previous check, or null if no data was pending then. */
  let before: number | null = null
  const checkProgress = (): void => {
    const taken = socket.writableLength === 0 ? null : takenBytes(socket)
    if (taken !== null && before !== null && taken - before < TAKEN_BYTES_MIN) return void socket.destroy()
    before = taken
    timer = timers.after(STALL_TIMEOUT_MS, checkProgress)
  }
  let timer = timers.after(STALL_TIMEOUT_MS, checkProgress)
  response.once('close', () => timer.cancel())
}

/** Returns the number of bytes sent on the socket. For TLS, counts the encrypted bytes of the underlying connection. */
function takenBytes(socket: Socket): number {
  return socket instanceof ConnectionStream ? socket.takenBytes : takenBytesOf(carrierOf(socket))
}
