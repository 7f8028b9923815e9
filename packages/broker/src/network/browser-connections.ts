/**
 * Serves HTTP connections on a Kafka listener. A connection that starts with an HTTP request is handled by a service of
 * `ottla start`, such as the web console. If there is no service, a short response explains that this is a Kafka
 * protocol port. Node's HTTP server is loaded on the first HTTP connection.
 */
import type { LimitUse } from '@ottla/base'
import type { HttpConnections, HttpHandler } from '@ottla/base/http'
import type { Connection as Socket } from '@ottla/base/network'

/**
 * The maximum number of HTTP connections per listener. A browser opens up to six connections, and a page with live
 * updates or an EventSource keeps one open. Above the limit, the connection that has been idle longest is closed.
 */
const BROWSER_CONNECTIONS_MAX = 2000

/** The response body if there is no console. */
export const NO_CONSOLE =
  'This port is for Kafka clients. The web console is part of `ottla start`, unless --no-console is set.\n'
const NOT_LOADED = 'Cannot load the HTTP server. If Ottla was upgraded, restart this broker.\n'

export interface BrowserConnection {
  readonly socket: Socket
  /** The bytes of the first request received so far. Null if nothing has been read. */
  readonly begin: Buffer | null
  /** The principal from the client certificate, if there is one. */
  readonly principal: string | null
  /** Called once, when the connection has closed. */
  readonly closed?: () => void
}

/** Takes over a connection that is paused, and calls `closed` when it has closed. */
export type HttpOwner = (connection: Required<BrowserConnection> & { readonly begin: Buffer }) => void

/**
 * Resolves with the owner of a connection that starts with these bytes, or with null if this thread serves it. Never
 * rejects.
 */
export type FindHttpOwner = (begin: Buffer, address: string) => Promise<HttpOwner | null>

export class BrowserConnections implements Disposable {
  /** A string is sent as a fixed response body that explains why HTTP is not served. */
  readonly #handler: HttpHandler | string
  readonly #findOwner: FindHttpOwner | undefined
  readonly #open = new Set<Socket>()
  /** The connections that another thread serves, under its own limit. */
  readonly #handed = new Set<Socket>()
  #http: Promise<HttpConnections | null> | null = null

  constructor(handler: HttpHandler | string, findOwner?: FindHttpOwner) {
    this.#handler = handler
    this.#findOwner = findOwner
  }

  get limit(): LimitUse {
    return { name: 'http_connections', used: this.#open.size, max: BROWSER_CONNECTIONS_MAX }
  }

  take({ socket, closed, begin, principal }: BrowserConnection): void {
    const close = (): void => {
      this.#open.delete(socket)
      this.#handed.delete(socket)
      closed?.()
    }
    socket.pause()
    socket.handlers = { onData: () => {}, onClose: close }
    this.#open.add(socket)
    // Connections accumulate above the limit only while code is being loaded.
    if (this.#open.size > 2 * BROWSER_CONNECTIONS_MAX) return socket.destroy()
    if (typeof this.#handler !== 'string')
      return void this.#serve({ socket, begin, principal, closed: close }, this.#handler)
    endWith(socket, '404 Not Found', this.#handler)
  }

  async #serve(connection: Required<BrowserConnection>, handler: HttpHandler): Promise<void> {
    const { socket, begin } = connection
    const owner = begin && (await this.#findOwner?.(begin, socket.remoteAddress))
    if (begin !== null && owner != null) {
      if (!this.#open.delete(socket)) return
      this.#handed.add(socket)
      return owner({ ...connection, begin })
    }
    if (!this.#open.has(socket)) return
    this.#http ??= openHttp(handler).catch(() => {
      // The next connection retries.
      this.#http = null
      return null
    })
    const http = await this.#http
    if (http === null)
      return this.#open.has(socket) ? endWith(socket, '503 Service Unavailable', NOT_LOADED) : undefined
    if (http.count >= BROWSER_CONNECTIONS_MAX && !http.closeIdle()) return socket.destroy()
    if (this.#open.has(socket)) http.take(socket, connection)
  }

  /** Closes all connections. */
  [Symbol.dispose](): void {
    void this.#http?.then((http) => http?.[Symbol.dispose]())
    for (const socket of [...this.#open, ...this.#handed]) socket.destroy()
  }
}

function endWith(socket: Socket, status: string, text: string): void {
  const head = [`HTTP/1.1 ${status}`, 'content-type: text/plain', `content-length: ${Buffer.byteLength(text)}`]
  socket.write([Buffer.from([...head, 'connection: close', '', text].join('\r\n'))])
  socket.end()
}

async function openHttp(handler: HttpHandler): Promise<HttpConnections> {
  const { HttpConnections } = await import('@ottla/base/http')
  return await HttpConnections.open({ respond: handler })
}
