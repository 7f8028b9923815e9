/**
 * An HTTP server for operators and for the console. One function gets each request and returns the answer; the body of an answer
 * may be a stream. `node:http` is loaded at the first connection, because loading it is slow and most brokers are never asked.
 */
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from 'node:http'
import { type AddressInfo, createServer, type Server as NetServer, type Socket } from 'node:net'
import { deferred } from '../deferred.ts'
import { ConnectionStream } from '../network/connection-stream.ts'
import { FreeDescriptors } from '../network/free-descriptors.ts'
import { listenAddress } from '../network/listen-address.ts'
import { NetworkError } from '../network/network.ts'
import { plainAddress } from '../network/node-connection.ts'
import { carrierOf, takenBytesOf } from '../network/onread-socket.ts'
import { HandshakeQueue } from '../network/tls/handshake-queue.ts'
import type { ServerTls } from '../network/tls/tls-settings.ts'
import { Notifier } from '../notifier.ts'
import { HttpClients } from './http-clients.ts'
import { type BodyTime, bodyOf, REAL_TIME, watchBody } from './http-server-body.ts'

/** Requests of a connection that wait for their turn. With more, it is closed. */
export const WAITING_REQUESTS_MAX = 100

/** In this time a client has to take so much, or all that is left. */
export const STANDSTILL_MS = 60_000
const TAKEN_BYTES_MIN = 16 * 1024
/** No content, and not modified: the length would be that of the content which the client has, or be refused by a proxy. */
const WITHOUT_CONTENT: readonly number[] = [204, 304]

export interface HttpAnswer {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>>
  /** The next part of a stream is requested when the client has taken the last one. If the client leaves, the stream is ended. */
  readonly body: string | Uint8Array | AsyncIterable<string | Uint8Array>
}

export interface HttpRequest {
  readonly method: string
  /** Path and query, as sent. */
  readonly url: string
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  /** Whether the client has an address that only this machine can have. */
  readonly isLocal: boolean
  /** The IP address of the client. */
  readonly remoteAddress: string
  /** Who the client is by its certificate, where a listener for another protocol has found that out. */
  readonly principal: string | null
  /** Aborts when the client has closed the connection, and when the answer is complete. */
  readonly gone: AbortSignal
  /** Reads the body. Resolves with null if it has more bytes. */
  body(bytesMax: number): Promise<Buffer | null>
}

export type HttpHandler = (request: HttpRequest) => HttpAnswer | Promise<HttpAnswer>

export interface HttpServerOptions {
  readonly host: string
  /** 0 takes a free port. */
  readonly port: number
  readonly answer: HttpHandler
  /** Called for each connection. Absent: without TLS. */
  readonly tls?: () => ServerTls
  /** How long a client may take for the headers of a request. For tests. */
  readonly headersMsMax?: number
  /** For the time that clients may take for their requests. */
  readonly time?: BodyTime
  /** How many files the process may have open. For tests. */
  readonly filesMax?: () => number
}

const HEADERS_TIMEOUT_MS = 10_000
/** How often Node looks for connections whose headers are late. */
const LOOK_INTERVAL_MS = 5_000
const HEADER_BYTES_MAX = 65_536
/** An eighth of the files of the process, if that is less: those who watch a broker must not keep its clients out. */
const CONNECTIONS_MAX = 1_000
const FILES_DIVISOR = 8
const FAILED: HttpAnswer = { status: 500, contentType: 'text/plain', body: 'The server failed\n' }

export class HttpServer implements AsyncDisposable {
  readonly port: number
  readonly #listener: NetServer
  readonly #options: HttpServerOptions
  readonly #descriptors: FreeDescriptors
  readonly #handshakes = new HandshakeQueue({ silenceMsMax: HEADERS_TIMEOUT_MS })
  #http: Promise<Server> | null = null
  readonly #clients = new HttpClients()

