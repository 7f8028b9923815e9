/**
 * The base of the HTTP servers that stand for object stores in tests. It records the requests, and `failNext` injects
 * faults.
 */
import { once } from 'node:events'
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type Server,
  type ServerResponse,
} from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { deferred } from '../deferred.ts'
import type { TlsIdentity } from '../network/tls/tls-settings.ts'

/** A fault for the next request that matches `METHOD path?query`, followed by its Content-Range if it has one. */
export interface Fault {
  readonly request: RegExp
  /**
   * - `refuse`: responds with an error, and does not apply the request.
   * - `lose`: applies the request, and closes the connection without a response.
   * - `cut`: applies the request, and closes the connection in the middle of the response.
   * - `corrupt`: changes a byte near the end of the request's body.
   * - `hang`: neither applies the request nor responds.
   */
  readonly kind: 'refuse' | 'lose' | 'cut' | 'corrupt' | 'hang'
  readonly status?: number
  readonly code?: string
  /** Called and awaited before the response is sent. */
  readonly afterwards?: () => unknown
}

export interface ServerRequest {
  readonly method: string
  readonly url: URL
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export interface ServerReply {
  readonly status?: number
  readonly headers?: OutgoingHttpHeaders
  readonly body?: string | Buffer
}

/** Thrown by `respond` to send an error. The message is the service's error code. */
export class Rejection extends Error {
  readonly status: number
  constructor(status: number, code: string) {
    super(code)
    this.status = status
  }
}

/** Far enough from the end to be in the content of a multipart body. */
const CORRUPTED_FROM_END = 100

export abstract class FaultyServer implements AsyncDisposable {
  /** `METHOD path?query` of each request, with its headers. */
  readonly requests: { readonly line: string; readonly headers: IncomingHttpHeaders }[] = []
  connections = 0
  /** While true, each request loses its connection, and is not applied. */
  isDown = false
  /** The skew of the server's clock. */
  skewMs = 0
  /** The minimum latency of a request with this method. */
  delayMs: (method: string) => number = () => 0
  readonly #firstRequest = deferred<void>()
  readonly #faults: Fault[] = []
  readonly #server: Server
  readonly #scheme: string

  protected constructor(identity: TlsIdentity | null) {
    const serve = (message: IncomingMessage, response: ServerResponse) => void this.#serve(message, response)
    this.#scheme = identity === null ? 'http' : 'https'
    this.#server =
      identity === null ? createServer(serve) : createSecureServer({ key: identity.key, cert: identity.chain }, serve)
  }

  protected abstract respond(request: ServerRequest): ServerReply | Promise<ServerReply>

  /** Returns the service's form of an error. */
  protected abstract errorReply(rejection: Rejection): ServerReply

  protected async listen(address = '127.0.0.1'): Promise<this> {
    this.#server.on('connection', () => this.connections++).listen(0, address)
    await once(this.#server, 'listening')
    return this
  }

  /** Resolves when the first request arrives. */
  get firstRequest(): Promise<void> {
    return this.#firstRequest.promise
  }

  get endpoint(): string {
    const { address, port } = this.#server.address() as AddressInfo
    return `${this.#scheme}://${address}:${port}`
  }

  failNext(...faults: readonly Fault[]): void {
    this.#faults.push(...faults)
  }

  async #serve(message: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(message.url!, `${this.#scheme}://${message.headers.host}`)
    const chunks: Buffer[] = []
    try {
      for await (const chunk of message) chunks.push(chunk)
    } catch {
      return
    }
    const line = `${message.method} ${message.url} ${message.headers['content-range'] ?? ''}`.trimEnd()
    const delayMs = this.delayMs(message.method!)
    if (delayMs > 0) await sleep(delayMs)
    this.requests.push({ line, headers: message.headers })
    this.#firstRequest.resolve()
    if (this.isDown) return void message.socket.destroy()
    const index = this.#faults.findIndex(({ request }) => request.test(line))
    const fault = index < 0 ? undefined : this.#faults.splice(index, 1)[0]!
    const request = { method: message.method!, url, headers: message.headers, body: Buffer.concat(chunks) }
    const { status = 200, headers = {}, body = '' } = fault?.kind === 'hang' ? {} : await this.#replyTo(request, fault)
    await fault?.afterwards?.()
    if (fault?.kind === 'hang') return
    if (fault?.kind === 'lose') return void message.socket.destroy()
    const date = new Date(Date.now() + this.skewMs).toUTCString()
    response.writeHead(status, { date, 'content-length': Buffer.byteLength(body), ...headers })
    if (fault?.kind !== 'cut') return void response.end(message.method === 'HEAD' ? '' : body)
    response.write(body.slice(0, Math.ceil(body.length / 2)), () => message.socket.destroy())
  }

  async #replyTo(request: ServerRequest, fault: Fault | undefined): Promise<ServerReply> {
    try {
      if (fault?.kind === 'refuse') throw new Rejection(fault.status ?? 500, fault.code ?? 'InternalError')
      if (fault?.kind === 'corrupt') request.body[request.body.length - CORRUPTED_FROM_END]! ^= 1
      return await this.respond(request)
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      return { status: error.status, ...this.errorReply(error) }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    this.#server.closeAllConnections()
    await closed
  }
}