  private constructor(listener: NetServer, options: HttpServerOptions) {
    this.#listener = listener
    this.#options = options
    this.#descriptors = new FreeDescriptors(options.filesMax)
    this.port = (listener.address() as AddressInfo).port
    listener.on('connection', (socket: Socket) => void this.#take(socket))
    // A connection could not be accepted. Its client comes again.
    listener.on('error', () => {})
  }

  /** Rejects with NetworkError if it cannot listen on the address. */
  static async listen(options: HttpServerOptions): Promise<HttpServer> {
    const { host, port, tls } = options
    // With TLS, a client that leaves during the handshake would be noticed only by its time limit.
    const listener = createServer({ noDelay: true, pauseOnConnect: true, allowHalfOpen: tls === undefined })
    const { promise, resolve, reject } = deferred<void>()
    listener.once('error', reject)
    try {
      listener.listen({ host: await listenAddress(host), port }, resolve)
      await promise
    } catch (error) {
      const { message, code = 'EUNKNOWN' } = error as NodeJS.ErrnoException
      throw new NetworkError(`Cannot listen on ${host}:${port} for HTTP: ${message}`, code, { cause: error })
    }
    return new HttpServer(listener, options)
  }

  async #take(socket: Socket): Promise<void> {
    if (this.#descriptors.hasTakenLast(socket) || !this.#hasRoom()) return void socket.destroy()
    this.#clients.add(socket)
    this.#http ??= this.#open()
    const http = await this.#http
    const begin = () => void http.emit('connection', socket)
    // TLS reads below this socket, which stays paused.
    if (this.#options.tls !== undefined) return this.#handshakes.add(socket, { begin, failed: () => {} })
    begin()
    socket.resume()
  }

  #hasRoom(): boolean {
    const most = Math.min(CONNECTIONS_MAX, this.#descriptors.filesMax / FILES_DIVISOR)
    return this.#clients.count < most || this.#clients.closeIdle()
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

export type NodeHttpOptions = Pick<HttpServerOptions, 'answer' | 'tls' | 'time' | 'headersMsMax'>

/** Node's server, which never listens: others accept its connections. */
export async function nodeHttpServer(options: NodeHttpOptions): Promise<Server> {
  const http = await newNodeServer(options)
  // Node looks for clients that are late with their headers from this event on.
  http.emit('listening')
  return http
}

async function newNodeServer(options: NodeHttpOptions): Promise<Server> {
  const { tls, headersMsMax = HEADERS_TIMEOUT_MS } = options
  const limits = {
    headersTimeout: headersMsMax,
    connectionsCheckingInterval: Math.min(headersMsMax, LOOK_INTERVAL_MS),
    // The time for a body depends on its size.
    requestTimeout: 0,
    maxHeaderSize: HEADER_BYTES_MAX,
    noDelay: true,
  }
  const turns = new RequestTurns()
  const listener = (request: IncomingMessage, response: ServerResponse) =>
    turns.take(request.socket, response, () => void serve(options, request, response))
  if (tls === undefined) return (await import('node:http')).createServer(limits, listener)
  const { createHttpsServer } = await import('../network/tls/https-server.ts')
  return createHttpsServer({ ...limits, tls, handshakeMsMax: HEADERS_TIMEOUT_MS }, listener)
}

async function serve(
  { answer: handler, time = REAL_TIME }: NodeHttpOptions,
  message: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  watchBody(message, response, time)
  const gone = new AbortController()
  response.on('close', () => gone.abort())
  const sender = new AnswerSender(response, { isHead: message.method === 'HEAD', time })
  try {
    await sender.send(await handler(requestOf(message, gone.signal)))
  } catch {
    // If the answer has begun, the client learns by the closed connection that it is not whole.
    if (response.headersSent) response.destroy()
    else await sender.send(FAILED)
  }
}

function requestOf(message: IncomingMessage, gone: AbortSignal): HttpRequest {
  const { socket } = message
  const remoteAddress = plainAddress(socket.remoteAddress ?? '')
  return {
    method: message.method ?? 'GET',
    url: message.url ?? '/',
    headers: textsOf(message.headers),
    isLocal: /^127\.|^::1$/.test(remoteAddress),
    remoteAddress,
    principal: 'principal' in socket ? (socket.principal as string | null) : null,
    gone,
    body: async (bytesMax) => await bodyOf(message, bytesMax),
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
 * Lets each connection have one request at work. A client may send many without waiting for the answers, in a few kilobytes, and Node would
 * hand over all of them at once. No browser does that.
 */
class RequestTurns {
  /** What waits on each connection that has a request at work. */
  readonly #waiting = new WeakMap<Socket, (() => void)[]>()

  /** Calls `serve` when the answers before this one are complete. Never, if the connection closes before. */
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
 * Sends answers. The next part of a stream is asked for when the client has taken the last one. A client that stands still in the middle of
 * an answer is closed: otherwise many of them could hold connections and memory for ever.
 */
class AnswerSender {
  readonly #response: ServerResponse
  readonly #isHead: boolean
  readonly #changes = new Notifier()

  constructor(response: ServerResponse, { isHead, time }: { readonly isHead: boolean; readonly time: BodyTime }) {
    this.#response = response
    this.#isHead = isHead
    response.on('drain', () => this.#changes.notifyAll())
    response.on('close', () => this.#changes.notifyAll())
    closeAtStandstill(response, time)
  }

  async send({ status, contentType, headers = {}, body }: HttpAnswer): Promise<void> {
    const [response, isHead] = [this.#response, this.#isHead]
    const isWhole = typeof body === 'string' || body instanceof Uint8Array
    const length = isWhole && !WITHOUT_CONTENT.includes(status) ? { 'content-length': Buffer.byteLength(body) } : {}
    // No browser looks for a page in a text that has names of others.
    response.writeHead(status, {
      'content-type': contentType,
      'x-content-type-options': 'nosniff',
      ...headers,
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

function closeAtStandstill(response: ServerResponse, { timers }: BodyTime): void {
  const { socket } = response
  if (socket === null) return
  /** At the last look; null if nothing waited then. */
  let before: number | null = null
  const look = (): void => {
    const taken = socket.writableLength === 0 ? null : takenBytes(socket)
    if (taken !== null && before !== null && taken - before < TAKEN_BYTES_MIN) return void socket.destroy()
    before = taken
    timer = timers.after(STANDSTILL_MS, look)
  }
  let timer = timers.after(STANDSTILL_MS, look)
  response.once('close', () => timer.cancel())
}

/** Of a socket with TLS: those of the connection below it, which are encrypted. */
function takenBytes(socket: Socket): number {
  return socket instanceof ConnectionStream ? socket.takenBytes : takenBytesOf(carrierOf(socket))
}
